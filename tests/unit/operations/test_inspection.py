"""Whose work a process on a host is."""

import os
import subprocess

import pytest

from onebaton.core import shell
from onebaton.upgrade.operations.inspection import has_script, parse_inspection
from onebaton.upgrade.operations.model import Disk, ImageOperation, VmOperation, Volume

UUID, OTHER = "04b60c74-009b-4390-b565-64e817f12a70", "14b60c74-009b-4390-b565-64e817f12a71"
DISK = Disk(id=0, volume=Volume("one/one-3-7-0"))
VM = VmOperation(id=7, name="web", state="BACKUP", deploy_id=UUID, disks=(DISK,))


@pytest.mark.parametrize(
    ("command", "is_own", "is_busy"),
    [
        (f"virsh migrate --live {UUID} qemu+ssh://kvm2/system", True, True),
        ("virsh destroy one-7", True, True),
        ("rbd export one/one-3-7-0@backup /tmp/x", True, True),
        ("rsync -aS /var/lib/one//datastores/101/7/backup/ server:/x", True, True),
        (f"virsh destroy {OTHER}", False, False),
        ("virsh destroy one-70", False, False),
        ("rbd copy one/one-7 one/one-8", False, False),
        ("rbd rm one/one-3-7-01", False, False),
        ("tar -xf - -C /var/lib/one/datastores/101/71", False, False),
        ("qemu-img convert /var/tmp/9f3a /var/tmp/9f3a.raw", False, True),
    ],
)
def test_a_session_counts_unless_it_names_another_object(command, is_own, is_busy):
    found = parse_inspection(VM, f"process\t80\t80\tbash -s\nprocess\t80\t81\t{command}\n")
    assert (found.workers, found.is_busy) == ((80, 81) * is_own, is_busy)


def test_an_empty_directory_differs_from_a_missing_one():
    assert (parse_inspection(VM, "directory\n").files, parse_inspection(VM, "").files) == (
        set(),
        None,
    )


def test_a_script_on_a_front_end_is_recognised_by_its_object():
    image = ImageOperation(id=7, name="disk", state="LOCKED")
    transfer = (
        "9 bash /var/lib/one/remotes/tm/ceph/clone a:one/one-3 b:/one/datastores/101/7/disk.0"
    )
    copy, monitor = (f"9 bash /var/lib/one/remotes/datastore/fs/{n} 7" for n in ("cp", "monitor"))
    assert [has_script(VM, [line]) for line in (transfer, copy)] == [True, False]
    assert [has_script(image, [line]) for line in (transfer, copy, monitor)] == [False, True, False]


VIRSH = r"""#!/bin/sh
case $3 in
list) echo one-7 ;;
domstate) printf 'paused\n\n' ;;
domblklist) printf ' Target Source\n---\n vda   %s\n sda   one/one-5\n\n' "$PWD/disk.0" ;;
snapshot-list) printf 'snap-0\n\n' ;;
esac
"""


def test_the_script_shows_links_sources_and_system_snapshots(tmp_path):
    (tmp_path / "virsh").write_text(VIRSH)
    (tmp_path / "virsh").chmod(0o755)
    (tmp_path / "disk.0.snap").mkdir()
    (overlay := tmp_path / "disk.0.snap/1").touch()
    (tmp_path / "disk.0").symlink_to("disk.0.snap/1")
    (tmp_path / "disk.1").symlink_to("disk.1.snap/2")
    script = shell.script(
        "upgrade/operations/inspect.sh", domain="one-7", directory=str(tmp_path), volumes=""
    )
    path = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    output = subprocess.check_output(["bash", "-c", script], cwd=tmp_path, env=path, text=True)
    found = parse_inspection(VmOperation(id=7, name="web", state="BACKUP"), output)
    assert (found.domain, found.targets, found.system_snapshots) == (
        "paused",
        {"vda", "sda"},
        {"snap-0"},
    )
    assert found.paths == {"disk.0": str(overlay), "disk.1": ""}
    assert found.sources == {"vda": str(overlay)}
