"""A hypervisor's package step over ssh, with the real apt and dnf and small packages."""

import base64
import io
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from tests.cases import read_case
from tests.e2e.containers import run_script
from tests.fakes.cluster_config import cluster_config
from tests.fakes.hypervisors import software
from tests.integration.frontend_lab import Lab, front_ends, wait_for

from onebaton.checks.cloud.probe import Probe
from onebaton.checks.cloud.survey import parse_software
from onebaton.core import shell
from onebaton.core.config.hypervisors import HostUpgradeConfig
from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.config.types import SecretSource
from onebaton.core.errors import DeadlineError, StepFailedError
from onebaton.core.model.secret import Secret
from onebaton.maintenance.hypervisors import machines
from onebaton.maintenance.hypervisors.model import Inspection, Machine
from onebaton.maintenance.hypervisors.preflight import check_sudoers, list_side_effects

pytestmark = pytest.mark.integration

SCRIPTS = Path(__file__).parent / "scripts"
OLD, UNINSTALLABLE, NEW = "6.10.0", "7.2.0", "7.4.0"
PASSWORD = "only-for-tests"
#: The stand-in goes, and so do the sources that each pre-flight would download.
PREPARE = """dpkg --purge $(dpkg-query -Wf '${Package} ' 'opennebula*')
rm /etc/apt/sources.list.d/test.list; touch /etc/apt/sources.list
mv /etc/apt/sources.list /etc/apt/sources.list.d /root"""
RESET = f"""rm -f /run/broken /run/slow; : > /etc/apt/sources.list
dpkg --force-hold --force-confnew -i /srv/www/Debian/12/*_{OLD}.deb"""
APT_FILES = "find /etc/apt /var/lib/apt/lists /var/tmp -type f -exec md5sum {} + | sort"


@dataclass
class Hypervisor:
    lab: Lab
    machine: Machine
    repository: RepositoryConfig
    timeout_s: float = 120.0
    password: str = PASSWORD

    def sh(self, script: str) -> str:
        return self.lab.sh(self.machine.ssh, script)

    @property
    def adapter(self) -> machines.SshHostMachines:
        config, settings = cluster_config(), HostUpgradeConfig(timeout_s=self.timeout_s)
        image = config.image.model_copy(update={"repository": self.repository})
        config = config.model_copy(update={"image": image, "hypervisors": settings})
        login = Secret(f"customer:{self.password}")
        return machines.SshHostMachines(Probe(self.lab.ssh, config), self.lab.ssh, lambda *_: login)

    @property
    def release(self) -> str:
        return parse_software(0, self.sh(shell.script("checks/cloud/host_software.sh"))).release

    def inspect(self, release: str = NEW) -> Inspection:
        return self.adapter.inspect(self.machine, release)

    def upgrade(self) -> list[str]:
        found = self.inspect()
        assert found.cause is None, found
        return self.adapter.install(self.machine, NEW, found.packages)


def fetch_repository(lab: Lab, directory: str) -> None:
    packed = base64.b64decode(lab.sh(lab.hosts[0], f"tar -C /srv/www -c {directory} | base64"))
    with tarfile.open(fileobj=io.BytesIO(packed)) as archive:
        archive.extractall(lab.folder)  # noqa: S202 - the test's own


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with front_ends(tmp_path_factory.mktemp("packages"), 1) as lab:
        lab.sh(lab.hosts[0], PREPARE)
        run_script(lab.hosts[0].name, SCRIPTS / "build_node_debs.sh")
        fetch_repository(lab, "Debian")
        yield lab


@pytest.fixture
def host(lab: Lab) -> Hypervisor:
    """The front-ends' repository is that for Debian 13."""
    lab.sh(lab.hosts[0], RESET)
    machine = Machine(lab.hosts[0], software("debian 12", OLD), OLD, "n1")
    return Hypervisor(lab, machine, RepositoryConfig.model_construct(url=f"{lab.folder}/Debian/13"))


@pytest.fixture(scope="module")
def remote(lab: Lab) -> RepositoryConfig:
    key = lab.folder / "repository.asc"
    key.write_text(run_script(lab.hosts[0].name, SCRIPTS / "serve_node_packages.sh", timeout_s=900))
    url, login = "http://127.0.0.1:8000/Debian/13", SecretSource(env="UNUSED")
    return RepositoryConfig.model_construct(url=url, key=key, login=login)


