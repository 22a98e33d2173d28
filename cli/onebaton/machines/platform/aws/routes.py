"""What the route tables of a VPC say about a subnet."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from mypy_boto3_ec2.client import EC2Client
    from mypy_boto3_ec2.type_defs import RouteTableTypeDef


def list_route_tables(ec2: EC2Client, vpc: str) -> list[RouteTableTypeDef]:
    pages = ec2.get_paginator("describe_route_tables").paginate(
        Filters=[{"Name": "vpc-id", "Values": [vpc]}]
    )
    return list(pages.search("RouteTables[]"))


def needs_public_address(ec2: EC2Client, subnet: str) -> bool:
    """Whether an instance in this subnet needs a public address to reach the internet.

    An internet gateway serves only those that have one. A subnet that assigns them to all may have
    a firewall in front of its gateway.
    """
    (found,) = ec2.describe_subnets(SubnetIds=[subnet])["Subnets"]
    tables = list_route_tables(ec2, found["VpcId"])
    links = [(link, table) for table in tables for link in table.get("Associations", [])]
    own = [table for link, table in links if link.get("SubnetId") == subnet]
    main = [table for link, table in links if link.get("Main")]
    return found.get("MapPublicIpOnLaunch", False) or any(
        route.get("DestinationCidrBlock") == "0.0.0.0/0"
        and route.get("GatewayId", "").startswith("igw-")
        for table in own or main
        for route in table["Routes"]
    )
