"""Runs onebaton on the cloud on file storage, while its users work."""

import contextlib
import itertools
import json
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from tests.e2e.running import Running, wait_until
from tests.real.administrator import COMMAND_TIMEOUT_S, Administrator
from tests.real.estate import HAND_BUILT, Estate
from tests.real.on_files.patient import PatientSite
from tests.real.on_files.site import FileSite
from tests.real.on_files.users import HABITS, held, work

#: The step before the upgrade of the hypervisors.
STANDING_BY = r"\] start the stand-by"
#: Between two users. It leaves the processors to the front-ends.
PAUSE_S = 45.0
_TURNS = itertools.cycle(HABITS)


@contextlib.contextmanager
def working(site: FileSite, *, absent: Sequence[str] = ()) -> Iterator[None]:
    """The users take turns during the block. Each of their operations must succeed."""
    stop = threading.Event()

    def take_turns() -> None:
        while not stop.is_set():
            work(PatientSite(site.estate), next(name for name in _TURNS if name not in absent))
            stop.wait(PAUSE_S)

    with ThreadPoolExecutor(1) as pool:
        turns = pool.submit(take_turns)
        try:
            yield
        finally:
            stop.set()
        turns.result()


def change_leader(
    site: FileSite, administrator: Administrator, *words: str, holding: Sequence[str]
) -> None:
    """Run the command while users work. Those in ``holding`` are held until the new leader serves.

    :param holding: empty if the command upgrades the hypervisors, which have to be idle for that.
        The users then pause from that step on, until the new leader serves.
    """
    former = site.estate.leader()
    with contextlib.ExitStack() as stack:
        with held(site, *holding) as requests:
            command = stack.enter_context(administrator.running(*words, "--verbose"))
            if not holding:
                with working(site):
                    command.wait_for_line(STANDING_BY, timeout_s=COMMAND_TIMEOUT_S)
                wait_for_new_leader(site.estate, former, command)
            stack.enter_context(working(site, absent=holding))
            wait_for_new_leader(site.estate, former, command)
        outcome = command.finish(timeout_s=COMMAND_TIMEOUT_S)
        assert outcome.status == 0, outcome.err
    for request in requests:
        site.complete(request)


def wait_for_new_leader(estate: Estate, former: str, command: Running) -> str:
    """Its address, once it serves. The command must not end before that."""

    def find() -> str | None:
        has_ended, leader = command.process.poll() is not None, estate.leader()
        if leader not in (None, former) and estate.held_by(leader) and estate.raft(estate.vips[0]):
            return leader
        assert not has_ended, command.finish().err
        return None

    return wait_until("the new leader", find, timeout_s=COMMAND_TIMEOUT_S, interval_s=2)


def spread_logs(site: FileSite) -> None:
    """Copy the logs of VMs to the followers. The checker reads them, and a crash moves none."""
    estate, leader = site.estate, site.estate.leader()
    logs = estate.sh(leader, "ls /var/log/one/[0-9]*.log").split()
    for address in {*site.list_servers()} - {leader}:
        estate.copy(leader, address, *logs)


def list_set_aside(administrator: Administrator) -> list[str]:
    """The versions of disks and images that ``doctor`` lists."""
    rows = json.loads(administrator.run("doctor", "--json").out)["rows"]
    return [row["evidence"] for row in rows if row["what"].startswith("a version of")]


def adopt_as_hosts(
    administrator: Administrator,
    version: str,
    *options: str,
    decide: Callable[[dict], None] = lambda _: None,
) -> None:
    """Adopt the front-ends as the podman hosts of their successors, then bake and rehearse.

    :param options: of the rehearsal.
    :param decide: changes the section ``inventory``.
    """
    adopt_and_bake(administrator, version, decide)
    administrator.onebaton("rehearse", *options)


def adopt_and_bake(
    administrator: Administrator, version: str, decide: Callable[[dict], None] = lambda _: None
) -> None:
    estate = administrator.estate
    front_ends = estate.addresses(HAND_BUILT)[: estate.size]
    administrator.adopt("--version", version, upgrades_hosts=True)
    administrator.accept_proposals()
    with administrator.edit() as settings:
        assert settings["platform"]["hosts"] == front_ends
        if estate.own_address:
            settings["zone"]["vip"]["address"] = f"{estate.vips[0]}/24"
        # The users' VMs take the place of a canary.
        del settings["verify"]
        decide(settings["inventory"])
    with ThreadPoolExecutor() as pool:
        installations = pool.map(administrator.install_podman, front_ends)
        administrator.onebaton("bake")
        list(installations)
