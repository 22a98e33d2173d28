"""An error of the package step reaches the pre-flight from its detached session."""

from types import SimpleNamespace

from tests.fakes.cluster_config import cluster_config
from tests.fakes.hypervisors import software

from onebaton.checks.cloud.probe import Probe
from onebaton.core import process
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.script_errors import read_error
from onebaton.maintenance.hypervisors import machines
from onebaton.maintenance.hypervisors.model import Inspection, Machine

FULL_HOST = "uname() { echo kvm1; }; df() { echo 7; }\n"


def test_a_full_disk_is_reported_by_the_error_protocol(tmp_path):
    answers = []

    def run(_host, script, **_options):
        for directory in ("/var/tmp/", "/var/lib/", "/run/"):
            script = script.replace(directory, "$ROOT/")
        script = f"export ROOT={tmp_path}; {FULL_HOST}{script}"
        argv = ["bash", "-euo", "pipefail", "-c", script]
        answers.append(process.run(argv, timeout_s=60, check=False))
        return answers[-1]

    ssh = SimpleNamespace(run=run, disconnect=lambda _host: None)
    installed = software("almalinux 9.4", manager="dnf")
    machine = Machine(SshTarget("kvm1", "192.0.2.1"), installed, "", "kvm1")
    found = machines.SshHostMachines(Probe(ssh, cluster_config()), ssh, None).inspect(machine, None)
    assert read_error(answers[-1]).id == "host-disk-full"
    assert found == Inspection("disk", "/usr has 7 MiB free, and needs 1024")
