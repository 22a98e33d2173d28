"""The search for addresses that several VMs have, on a real MariaDB."""

import pytest
from tests.database.test_supervisor import socket  # noqa: F401 - a fixture
from tests.integration.mariadbd import LocalDatabase

from onebaton.machines.node.migration.shared_addresses import QUERY, describe_shared

pytestmark = pytest.mark.integration


def nic(network: int, mac: str, ip: str = "", more: str = "", tag: str = "NIC") -> str:
    fields = {"NETWORK_ID": network, "MAC": mac} | ({"IP": ip} if ip else {})
    text = "".join(f"<{name}><![CDATA[{value}]]></{name}>" for name, value in fields.items())
    return f"<{tag}>{text}{more}</{tag}>"


FLOATING = nic(0, "m5", "192.0.2.5", "<FLOATING_ONLY><![CDATA[YES]]></FLOATING_ONLY>")
#: The state and the NICs of each VM.
VMS = (
    (3, nic(1, "m9") + "<NIC><NETWORK_MODE>auto</NETWORK_MODE></NIC>" + nic(0, "m1", "192.0.2.1")),
    (9, nic(0, "m2", "192.0.2.2") + nic(0, "m1", "192.0.2.1", tag="NIC_ALIAS") + FLOATING),
    (6, nic(0, "m2", "192.0.2.2")),
    (3, nic(7, "m2", "192.0.2.2") + nic(1, "m9") + FLOATING),
    (3, ""),
)


def test_only_leases_of_one_network_and_of_existing_vms_count(socket):  # noqa: F811
    rows = ", ".join(
        f"({n}, 'vm{n}', {state}, '<VM><TEMPLATE>{nics}</TEMPLATE></VM>')"
        for n, (state, nics) in enumerate(VMS)
    )
    setup = f"""CREATE DATABASE leases; USE leases;
        CREATE TABLE vm_pool (oid INTEGER, name TEXT, state INTEGER, body MEDIUMTEXT);
        INSERT INTO vm_pool VALUES {rows}"""  # noqa: S608 - the test's own
    LocalDatabase(socket, "mysql", "node").change(setup, what="adding VMs", timeout_s=10)
    found = LocalDatabase(socket, "leases", "node").rows(QUERY, what="reading")
    assert [*describe_shared(found)] == [
        "VM 0 (vm0) and VM 1 (vm1) have the address 192.0.2.1 of network 0",
        "VM 0 (vm0) and VM 3 (vm3) have the address m9 of network 1",
    ]
