"""Both releases of the stand-in run in sandboxes on a node, and their VMs are compared."""

from collections.abc import Iterator

import pytest
from tests.fakes.cluster_config import cluster_config
from tests.integration.frontend_lab import Lab, found_zone, front_ends

from onebaton.core.views import WorkloadsView
from onebaton.machines.node.database.mariadb import literal
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.machines.node_files.hardware import FILE
from onebaton.upgrade.trials.model import VM_TEMPLATE
from onebaton.upgrade.trials.samples import list_samples
from onebaton.upgrade.trials.sandbox.sandboxes import Sandboxes
from onebaton.upgrade.trials.sandbox.settings import DIRECTORY, NEW, OLD
from onebaton.upgrade.trials.trial import UNTRIED, try_workloads

pytestmark = pytest.mark.integration

DATABASE = "opennebula"
LEFTOVERS = f"""ls -d {DIRECTORY}; pgrep -U {OLD.uid},{NEW.uid}; nft list tables | grep trial
    mariadb -N -e "SHOW DATABASES LIKE '%trial%'; SELECT user FROM mysql.user" | grep trial"""  # noqa: S608 - constants


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """Three running VMs are equal but for their names and sizes. A fourth is pending."""
    with front_ends(tmp_path_factory.mktemp("workloads"), 2, versions=("6.10.0", "7.4.0")) as lab:
        server, node = lab.hosts
        found_zone(lab, server)
        host = lab.call(server, "one.host.allocate", "kvm1", "kvm", "kvm", -1)[1]
        for size in (1, 2, 3):
            template = f"NAME = web-{size}\nCPU = 1\nMEMORY = {size}"
            vm = lab.call(server, "one.vm.allocate", template, False)[1]
            assert lab.call(server, "one.vm.deploy", vm, host, False, -1)[0]
        big = "NAME = big\nCPU = 1\nVCPU = 8\nMEMORY = 1"
        assert lab.call(server, "one.vm.allocate", big, False)[0]
        lab.frontends.secrets.copy_secrets(server, [node])
        lab.frontends.database.seed(server, [node], timeout_s=60)
        lab.frontends.configuration.configure(node, server_id=-1, election_timeout_ms=1000)
        yield lab


@pytest.fixture(scope="module")
def sandboxes(lab: Lab) -> Sandboxes:
    nodes = NewNodes(lab.ssh, cluster_config().database, lab.vip.address, 2633, 22)
    return Sandboxes(nodes, *lab.hosts, lab.reporter)


@pytest.fixture(scope="module")
def first(lab: Lab, sandboxes: Sandboxes) -> WorkloadsView:
    checksums = f"mariadb {DATABASE} -e 'CHECKSUM TABLE vm_pool, user_pool, history, pool_control'"
    before = [lab.sh(host, checksums) for host in lab.hosts]
    trials = try_workloads(sandboxes, DATABASE)
    assert [lab.sh(host, checksums) for host in lab.hosts] == before
    assert lab.sh(lab.hosts[1], LEFTOVERS, check=False) == ""
    return trials


def test_a_new_default_is_reported_with_all_its_vms(first: WorkloadsView):
    assert [(row.id, row.count) for row in first.effects] == [("workload:chipset", 4)], first
    assert first.is_upgrade


def test_equal_vms_share_a_trial(lab: Lab, sandboxes: Sandboxes):
    with sandboxes.nodes.own(lab.hosts[1]).session(timeout_s=60) as session:
        vms = [one for one in list_samples(session, DATABASE) if one.pool.noun == "VM"]
    assert [(one.owner, one.names) for one in vms] == [
        ("oneadmin", ("web-1", "web-2", "web-3")),
        ("oneadmin", ("big",)),
    ]


def test_an_unusual_character_in_a_name_gets_a_trial(lab: Lab, sandboxes: Sandboxes):
    names = ("web", "größer 2", "a\tb", "c\t\td", "e (f)")
    with sandboxes.nodes.own(lab.hosts[1]).session(timeout_s=60) as session:
        rows = ", ".join(f"({n}, {literal(name)}, '<A/>', 0)" for n, name in enumerate(names))
        insert = f"INSERT INTO template_pool (oid, name, body, uid) VALUES {rows}"  # noqa: S608 - constants
        session.rows(f"BEGIN; {insert}", what="adding templates")
        found = [one for one in list_samples(session, DATABASE) if one.pool == VM_TEMPLATE]
        session.rows("ROLLBACK", what="removing them")
    assert [one.names for one in found] == [names[:2], names[2:4], names[4:]]


def test_objects_are_tried_again_only_after_a_change_of_the_settings(lab, sandboxes, first):
    assert try_workloads(sandboxes, DATABASE, first.tried) == WorkloadsView()
    lab.put(lab.hosts[1], f"/{FILE}", 'OS = [ ARCH = "x86_64" ]\n')
    again = try_workloads(sandboxes, DATABASE, first.tried)
    assert (again.effects, again.objects) == ((), first.objects)


def test_a_sandbox_reaches_nothing_but_its_own_ports(lab: Lab, sandboxes: Sandboxes):
    server, node = lab.hosts
    places = f"127.0.0.1/{OLD.port} 127.0.0.1/{NEW.port} 127.0.0.1/22 {server.address}/2633"
    connect = f"""for place in {places}; do
        setpriv --reuid {OLD.uid} timeout 2 bash -c ": < /dev/tcp/$place" && echo $place; done"""
    with sandboxes.open(sandboxes.read_settings(), DATABASE, []):
        assert lab.sh(node, connect, check=False) == f"127.0.0.1/{OLD.port}"


def test_the_next_trials_remove_what_a_killed_run_has_left(lab: Lab, sandboxes, first, monkeypatch):
    with monkeypatch.context() as killed:
        killed.setattr(Sandboxes, "remove", lambda _: None)
        with sandboxes.open(sandboxes.read_settings(), DATABASE, []):
            pass
    assert DIRECTORY in lab.sh(lab.hosts[1], LEFTOVERS, check=False)
    assert try_workloads(sandboxes, DATABASE).objects == first.objects
    assert lab.sh(lab.hosts[1], LEFTOVERS, check=False) == ""


def test_a_release_that_does_not_start_is_a_refusal_and_leaves_nothing(lab: Lab, sandboxes):
    node = lab.hosts[1]
    lab.sh(node, "cp -p /usr/bin/oned /root/oned; cp /bin/false /usr/bin/oned")
    trials = try_workloads(sandboxes, DATABASE)
    lab.sh(node, "cp -p /root/oned /usr/bin/oned")
    assert [(row.id, row.is_failure) for row in trials.effects] == [(UNTRIED, True)]
    assert lab.sh(node, LEFTOVERS, check=False) == ""
