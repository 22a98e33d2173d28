"""A wait that fails reports what it last saw. ``node/test_boot.py`` has the waits for a boot."""

import os
from collections.abc import Iterator
from dataclasses import replace
from unittest.mock import Mock

import pytest
from tests.fakes.clock import VirtualClock
from tests.fakes.desired import desired
from tests.fakes.reporter import ListReporter
from tests.fakes.simulated.tool import Tool, running_zone

from onebaton.checks.cloud.canary import RUNNING, Canary
from onebaton.core import process, shell
from onebaton.core.errors import DeadlineError, OnebatonError, UnavailableError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import Server
from onebaton.core.state.zone_lock import ZoneLock
from onebaton.machines.node.access.script_errors import read_error
from onebaton.machines.node.migration import rpc
from onebaton.machines.oned.api import FailedCallError
from onebaton.machines.platform.aws.adapter import AwsPlatform
from onebaton.machines.platform.aws.images import AwsImages
from onebaton.maintenance.hypervisors.maintenance import Maintenance
from onebaton.maintenance.renewal.adapter import SecretFiles
from onebaton.upgrade.cutover.nodes import standby
from onebaton.upgrade.cutover.prepare import wait_until_candidate
from onebaton.upgrade.cutover.restart import start_servers, wait_until_serving
from onebaton.upgrade.rollback.step import RollBack
from onebaton.upgrade.rollout.stage_control.soak import SoakZone
from onebaton.upgrade.rollout.steps.retire import _wait_held_by_others
from onebaton.upgrade.rollout.steps.step import StepContext
from onebaton.upgrade.trials.sandbox.client import Client
from onebaton.zone.federation.federated import Federated
from onebaton.zone.localfiles import streaming

HOST = SshTarget("z-a1", "192.0.2.11", "")
SERVER = Server(0, "z-a1", "http://192.0.2.11:2633/RPC2")
CAUSE = "No route to host"


def silent(*_arguments: object, **_options: object) -> None:
    raise UnavailableError("z-a1 does not answer", details=[CAUSE])


def failure(wait, *arguments: object, **options: object) -> str:
    with pytest.raises(OnebatonError) as raised:
        wait(*arguments, **options)
    return raised.value.summary


def waiter(**attributes: object) -> Mock:
    """The ``self`` of a method that waits."""
    return Mock(clock=VirtualClock(), reporter=ListReporter(), **attributes)


@pytest.fixture
def ctx() -> StepContext:
    return Tool(running_zone(desired(3)), desired(3)).ctx


def test_a_step_shows_the_details_of_the_error_that_it_retried(ctx):
    assert CAUSE in failure(ctx.wait_for, "an answer", silent, timeout_s=1)


def test_a_restarted_generation_shows_why_its_servers_are_silent(ctx):
    ctx = replace(ctx, api=Mock(raft_status=silent), frontends=Mock(service=Mock(start=silent)))
    assert CAUSE in failure(start_servers, ctx, {SERVER: HOST}, "old")
    assert CAUSE in failure(wait_until_serving, ctx, [SERVER], [SERVER], SERVER.id)


def test_a_rollback_without_a_leader_shows_the_problems_of_the_servers(ctx):
    world = Mock(leader=None, members=[Mock(server=SERVER, problem=CAUSE)])
    assert CAUSE in failure(RollBack.verify, Mock(), replace(ctx, observe=lambda: world), world)


def test_a_retirement_shows_why_a_server_lacks_the_record(ctx):
    world = ctx.observe()
    leader = world.leader.server
    leaving, other = (server for server in world.zone.servers if server != leader)

    def raft_status(endpoint: str):
        return silent() if endpoint == other.endpoint else ctx.api.raft_status(endpoint)

    broken = replace(ctx, api=Mock(zone=ctx.api.zone, raft_status=raft_status))
    assert CAUSE in failure(_wait_held_by_others, broken, leader, leaving)


def test_a_silent_stand_by_shows_the_error_of_its_api(ctx, monkeypatch):
    monkeypatch.setattr(rpc, "post_on_node", Mock(side_effect=FailedCallError(CAUSE)))
    adapter = Mock(nodes=Mock(port=2633), **{"session.return_value.reveal.return_value": "a:#"})

    def held_status(host: SshTarget, **options: bool):
        return standby.SshStandBy.held_status(adapter, host, **options)

    assert held_status(HOST) is None
    ctx = replace(ctx, cutover=Mock(standby=Mock(held_status=held_status)))
    assert CAUSE in failure(wait_until_candidate, ctx, HOST)


def test_a_soak_shows_why_the_zone_is_unreachable():
    soak = Mock(ctx=waiter(observe=silent), **{"runner.stop.is_set.return_value": False})
    soak.control.settings.soak_s, soak.control.progress.soaked = {"join": 60}, ()
    soak._begin_soak.return_value.since = 0
    soak._unhealthy = lambda _, problem: OnebatonError(problem)
    assert CAUSE in failure(SoakZone._soak, soak, "join", Mock())


