"""What a clone of a large zone takes, and what production's clients notice of it.

A zone of three with many virtual machines is cloned while clients write through the virtual IP.
Tells the seconds of each part, and the 99th percentile of the time that a write takes while the
database is copied beside that of the time before. Fails if it grew by more than half.

    python -m tests.bench.bench_clone --machines 50000
"""

import argparse
import json
import sys
import threading
import time
import xmlrpc.client
from dataclasses import dataclass, field
from pathlib import Path

from tests.bench import bench_cutover
from tests.bench.bench_cutover import OLD, say, zone
from tests.e2e.conftest import bake
from tests.e2e.lab import ROOT, Lab
from tests.e2e.running import Running, run
from tests.e2e.traffic import DOCUMENT, SERVICE_TYPE, DeadlineTransport

#: The 99th percentile while the database is copied, as so many times the one before.
MAX_RATIO = 1.5
CALM_S = 20.0
WRITERS = 4
WRITES_HZ = 10.0
#: With the drivers that a machine on a hypervisor has, which a clone's must not.
DRIVEN = (
    "<ACTION>0</ACTION>",
    "<ACTION>0</ACTION><VM_MAD><![CDATA[kvm]]></VM_MAD><TM_MAD><![CDATA[ssh]]></TM_MAD>",
)
CLONES = "clones: {{subnets: [{net}.0/28], ttl: 2h}}\n"


@dataclass
class Writers:
    """Clients that write at a fixed rate and time each write.

    :ivar took: when each write began, monotonic seconds, and how long it took.
    """

    lab: Lab
    took: list[tuple[float, float]] = field(default_factory=list)
    failed: int = 0
    _stop: threading.Event = field(default_factory=threading.Event)
    _threads: list[threading.Thread] = field(default_factory=list)

    def __enter__(self) -> "Writers":
        self._threads = [threading.Thread(target=self._write, args=(n,)) for n in range(WRITERS)]
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_error: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join(15)

    def percentile_99_s(self, *spans: tuple[float, float]) -> float:
        """Of the writes that began in one of these times."""
        seen = sorted(
            took for at, took in self.took if any(begin <= at <= end for begin, end in spans)
        )
        assert len(seen) > 20, f"only {len(seen)} writes"
        return seen[min(len(seen) - 1, int(len(seen) * 0.99))]

    def _write(self, number: int) -> None:
        proxy = xmlrpc.client.ServerProxy(self.lab.vip, transport=DeadlineTransport(5.0))
        count = 0
        while not self._stop.wait(1 / WRITES_HZ):
            count += 1
            begin = time.monotonic()
            try:
                answer = proxy.one.document.allocate(
                    self.lab.session, DOCUMENT.format(f"w{number}-{count}"), SERVICE_TYPE
                )
            except (OSError, xmlrpc.client.Error):
                answer = [False]
            self.failed += not answer[0]
            self.took.append((begin, time.monotonic() - begin))


def main() -> int:
    """Print the parts; status 1 if the limit is not kept."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--machines", type=int, default=50_000)
    parser.add_argument("--body-bytes", type=int, default=2000, help="Size of a machine's body.")
    parser.add_argument("--folder", type=Path, default=ROOT / ".cache" / "bench-clone")
    parser.add_argument("--net", default="10.201.26", help="First numbers of the zone's subnet.")
    parser.add_argument("--clone-net", default="10.201.27", help="The same of the clone's.")
    options = parser.parse_args()
    lab = Lab(options.folder, "bcl", options.net)
    lab.prepare(version=OLD)
    with (lab.folder / "cluster.yaml").open("a") as file:
        file.write(CLONES.format(net=options.clone_net))
    run(lab.command("clone", "destroy", "big", "--yes", "--break-lock"))
    bake(lab, OLD)
    bench_cutover.FILL = bench_cutover.FILL.replace(*DRIVEN)
    with zone(lab, options.machines, options.body_bytes), Writers(lab) as writers:
        say(f"{options.machines} machines: writing for {CALM_S:g} s, then cloning")
        calm = time.monotonic()
        time.sleep(CALM_S)
        command = Running(lab.command("clone", "create", "big", "--json"))
        command.wait_for_line("isolation verified", timeout_s=300)
        begin = time.monotonic()
        command.wait_for_line("copied from", timeout_s=1800)
        end = time.monotonic()
        outcome = command.finish(timeout_s=1800)
        outcome.show("clone create")
        assert outcome.status == 0
        run(lab.command("clone", "destroy", "big", "--yes"))
    before_s = writers.percentile_99_s((calm, calm + CALM_S))
    during_s = writers.percentile_99_s((begin, end))
    sys.stdout.write(f"\nclone of {options.machines} machines\n")
    for part in json.loads(outcome.out)["parts"]:
        sys.stdout.write(f"{part['seconds']:>8.1f} s   {part['what']}\n")
    ratio = during_s / before_s
    sys.stdout.write(
        f"writes: 99th percentile {before_s * 1000:.0f} ms before, {during_s * 1000:.0f} ms while "
        f"the database was copied ({end - begin:.1f} s): {ratio:.2f} times; "
        f"{writers.failed} of {len(writers.took)} failed\n"
    )
    if ratio > MAX_RATIO:
        sys.stdout.write(f"FAILED: allowed {MAX_RATIO:g} times\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
