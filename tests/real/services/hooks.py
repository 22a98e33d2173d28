"""State hooks that record their runs, and VMs that change their state all the time."""

import contextlib
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from tests.e2e.running import wait_until
from tests.real.hand_built import SHARED
from tests.real.on_files.patient import NO_ANSWER
from tests.real.on_files.site import MACHINE, FileSite

#: It takes a second, so that a leader change always finds one running.
SCRIPT = f"""#!/bin/bash
sleep 1
[[ $(base64 -d <<< "$2") =~ '<ID>'([0-9]+) ]]
echo "$1 ${{BASH_REMATCH[1]}}" >> {SHARED}/hooks/runs
"""
PENDING, HOLD = "1", "2"
STATES = {"PENDING": PENDING, "HOLD": HOLD, "UNDEPLOYED": "9"}
PERIOD_S = 0.9
#: The runs of a VM's hooks, or its changes of state: by the state's name, and the VM's id.
Counts = Counter[tuple[str, int]]


def register_hooks(site: FileSite) -> None:
    """All front-ends have the script, on the shared directory."""
    directory = site.estate.folder / "storage/hooks"
    directory.mkdir()
    directory.chmod(0o777)
    (directory / "record").write_text(SCRIPT)
    (directory / "record").chmod(0o755)
    # No host has so many processors, so it is never deployed.
    site.call("vm.allocate", f"NAME = restless\n{MACHINE.replace('0.01', '999')}", True)
    for state in STATES:
        site.call(
            "hook.allocate",
            f"""NAME = {state}\nTYPE = state\nRESOURCE = VM\nON = CUSTOM\nSTATE = {state}
            LCM_STATE = LCM_INIT\nCOMMAND = {SHARED}/hooks/record
            ARGUMENTS = "{state} $TEMPLATE" """,
        )


def read_runs(site: FileSite) -> Counts:
    path = site.estate.folder / "storage/hooks/runs"
    lines = path.read_text().splitlines() if path.exists() else []
    return Counter((state, int(vm)) for state, vm in map(str.split, lines))


@contextlib.contextmanager
def changing_states(site: FileSite) -> Iterator[Counts]:
    """Hold and release a VM during the block; yields the changes that were seen."""
    vm, changes, stop = site.find("vm", "restless", -1), Counter(), threading.Event()
    names = {number: name for name, number in STATES.items()}

    def toggle() -> None:
        known = site.read("vm", vm).findtext("STATE")
        while True:
            # Whether a call without an answer has taken effect shows in the next state.
            with contextlib.suppress(AssertionError, *NO_ANSWER):
                if (state := site.read("vm", vm).findtext("STATE")) != known:
                    changes[names[state], vm] += 1
                    known = state
                if stop.is_set():
                    return
                site.call("vm.action", "release" if state == HOLD else "hold", vm)
            time.sleep(PERIOD_S)

    with ThreadPoolExecutor(1) as pool:
        toggling = pool.submit(toggle)
        try:
            yield changes
        finally:
            stop.set()
        toggling.result()


def count_differences(site: FileSite, before: Counts, changes: Counts) -> tuple[int, int]:
    """How many runs for these changes are missing, and how many are too many."""

    def read_new() -> Counts:
        return Counter({key: n for key, n in (read_runs(site) - before).items() if key in changes})

    with contextlib.suppress(AssertionError):
        wait_until("the last hooks", lambda: not changes - read_new(), timeout_s=10, interval_s=0.5)
    return (changes - read_new()).total(), (read_new() - changes).total()