def test_pinned_and_held_packages_are_upgraded_and_the_host_keeps_its_settings(host):
    host.sh("echo 'deb [trusted=yes] file:/srv/www/Debian/12 ./' > /etc/apt/sources.list")
    host.sh("apt-get update; apt-mark hold opennebula-node-kvm")
    host.sh("echo edited > /etc/opennebula-common.conf")
    before = host.sh(APT_FILES)
    assert (host.inspect().cause, host.release) == (None, OLD)
    (warning,) = host.upgrade()
    assert (host.release, host.sh(APT_FILES), f"{OLD}-1" in warning) == (NEW, before, True)
    kept = host.sh("apt-mark showhold; cat /etc/opennebula-common.conf")
    assert kept.split() == ["opennebula-node-kvm", "edited"]


def test_each_problem_has_its_cause(host, monkeypatch):
    assert host.inspect("7.6.0").cause == "repository"
    found = host.inspect(UNINSTALLABLE)
    assert (found.cause, "libmissing" in found.evidence) == ("dependencies", True)
    assert (
        replace(host, machine=replace(host.machine, hostname="other")).inspect().cause == "access"
    )
    host.sh("touch /run/slow; systemd-run --unit other dpkg -i /srv/www/Debian/12/*kvm_6*")
    wait_for(lambda: host.release == "0", "the other installation")
    assert host.inspect().cause == "busy"
    host.sh("rm /run/slow; while systemctl is-active other; do sleep 0.2; done")
    monkeypatch.setattr(machines, "FREE_MIB", 1 << 40)
    assert host.inspect().cause == "disk"


def test_a_failed_installation_is_explained_and_finished_by_the_next(host):
    host.sh("touch /run/broken")
    with pytest.raises(StepFailedError) as failed:
        host.upgrade()
    assert ("cannot configure libvirt" in failed.value.summary, host.release) == (True, "0")
    host.sh("rm /run/broken")
    host.upgrade()
    assert host.release == NEW


def test_an_installation_outlives_its_connection(host):
    packages = host.inspect().packages
    host.sh("touch /run/slow")
    with pytest.raises(DeadlineError):
        replace(host, timeout_s=5.0).adapter.install(host.machine, NEW, packages)
    host.sh("pkill -x timeout; rm /run/slow")
    assert (host.inspect().cause, host.release) == (None, NEW)


@pytest.mark.long
def test_apt_with_a_login_beside_the_host_s_own_source_for_that_address(host, remote):
    host.repository = remote
    own = "deb [signed-by=/etc/other.asc] http://127.0.0.1:8000/Debian/12/ ./"
    host.sh(f"echo '{own}' > /etc/apt/sources.list")
    refused = replace(host, password="wrong").inspect()
    assert (refused.cause, "401" in refused.evidence) == ("repository", True)
    host.upgrade()
    assert host.release == NEW
    assert host.sh(f"grep -rl {PASSWORD} /etc /var/tmp /var/log /var/lib/apt") == "/etc/httpd.conf"


@pytest.mark.long
@pytest.mark.parametrize("is_broken", [False, True])
def test_dnf(host, remote, is_broken):
    host.repository = remote
    host.machine = replace(host.machine, software=software("almalinux 9.4", OLD, "dnf"))
    host.sh(f"rpm -U --force --force-debian /srv/www/AlmaLinux/9/*/noarch/*-{OLD}-*")
    assert replace(host, password="wrong").inspect().cause == "repository"
    assert host.inspect("7.6.0").cause == "repository"
    assert host.inspect(UNINSTALLABLE).cause == "dependencies"
    if is_broken:
        host.sh("touch /run/broken")
        for _ in range(2):
            with pytest.raises(StepFailedError) as failed:
                host.upgrade()
            assert "cannot configure libvirt" in failed.value.summary
        host.sh("rm /run/broken")
    host.upgrade()
    assert host.sh("rpm -q --qf '%{VERSION}' opennebula-node-kvm") == NEW
    assert host.sh(f"grep -rl {PASSWORD} /etc /var/tmp /var/log /var/lib/dnf") == "/etc/httpd.conf"


