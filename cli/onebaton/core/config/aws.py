"""The section ``platform`` of ``cluster.yaml`` for ``kind: aws``."""

from typing import Literal

from pydantic import Field

from onebaton.core.config.types import (
    AwsId,
    AwsName,
    AwsOwner,
    InstanceType,
    Many,
    Region,
    Seconds,
    Section,
    ServiceUrl,
    Some,
    Subnet,
    TagKey,
    Text,
    UserName,
)

#: The name that the AMIs give the network interface on every instance family (80-onebaton.link).
INTERFACE_NAME = "ens5"


class AwsSubnet(Section):
    """A subnet of a VPC."""

    id: AwsId
    """The subnet's id, e.g. subnet-0a1b2c3d."""
    cidr: Subnet
    """The subnet's range. Nodes with addresses in it are placed there."""


class AwsSource(Section):
    """The base AMI for images: the newest match. Default: the official AMI of the system that
    image.repository names (.../Debian/13), otherwise of Debian 12."""

    owner: AwsOwner = "136693071363"
    """Owner: an account id, self or amazon. Debian's is 136693071363."""
    name: Text = "debian-12-amd64-*"
    """Name pattern; * matches any text."""
    user: UserName = "admin"
    """The AMI's user with sudo. Debian's is admin."""


class AwsVolumes(Section):
    """Disks of a new node: gp3, always encrypted."""

    root_gib: int = Field(default=16, ge=8, le=16384)
    """Size of the system disk, in GiB."""
    data_gib: int = Field(default=50, ge=8, le=16384)
    """Size of the disk with MariaDB's data, in GiB."""
    kms_key_id: Text | None = None
    """ARN of the encryption key. Default: the account's default EBS key."""


class AwsAccess(Section):
    """Address ranges that may reach the nodes. Nodes always reach each other."""

    operators: Some[Subnet]
    """Machines that run onebaton: they reach ssh and the API of each node."""
    clients: Many[Subnet] = ()
    """Clients: they reach the API (XML-RPC, gRPC), the installed services and the declared
    ports."""
    hypervisors: Many[Subnet] = ()
    """Hypervisors: they send monitoring data to the nodes, and log in to them over ssh."""


class AwsAddress(Section):
    """How the leader gets the zone's address, `zone.vip.address`."""

    via: Literal["secondary-private-ip", "elastic-ip"] = "secondary-private-ip"
    """secondary-private-ip for nodes in one subnet. elastic-ip for nodes in several subnets;
    zone.vip.address is then the Elastic IP with /32."""
    allocation_id: AwsId | None = None
    """The Elastic IP's allocation, e.g. eipalloc-0a1b2c3d."""


class AwsClones(Section):
    """The network for clones, isolated from the zone."""

    vpc_id: AwsId
    """The VPC for clones: not the zone's, and without a route or peering to it."""
    subnets: Some[AwsSubnet]
    """Subnets of this VPC, one for each of clones.subnets."""
    endpoints: Some[Subnet]
    """Ranges of the VPC's endpoints, at least EC2's: a clone's only egress, on port 443."""
    instance_profile: AwsName | None = None
    """Profile of clones; not the zone's, which may move its address. Default: one per clone."""


class AwsTimeouts(Section):
    """Timeouts on AWS, in seconds."""

    call_s: Seconds = 30.0
    """One request, including retries."""
    apply_s: Seconds = 900.0
    """Terraform's changes to the nodes."""
    trial_s: Seconds = 300.0
    """An image's trial boot."""


class AwsConfig(Section):
    """Nodes are EC2 instances in one VPC. Credentials come from the standard AWS chain."""

    kind: Literal["aws"]
    """The platform: podman, aws, kvm or module."""
    region: Region
    """The VPC's region, e.g. eu-central-1."""
    endpoint_url: ServiceUrl | None = None
    """URL of another service with the EC2, IAM and STS APIs. Default: AWS."""
    vpc_id: AwsId
    """The VPC, e.g. vpc-0a1b2c3d."""
    subnets: Some[AwsSubnet]
    """Subnets of the VPC within network.subnet, in one or more availability zones."""
    instance_type: InstanceType = "m6i.large"
    """Type of new nodes, of the source AMI's architecture. It must be a Nitro type: only those show
    their console, with the ssh host key, immediately."""
    key_pair: AwsName | None = None
    """Optional EC2 key pair of new nodes; ssh.key works without it."""
    source_ami: AwsSource = AwsSource()
    bake_public_ip: bool | None = None
    """Whether the instance of a bake gets a public address. Default: if the first subnet's default
    route is an internet gateway, or the subnet assigns public addresses."""
    volumes: AwsVolumes = AwsVolumes()
    access: AwsAccess
    address: AwsAddress = AwsAddress()
    instance_profile: AwsName | None = None
    """Instance profile that lets the leader take the zone's address. Default: a minimal new one."""
    permissions_boundary: AwsName | None = None
    """ARN of the permissions boundary for node roles. docs/aws-policy.json requires one."""
    clones: AwsClones | None = None
    """The network for clones; required with the section clones."""
    tags: dict[TagKey, str] = Field(default={})
    """Additional tags for all created resources."""
    timeouts: AwsTimeouts = AwsTimeouts()
