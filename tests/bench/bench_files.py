"""The write downtime of a cut-over and of a rollback with many local files, as a ratio to few.

It needs real packages (``ONEBATON_REPO``), and uses the cloud on file storage; with ``KEEP_LAB=1``,
the one that is running. After the first rounds, the leader gets the directories of undeployed VMs
and an empty image. Fails if a write or a file is lost, or a ratio of medians exceeds the limit.

    python -m tests.bench.bench_files --vms 10000 --image-gib 200 --rounds 2
"""

import argparse
import shlex
import statistics
import sys
import time

from tests.bench.bench_single import find_packages_or_skip, say
from tests.e2e.running import wait_until
from tests.real.administrator import Administrator
from tests.real.in_use import operations
from tests.real.lab import LOGS, open_estate
from tests.real.on_files.site import MACHINE, SSH_SYSTEM, FileEstate, FileSite, build_file_site
from tests.real.on_files.using import adopt_as_hosts
from tests.real.packages import LATEST
from tests.real.zone import Zone

MAX_RATIO = 1.5
SYSTEM = f"/var/lib/one/datastores/{SSH_SYSTEM}"
#: Copies the rows of one VM. OpenNebula would need days to deploy and undeploy them all.
COPY_ROWS = """
INSERT INTO vm_pool SELECT n.seq, name, {body}, uid, gid, state, lcm_state, owner_u, group_u,
  other_u, {short_body}, body_json FROM vm_pool, seq_{first}_to_{last} n WHERE oid = {vm};
INSERT INTO history SELECT n.seq, h.seq, {body}, stime, etime
  FROM history h, seq_{first}_to_{last} n WHERE vid = {vm};
UPDATE pool_control SET last_oid = {last} WHERE tablename = 'vm_pool';
"""
CREATE_FILES = """cd {directory}; seq {first} {last} | xargs mkdir
for vm in $(seq {first} {last}); do
  for file in disk.0 deployment.0 vm.xml ds.xml; do echo "$vm $file" > $vm/$file; done
done"""


def add_vms(site: FileSite, count: int) -> None:
    disk = "DISK = [ TYPE = fs, SIZE = 1, FORMAT = raw, DEV_PREFIX = vd ]"
    vm = site.call("vm.allocate", f"NAME = idle\n{MACHINE}\n{disk}", True)
    site.complete(operations.place(site, vm, SSH_SYSTEM))
    site.call("vm.action", "undeploy-hard", vm)
    wait_until(
        "the undeployment",
        lambda: operations.state_of(site.read("vm", vm)) == operations.UNDEPLOYED,
    )
    numbers = {"first": vm + 1, "last": vm + count - 1}
    columns = {}
    for column in ("body", "short_body"):
        text = column
        for tag in ("<VM><ID>", "<HISTORY><OID>"):
            text = f"REPLACE({text}, '{tag}{vm}<', CONCAT('{tag}', n.seq, '<'))"
        columns[column] = text
    statements = COPY_ROWS.format(vm=vm, **numbers, **columns)
    time.sleep(2)  # the followers apply the undeployment
    for address in site.list_servers():
        site.estate.sh(address, f"mariadb opennebula -e {shlex.quote(statements)}")
    script = CREATE_FILES.format(directory=SYSTEM, **numbers)
    site.estate.sh(site.estate.leader(), f"runuser -u oneadmin -- bash -ec {shlex.quote(script)}")


def add_empty_image(site: FileSite, size_gib: int) -> str:
    """Returns its path."""
    template = f"NAME = empty\nTYPE = DATABLOCK\nFORMAT = raw\nSIZE = {size_gib << 10}"
    image = site.call("image.allocate", template, site.add_local_datastore("empty"), True)
    return site.read("image", site.wait_for_image(image)).findtext("SOURCE")


def describe_files(site: FileSite, image: str) -> str:
    """A digest of the VMs' files on the leader, and the image's size and allocated MiB."""
    digest = f"find {SYSTEM}/[0-9]* -type f -exec md5sum {{}} + | sort | md5sum"
    sizes = f"stat -c '%s %b' {image} | awk '{{ print $1, int($2 / 2048) }}'"
    return site.estate.sh(site.estate.leader(), f"{digest}; {sizes}")


def measure(
    site: FileSite, administrator: Administrator, rounds: int, image: str = "/dev/null"
) -> dict[str, float]:
    """The median write downtime of each command."""
    zone, files = Zone(site.estate, None, []), describe_files(site, image)
    results = {"rollout": [], "rollback": []}
    for _ in range(rounds):
        # Creating and seeding the nodes can stall the shared disk, and is no part of the cut.
        administrator.onebaton("rollout", "--until", "held")
        for command, seconds in results.items():
            with zone.under_writes(command, vip_hz=10.0):
                administrator.onebaton(command, "--yes", "--verbose")
            zone.require_writes([site.estate.leader()])
            assert describe_files(site, image) == files
            seconds.append(zone.figures[-1].downtime_s)
            say("  ".join(zone.figures[-1].cells()))
    return {command: statistics.median(seconds) for command, seconds in results.items()}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--vms", type=int, default=10_000)
    parser.add_argument("--image-gib", type=int, default=200)
    parser.add_argument("--rounds", type=int, default=2)
    options = parser.parse_args()
    if (packages := find_packages_or_skip()) is None:
        return 0
    logs = LOGS / "bench_files"
    with open_estate(build_file_site, packages, logs, FileEstate) as estate:
        site = FileSite(estate)
        administrator = Administrator(estate, packages, logs / "commands.log")
        if not site.read_ledger().disks:
            site.complete(operations.undeploy(site, site.create_vm("one", SSH_SYSTEM)))
            adopt_as_hosts(administrator, LATEST)
        few = measure(site, administrator, options.rounds)
        add_vms(site, options.vms)
        many = measure(
            site, administrator, options.rounds, add_empty_image(site, options.image_gib)
        )
    for command, seconds in many.items():
        say(f"{command}: {seconds:.2f} s and {few[command]:.2f} s: {seconds / few[command]:.2f} ×")
    return 1 if any(many[command] > MAX_RATIO * few[command] for command in many) else 0


if __name__ == "__main__":
    sys.exit(main())
