"""The only node of a zone fails, and the zone is restored in its place."""

from pathlib import Path

import pytest
from tests.e2e.conftest import NEW, lab_of
from tests.e2e.running import run
from tests.e2e.traffic import DOCUMENT, SERVICE_TYPE
from tests.faults.faults import podman

from onebaton.machines.node_files.edits import PASSED_ON, SAVED

pytestmark = [pytest.mark.faults]

REFUSED = 4


def test_a_restore_replaces_the_machine_and_keeps_the_network(tmp_path: Path):
    password = tmp_path / "password"
    password.touch(0o600)
    password.write_text("only-for-tests\n")
    with lab_of("faults-one", "flo", "10.201.19", version=NEW, bakes=(NEW,), size=1) as lab:
        with (lab.folder / "cluster.yaml").open("a") as file:
            file.write(f"backup: {{repository: {tmp_path}/store, password: {{file: {password}}}}}")
        lab.onebaton("bootstrap")
        number = lab.call(lab.vip, "one.document.allocate", DOCUMENT.format("kept"), SERVICE_TYPE)
        lab.onebaton("backup")
        network = podman("network", "inspect", "--format", "{{.Created}}", "onebaton-flo")
        machine = podman("inspect", "--format", "{{.Id}}", "flo-a1")
        podman("kill", "flo-a1")

        lab.onebaton("restore", "--yes")

        assert podman("network", "inspect", "--format", "{{.Created}}", "onebaton-flo") == network
        assert podman("inspect", "--format", "{{.Id}}", "flo-a1") != machine
        assert lab.documents(lab.vip, SERVICE_TYPE) == {number: "kept"}

        # A machine that still runs is not replaced, even if its oned is down.
        (address,), copy = lab.running(), f"/{SAVED}/{PASSED_ON}-0/etc/one/oned.conf"
        lab.sh(address, f"echo edited | install -D /dev/stdin {copy}")
        lab.sh(address, "systemctl mask --now opennebula")
        refused = run(lab.command("restore", "--yes"))
        assert (refused.status, "still run: flo-a1" in refused.err) == (REFUSED, True), refused.err
        assert lab.sh(address, f"cat {copy}") == "edited\n"
