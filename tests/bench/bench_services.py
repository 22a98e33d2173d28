"""The pauses of the API, OneGate and OneFlow in each leader change, against an earlier commit.

It needs real packages (``ONEBATON_REPO``). Each commit takes a cloud of its own through a cut-over,
the roll of a setting, switchovers, and a rollback. A guest reports to OneGate, a service deploys,
and hooks count the changes of a VM's state. Fails if a write is lost, or the present commit misses
a target. With ``KEEP_LAB=1``, a later run continues at the step that failed.

    python -m tests.bench.bench_services --baseline bf46c29e --long
    python -m tests.bench.bench_services --baseline 040cb993 --without-roll
    python -m tests.bench.bench_services --single
"""

import argparse
import json
import sys
from collections.abc import Iterator
from functools import partial

from tests.bench.bench_release import CURRENT, export, use
from tests.bench.bench_single import find_packages_or_skip, say
from tests.e2e.lab import ROOT
from tests.real.administrator import Administrator
from tests.real.estate import HAND_BUILT
from tests.real.hand_built import remove_hand_built
from tests.real.lab import LOGS, NAME, open_estate
from tests.real.packages import Packages
from tests.real.services.clients import REQUESTS
from tests.real.services.journey import Figures, Journey
from tests.real.services.site import ServiceEstate, build_service_site
from tests.real.zone import Zone

#: A service may pause this much longer than the API.
LATER_S = 2.0
#: The downtime of a single front-end's rollback, to that of its cut.
ROLLBACK_RATIO = 2.0


def list_steps(size: int, *, is_long: bool, has_roll: bool) -> list[str]:
    """Methods of ``Journey``."""
    steps = ["adopt", "send_image", "cut_over"]
    if size > 1:
        steps += ["fetch", "roll", "switch_over"] if has_roll else ["fetch", "switch_over"]
        if is_long:
            steps += ["switch_over_often", "crash"]
    return [*steps, "roll_back", "check_disks", "abort"]


def travel(commit: str, packages: Packages, size: int, steps: list[str]) -> dict[str, Figures]:
    """Take a new cloud through the journey; returns the figures of each step."""
    logs = LOGS / f"bench_services-{size}" / commit.replace(" ", "-")
    file = logs / "figures.json"
    if not file.exists():
        remove_hand_built(NAME)  # another commit's kept lab
    with open_estate(partial(build_service_site, size=size), packages, logs, ServiceEstate) as made:
        estate, done = made.resized(size), json.loads(file.read_text()) if file.exists() else {}
        if done and not estate.vip_holders():
            estate.own_address = estate.addresses(HAND_BUILT)[0]
        administrator = Administrator(estate, packages, logs / "commands.log")
        journey = Journey(administrator, Zone(estate, None, []))
        use(ROOT if commit == CURRENT else export(commit))
        for step in steps:
            if step not in done:
                done[step] = getattr(journey, step)()
                file.write_text(json.dumps(done))
            shown = ", ".join(f"{name} {value:.4g}" for name, value in done[step].items())
            say(f"{commit}, {step}: {shown or 'done'}")
    file.unlink()
    return done


def find_misses(now: dict[str, Figures], size: int) -> Iterator[str]:
    for step, figures in now.items():
        for name, value in figures.items():
            if name.startswith(("failed", "extra")) and value:
                yield f"{step}: {value} {name}"
            if name in REQUESTS and value > figures["API"] + LATER_S:
                yield f"{step}: {name} pauses {value - figures['API']:.1f} s longer than the API"
    if now["send_image"]["API"] >= now["cut_over"]["API"]:
        yield "sending the image pauses the API for longer than the cut"
    ratio = now["roll_back"]["API"] / now["cut_over"]["API"]
    if size == 1 and ratio > ROLLBACK_RATIO:
        yield f"the rollback's downtime is {ratio:.2f} × the cut's"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", default="bf46c29e", help="a commit; empty for none")
    parser.add_argument(
        "--long", action="store_true", help="with nine more switchovers, and a crash"
    )
    parser.add_argument("--single", action="store_true", help="one front-end with SQLite")
    parser.add_argument(
        "--without-roll", action="store_true", help="its six nodes overload 2 cores"
    )
    options = parser.parse_args()
    size = 1 if options.single else 3
    if (packages := find_packages_or_skip()) is None:
        return 0
    steps = partial(list_steps, size, has_roll=not options.without_roll)
    misses = [*find_misses(travel(CURRENT, packages, size, steps(is_long=options.long)), size)]
    if options.baseline:
        travel(options.baseline, packages, size, steps(is_long=False))
    say("\n".join(f"missed: {miss}" for miss in misses) or "all targets are met")
    return 1 if misses else 0


if __name__ == "__main__":
    sys.exit(main())
