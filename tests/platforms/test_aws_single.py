"""The zone's address of a single front-end: in EC2 on loopback, and in a network namespace."""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.contract.aws_lab import AwsLab, ec2_lab

from onebaton.core.errors import ConfigError, RefusedError
from onebaton.core.shell import script
from onebaton.machines.platform.aws.adapter import AwsPlatform

pytestmark = pytest.mark.integration

OLD, VIP = "10.60.1.5", "10.60.1.100"


@pytest.fixture(scope="module")
def account(tmp_path_factory: pytest.TempPathFactory, aws_calls: Path) -> Iterator[AwsLab]:
    with ec2_lab(tmp_path_factory.mktemp("single"), aws_calls / "single") as made:
        yield made


class Zone:
    """The interfaces of an old front-end, a node and a foreign machine, and the zone's address."""

    def __init__(self, lab: AwsLab, *, is_elastic: bool) -> None:
        self.lab, self.ec2 = lab, lab.cloud.ec2
        self.old, self.node, self.foreign = map(
            self.add_interface, (OLD, "10.60.1.11", "10.60.1.6")
        )
        tag = {"Key": "onebaton:cluster", "Value": lab.cluster}
        self.ec2.create_tags(Resources=[self.node], Tags=[tag])
        self.vip, self.allocation, address = VIP, None, {}
        if is_elastic:
            made = self.ec2.allocate_address(Domain="vpc")
            self.vip, self.allocation = made["PublicIp"], made["AllocationId"]
            address = {"via": "elastic-ip", "allocation_id": self.allocation}
        self.platform: AwsPlatform = lab.new_platform(lab.settings(address=address))

    def add_interface(self, address: str, subnet: str = "a") -> str:
        made = self.ec2.create_network_interface(
            SubnetId=self.lab.subnets[subnet], PrivateIpAddress=address
        )
        return made["NetworkInterface"]["NetworkInterfaceId"]

    def give(self, interface: str) -> None:
        if self.allocation is None:
            self.ec2.assign_private_ip_addresses(
                NetworkInterfaceId=interface, PrivateIpAddresses=[VIP], AllowReassignment=True
            )
        else:
            self.ec2.associate_address(
                AllocationId=self.allocation, NetworkInterfaceId=interface, AllowReassociation=True
            )

    def holders(self) -> list[str]:
        if self.allocation is None:
            filters = [{"Name": "addresses.private-ip-address", "Values": [VIP]}]
            found = self.ec2.describe_network_interfaces(Filters=filters)["NetworkInterfaces"]
        else:
            found = self.ec2.describe_addresses(AllocationIds=[self.allocation])["Addresses"]
        return [item["NetworkInterfaceId"] for item in found if item.get("NetworkInterfaceId")]


@pytest.fixture
def zone(account: AwsLab, is_elastic: bool) -> Zone:
    account.clear()
    return Zone(account, is_elastic=is_elastic)


@pytest.mark.parametrize("is_elastic", [False, True])
def test_the_address_goes_to_the_old_front_end_and_returns_in_a_rollback(zone: Zone):
    for _ in range(2):
        assert zone.platform.route_vip(zone.vip, OLD, is_rollback=False)
        assert zone.holders() == [zone.old]
    zone.give(zone.node)
    assert zone.platform.route_vip(zone.vip, OLD, is_rollback=True)
    assert zone.holders() == [zone.old]


@pytest.mark.parametrize("is_elastic", [False, True])
def test_the_address_of_a_foreign_machine_is_never_taken(zone: Zone):
    zone.give(zone.foreign)
    for is_rollback in (False, True):
        with pytest.raises(RefusedError, match=zone.foreign):
            zone.platform.route_vip(zone.vip, OLD, is_rollback=is_rollback)
    assert zone.holders() == [zone.foreign]


@pytest.mark.parametrize("is_elastic", [False])
def test_a_front_end_outside_the_subnet_or_the_vpc_is_refused(zone: Zone):
    zone.add_interface("10.60.2.5", "b")
    for address in ("10.60.2.5", "192.0.2.5"):
        with pytest.raises(RefusedError):
            zone.platform.route_vip(VIP, address, is_rollback=False)
    assert zone.holders() == []


@pytest.mark.parametrize("is_elastic", [True])
def test_only_a_rollback_replaces_another_public_address(zone: Zone):
    other = zone.ec2.allocate_address(Domain="vpc")
    zone.ec2.associate_address(AllocationId=other["AllocationId"], NetworkInterfaceId=zone.old)
    with pytest.raises(RefusedError, match=other["PublicIp"]):
        zone.platform.route_vip(zone.vip, OLD, is_rollback=False)
    with pytest.raises(ConfigError):
        zone.platform.route_vip(other["PublicIp"], OLD, is_rollback=False)
    assert zone.holders() == []
    zone.platform.route_vip(zone.vip, OLD, is_rollback=True)
    assert zone.holders() == [zone.old]


#: A machine without systemd, in a network that answers every ARP probe.
MACHINE = f"""
mount -t tmpfs none /etc/systemd/system
ip link add ens5 type veth peer name vpc
ip link set vpc up
ip link set ens5 up
ip address add {OLD}/24 dev ens5
ip route add default via 10.60.1.1
systemctl() {{ :; }}
arping() {{ false; }}
trap 'ip -o -4 address show ens5; cat /etc/systemd/system/*.service || true' EXIT
"""


@pytest.mark.parametrize("cidr", [f"{VIP}/24", "203.0.113.10/32"])
@pytest.mark.parametrize("is_routed", [False, True])
def test_the_machine_accepts_a_routed_address_without_a_probe(cidr: str, is_routed: bool):
    text = script("upgrade/cutover/nodes/assign_vips.sh", cidrs=cidr, is_routed=int(is_routed))
    argv = ["unshare", "--net", "--mount", "bash", "-euo", "pipefail", "-c", MACHINE + text]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == (0 if is_routed else 80), done.stderr
    assert (f"inet {cidr} " in done.stdout) == is_routed
    assert (f"address replace {cidr} dev ens5" in done.stdout) == is_routed
