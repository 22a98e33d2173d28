"""Has EC2 route the zone's address to a front-end without Raft, which runs no hook.

onebaton makes these calls with the operator's credentials, so that machine needs no role.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from onebaton.core.config.aws import AwsConfig
from onebaton.core.errors import ConfigError, RefusedError
from onebaton.core.state.aws_session import Service
from onebaton.machines.platform.aws.images import CLUSTER, named

if TYPE_CHECKING:
    from mypy_boto3_ec2.client import EC2Client
    from mypy_boto3_ec2.type_defs import FilterTypeDef, NetworkInterfaceTypeDef


@dataclass(frozen=True, slots=True)
class ZoneAddress:
    """The zone's address ``vip`` in EC2: a secondary private address, or an Elastic IP."""

    ec2: Service[EC2Client]
    settings: AwsConfig
    cluster: str
    vip: str

    def route_to(self, address: str, *, is_rollback: bool) -> None:
        """Move the zone's address to the interface that has the private ``address``.

        The move is always requested, because EC2 may still show an earlier holder.
        """
        target = self._find_by_address(address)
        if target is None:
            raise RefusedError(
                f"no network interface in {self.settings.vpc_id} has the address {address}",
                details=[f"EC2 can route {self.vip} only to a machine in that VPC"],
                resolution="Check zone.single_server and platform.vpc_id in cluster.yaml.",
            )
        if (allocation := self.settings.address.allocation_id) is None:
            self._assign(target, is_rollback=is_rollback)
        else:
            self._associate(target, allocation, is_rollback=is_rollback)

    def _assign(self, target: NetworkInterfaceTypeDef, *, is_rollback: bool) -> None:
        identity, subnet = target["NetworkInterfaceId"], self.settings.subnets[0].id
        if target["SubnetId"] != subnet:
            raise RefusedError(
                f"the single front-end is in {target['SubnetId']}, and {self.vip} in {subnet}",
                details=["a private address cannot move between subnets"],
                resolution="Put the nodes in its subnet, or use platform.address.via elastic-ip.",
            )
        holder = self._find_by_address(self.vip)
        if holder is not None:
            self._require_own(holder["NetworkInterfaceId"], identity)
        self.ec2.call(
            f"assign {self.vip} to {identity}",
            lambda ec2: ec2.assign_private_ip_addresses(
                NetworkInterfaceId=identity,
                PrivateIpAddresses=[self.vip],
                AllowReassignment=is_rollback or holder is not None,
            ),
        )

    def _associate(
        self, target: NetworkInterfaceTypeDef, allocation: str, *, is_rollback: bool
    ) -> None:
        identity = target["NetworkInterfaceId"]
        (elastic,) = self.ec2.call(
            f"describe {allocation}", lambda ec2: ec2.describe_addresses(AllocationIds=[allocation])
        )["Addresses"]
        if elastic["PublicIp"] != self.vip:
            raise ConfigError(
                f"the Elastic IP {allocation} is {elastic['PublicIp']}, not {self.vip}",
                resolution="Correct zone.vip.address or platform.address in cluster.yaml.",
            )
        # After the cut, EC2 may have given the machine a new public address, which nobody uses.
        public = target.get("Association", {}).get("PublicIp")
        if public and public != self.vip and not is_rollback:
            raise RefusedError(
                f"the single front-end would lose its public address {public} to {self.vip}",
                resolution="If that is an Elastic IP, make it the zone's address. Otherwise "
                f"associate {allocation} with {identity} yourself once no client needs {public}.",
            )
        if holder := elastic.get("NetworkInterfaceId"):
            self._require_own(holder, identity)
        self.ec2.call(
            f"associate {self.vip} with {identity}",
            lambda ec2: ec2.associate_address(
                AllocationId=allocation,
                NetworkInterfaceId=identity,
                AllowReassociation=is_rollback or bool(holder),
            ),
        )

    def _require_own(self, holder: str, target: str) -> None:
        """Refuse to take the address from anything but a node of this zone."""
        if holder != target and not self._find(
            named("network-interface-id", holder), named(f"tag:{CLUSTER}", self.cluster)
        ):
            raise RefusedError(
                f"the virtual IP {self.vip} belongs to {holder}, which is not of this zone",
                resolution="Choose a free address for zone.vip, or remove it from that interface.",
            )

    def _find_by_address(self, address: str) -> NetworkInterfaceTypeDef | None:
        return self._find(named("addresses.private-ip-address", address))

    def _find(self, *filters: FilterTypeDef) -> NetworkInterfaceTypeDef | None:
        def find(ec2: EC2Client) -> NetworkInterfaceTypeDef | None:
            pages = ec2.get_paginator("describe_network_interfaces").paginate(
                Filters=[named("vpc-id", self.settings.vpc_id), *filters]
            )
            return next(pages.search("NetworkInterfaces[]"), None)

        return self.ec2.call("find a network interface", find)
