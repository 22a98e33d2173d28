"""Which scheduled jobs the nodes take over, and which machines run them. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from onebaton.core.config.inventory import InventoryConfig
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import Member, World
from onebaton.core.util.lists import grouped
from onebaton.machines.node_files.carried import debian_path
from onebaton.upgrade.adoption.services import is_harmless


class Job(NamedTuple):
    """A crontab (``table``), a ``script`` of ``run-parts``, or a ``timer``; "-" for no package."""

    kind: str
    package: str
    name: str


def is_taken_over(job: Job, fates: InventoryConfig) -> bool:
    """A package's housekeeping serves the machine that it is on, and each has its own."""
    is_packaged = job.package != "-"
    if job.kind == "timer":
        fate = fates.fate_of(f"unit:{job.name}")
        is_baked = fate == "baked" or (fate is None and job.package in fates.packages)
        return is_baked and not (is_packaged and is_harmless(job.name))
    if is_packaged:
        return job.name in (*fates.baked, *fates.carried)
    return fates.fate_of(debian_path(job.name)) in ("baked", "carried")


def list_runners(world: World, leader: Member, coming_build: str | None) -> list[SshTarget]:
    """The servers that run the jobs: during a rollout, only those of the leader's generation."""

    def is_new(member: Member) -> bool:
        return member.node is not None and member.node.spec.build == coming_build

    return [member.host for member in world.members if is_new(member) == is_new(leader)]


def describe_jobs(jobs: Mapping[SshTarget, Sequence[Job]], fates: InventoryConfig) -> Iterator[str]:
    """Describe the jobs for the plan, without their commands, which may have passwords."""
    pairs = [(job, host) for host, own in jobs.items() for job in own]
    moving = grouped((job.name, host.name) for job, host in pairs if is_taken_over(job, fates))
    for name, hosts in moving.items():
        yield f"{name} moves from {', '.join(hosts)} to the new nodes at the leader change"
    staying = {job.name for job, host in pairs if not host.identity} - moving.keys()
    if staying:
        yield f"these stay on the old machines: {', '.join(sorted(staying))}"
