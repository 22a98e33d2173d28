"""``make demo``: a rolling upgrade under write load, with a stand-in for OpenNebula.

Bakes two releases, bootstraps a zone of three servers, and replaces them while clients write.
Fails if an acknowledged write is lost, two servers lead at once, or the upgrade is incomplete.
Rates and pauses are only printed: ``tests/bench`` has their limits.
"""

import sys
import time

from rich.console import Console
from rich.table import Table
from tests.e2e.lab import ROOT, Lab
from tests.e2e.traffic import Traffic, Updates
from tests.e2e.watching import Watch

OLD, NEW = "6.10.0", "6.10.5"

LAB = Lab(ROOT / ".cache" / "demo", "demo", "10.201.7")
console = Console()


def heading(text: str) -> None:
    console.rule(text, align="left")


def tabulate_downtime(traffic: Traffic) -> Table:
    """The longest pause that clients saw at each endpoint."""
    table = Table("endpoint", "kind", "ok", "failed", "longest downtime", title="Client requests")
    for kind, lines in (("write", traffic.writes), ("read", traffic.reads)):
        for target, line in sorted(lines.items()):
            gap, begin, _ = line.longest_gap()
            failed = sum(line.failures.values())
            text = f"{gap:.2f} s at +{begin - traffic.began:.0f} s"
            table.add_row(target, kind, str(len(line.successes)), str(failed), text)
    return table


def list_problems(traffic: Traffic, watch: Watch) -> list[str]:
    """What is wrong after the upgrade, however slow or fast this machine is."""
    problems = LAB.problems(traffic, generation="b", version=NEW)
    if not traffic.acknowledged:
        problems.append("no write was acknowledged")
    for one, other in watch.leaders_at_a_time():
        problems.append(f"{one.address} and {other.address} led at the same time")
    return problems


def demo() -> int:
    """Run the demo, and return its exit status."""
    begin = time.monotonic()
    LAB.prepare(version=NEW)
    heading("Removing the previous demo's zone")
    LAB.onebaton("destroy", "--yes")
    for version in (OLD, NEW):
        heading(f"Baking {version}")
        LAB.onebaton("bake", "--version", version)
    heading(f"Bootstrapping a zone of {LAB.size} servers on {OLD}")
    LAB.onebaton("bootstrap", "--version", OLD)
    traffic = LAB.traffic(
        Updates, vip_writes_hz=20.0, vip_writers=4, member_writes_hz=4.0, reads_hz=5.0
    )
    traffic.start()
    try:
        time.sleep(3)
        heading(f"Upgrading to {NEW} under write load")
        LAB.onebaton("plan", "--version", NEW, status=3)
        with Watch(LAB) as watch:
            traffic.must_slow_down = watch.is_a_server_behind
            LAB.onebaton("rollout", "--version", NEW)
        time.sleep(3)
    finally:
        traffic.stop()
    LAB.onebaton("status")
    problems = list_problems(traffic, watch)
    console.print(tabulate_downtime(traffic))
    console.print(
        f"{len(traffic.acknowledged)} acknowledged writes, {traffic.rate():.1f} per second; "
        f"{time.monotonic() - begin:.0f} s in total. The clients and up to six servers share "
        "this machine, so these figures depend on its load."
    )
    for problem in problems:
        console.print(f"FAILED: {problem}", style="bold red")
    if problems:
        return 1
    console.print(
        "Every acknowledged write is on every new node, checksums agree, never two leaders, one "
        "holder of the virtual IP, no old machine left.",
        style="bold green",
    )
    console.print("The zone is still running: 'make clean' removes it.")
    return 0


def main() -> int:
    """Run the demo, and handle ^C."""
    try:
        return demo()
    except KeyboardInterrupt:
        console.print("Interrupted. 'make demo' starts over, 'make clean' removes everything.")
        return 130


if __name__ == "__main__":
    sys.exit(main())
