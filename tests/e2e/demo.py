"""``make demo``: a rolling upgrade under write load, with a stand-in for OpenNebula.

Bakes two releases, bootstraps a zone of three servers, and replaces them while clients write.
Exits with 0 only if no acknowledged write was lost and the downtime was within the limits.
"""

import sys
import time

from rich.console import Console
from rich.table import Table
from tests.e2e.lab import ROOT, Lab
from tests.e2e.traffic import Traffic, Updates

OLD, NEW = "6.10.0", "6.10.5"
#: The demo's limits.
MAX_VIP_WRITE_GAP_S = 2.0
MAX_MEMBER_READ_GAP_S = 0.5
MIN_WRITES_HZ = 20.0

LAB = Lab(ROOT / ".cache" / "demo", "demo", "10.201.7")
console = Console()


def heading(text: str) -> None:
    console.rule(text, align="left")


def measure_downtime(traffic: Traffic, survivors: dict[str, float]) -> tuple[Table, list[str]]:
    """Return a table of the downtime that clients saw, and the exceeded limits.

    :param survivors: when each new member was last started (it is restarted once, long before
        the hand-over, if it has to learn of a later one), by endpoint, monotonic seconds.
    """
    table = Table("endpoint", "kind", "ok", "failed", "longest downtime", title="Client requests")
    problems: list[str] = []
    for kind, lines in (("write", traffic.writes), ("read", traffic.reads)):
        for target, line in sorted(lines.items()):
            gap, begin, _ = line.longest_gap()
            failed = sum(line.failures.values())
            text = f"{gap:.2f} s at +{begin - traffic.began:.0f} s"
            bound = MAX_VIP_WRITE_GAP_S if (target, kind) == ("vip", "write") else None
            if kind == "read" and target in survivors:
                bound = MAX_MEMBER_READ_GAP_S
                gap, begin, _ = line.longest_gap(since=survivors[target])
                text += f"; {gap:.2f} s since its last start"
            table.add_row(target, kind, str(len(line.successes)), str(failed), text)
            if bound is not None and gap > bound:
                problems.append(f"{kind} downtime at {target}: {gap:.2f} s, allowed {bound:g} s")
    return table, problems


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
        LAB.onebaton("rollout", "--version", NEW)
        time.sleep(3)
    finally:
        traffic.stop()
    LAB.onebaton("status")
    problems = LAB.problems(traffic, generation="b", version=NEW)
    table, too_slow = measure_downtime(
        traffic, {LAB.endpoint(address): LAB.started_at(address) for address in LAB.addresses("b")}
    )
    console.print(table)
    if (rate := traffic.rate()) < MIN_WRITES_HZ:
        too_slow.append(f"{rate:.1f} acknowledged writes per second, required {MIN_WRITES_HZ:g}")
    total = time.monotonic() - begin
    console.print(
        f"{len(traffic.acknowledged)} acknowledged writes, {rate:.1f} per second; "
        f"{total:.0f} s in total"
    )
    for problem in (*problems, *too_slow):
        console.print(f"FAILED: {problem}", style="bold red")
    if not problems:
        console.print(
            "Every acknowledged write is on every new node, checksums agree, one holder of the "
            "virtual IP, no old machine left.",
            style="bold green",
        )
        if too_slow:
            console.print(
                "Only timing limits were exceeded. Up to six servers and their clients share this "
                "machine: if it was busy with other work, run 'make demo' again."
            )
        console.print("The zone is still running: 'make clean' removes it.")
    return 1 if problems or too_slow else 0


def main() -> int:
    """Run the demo, and handle ^C."""
    try:
        return demo()
    except KeyboardInterrupt:
        console.print("Interrupted. 'make demo' starts over, 'make clean' removes everything.")
        return 130


if __name__ == "__main__":
    sys.exit(main())
