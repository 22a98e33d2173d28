"""Clients that write to every pool while a zone changes, and the proof that nothing is lost."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

from tests.e2e.churn import Churn
from tests.e2e.conftest import wait_whole
from tests.e2e.lab import Lab, Members
from tests.e2e.traffic import SERVICE_TYPE, Traffic
from tests.e2e.watching import Watch


@dataclass(frozen=True)
class Clients:
    """Everybody who uses the zone while it changes, and somebody who looks on."""

    traffic: Traffic
    churn: Churn
    watch: Watch


@contextmanager
def clients(lab: Lab) -> Iterator[Clients]:
    """Writers of every pool; some of them hammer the servers of today wherever they are.

    The rates leave two cores enough time for six servers and onebaton.
    """
    serving = sorted(lab.servers().values())
    traffic = lab.traffic(
        document_type=SERVICE_TYPE,
        vip_writes_hz=4.0,
        member_writes_hz=1.0,
        reads_hz=1.0,
        hammered=serving,
        hammer_hz=1.0,
    )
    churn = Churn(lab.session, lab.vip, Members(lab).endpoints, hz=2.5)
    with ExitStack() as stack:
        watch = stack.enter_context(Watch(lab))
        traffic.must_slow_down = churn.must_slow_down = watch.is_a_server_behind
        churn.start()
        stack.callback(churn.stop)
        traffic.start()
        stack.callback(traffic.stop)
        yield Clients(traffic, churn, watch)


def prove(lab: Lab, used: Clients, generation: str, version: str, *, kept: str) -> None:
    """Nothing acknowledged is lost, and the generation ``kept`` is stopped and masked."""
    wait_whole(lab, generation)
    found = lab.problems(used.traffic, generation=generation, version=version, kept=kept)
    for address in lab.addresses(generation):
        found += used.churn.wrong(lab.endpoint(address))
    assert found == []
    assert used.watch.looks > 50
    assert used.watch.holders == []
    assert used.watch.leaders_at_a_time() == []
    for address in lab.addresses(kept):
        assert unit(lab, address) == ["inactive", "masked"]
        assert lab.held_by(address) == []


def unit(lab: Lab, address: str) -> list[str]:
    """Whether a machine's server runs, and whether it may be started."""
    shown = lab.sh(address, "systemctl show opennebula -p ActiveState -p UnitFileState --value")
    return shown.split()
