"""A libvirt host returns after its node was replaced on another one."""

import json
from pathlib import Path

import pytest
from tests.e2e.conftest import OLD
from tests.e2e.running import wait_until
from tests.fakes.reporter import ListReporter
from tests.kvm.lab import kvm_lab

from onebaton.context.context import Context
from onebaton.core.options import Options
from onebaton.usecases.shared.target.target import Target

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(3600)]

TIMEOUT_S = 900
ACCESS = "/root/.ssh/authorized_keys"


def provide_node(config: Path) -> None:
    """Create the only node unless it exists, and log in; that checks its host key."""
    with Context(Options(config=config), ListReporter(), lambda _what, _word: None) as context:
        context.platform.apply(Target(context).desired.specs("a"))
        (node,) = context.platform.nodes()
        context.frontends.wait_ready(node.host, timeout_s=TIMEOUT_S)


def test_a_replaced_node_switches_itself_off():
    with kvm_lab((OLD,), size=1) as lab:
        hosts, (address,) = lab.hosts, lab.addresses("a")
        provide_node(lab.folder / "cluster.yaml")
        lab.sh(address, "systemctl is-active onebaton-address.service && sync")
        hosts.sh("kvm1", f"virsh destroy kvm-a1; mv {ACCESS} {ACCESS}.off")
        without = lab.variant("lost", (f"{json.dumps(hosts.uris[0])}, ", ""))
        try:
            provide_node(without)
        finally:
            hosts.sh("kvm1", f"mv {ACCESS}.off {ACCESS}")

        def is_off() -> bool:
            return "shut off" in hosts.sh("kvm1", "virsh domstate kvm-a1")

        def boot_replaced() -> None:
            hosts.sh("kvm1", "virsh start kvm-a1")
            wait_until("the replaced node's end", is_off, timeout_s=TIMEOUT_S, interval_s=2)

        try:
            boot_replaced()
            provide_node(without)
            # It remembers that, also while its successor is down.
            hosts.sh("kvm2", "virsh destroy kvm-a1")
            boot_replaced()
            hosts.sh("kvm2", "virsh start kvm-a1")
            provide_node(without)
        finally:
            hosts.sh("kvm1", "virsh destroy kvm-a1; virsh undefine kvm-a1")
