"""Plays a seed on the hypervisors: the tool is killed at random points while hosts fail."""

import random
from collections.abc import Callable
from functools import partial

from tests.fakes.danger import DiedError, insist
from tests.fakes.desired import desired
from tests.fakes.simulated import cutover
from tests.fakes.simulated.cluster import nobody_looks
from tests.fakes.simulated.hosts import SimulatedHosts
from tests.fakes.simulated.tool import Tool
from tests.simulation.playing import AGAIN_AFTER_S, RUNS, RUNS_HEALED, Outcome

from onebaton.core.errors import OnebatonError
from onebaton.core.options import HostRequest
from onebaton.maintenance.hypervisors.record import Records

#: Every so many seeds are played on the hypervisors too.
EVERY = 10
KINDS = ("upgrade", "drain", "reboot", "roll", "cut-over", "rollback")
FAULTS = ("install", "copy", "report", "canary", "migrate")


def play_hosts(seed: int, tell: Callable[[str], None] = nobody_looks) -> Outcome:
    """Raises DangerError unless each host ends upgraded, in its first state, with its VMs."""
    dice = random.Random(seed)
    kind = dice.choice(KINDS)
    goal = desired(3) if kind == "roll" else cutover.goal_of(dice.choice(cutover.METHODS))
    cluster = cutover.zone(goal)
    hosts = SimulatedHosts(cluster, dice.randrange(4, 8), vms=1)
    for host in hosts.hosts[3:]:
        host.state = dice.choice(("on", "on", "disabled", "offline"))
        host.system = dice.choice(("debian 12", "ubuntu 24.04"))
    for host, node in zip(hosts.hosts, cluster.machines, strict=False):
        host.domains.append(node)
    states, processes = hosts.of_all("state"), {**hosts.processes}
    settings = {"max_unavailable": dice.choice((1, 2)), "max_failures": dice.choice((0, 1))}
    tool = Tool(cluster, goal, hosts=hosts, host_settings=settings)
    request = HostRequest(drain=kind == "drain", reboot=kind == "reboot")
    command = partial(tool.upgrade_hosts, request) if kind in KINDS[:3] else tool.roll
    if kind == "rollback":
        tool.roll()
        cutover.accept_loss(cluster)
        command = tool.rollback
    tell(f"hypervisors: {kind} of {states} with {settings}")
    outcome = _run_until_done(command, hosts, dice, tell)
    drivers = goal.image.version if kind in ("roll", "cut-over") else "6.10.0"
    insist(hosts.of_all("state") == states, f"{kind}: states {hosts.of_all('state')}, not {states}")
    insist({*hosts.of_all("libvirt")} == {goal.image.version}, f"{kind}: a host was left behind")
    insist(all(h.agent == drivers for h in hosts.hosts if h.state != "offline"), "wrong drivers")
    insist((hosts.processes, hosts.canaries) == (processes, 0), "the VMs are not as they were")
    insist(len(cluster.raft.oneds) == 3, "a server was left parked")
    outcome.end = f"hypervisors: {kind}"
    return outcome


def _run_until_done(
    command: Callable[[], object],
    hosts: SimulatedHosts,
    dice: random.Random,
    tell: Callable[[str], None],
) -> Outcome:
    cluster, outcome = hosts.cluster, Outcome()
    in_service = [host for host in hosts.hosts if host.state == "on"]

    def point(what: str) -> None:
        tell(what)
        if outcome.runs <= RUNS and dice.random() < (0.04 if "kvm" in what else 0.005):
            raise DiedError

    cluster.at_point = point
    while outcome.runs < RUNS + RUNS_HEALED:
        outcome.runs += 1
        for host in hosts.hosts:
            is_struck = outcome.runs <= RUNS and dice.random() < 0.08
            host.faults = {dice.choice(FAULTS)} if is_struck else set()
        try:
            command()
        except DiedError:
            tell("the tool died")
            outcome.fallen["tool killed"] += 1
        except OnebatonError as error:
            tell(f"ended: {error.summary}")
            outcome.refusals[error.message] += 1
        else:
            return outcome
        records = Records(cluster.store).hosts
        for host in in_service:
            is_known = host.id in records and records[host.id].was_enabled
            insist(host.state == "on" or is_known, f"{host.name} is disabled without a record")
        cluster.clock.sleep(dice.choice((0.0, AGAIN_AFTER_S)))
    insist(False, f"stuck: {outcome.refusals}")
    return outcome
