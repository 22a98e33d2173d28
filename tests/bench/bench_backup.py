"""What a backup of a large zone takes, what its clients notice of it, and how long a restore is.

A zone of three with many virtual machines is backed up while clients write through the virtual IP.
That is done several times with calm between, as the times of a busy machine differ from minute to
minute. Then all its machines are removed, and it is restored. Fails if the 99th percentile of the
time that a write takes grew by more than a fifth while the database was read and stored.

What comes before is told, and has no limit: three logins at once stop everything on a machine with
two cores for some 50 ms, whatever they do (`ssh true` is enough). Real servers have one each.

    python -m tests.bench.bench_backup --machines 50000
"""

import argparse
import subprocess
import sys
import time
from pathlib import Path

from tests.bench.bench_clone import CALM_S, Writers
from tests.bench.bench_cutover import OLD, say, zone
from tests.e2e.conftest import bake
from tests.e2e.lab import ROOT, Lab
from tests.e2e.running import running

MAX_RATIO = 1.2
ROUNDS = 4
BACKUPS = "backup: {repository: store, password: {file: oneadmin_password}}\n"
SIZE = "SELECT SUM(data_length + index_length) FROM information_schema.tables"


def main() -> int:
    """Print the figures; status 1 if the limit is not kept."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--machines", type=int, default=50_000)
    parser.add_argument("--body-bytes", type=int, default=2000, help="Size of a machine's body.")
    parser.add_argument("--folder", type=Path, default=ROOT / ".cache" / "bench-backup")
    parser.add_argument("--net", default="10.201.26", help="First numbers of the zone's subnet.")
    options = parser.parse_args()
    lab = Lab(options.folder, "bbk", options.net)
    lab.prepare(version=OLD)
    store = lab.folder / "store"
    with (lab.folder / "cluster.yaml").open("a") as file:
        file.write(BACKUPS.replace("store", str(store)))
    bake(lab, OLD)

    def timed(*words: str, line: str = "") -> tuple[float, float, float]:
        """Run the command; when it began, wrote this line, and ended."""
        begin = time.monotonic()
        with running(lab.command(*words, "--verbose")) as command:
            command.wait_for_line(line)
            reached = time.monotonic()
            outcome = command.finish()
        outcome.show(" ".join(words))
        assert outcome.status == 0, outcome.err
        return begin, reached, time.monotonic()

    with zone(lab, options.machines, options.body_bytes):
        size = int(lab.sh(lab.addresses("a")[0], f'mariadb -N -e "{SIZE}"'))
        with Writers(lab) as writers:
            calm, backups = [], []
            for number in range(ROUNDS):
                say(f"{number + 1} of {ROUNDS}: writing for {CALM_S:g} s, then backing up")
                begin = time.monotonic()
                time.sleep(CALM_S)
                calm.append((begin, time.monotonic()))
                backups.append(timed("backup", line="storing database.sql"))
            log = timed("backup", "--log")
        subprocess.run(["podman", "rm", "--force", "--time", "0", *lab.containers()], check=True)
        begin, _, end = timed("restore", "--yes")

    stored = sum(path.stat().st_size for path in store.rglob("*") if path.is_file())
    before_s = writers.percentile_99_s(*calm)
    during_s = writers.percentile_99_s(*((reached, end) for _, reached, end in backups))
    look_s = writers.percentile_99_s(*((begin, reached) for begin, reached, _ in backups))
    whole_s = sum(end - begin for begin, _, end in backups) / ROUNDS
    ratio = during_s / before_s
    sys.stdout.write(
        f"\nzone of {options.machines} machines, {size / 2**20:.0f} MiB of database\n"
        f"{whole_s:>8.1f} s   whole backup; all {ROUNDS} are {stored / 2**20:.0f} MiB\n"
        f"{log[2] - log[0]:>8.1f} s   log since then\n"
        f"{end - begin:>8.1f} s   restored, {(end - begin) / (size / 2**30):.0f} s a GiB\n"
        f"writes: 99th percentile {before_s * 1000:.0f} ms in calm, {during_s * 1000:.0f} ms "
        f"while the database was read and stored: {ratio:.2f} times; before that, while the "
        f"machines were looked at, {look_s * 1000:.0f} ms; {writers.failed} of "
        f"{len(writers.took)} failed\n"
    )
    if ratio > MAX_RATIO:
        sys.stdout.write(f"FAILED: allowed {MAX_RATIO:g} times\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
