"""The ``aws`` platform: each node is an EC2 instance with its own network interface.

Both are tagged with the node's name and image. The interface outlives the instance, so its tags
reveal a lost node even without Terraform's state.
"""

from __future__ import annotations

import contextlib
import re
import secrets
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from typing import TYPE_CHECKING, Protocol

from onebaton.core.concurrency.waiting import Pending, wait_for
from onebaton.core.config import schema
from onebaton.core.config.aws import INTERFACE_NAME, AwsConfig
from onebaton.core.errors import (
    ConfigError,
    DeadlineError,
    OnebatonError,
    RefusedError,
    StepFailedError,
    UnavailableError,
)
from onebaton.core.model.image import Image
from onebaton.core.model.node import Node, NodeSpec, NodeState, SshTarget
from onebaton.core.process import Completed
from onebaton.core.shell import script
from onebaton.core.state import aws_session
from onebaton.machines.node.service.boot import BOOT_QUERY
from onebaton.machines.platform.aws.address import ZoneAddress
from onebaton.machines.platform.aws.changes import NO_GROUP, NO_IMAGE, PROPAGATION_S, Ec2Changes
from onebaton.machines.platform.aws.images import (
    CLUSTER,
    TAG,
    AwsImages,
    delete_group,
    find_instances,
    is_new,
    named,
    terminate_and_wait,
)
from onebaton.machines.platform.aws.routes import list_route_tables
from onebaton.machines.platform.nodes import (
    QUERY_TIMEOUT_S,
    Difference,
    Inventory,
    Machine,
    TerraformPlatform,
    address_of,
    require_addresses,
    spec_from,
)
from onebaton.machines.platform.terraform import Resource
from onebaton.machines.platform.vm.seed_disk import FirstBoot

if TYPE_CHECKING:
    from mypy_boto3_ec2.client import EC2Client
    from mypy_boto3_ec2.literals import ResourceTypeType
    from mypy_boto3_ec2.type_defs import (
        InstanceTypeDef,
        IpPermissionTypeDef,
        NetworkInterfaceTypeDef,
        RouteTypeDef,
        TagSpecificationTypeDef,
        TagTypeDef,
    )
    from mypy_boto3_iam.client import IAMClient

NODE = f"{TAG}node"
HOST_KEY = f"{TAG}host-key"
TRIAL = f"{TAG}trial"

MACHINE = "aws_instance.node"
INTERFACE = "aws_network_interface.node"

_ENDING = ("shutting-down", "terminated")
#: A trial instance shuts itself down after this time, in case onebaton was killed.
LIFETIME_S = 1800
#: Size of MariaDB's disk in a trial, where the database is empty.
TRIAL_DATA_GIB = 8

#: Route targets that reach no other private network: the VPC and the internet.
_HARMLESS = ("local", "igw-", "nat-", "eigw-")
#: Endpoints in the VPC lead to AWS's own services only.
_ENDPOINT = "vpce-"
#: Fields of a route that may hold its target (Amazon EC2 API, Route).
_TARGETS = (
    "GatewayId",
    "NatGatewayId",
    "VpcPeeringConnectionId",
    "TransitGatewayId",
    "LocalGatewayId",
    "CarrierGatewayId",
    "EgressOnlyInternetGatewayId",
    "CoreNetworkArn",
    "NetworkInterfaceId",
    "InstanceId",
)

#: A host key in cloud-init's console output. Lines broken by kernel messages do not match.
_PRINTED_KEY = re.compile(r"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI[A-Za-z0-9+/]{43}(?=\s)")


