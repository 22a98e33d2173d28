"""``hypervisors`` and its subcommands."""

from pathlib import Path
from typing import Annotated

from typer import Option

from onebaton import usecases
from onebaton.commands.framework import (
    Answer,
    Call,
    SignKey,
    command,
    new_app,
    pending_if,
    plan_viewer,
)
from onebaton.core.options import HostRequest

app = new_app()
hypervisors_app = new_app(default="status")
app.add_typer(
    hypervisors_app,
    name="hypervisors",
    help="""Upgrade the hypervisors' packages and drivers in place, while their VMs run.

    With `hypervisors.upgrade` in cluster.yaml, `onebaton rollout` does that too.""",
)

Hosts = Annotated[
    list[str] | None,
    Option(
        "--host",
        metavar="NAME",
        help="Only this host. Can be repeated. With --drain or --reboot, a named host is drained "
        "or rebooted even if it is up to date.",
    ),
]
Drain = Annotated[bool, Option("--drain", help="Live-migrate each host's VMs to others first.")]
Reboot = Annotated[
    bool,
    Option("--reboot", help="Drain and reboot each upgraded host, and those that need a reboot."),
]


@command(hypervisors_app, "hypervisors status")
def status(call: Call) -> Answer:
    """Show the packages and drivers that are on each hypervisor.

    The exit status is 1 if a host is unreachable or incompatible, or its upgrade is incomplete.
    """
    return Answer(usecases.hypervisors.read_status(call.obj))


@command(hypervisors_app, "hypervisors plan")
def plan(
    call: Call,
    hosts: Hosts = None,
    *,
    drain: Drain = False,
    reboot: Reboot = False,
    out: Annotated[
        Path | None, Option(help="Write the plan to this file, for `hypervisors upgrade --plan`.")
    ] = None,
    sign_key: SignKey = None,
) -> Answer:
    """Run the pre-flight checks, and show the waves of the upgrade; change nothing.

    The exit status is 3 if there is something to do, 0 if not.
    """
    request = HostRequest(tuple(hosts or ()), drain, reboot)
    view = usecases.hypervisors.make_plan(call.obj, request, out=out, key=sign_key)
    return Answer(view, pending_if(view.steps))


@command(hypervisors_app, "hypervisors upgrade")
def upgrade(
    call: Call, hosts: Hosts = None, *, drain: Drain = False, reboot: Reboot = False
) -> Answer:
    """Give the hypervisors the packages of the configured version, and the leader's drivers.

    One host of each cluster and operating system goes first, as a canary. A host that fails stays
    disabled. On a terminal, the command shows its plan and asks first. If it is interrupted, run it
    again.
    """
    request = HostRequest(tuple(hosts or ()), drain, reboot)
    return Answer(usecases.hypervisors.upgrade_hosts(call.obj, request, plan_viewer(call)))
