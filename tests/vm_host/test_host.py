"""A node on a server with its own kernel. Each test starts from the result of the previous one."""

from collections.abc import Iterator

import pytest
from tests.e2e.lab import LEADER, ROOT
from tests.e2e.running import wait_until
from tests.e2e.traffic import DOCUMENT_TYPE
from tests.fakes.reporter import ListReporter
from tests.integration.test_kept_drivers import GATE, IN_PROLOG
from tests.vm_host.machine import BOOT_S, DATASTORE, EXPORT, READ_ONLY, VmLab, vm_lab

from onebaton.context.context import Context
from onebaton.core import shell
from onebaton.core.model.node import NodeSpec
from onebaton.core.options import Options
from onebaton.machines.node.access.reachability import FILTERED, OPEN, knock
from onebaton.upgrade.operations.handover.model import Examination

pytestmark = pytest.mark.timeout(3600)

AS_ONEADMIN = "cd /; runuser -u oneadmin --"
#: rpcbind listens on the host and in the node.
DENIED_PORT = 111


@pytest.fixture(scope="module")
def lab() -> Iterator[VmLab]:
    with vm_lab() as made:
        yield made


@pytest.fixture
def context(lab: VmLab) -> Iterator[Context]:
    with Context(Options(config=lab.folder / "cluster.yaml"), ListReporter(), None) as made:
        yield made


def test_the_host_is_like_a_server(lab: VmLab):
    asked = "{{.Host.CgroupManager}} {{.Host.Security.AppArmorEnabled}} {{.Host.OCIRuntime.Name}}"
    shown = lab.sh(lab.host, f"podman info --format '{asked} {{{{.Version.Version}}}}'")
    assert shown.startswith("systemd true crun 5.")
    assert lab.sh(lab.host, "stat -f -c %T /sys/fs/cgroup") == "cgroup2fs"
    assert "Permission denied" in lab.sh(lab.host, f"ls {EXPORT} 2>&1 || true")


def test_a_firewall_that_blocks_the_private_link_is_named(lab: VmLab, context: Context):
    lab.sh(lab.host, "ufw allow in on bond0 to any port 22 proto tcp && ufw --force enable")
    (problem,) = context.platform.place([NodeSpec("vm-a1", lab.node, "", "", "a")]).problems
    assert problem.id == "host-filtered"
    lab.sh(lab.host, problem.remedy.split("`")[1])


def test_a_node_starts_with_all_its_services(lab: VmLab):
    lab.onebaton("bootstrap", timeout_s=2400)
    assert (
        lab.sh(lab.node, "systemctl --failed --no-legend; systemctl is-active haproxy") == "active"
    )
    assert lab.sh(lab.node, "stat -f -c %T /tmp /var/log/journal").split() == ["ext2/ext3"] * 2
    assert lab.sh(lab.node, f"head -c 3 < /dev/tcp/{lab.host}/22") == "SSH"


def test_a_squashed_export_is_shared_storage(lab: VmLab):
    lab.sh(lab.node, f"echo contents | ({AS_ONEADMIN} tee {DATASTORE}/image)")
    assert lab.sh(lab.host, "cat /srv/export/1/image") == "contents"
    functions = shell.script("machines/node/inspection/datastores.sh")
    listing = (
        f"for path in {DATASTORE} {EXPORT} /var/lib/one; do ! is_own_disk $path || echo $path; done"
    )
    assert lab.sh(lab.node, functions + listing) == "/var/lib/one"
    assert "Read-only" in lab.sh(lab.node, f"touch {READ_ONLY}/new 2>&1 || true")


def test_a_node_shuts_down_in_order_with_its_host(lab: VmLab):
    written = lab.call(lab.vip, "one.document.allocate", "NAME = before", DOCUMENT_TYPE)
    # A real oned takes longer to stop than the 10 s that podman's scope allows.
    slow = "-p After=mariadb.service -p RemainAfterExit=yes -p 'ExecStop=/bin/sleep 20'"
    lab.sh(lab.node, f"systemd-run {slow} true")
    boot = lab.wait_for_boot(lab.host)
    lab.sh(lab.host, "systemd-run --on-active=2 systemctl reboot")
    lab.wait_for_boot(lab.host, after=boot)
    lab.wait_for_boot(lab.node)

    def is_leading() -> bool:
        return (lab.raft(lab.vips[0]) or {}).get("STATE") == LEADER

    wait_until("the leader", is_leading, timeout_s=BOOT_S, interval_s=5)
    log = lab.sh(lab.node, "journalctl --unit mariadb --output cat")
    assert (log.count("ready for connections"), log.count("mariadbd: Shutdown complete")) == (2, 1)
    assert "recover" not in log.lower()
    assert lab.documents(lab.vip)[written] == "before"
    assert lab.sh(lab.node, f"{AS_ONEADMIN} cat {DATASTORE}/image") == "contents"


def test_the_node_is_filtered_like_its_host(lab: VmLab):
    for address in (lab.host, lab.node):
        assert lab.sh(address, f"ss -Hltn 'sport = :{DENIED_PORT}'")
        assert [knock((address, port), 5) for port in (22, DENIED_PORT)] == [OPEN, FILTERED]


def test_an_upload_that_has_filled_the_disk_is_reported(lab: VmLab, context: Context):
    all_but_500_mib = "$(($(stat -f -c '%a * %S' /var/tmp) - 500 * 1048576))"
    lab.sh(lab.node, f"fallocate -l {all_but_500_mib} /var/tmp/upload")
    alarms = "journalctl --quiet --priority crit --unit onebaton-supervisor"
    wait_until("the alarm", lambda: lab.sh(lab.node, alarms), interval_s=5)
    lab.sh(lab.node, "rm /var/tmp/upload")
    (examined,) = context.examiner.examine([context.platform.nodes()[0].host]).values()
    assert "MiB of uploads in /var/tmp" in examined.disk_alarm


def test_a_driver_outlives_its_oned(lab: VmLab, context: Context):
    node, drivers = context.platform.nodes()[0].host, context.drivers
    lab.sh(lab.node, f'systemctl stop opennebula; mariadb opennebula -e "{IN_PROLOG}"')
    lab.sh(lab.node, (ROOT / "tests/integration/scripts/install_toy_drivers.sh").read_text())
    lab.sh(lab.node, "systemctl daemon-reload; systemctl start opennebula")
    wait_until("the driver", lambda: drivers.examine(node) == Examination(), interval_s=2)
    lab.sh(lab.node, f"echo '1 {GATE.replace('0.1', '2')}; echo late' > /tmp/requests")
    drivers.keep(node, "a")
    context.frontends.service.cut_off_leader(node, drain_s=0.05)
    assert lab.sh(lab.node, "pgrep -c -x oned; pgrep -c -f 'ruby.*one_[t]m'").split() == ["0", "1"]
    lab.sh(lab.node, "touch /tmp/open")
    results = wait_until("the result", lambda: drivers.read(node, "a").results, interval_s=2)
    assert [result.payload for result in results] == ["late"]


def test_destroy_leaves_only_the_shared_files(lab: VmLab):
    lab.onebaton("destroy", "--yes", timeout_s=1800)
    left = "podman ps -aq; podman volume ls -q; ls /etc/systemd/system | grep -E 'libpod|onebaton'"
    assert lab.sh(lab.host, f"{left}; cat /srv/export/1/image") == "contents"
