"""The pauses of the API, OneGate and OneFlow in each leader change, against an earlier commit.

It needs real packages (``ONEBATON_REPO``). Each commit in turn takes the cloud on file storage
through a cut-over, switchovers, the roll of a setting, and a rollback. A guest reports to OneGate,
a service deploys, and hooks count the changes of a VM's state. Fails if a write is lost, or the
present commit misses a target. With ``KEEP_LAB=1``, a later run continues at the step that failed.

    python -m tests.bench.bench_services --baseline bf46c29e --long
    python -m tests.bench.bench_services --single
"""

import argparse
import json
import os
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from tests.bench.bench_release import CURRENT, export, use
from tests.bench.bench_single import find_packages_or_skip, say
from tests.e2e.lab import ROOT
from tests.real.administrator import Administrator
from tests.real.estate import HAND_BUILT
from tests.real.lab import LOGS, open_estate
from tests.real.services.clients import REQUESTS
from tests.real.services.journey import Figures, Journey
from tests.real.services.site import ServiceEstate, build_service_site
from tests.real.zone import Zone

#: A service may pause this much longer than the API.
LATER_S = 2.0
#: The duration of a setting's roll, to the baseline's; a single front-end's rollback, to its cut.
ROLL_RATIO, ROLLBACK_RATIO = 0.5, 2.0
#: The figures of each step, by the commit.
Results = dict[str, dict[str, Figures]]


def list_steps(size: int, *, is_long: bool = False) -> list[str]:
    """Methods of ``Journey``."""
    on_nodes = ["switch_over", "fetch", "roll"] if size > 1 else []
    if on_nodes and is_long:
        on_nodes += ["switch_over_often", "crash"]
    return ["adopt", "send_image", "cut_over", *on_nodes, "roll_back", "check_disks", "abort"]


def travel(journey: Journey, commit: str, steps: list[str], file: Path) -> Results:
    results = json.loads(file.read_text()) if file.exists() else {}
    use(ROOT if commit == CURRENT else export(commit))
    done = results.setdefault(commit, {})
    for step in steps:
        if step not in done:
            done[step] = getattr(journey, step)()
            file.write_text(json.dumps(results))
        shown = ", ".join(f"{name} {value:.4g}" for name, value in done[step].items())
        say(f"{commit}, {step}: {shown or 'done'}")
    return results


def find_misses(now: dict[str, Figures], before: dict[str, Figures], size: int) -> Iterator[str]:
    for step, figures in now.items():
        for name, value in figures.items():
            if name.startswith("failed") and value:
                yield f"{step}: {value} {name}"
            if name in REQUESTS and value > figures["API"] + LATER_S:
                yield f"{step}: {name} pauses {value - figures['API']:.1f} s longer than the API"
    if now["send_image"]["API"] >= now["cut_over"]["API"]:
        yield "sending the image pauses the API for longer than the cut"
    if size == 1:
        if (ratio := now["roll_back"]["API"] / now["cut_over"]["API"]) > ROLLBACK_RATIO:
            yield f"the rollback's downtime is {ratio:.2f} × the cut's"
    elif before and (ratio := now["roll"]["duration"] / before["roll"]["duration"]) > ROLL_RATIO:
        yield f"the roll takes {ratio:.2f} × the baseline's"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", default="bf46c29e", help="a commit; empty for none")
    parser.add_argument(
        "--long", action="store_true", help="with nine more switchovers, and a crash"
    )
    parser.add_argument("--single", action="store_true", help="one front-end with SQLite")
    options, logs = parser.parse_args(), LOGS / "bench_services"
    size = 1 if options.single else 3
    if (packages := find_packages_or_skip()) is None:
        return 0
    build = partial(build_service_site, size=size)
    with open_estate(build, packages, logs, ServiceEstate) as made:
        estate, file = made.resized(size), logs / "figures.json"
        if os.environ.get("KEEP_LAB") and not estate.vip_holders():
            estate.own_address = estate.addresses(HAND_BUILT)[0]
        administrator = Administrator(estate, packages, logs / "commands.log")
        journey = Journey(administrator, Zone(estate, None, []))
        if options.baseline:
            travel(journey, options.baseline, list_steps(size), file)
        results = travel(journey, CURRENT, list_steps(size, is_long=options.long), file)
    misses = [*find_misses(results[CURRENT], results.get(options.baseline, {}), size)]
    say("\n".join(f"missed: {miss}" for miss in misses) or "all targets are met")
    return 1 if misses else 0


if __name__ == "__main__":
    sys.exit(main())