def take_inventory(
    instances: Iterable[InstanceTypeDef],
    interfaces: Iterable[NetworkInterfaceTypeDef],
    resources: Iterable[Resource] = (),
) -> Inventory:
    """Combine the cluster's instances (also terminated ones) and interfaces with the state."""
    recorded = {resource.address: resource for resource in resources}
    existing: dict[str, InstanceTypeDef] = {}
    last: dict[str, str] = {}
    for item in sorted(instances, key=lambda item: item["LaunchTime"]):
        spec = _spec(item.get("Tags", []))
        if item["State"]["Name"] in _ENDING:
            last[spec.name] = item["InstanceId"]
        elif spec.name in existing:
            both = existing[spec.name], item
            raise RefusedError(
                f"two machines carry the tags of the node {spec.name}",
                details=[f"{i['InstanceId']} at {_spec(i['Tags']).address}" for i in both],
                resolution="Check which one is in the zone, and terminate the other.",
            )
        else:
            existing[spec.name] = item
    parts = {
        name: {address_of(MACHINE, name): item["InstanceId"]} for name, item in existing.items()
    }
    lost: dict[str, Node] = {}
    leftovers: dict[str, str] = {}
    for interface in sorted(interfaces, key=lambda item: item["NetworkInterfaceId"]):
        spec, identity = _spec(interface.get("TagSet", [])), interface["NetworkInterfaceId"]
        address = address_of(INTERFACE, spec.name)
        machine = existing.get(spec.name)
        if machine is None:
            lost[spec.name] = Node(spec, NodeState.VANISHED, last.get(spec.name, ""))
            if address not in recorded or not recorded[address].holds(identity):
                leftovers[spec.name] = identity
        elif interface.get("Attachment", {}).get("InstanceId") == machine["InstanceId"]:
            parts[spec.name][address] = identity
        else:
            parts[spec.name].setdefault(address, identity)
    return Inventory(
        parts=(MACHINE, INTERFACE),
        sees_losses=True,
        machines={
            name: Machine(
                Node(_spec(item["Tags"]), _state(item), item["InstanceId"]),
                parts=parts[name],
                subnet=item.get("SubnetId", ""),
            )
            for name, item in existing.items()
        },
        lost=lost,
        leftovers=leftovers,
        recorded=recorded,
    )


def _state(item: InstanceTypeDef) -> NodeState:
    running = item["State"]["Name"] in ("pending", "running")
    return NodeState.RUNNING if running else NodeState.STOPPED


def _spec(tags: Sequence[TagTypeDef]) -> NodeSpec:
    return spec_from({tag["Key"]: tag["Value"] for tag in tags}, TAG)


def _leads_to(route: RouteTypeDef, ranges: Sequence[IPv4Network]) -> Iterator[str]:
    """Describe how a route may lead to one of these ranges; a prefix list may hold any range."""
    target = next((str(route[key]) for key in _TARGETS if route.get(key)), "unknown target")  # type: ignore[literal-required] # the keys are those of _TARGETS
    if route.get("State") == "blackhole" or target.startswith(_HARMLESS):
        return
    listed = route.get("DestinationPrefixListId")
    if listed is not None and not target.startswith(_ENDPOINT):
        yield f"{listed} via {target}: a prefix list that may include production"
    cidr = route.get("DestinationCidrBlock")
    for other in ranges if cidr is not None else ():
        if IPv4Network(cidr).overlaps(other):
            yield f"{cidr} via {target}: {other} belongs to production"


class RemoteShell(Protocol):
    def run(
        self, host: SshTarget, script: str, *, timeout_s: float, what: str, check: bool = True
    ) -> Completed:
        """Run a shell script on a machine, as root."""


@dataclass(frozen=True, slots=True)
class AwsTrial:
    """Implements :class:`~onebaton.core.ports.TrialNode` on an instance."""

    ssh: RemoteShell
    host: SshTarget

    def run(self, script: str, *, timeout_s: float) -> tuple[int, str]:
        # The ssh layer's shell exits at the first failing command; these scripts must continue.
        done = self.ssh.run(
            self.host,
            f"set +eu +o pipefail\nexec 2>&1\n{script}",
            timeout_s=timeout_s,
            what="a script",
            check=False,
        )
        return done.status, done.stdout + done.stderr


def _require_disk_and_interface(trial: AwsTrial) -> None:
    text = script("machines/platform/aws/trial.sh", interface=INTERFACE_NAME)
    status, output = trial.run(text, timeout_s=QUERY_TIMEOUT_S)
    if status != 0:
        raise StepFailedError(
            "the image failed its trial boot",
            details=output.splitlines(),
            resolution="Check that platform.instance_type is a Nitro type, and that "
            "platform.source_ami and image.scripts add no disks and rename no interface; then bake "
            "again.",
        )