def test_a_federation_shows_why_a_slave_is_silent():
    role = waiter(zones=Mock(rewrite=silent), timeout_s=1)
    assert CAUSE in failure(Federated._wait_replicated, role, "slave")


def test_a_canary_shows_that_the_api_is_silent(ctx):
    canary = Canary(ctx, Mock(read_xml=silent), SERVER.endpoint, "tiny", 1)
    assert CAUSE in failure(canary._wait, 7, "deploy", RUNNING)


def test_a_wave_shows_why_the_leader_is_silent(ctx):
    wave = Mock(ctx=ctx)
    Maintenance._wait(wave, "the reboot", [Mock(host=Mock(id=4))], silent, timeout_s=1)
    assert CAUSE in wave._fail.call_args.args[0][4]


def test_an_unconfirmed_lock_shows_the_errors_of_the_machines():
    lock = ZoneLock(Mock(), Mock(read=silent), list, VirtualClock(), ListReporter(), patience_s=1)
    lock.hosts = [HOST]
    assert CAUSE in failure(lock.require)


@pytest.mark.parametrize(("is_up", "text"), [(True, "the old certificate"), (False, "no cert")])
def test_a_renewal_tells_an_old_certificate_from_a_closed_port(is_up, text):
    old = [Mock(port=443, unit="nginx.service", serial=1)]
    fates = Mock(packages=(), baked_names=lambda _: ())
    files = waiter(config=Mock(deadline_factor=0, fates=fates))
    files.list_served.side_effect = [old, old if is_up else []]
    assert text in failure(SecretFiles.install, files, HOST, {}, [1])


def test_an_instance_that_does_not_start_shows_the_reason_of_ec2():
    instance = {"State": {"Name": "terminated"}, "StateReason": {"Message": "Client.VolumeLimit"}}
    platform = waiter(**{"_ec2.call.return_value": [instance]})
    assert "Client.VolumeLimit" in failure(AwsPlatform._wait_started, platform, "i-1", "image")


def test_an_unavailable_ami_shows_the_reason_of_ec2():
    ami = {"State": "failed", "StateReason": {"Message": "The snapshot failed"}}
    ec2 = Mock()
    ec2.get_paginator().paginate().search.return_value = iter([ami])
    images = Mock(changes=Mock(call=lambda _, poll: poll(ec2)))
    assert AwsImages.wait_available(images, "ami-1").details == ["The snapshot failed"]


@pytest.fixture
def stalled() -> Iterator[process.Pipe]:
    reading, writing = os.pipe()
    yield process.Pipe(("ssh",), Mock(**{"stdout.fileno.return_value": reading}), [CAUSE])
    os.close(reading)
    os.close(writing)


def test_a_stalled_copy_shows_its_error_output(stalled):
    with pytest.raises(DeadlineError) as raised:
        streaming._read(stalled, 0, "copying")
    assert raised.value.details == (CAUSE,)


def test_a_stalled_sandbox_shows_its_error_output(stalled):
    traits = {"deadline_factor": 0, "scheduler_problem": None, "has_flow": False}
    assert CAUSE in failure(Client(stalled, Mock(), Mock(), Mock(), **traits).is_running)


def script_details(commands: str, script: str) -> str:
    argv = ["bash", "-euo", "pipefail", "-c", f"sleep() {{ :; }}\n{commands}\n{script}"]
    return "\n".join(read_error(process.run(argv, timeout_s=60, check=False)).details)


def test_a_stand_by_that_is_not_suspended_shows_the_error_of_systemctl():
    commands = "systemctl() { echo 'Failed to kill unit' >&2; return 1; }; seq() { echo 1; }"
    script = shell.script("upgrade/cutover/nodes/suspend.sh").replace("if is_suspended", "if false")
    assert "Failed to kill unit" in script_details(commands, script)


def test_a_spooler_that_does_not_start_shows_its_log():
    commands = "journalctl() { echo 'cannot load such file'; }"
    script = shell.script("upgrade/operations/handover/keep.sh", id=1, vips="192.0.2.1", port=2633)
    functions = script[script.index("end_with()") : script.index("cancel_spooler() {")]
    give_up = script[script.index("give_up() {") : script.index("wait_until() {")]
    ending = "cancel_spooler() { :; }; give_up 'the spooler'"
    assert script_details(commands, functions + give_up + ending) == "cannot load such file"


@pytest.mark.parametrize(("state", "text"), [("failed", "Status=1"), ("active", "port 5030")])
def test_a_service_that_fails_its_trial_shows_its_state(tmp_path, state, text):
    (file := tmp_path / "onegate-server.conf").write_text(":port: 5030\n")
    commands = f"""
    systemctl() {{
      case $1 in
        is-active) return 3;;
        is-enabled) echo enabled;;
        show) printf '%s\\n' ActiveState={state} ExecMainStatus=1;;
      esac
    }}"""
    script = shell.script(
        "machines/node_files/overlay/try_service.sh", service="gate", file=file, vips="192.0.2.1"
    ).replace("/var/lib/one/.one/oneflow_auth", str(file))
    assert text in script_details(commands, script)
