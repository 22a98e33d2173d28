"""AMIs: finding the source AMI, baking images on EC2, and removing them with their snapshots.

AWS never reuses an AMI id, so the id identifies an image. Orphaned snapshots cost money, so they
are deleted with their AMI. They are tagged first, so that the next removal can finish an
interrupted one.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING

from onebaton.core.concurrency.waiting import Pending
from onebaton.core.config.aws import AwsConfig
from onebaton.core.errors import ConfigError, OnebatonError, RefusedError, StepFailedError
from onebaton.core.model.image import UNKNOWN_SCHEMA, Image
from onebaton.core.ports import Clock, Reporter
from onebaton.core.state import aws_session
from onebaton.core.templates import hcl
from onebaton.machines.image.recipe import Recipe
from onebaton.machines.platform.aws.changes import NO_GROUP, NO_IMAGE, NO_INSTANCE, Ec2Changes
from onebaton.machines.platform.aws.routes import needs_public_address

if TYPE_CHECKING:
    from mypy_boto3_ec2.client import EC2Client
    from mypy_boto3_ec2.type_defs import FilterTypeDef, ImageTypeDef, InstanceTypeDef, TagTypeDef

TAG = "onebaton:"
CLUSTER = f"{TAG}cluster"
#: Tag of everything that exists only during a bake.
BAKE = f"{TAG}bake"
#: Marks a snapshot for deletion, and names its removed AMI.
REMOVED_WITH = f"{TAG}removed-with"
#: States of instances that still need their AMI.
_ACTIVE = ("pending", "running", "stopping", "stopped")
#: Name prefix of the security groups that Packer creates for a build.
_PACKERS_GROUP = "packer_"


def named(name: str, *values: str) -> FilterTypeDef:
    """An EC2 filter that matches any of these values."""
    return {"Name": name, "Values": list(values)}


def find_instances(ec2: EC2Client, *filters: FilterTypeDef) -> list[InstanceTypeDef]:
    """Find the instances that match all filters. EC2 shows terminated ones for about an hour."""
    pages = ec2.get_paginator("describe_instances").paginate(Filters=list(filters))
    return list(pages.search("Reservations[].Instances[]"))


def terminate_and_wait(changes: Ec2Changes, ids: Sequence[str]) -> None:
    """Terminate instances, and wait until EC2 shows each as terminated: a missing one may run."""

    def poll(ec2: EC2Client) -> Pending | None:
        found = find_instances(ec2, named("instance-id", *ids))
        left = {*ids} - {i["InstanceId"] for i in found if i["State"]["Name"] == "terminated"}
        return Pending(f"{', '.join(sorted(left))} may still run") if left else None

    verb = f"terminate {', '.join(ids)}"
    changes.call(verb, lambda ec2: ec2.terminate_instances(InstanceIds=ids), despite=NO_INSTANCE)
    changes.call(verb, poll)


def delete_group(changes: Ec2Changes, group: str, *, must_exist: bool = False) -> None:
    """Delete a security group whose instances are terminated."""
    changes.delete(
        f"the security group {group}",
        lambda ec2: ec2.delete_security_group(GroupId=group),
        despite=NO_GROUP if must_exist else (),
    )


def is_new(image: Image) -> bool:
    """Whether the running bake has just built the image: only the trial finds its schema."""
    return image.schema == UNKNOWN_SCHEMA


@dataclass(frozen=True, slots=True)
class AwsImages:
    """The AMIs of one cluster, which are tagged with its name."""

    changes: Ec2Changes
    cluster: str

    def find(self, ami: str) -> str | None:
        """The name of an AMI of this account; ``None`` if it is missing or unavailable."""
        found = self._describe(ami)
        return found.get("Name") if found and found.get("State") == "available" else None

    def wait_available(self, ami: str) -> ImageTypeDef:
        """Describe an AMI that was just built."""

        def poll(ec2: EC2Client) -> ImageTypeDef | Pending:
            found = _image(ec2, ami) or {}
            state = found.get("State", "not listed")
            why = found.get("StateReason", {}).get("Message")
            return (
                found if state == "available" else Pending(f"it is {state}", [why] if why else ())
            )

        return self.changes.call(f"show {ami}", poll)

    def label(self, image: Image) -> None:
        """Tag a new AMI and its snapshots with the schema that its ``oned`` requires."""
        self._tag(self.wait_available(image.digest), {f"{TAG}schema": str(image.schema)})

    def remove(self, image: Image) -> None:
        """Deregister the AMI, delete its snapshots, and finish interrupted removals. Idempotent.

        :raises RefusedError: if an instance or launch template of this account uses the AMI. Use by
            accounts that it was shared with is not detected.
        """
        ami = image.digest
        found = self.wait_available(ami) if is_new(image) else self._describe(ami)
        removed = []
        if found is not None and found.get("Name") == image.name:
            users = self.changes.ec2.call(f"list users of {ami}", lambda ec2: _users_of(ec2, ami))
            if users:
                raise RefusedError(
                    f"the image {image.name} is still in use in this account",
                    details=[f"{ami} is used by {user}" for user in users],
                    resolution="Terminate or change these resources, then run the same command "
                    "again.",
                )
            self._tag(found, {CLUSTER: self.cluster, REMOVED_WITH: ami})
            self.changes.call(
                f"deregister {ami}",
                lambda ec2: ec2.deregister_image(ImageId=ami),
                despite=("InvalidAMIID.NotFound",),
            )
            removed.append(found)
        orphans = self.changes.ec2.call(
            "list snapshots of removed AMIs", lambda ec2: self._find_orphans(ec2, removed)
        )
        for snapshot in orphans:
            self._delete_snapshot(snapshot)

    def _describe(self, ami: str) -> ImageTypeDef | None:
        return self.changes.ec2.call(f"find {ami}", lambda ec2: _image(ec2, ami))

    def _tag(self, image: ImageTypeDef, values: Mapping[str, str]) -> None:
        resources = [image["ImageId"], *_snapshots_of(image)]
        tags: list[TagTypeDef] = [{"Key": key, "Value": value} for key, value in values.items()]
        self.changes.call(
            f"tag {image['ImageId']}",
            lambda ec2: ec2.create_tags(Resources=resources, Tags=tags),
            despite=NO_IMAGE,
        )

    def _find_orphans(self, ec2: EC2Client, removed: Sequence[ImageTypeDef]) -> list[str]:
        """List the snapshots of removed AMIs, unless another AMI of this account uses them.

        :param removed: just now, so that EC2 may still list them, and not yet their tags.
        """
        pages = ec2.get_paginator("describe_snapshots").paginate(
            OwnerIds=["self"],
            Filters=[named(f"tag:{CLUSTER}", self.cluster), named("tag-key", REMOVED_WITH)],
        )
        marked = {id_ for image in removed for id_ in _snapshots_of(image)}
        marked.update(pages.search("Snapshots[].SnapshotId"))
        if not marked:
            return []
        gone = {image["ImageId"] for image in removed}
        others = (image for image in _images(ec2, "self") if image["ImageId"] not in gone)
        return sorted(marked - {id_ for image in others for id_ in _snapshots_of(image)})

    def _delete_snapshot(self, snapshot: str) -> None:
        self.changes.delete(
            f"the snapshot {snapshot}", lambda ec2: ec2.delete_snapshot(SnapshotId=snapshot)
        )


def _images(ec2: EC2Client, owner: str, *filters: FilterTypeDef) -> Iterator[ImageTypeDef]:
    pages = ec2.get_paginator("describe_images").paginate(Owners=[owner], Filters=list(filters))
    return pages.search("Images[]")


def _image(ec2: EC2Client, ami: str) -> ImageTypeDef | None:
    # Unlike ImageIds, a filter does not fail for a missing AMI.
    return next(_images(ec2, "self", named("image-id", ami)), None)


def _snapshots_of(image: ImageTypeDef) -> list[str]:
    disks = image.get("BlockDeviceMappings", [])
    return [disk["Ebs"]["SnapshotId"] for disk in disks if "SnapshotId" in disk.get("Ebs", {})]


def _users_of(ec2: EC2Client, ami: str) -> list[str]:
    """List the instances and launch templates (any version) that use the AMI."""
    users = []
    for item in find_instances(ec2, named("image-id", ami), named("instance-state-name", *_ACTIVE)):
        names = [tag["Value"] for tag in item.get("Tags", []) if tag["Key"] == "Name"]
        users.append(" ".join(["the instance", item["InstanceId"], *names]))
    for page in ec2.get_paginator("describe_launch_templates").paginate():
        for template in page["LaunchTemplates"]:
            versions = ec2.get_paginator("describe_launch_template_versions").paginate(
                LaunchTemplateId=template["LaunchTemplateId"], Filters=[named("image-id", ami)]
            )
            if ami in versions.search("LaunchTemplateVersions[].LaunchTemplateData.ImageId"):
                users.append(f"the launch template {template['LaunchTemplateName']}")
    return users


class AwsBuild:
    """Implements ``PlatformBuild`` with Packer's amazon-ebs builder."""

    kind = "aws"
    plugin = ("amazon", ">= 1.2.0")

    def __init__(
        self, settings: AwsConfig, *, cluster: str, reporter: Reporter, clock: Clock
    ) -> None:
        self._settings = settings
        self._ec2 = aws_session.ec2(settings)
        self._changes = Ec2Changes(self._ec2, reporter, clock)
        self._images = AwsImages(self._changes, cluster=cluster)
        self._cluster = cluster
        self._reporter = reporter

    def environment(self) -> Mapping[str, str]:
        return {}  # Packer finds AWS credentials in the same places as boto3

    def base(self) -> str:
        """Name the source AMI with its id, so that a newer source AMI changes the recipe."""
        return f"{self._source.get('Name', '')} ({self._source['ImageId']})"

    def variables(self, recipe: Recipe, tag: str) -> Mapping[str, str]:
        settings = self._settings
        return {
            "region": settings.region,
            "endpoint": settings.endpoint_url or "",
            "cluster": self._cluster,
            "name": self._name(tag),
            "bake": tag,
            "recipe_digest": recipe.digest,
            "source_owner": settings.source_ami.owner,
            "source_name": settings.source_ami.name,
            "source_ami": self._source["ImageId"],
            "root_device": self._source["RootDeviceName"],
            "root_gib": str(settings.volumes.root_gib),
            "kms_key_id": settings.volumes.kms_key_id or "",
            "instance_type": settings.instance_type,
            "vpc_id": settings.vpc_id,
            "subnet_id": settings.subnets[0].id,
            "public_ip": "true" if self._has_public_ip() else "false",
            "ssh_from": hcl([str(range_) for range_ in settings.access.operators]),
            "ssh_user": settings.source_ami.user,
            "tags": hcl(settings.tags),
        }

    def prepare(self) -> None:
        """Clean up after a killed bake. The lock guarantees that no other bake is running."""
        filters = (
            named(f"tag:{CLUSTER}", self._cluster),
            named("tag-key", BAKE),
            named("instance-state-name", *_ACTIVE, "shutting-down"),
        )
        left = self._ec2.call("list bake instances", lambda ec2: find_instances(ec2, *filters))
        if left:
            terminate_and_wait(self._changes, [instance["InstanceId"] for instance in left])
        for instance in left:
            self._delete_packer_resources(instance)

    @contextlib.contextmanager
    def clearing(self, tag: str) -> Iterator[None]:  # noqa: ARG002 - one bake of a cluster at a time
        try:
            yield
        finally:
            try:
                self.prepare()
            except OnebatonError as error:
                self._reporter.warn(f"cannot remove the bake's leftovers on AWS: {error.message}")

    def built(self, artifact: str, tag: str) -> tuple[str, str]:
        """Check that EC2 has the AMI that the manifest names as ``region:ami-…``."""
        region, _, ami = artifact.partition(":")
        is_here = region == self._settings.region and ami.startswith("ami-")
        name = self._images.wait_available(ami).get("Name") if is_here else None
        if name != self._name(tag):
            raise StepFailedError(
                f"packer reported the AMI {artifact}, but EC2 in {self._settings.region} has none "
                f"of this id named {self._name(tag)}",
                resolution="Check `aws ec2 describe-images --owners self`, then bake again.",
            )
        return name, ami

    @cached_property
    def _source(self) -> ImageTypeDef:
        """The newest AMI that matches ``platform.source_ami``."""
        desired = self._settings.source_ami
        found = self._ec2.call(
            "find the source AMI",
            lambda ec2: list(_images(ec2, desired.owner, named("name", desired.name))),
        )
        fit = [image for image in found if image.get("State") == "available"]
        if not fit:
            raise ConfigError(
                f"there is no AMI {desired.name!r} of {desired.owner} in this region",
                resolution="Correct `platform.source_ami` (and `platform.region`) in cluster.yaml; "
                "aws ec2 describe-images lists the AMIs.",
            )
        return max(fit, key=lambda image: (image.get("CreationDate", ""), image["ImageId"]))

    def _has_public_ip(self) -> bool:
        if self._settings.bake_public_ip is not None:
            return self._settings.bake_public_ip
        subnet = self._settings.subnets[0].id
        return self._ec2.call(
            f"read the routes of {subnet}", lambda ec2: needs_public_address(ec2, subnet)
        )

    def _name(self, tag: str) -> str:
        """AMI names must be unique within an account and region."""
        return f"onebaton-{self._cluster}-{tag}"

    def _delete_packer_resources(self, instance: InstanceTypeDef) -> None:
        """Delete the key pair and security group of a build whose instance is terminated."""
        for group in instance.get("SecurityGroups", []):
            if group.get("GroupName", "").startswith(_PACKERS_GROUP):
                delete_group(self._changes, group["GroupId"])
        if name := instance.get("KeyName"):
            self._changes.delete(
                f"the key pair {name}", lambda ec2: ec2.delete_key_pair(KeyName=name)
            )