@dataclass(kw_only=True, eq=False)
class AwsPlatform(TerraformPlatform):
    """Nodes of one cluster on EC2.

    :param packages: of the image; the security group opens their services' ports, and ``ports``.
    :param fence: set if these nodes are a clone, which must not reach production.
    :param ssh: connects to a trial instance on demand.
    """

    kind = "aws"
    shown_s = PROPAGATION_S

    settings: AwsConfig
    oned_port: int
    ssh_port: int
    packages: Sequence[str]
    ports: Sequence[int] = ()
    fence: schema.CloneConfig | None = None
    ssh: Callable[[], RemoteShell]

    def __post_init__(self) -> None:
        self._apply_s = self.settings.timeouts.apply_s
        self._ec2 = aws_session.ec2(self.settings)
        self._iam = aws_session.iam(self.settings)
        self._changes = Ec2Changes(self._ec2, self.reporter, self.clock)
        self._images = AwsImages(self._changes, cluster=self.cluster)
        self._node_filters = [named(f"tag:{CLUSTER}", self.cluster), named("tag-key", NODE)]

    def check(self) -> None:
        """Check Terraform, and that the subnets have the configured ranges and VPC."""
        super().check()
        ids = [subnet.id for subnet in self.settings.subnets]
        answer = self._ec2.call(
            "describe the subnets", lambda client: client.describe_subnets(SubnetIds=ids)
        )
        found = {item["SubnetId"]: item for item in answer["Subnets"]}
        wrong = []
        for subnet in self.settings.subnets:
            item = found[subnet.id]
            if item["CidrBlock"] != str(subnet.cidr):
                wrong.append(f"{subnet.id} has {item['CidrBlock']}, not {subnet.cidr}")
            if item["VpcId"] != self.settings.vpc_id:
                wrong.append(f"{subnet.id} is in {item['VpcId']}, not {self.settings.vpc_id}")
        if wrong:
            raise ConfigError(
                "the subnets do not match cluster.yaml",
                details=wrong,
                resolution="Correct platform.subnets and platform.vpc_id in cluster.yaml.",
            )

    def nodes(self) -> tuple[Node, ...]:
        """List the nodes by their tags, without Terraform's state."""
        return self._read_inventory().nodes()

    def host_key(self, machine: str) -> str:
        """Read an instance's public ssh host key from its tag, or else from its console.

        cloud-init prints the key at each boot. EC2 guarantees console output for only an hour, so
        the key is saved in a tag when it is first read.
        """

        def read_key(client: EC2Client) -> tuple[str, str]:
            desired = [named("resource-id", machine), named("key", HOST_KEY)]
            for tag in client.describe_tags(Filters=desired)["Tags"]:
                return tag["Value"], ""
            console = client.get_console_output(InstanceId=machine, Latest=True).get("Output", "")
            return "", ["", *_PRINTED_KEY.findall(console)][-1]

        def save_key(client: EC2Client) -> None:
            client.create_tags(Resources=[machine], Tags=[{"Key": HOST_KEY, "Value": printed}])

        tagged, printed = self._ec2.call(f"read the ssh host key of {machine}", read_key)
        if printed:
            # With read-only credentials, a later run writes the tag.
            with contextlib.suppress(UnavailableError):
                self._ec2.call(f"save the ssh host key of {machine}", save_key)
        if not (tagged or printed):
            raise UnavailableError(
                f"{machine} has not printed its ssh host key yet",
                resolution="Check its console for boot errors; a reboot prints the key again.",
            )
        return tagged or printed

    def route_vip(self, vip: str, address: str, *, is_rollback: bool) -> bool:
        zone_address = ZoneAddress(self._ec2, self.settings, cluster=self.cluster, vip=vip)
        zone_address.route_to(address, is_rollback=is_rollback)
        return True

    def remove_image(self, image: Image) -> None:
        self._images.remove(image)

    def label_image(self, image: Image) -> None:
        self._images.label(image)

    @contextlib.contextmanager
    def boot_trial(self, image: Image) -> Iterator[AwsTrial]:
        if not is_new(image):  # the bake has seen a new one, which EC2 may not list every time
            self._require_image(image.name, image.digest)
        self._clear_trials()
        name = f"onebaton-trial-{secrets.token_hex(4)}"
        started: list[str] = []
        group = None
        try:
            group = self._create_trial_group(name)
            self._admit_operators(group)
            host = self._start_trial(name, image.digest, group)
            started.append(host.identity)
            self._wait_started(host.identity, image.name)
            trial = AwsTrial(self.ssh(), host)
            self._wait_booted(
                trial,
                image.name,
                # The instance shuts itself down in case onebaton is killed.
                query=f"systemd-run --quiet --on-active={LIFETIME_S} --unit=onebaton-trial-end "
                f"poweroff 2>/dev/null; {BOOT_QUERY}",
                timeout_s=self.settings.timeouts.trial_s,
                resolution="Check that platform.access.operators includes this machine's address "
                "and that the subnet is reachable, then bake again.",
            )
            _require_disk_and_interface(trial)
            yield trial
        finally:
            self._clear_trials(started, group)

    def _create_trial_group(self, name: str) -> str:
        """Create a security group: the nodes' own may not exist yet."""
        return self._ec2.call(
            "create a security group for a trial",
            lambda client: client.create_security_group(
                GroupName=name,
                Description=f"Trial of an image of the zone {self.cluster}",
                VpcId=self.settings.vpc_id,
                TagSpecifications=self._trial_tags(name, "security-group"),
            ),
        )["GroupId"]

    def _admit_operators(self, group: str) -> None:
        ssh: IpPermissionTypeDef = {
            "IpProtocol": "tcp",
            "FromPort": self.ssh_port,
            "ToPort": self.ssh_port,
            "IpRanges": [{"CidrIp": str(cidr)} for cidr in self.settings.access.operators],
        }
        self._changes.call(
            f"allow ssh in {group}",
            lambda ec2: ec2.authorize_security_group_ingress(GroupId=group, IpPermissions=[ssh]),
            despite=NO_GROUP,
        )

    def _start_trial(self, name: str, ami: str, group: str) -> SshTarget:
        """Start an instance with the files that a node's first boot needs."""
        settings = self.settings
        disk = {
            "VolumeSize": TRIAL_DATA_GIB,
            "VolumeType": "gp3",
            "Encrypted": True,
            "DeleteOnTermination": True,
            **({"KmsKeyId": key} if (key := settings.volumes.kms_key_id) else {}),
        }

        def run(client: EC2Client) -> SshTarget:
            # boto3 adds an idempotency token, so a retry starts no second instance.
            (instance,) = client.run_instances(
                ImageId=ami,
                InstanceType=settings.instance_type,  # type: ignore[arg-type] # any type there is
                MinCount=1,
                MaxCount=1,
                SubnetId=settings.subnets[0].id,
                SecurityGroupIds=[group],
                InstanceInitiatedShutdownBehavior="terminate",
                MetadataOptions={"HttpTokens": "required", "HttpPutResponseHopLimit": 1},
                UserData=FirstBoot(name, self.authorized_key).user_data,
                BlockDeviceMappings=[{"DeviceName": "/dev/sdf", "Ebs": disk}],  # type: ignore[typeddict-item] # a plain dict with boto3's keys
                TagSpecifications=self._trial_tags(name, "instance", "volume", "network-interface"),
            )["Instances"]
            return SshTarget(name, instance["PrivateIpAddress"], instance["InstanceId"])

        return self._changes.call(f"boot {ami} for a trial", run, despite=(*NO_GROUP, *NO_IMAGE))

    def _trial_tags(self, name: str, *kinds: ResourceTypeType) -> list[TagSpecificationTypeDef]:
        tags = {**self.settings.tags, "Name": name, TRIAL: self.cluster}
        shown: list[TagTypeDef] = [{"Key": key, "Value": value} for key, value in tags.items()]
        return [{"ResourceType": kind, "Tags": shown} for kind in kinds]

    def _wait_started(self, machine: str, image: str) -> None:
        """Wait until a trial instance runs. EC2 terminates an instance that it cannot start."""
        resolution = "Check that platform.instance_type fits the image's architecture."

        def poll() -> Pending | None:
            # EC2 may not show a new instance yet.
            filters = named("instance-id", machine)
            found = self._ec2.call("describe the trial", lambda ec2: find_instances(ec2, filters))
            state = found[-1]["State"]["Name"] if found else "pending"
            reason = f"instance {machine} is {state}"
            if found and (why := found[-1].get("StateReason", {}).get("Message")):
                reason += f" ({why})"
            if state in _ENDING:
                raise DeadlineError(
                    f"the image {image} did not start", details=[reason], resolution=resolution
                )
            return None if state == "running" else Pending(reason)

        timeout_s = self.settings.timeouts.trial_s
        wait_for(
            f"the image {image} to start",
            poll,
            self.clock,
            self.reporter,
            timeout_s=timeout_s,
            interval_s=3,
            resolution=resolution,
        )

    def _clear_trials(self, started: Sequence[str] = (), created: str | None = None) -> None:
        """Terminate all trials of this cluster; the lock guarantees that no other run needs them.

        :param started: ids of instances that EC2 may not list yet.
        :param created: likewise, the id of a security group.
        """
        filters = named(f"tag:{TRIAL}", self.cluster)

        def list_trials(client: EC2Client) -> tuple[list[str], list[str]]:
            machines = find_instances(client, filters)
            groups = client.describe_security_groups(Filters=[filters])["SecurityGroups"]
            active = [m["InstanceId"] for m in machines if m["State"]["Name"] != "terminated"]
            return active, [group["GroupId"] for group in groups]

        try:
            active, groups = self._ec2.call("list trials", list_trials)
            if machines := sorted({*active, *started}):
                terminate_and_wait(self._changes, machines)
            for group in sorted({*groups, *([created] if created else [])}):
                delete_group(self._changes, group, must_exist=group == created)
        except OnebatonError as error:
            self.reporter.warn(f"{error.message}; the next trial cleans up")

    def _image_problem(self, name: str, digest: str) -> str | None:
        found = self._images.find(digest)
        if found == name:
            return None
        if found is None:
            return "is not in this account and region, or cannot be used"
        return f"is not the selected image, which is {found}"

    def _subnets(self, desired: Sequence[NodeSpec]) -> dict[str, str]:
        found, wrong = {}, {}
        for spec in desired:
            address = IPv4Address(spec.address)
            subnet = next((s for s in self.settings.subnets if address in s.cidr), None)
            if subnet is None:
                wrong[spec.address] = "is in none of platform.subnets"
            else:
                found[spec.address] = subnet.id
        require_addresses(desired, wrong)
        return found

    def _variables(self) -> dict[str, object]:
        return {
            "authorized_keys": self.authorized_key,
            "settings": self.settings.model_dump(mode="json"),
            "ssh_port": self.ssh_port,
            "oned_port": self.oned_port,
            "packages": self.packages,
            "ports": self.ports,
            "reaches": [str(cidr) for cidr in self.fence.reaches] if self.fence else None,
        }

    def _inventory(self) -> Inventory:
        return self._read_inventory(self._read_state().resources)

    def _read_inventory(self, records: Sequence[Resource] = ()) -> Inventory:
        filters = self._node_filters

        def interfaces(client: EC2Client) -> list[NetworkInterfaceTypeDef]:
            pages = client.get_paginator("describe_network_interfaces").paginate(Filters=filters)
            return list(pages.search("NetworkInterfaces[]"))

        return take_inventory(
            self._ec2.call("list the nodes", lambda client: find_instances(client, *filters)),
            self._ec2.call("list the nodes' interfaces", interfaces),
            records,
        )

    def _require_no_conflicts(
        self,
        inventory: Inventory,  # noqa: ARG002 - EC2 itself refuses addresses that are in use
        desired: Sequence[NodeSpec],
        todo: Difference,  # noqa: ARG002 - only the routes matter
    ) -> None:
        """Refuse to create a clone in a VPC that has a route to production.

        All route tables of the VPC count, not only those of the clone's subnets: a NAT
        gateway forwards packets by the table of its own subnet.
        """
        fence = self.fence
        if fence is None or not desired:
            return
        vpc = self.settings.vpc_id
        wrong = [
            f"{table['RouteTableId']}: {line}"
            for table in self._ec2.call("list the routes", lambda ec2: list_route_tables(ec2, vpc))
            for route in table["Routes"]
            for line in _leads_to(route, fence.apart_from)
        ]
        if wrong:
            raise RefusedError(
                "the VPC of clones has a route to production",
                details=wrong,
                resolution="Remove the route, or set another VPC in platform.clones.",
            )

    def _shared(self) -> dict[str, str]:
        name = f"onebaton-{self.cluster}"
        filters = [
            named(f"tag:{CLUSTER}", self.cluster),
            named("group-name", name),
            named("vpc-id", self.settings.vpc_id),
        ]
        groups = self._ec2.call(
            "find the security group", lambda ec2: ec2.describe_security_groups(Filters=filters)
        )["SecurityGroups"]
        found = {"aws_security_group.nodes[0]": groups[0]["GroupId"]} if groups else {}
        if self.settings.instance_profile is None:
            found |= self._role(f"{name}-{self.settings.region}")
        return found

    def _role(self, role: str) -> dict[str, str]:
        parts: dict[str, tuple[str, Callable[[IAMClient], object]]] = {
            "aws_iam_role.node[0]": (role, lambda iam: iam.get_role(RoleName=role)),
            "aws_iam_role_policy.node[0]": (
                f"{role}:zone-address",
                lambda iam: iam.get_role_policy(RoleName=role, PolicyName="zone-address"),
            ),
            "aws_iam_instance_profile.node[0]": (
                role,
                lambda iam: iam.get_instance_profile(InstanceProfileName=role),
            ),
        }
        return {
            address: identity
            for address, (identity, lookup) in parts.items()
            if self._iam.unless_missing("find the nodes' role", lookup)
        }

    def _remove_leftover(self, identity: str) -> None:
        self._changes.delete(
            f"the network interface {identity}",
            lambda client: client.delete_network_interface(NetworkInterfaceId=identity),
        )

    def _wait_for_terminations(self) -> None:
        # An instance holds its interface and address until it is terminated.
        ending = named("instance-state-name", "shutting-down")

        def poll(client: EC2Client) -> Pending | None:
            left = [i["InstanceId"] for i in find_instances(client, *self._node_filters, ending)]
            return Pending(", ".join(left)) if left else None

        self._changes.call("terminate instances", poll)
