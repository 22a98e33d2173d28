"""``adopt`` of a single front-end whose large SQLite file is not in the page cache.

It needs real packages (``ONEBATON_REPO``). The front-end is that of ``bench_single``. Fails if the
command fails or exceeds the memory limit.

    python -m tests.bench.bench_adopt --machines 100000
"""

import argparse
import sys
import time

from tests.bench.bench_single import (
    HERE,
    MAX_MEMORY_MB,
    VM,
    find_packages_or_skip,
    run_for_memory,
    say,
)
from tests.real.administrator import Administrator
from tests.real.cloud import Cloud
from tests.real.hand_built import build_single
from tests.real.lab import LOGS, built_estate
from tests.real.packages import LATEST

#: The scheduler would read all VMs into the cache again. Prints how many bytes are left there.
EVICT = """systemctl stop opennebula-scheduler.service
cd /var/lib/one; sync one.db; dd if=one.db iflag=nocache count=0 status=none
fincore --bytes --noheadings --output RES one.db"""


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--machines", type=int, default=100_000)
    machines, logs = parser.parse_args().machines, LOGS / "bench-adopt"
    if (packages := find_packages_or_skip()) is None:
        return 0
    with built_estate(build_single, packages, logs) as estate:
        cloud, address = Cloud(estate), estate.own_address
        cloud.set_up()
        cloud.create_terminated_vm(VM)
        size = estate.run_script(address, HERE / "copy_sqlite_vm.sh", COUNT=machines)
        administrator = Administrator(estate, packages, logs / "commands.log")
        command, peaks = administrator.adopt_command("--version", LATEST), []
        say(f"{machines} VMs, {int(size)} MiB, {int(estate.sh(address, EVICT)) >> 20} MiB cached")
        for cache in ("cold", "again"):
            began = time.monotonic()
            peaks.append(run_for_memory(administrator, command))
            say(f"{cache}: {time.monotonic() - began:.1f} s, {peaks[-1]:.0f} MB")
    return int(max(peaks) > MAX_MEMORY_MB)


if __name__ == "__main__":
    sys.exit(main())