@pytest.fixture(params=["deb", pytest.param("rpm", marks=pytest.mark.long)])
def offer(host: Hypervisor, request: pytest.FixtureRequest):
    """Installs packages, and offers others in the directory of their release, not of its series."""
    remove, install, system = "dpkg --purge --force-all", "dpkg -i /srv/old/*.deb", "Debian/12"
    remove += " $(dpkg-query -Wf '${Package} ' 'opennebula*' 'nodejs*' 'qemu-lab*')"
    host.repository = host.repository.at(f"{host.lab.folder}/7.4/Debian/13")
    if request.param == "rpm":
        host.repository = request.getfixturevalue("remote").at(
            "http://127.0.0.1:8000/7.4/Debian/13"
        )
        host.machine = replace(host.machine, software=software("almalinux 9.4", OLD, "dnf"))
        remove, system = "rpm -qa | xargs -r rpm -e --force-debian", "AlmaLinux/9/x86_64"
        install = "rpm -i --force-debian /srv/old/noarch/*"

    def prepare(installed: str, offered: str) -> None:
        name, script = host.machine.ssh.name, SCRIPTS / "build_from_stanzas.sh"
        for stanzas, place in ((installed, "/srv/old"), (offered, f"/srv/www/{NEW}/{system}")):
            run_script(name, script, STANZAS=stanzas, DIRECTORY=place, FORMAT=request.param)
        host.sh(f"{remove}; {install}")
        fetch_repository(host.lab, NEW)

    yield prepare
    host.sh(remove)


def stanza(name: str, version: str, **fields: str) -> str:
    lines = {"Package": name, "Version": version, **fields}
    return "".join(f"{key}: {value}\n" for key, value in lines.items()) + "\n"


@pytest.mark.parametrize(
    ("add_on", "removed"),
    [
        ("", ["opennebula-fireedge"]),
        (
            stanza("opennebula-addon", "1.0-1", Depends=f"opennebula (= {OLD}-1)"),
            ["opennebula", "opennebula-addon", "opennebula-fireedge"],
        ),
    ],
    ids=["alone", "with an add-on"],
)
def test_a_retired_front_ends_packages_do_not_block(host, offer, add_on, removed):
    case = "nodejs-on-old-front-end"
    offer(add_on + read_case(f"{case}/installed.txt"), read_case(f"{case}/repository.txt"))
    found = host.inspect()
    assert found.changes == tuple(("remove", name) for name in removed), found
    host.adapter.install(host.machine, NEW, found.packages)
    assert host.inspect() == Inspection()


def test_an_add_on_is_not_removed_for_having_opennebulas_name(host, offer):
    add_on = stanza("opennebula-addon", "1.0-1", Depends=f"opennebula-common (= {OLD}-1)")
    offer(add_on + stanza("opennebula-common", f"{OLD}-1"), stanza("opennebula-common", f"{NEW}-1"))
    found = host.inspect()
    assert (found.cause, "opennebula-addon" in found.evidence) == ("dependencies", True)


def test_a_qemu_that_is_pulled_along_is_named_and_a_hold_counts(host, offer):
    old, new = read_case("qemu-pulled-along/versions.txt").split()
    offer(
        stanza("opennebula-common", f"{OLD}-1") + stanza("qemu-lab", old),
        stanza("opennebula-common", f"{NEW}-1", Depends="qemu-lab-extra")
        + stanza("qemu-lab-extra", new, Depends=f"qemu-lab (= {new})")
        + stanza("qemu-lab", new),
    )
    installed, upgraded = list_side_effects({"kvm1": host.inspect()})
    assert f"installs qemu-lab-extra {new}" in installed
    assert f"upgrades qemu-lab {new}" in upgraded
    if host.machine.software.manager == "apt":
        host.sh("apt-mark hold qemu-lab")
        assert host.inspect().cause == "dependencies"


def test_an_edited_sudoers_file_is_named_and_refused_until_it_is_merged(host, offer):
    def release(version: str, commands: str) -> str:
        alias, rule = f"Cmnd_Alias ONE_NET = {commands}", "oneadmin ALL=(ALL) NOPASSWD: ONE_NET"
        node = stanza("opennebula-node-kvm", f"{version}-1", Sudoers=f"opennebula-node-kvm {rule}")
        return node + stanza("opennebula-common", f"{version}-1", Sudoers=f"opennebula {alias}")

    path, edited = "/etc/sudoers.d/opennebula", read_case("edited-sudoers-kept/sudoers").strip()
    offer(release(OLD, "/usr/sbin/iptables"), release(NEW, "/usr/sbin/iptables, /usr/sbin/nft"))
    host.sh(f"echo '{edited}' > {path}; echo '# edited' >> {path}-node-kvm")
    found = host.inspect()
    assert (found.edited, found.denied) == ((("kept", path),), ("/usr/sbin/nft",))
    assert [one.loss for one in check_sudoers({"kvm1": found}, [])] == [f"sudoers:{path}"]
    assert not [*check_sudoers({"kvm1": found}, [f"sudoers:{path}"])]
    host.sh(f"echo '{edited}, /usr/sbin/nft' > {path}")
    assert host.inspect() == replace(found, denied=())
