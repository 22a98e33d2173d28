"""The write downtime of nodes on podman hosts, as a ratio to that of local containers.

It needs real packages (``ONEBATON_REPO``). Both take turns on one zone of three servers, whose
machines are the hosts. A turn is a cut-over, three switchovers and a rollback. Fails if a write is
lost, or a ratio of medians exceeds the limit.

    python -m tests.bench.bench_hosts --rounds 3
"""

import argparse
import statistics
import sys
from collections.abc import Iterator

from tests.bench.bench_release import PlainEstate, adopt_without_checks, measure
from tests.bench.bench_single import find_packages_or_skip, say
from tests.e2e.conftest import wait_whole
from tests.real.administrator import Administrator
from tests.real.cloud import Cloud
from tests.real.estate import HAND_BUILT
from tests.real.hand_built import SHARED, build_zone
from tests.real.lab import LOGS, built_estate
from tests.real.zone import Zone

from onebaton.core.util.lists import grouped

MAX_RATIO = 1.2


class HostingEstate(PlainEstate):
    hosts_nodes = True


def take_turn(zone: Zone, administrator: Administrator) -> Iterator[tuple[str, float]]:
    administrator.onebaton("rollout", "--until", "held")
    yield "cut-over", measure(zone, administrator, "rollout")
    for _ in range(3):
        yield "switchover", measure(zone, administrator, "switchover")
    administrator.onebaton("rollback", "--yes")
    wait_whole(zone.estate, HAND_BUILT, timeout_s=300)
    administrator.onebaton("abort", "--yes")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    if (packages := find_packages_or_skip()) is None:
        return 0
    logs, results = LOGS / "bench_hosts", []
    with built_estate(build_zone, packages, logs, HostingEstate) as estate:
        administrator = Administrator(estate, packages, logs / "commands.log")
        zone, hosts = Zone(estate, None, []), estate.addresses(HAND_BUILT)
        Cloud(estate).set_up()
        administrator.install_podman(*hosts)
        adopt_without_checks(administrator)
        with administrator.edit() as settings:
            # Without `hosts`, podman is an item of the old machines like any other.
            settings["inventory"]["dropped"] += [
                "package:podman",
                "package:runc",
                "/etc/containers",
                "/etc/cni",
                "/etc/networks",
            ]
        platforms = {
            "on hosts": {"hosts": hosts, "volumes": [f"{SHARED}:{SHARED}"]},
            "local": {"hosts": [], "volumes": [f"{estate.folder / 'storage'}:{SHARED}"]},
        }
        for name in [*platforms] * options.rounds:
            with administrator.edit() as settings:
                settings["platform"].update(platforms[name])
            for operation, seconds in take_turn(zone, administrator):
                say(f"{operation}, {name}: write downtime {seconds:.2f} s")
                results.append(((operation, name), seconds))
    medians = {key: statistics.median(values) for key, values in grouped(results).items()}
    ratios = {op: medians[op, "on hosts"] / medians[op, "local"] for op, _ in medians}
    for operation, ratio in ratios.items():
        say(f"{operation}: median {medians[operation, 'on hosts']:.2f} s, {ratio:.2f} × local")
    return 1 if max(ratios.values()) > MAX_RATIO else 0


if __name__ == "__main__":
    sys.exit(main())
