"""A roll and a cut-over as clients see them, under writes; on real packages with ``ONEBATON_REPO``.

One zone of three servers is rolled from 6.10.0 to 6.10.5, filled with virtual machines, and cut
over to 7.4.0. A fifth of them are labelled, and one more while the stand-by is held. Figures are
printed, and not judged: only a lost write or label fails.

    python -m tests.bench.bench_rollout --machines 10000
"""

import argparse
import os
import re
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from xml.etree import ElementTree as ET

from tests.e2e.conftest import LATEST, NEW, OLD, remove_machines, wait_whole
from tests.e2e.lab import ROOT, Lab
from tests.e2e.running import running
from tests.e2e.traffic import DOCUMENT, SERVICE_TYPE, Updates


class RoomyLab(Lab):
    @property
    def platform(self) -> dict[str, object]:
        """The migrator holds whole tables in memory."""
        return {**super().platform, "memory_mib": 4096}


LAB = RoomyLab(ROOT / ".cache" / "bench-rollout", "brl", "10.201.17")
WRITES_HZ = 20.0
#: As docs/failover.md recommends.
CLIENT_TIMEOUT_S = 10.0
CUT = ("--version", LATEST, "--accept-loss", "document_pool")
#: For a command in which the migrator may take most of the time.
LONG_S = 3600.0
#: The scheduler of 6.x fetches all VMs that have not ended in each cycle, so only 10,000 have not.
END_AND_LABEL = """
UPDATE vm_pool SET state = 6, body = REPLACE(body, '<STATE>2<', '<STATE>6<') WHERE oid >= 10000;
UPDATE vm_pool SET body = REPLACE(body, 'NOTE>', 'LABELS>') WHERE oid % 5 = 0;
UPDATE user_pool SET body = REPLACE(body, '<TEMPLATE>', '<TEMPLATE><LABELS>web</LABELS>')
WHERE oid = 0;
"""


def start_s(address: str) -> float:
    """Seconds from the last start of a node's ``oned`` to its open API."""
    began = LAB.sh(address, "systemctl show opennebula --value -p InactiveExitTimestampMonotonic")
    return LAB.started_at(address) - int(began) / 1e6


def measure(name: str, generation: str, *options: str) -> list[str]:
    """Run a rollout under writes; its figures, a line each."""
    traffic = LAB.traffic(
        Updates,
        document_type=SERVICE_TYPE,
        vip_writes_hz=WRITES_HZ,
        vip_writers=4,
        member_writes_hz=0.5,
        reads_hz=2.0,
    )
    traffic.timeout_s = CLIENT_TIMEOUT_S
    traffic.start()
    try:
        time.sleep(3)
        began = time.monotonic()
        said = LAB.onebaton("rollout", "--verbose", *options, timeout_s=LONG_S, capture=True)
        took_s = time.monotonic() - began
        time.sleep(3)
    finally:
        traffic.stop()
    addresses, writes = LAB.addresses(generation), traffic.writes["vip"]
    wait_whole(LAB, generation)  # on a busy machine, one follower lags
    LAB.require_none_lost(addresses, traffic)
    failed = sum(writes.failures.values()) + sum(traffic.reads["vip"].failures.values())
    starts = ", ".join(f"{start_s(address):.1f}" for address in addresses)
    return [
        f"{name}: {took_s:.1f} s in all; starts of oned {starts} s",
        f"  write downtime {writes.longest_gap()[0]:.2f} s",
        f"  {traffic.rate():.1f} acknowledged writes a second, none lost",
        f"  {failed} failed calls through the virtual IP",
        *(
            f"  reported: {line}"
            for line in re.findall(
                r"time without redundancy: \d+ s|write downtime\s+[\d.]+ s", said
            )
        ),
    ]


@contextmanager
def busy_loops(count: int) -> Iterator[None]:
    with ExitStack() as loops:
        for _ in range(count):
            loops.enter_context(running(["sh", "-c", "while :; do :; done"]))
        yield


def fill(machines: int, generation: str) -> None:
    """Create one virtual machine, and copy it beneath the servers, the same on each."""
    LAB.call(LAB.vip, "one.vm.allocate", 'NAME="tiny"\nCPU=0.1\nMEMORY=32\nNOTE=web', True)
    # Only what was there is rehearsed.
    LAB.call(LAB.vip, "one.document.allocate", DOCUMENT.format("before"), SERVICE_TYPE)
    wait_whole(LAB)
    statements = Path(__file__).with_name("copy_machine.sql").read_text() + END_AND_LABEL
    statements = f"BEGIN; SET @machines = {machines};\n{statements}COMMIT;"
    for address in LAB.addresses(generation):
        LAB.sh(address, f"mariadb opennebula <<'SQL'\n{statements}\nSQL")


def require_labels(machines: int) -> None:
    """The stand-in's migrator leaves labels alone."""
    if os.environ.get("ONEBATON_REPO"):
        listed = ET.fromstring(LAB.call(LAB.vip, "one.user.info", 0)).findtext("TEMPLATE/LABELS")
        assert {*map(int, re.findall(r"\d+", listed))} == {1, *range(0, machines, 5)}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--machines", type=int, default=10_000)
    parser.add_argument("--no-roll", action="store_true", help=f"Cut over from {OLD}.")
    parser.add_argument("--busy", type=int, default=0, help="Busy loops beside the cut-over.")
    options = parser.parse_args()
    machines, source = options.machines, OLD if options.no_roll else NEW
    old, new = "ab" if options.no_roll else "ba"
    LAB.prepare(version=source, rollout=f"  probe: {{timeout_s: {CLIENT_TIMEOUT_S}}}\n")
    LAB.onebaton("destroy", "--yes")
    for version in dict.fromkeys((OLD, source, LATEST)):
        LAB.onebaton("bake", "--version", version)
    try:
        LAB.onebaton("bootstrap", "--version", OLD)
        if not options.no_roll:
            print(*measure(f"roll {OLD} → {NEW}", "b"), sep="\n", flush=True)  # noqa: T201 - the result
        fill(machines, old)
        LAB.onebaton("rehearse", *CUT, timeout_s=LONG_S)
        LAB.onebaton("rollout", "--until", "held", *CUT, timeout_s=LONG_S)
        LAB.call(LAB.vip, "one.vm.update", 1, 'LABELS="web"', Updates.MERGE)
        name = f"cut-over {source} → {LATEST}, {machines} VMs, from the stage held"
        with busy_loops(options.busy):
            print(*measure(name, new, *CUT), sep="\n", flush=True)  # noqa: T201 - the result
        require_labels(machines)
    finally:
        remove_machines(LAB)
    return 0


if __name__ == "__main__":
    sys.exit(main())
