"""What a cut-over needs if the zone is a single front-end: a virtual IP, and its own VMs."""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from onebaton.core.errors import OnebatonError, RefusedError, StepFailedError
from onebaton.core.model.facts import describe_bound
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import World
from onebaton.core.model.zone import Server
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.prediction import with_facts
from onebaton.upgrade.rollout.steps.proof import wait_one_vip_holder, wait_write_through
from onebaton.upgrade.rollout.steps.step import Step, StepContext, host_named


@dataclass(frozen=True, slots=True)
class AssignVip(Step):
    """Give the virtual IP to a front-end without Raft, so that clients can move there early."""

    stage = "provisioned"
    machine: str

    @property
    def id(self) -> str:
        return f"assign-vip:{self.machine}"

    def __str__(self) -> str:
        return f"add the virtual IP to {self.machine}"

    def world_after(self, situation: Situation) -> World:
        return with_facts(
            situation.world,
            (self.machine,),
            lambda facts: replace(facts, holds_vip=True, lacks_vips=()),
        )

    def apply(self, ctx: StepContext, world: World) -> None:
        _assign_vips(ctx, host_named(world, self.machine))

    def verify(self, ctx: StepContext, world: World) -> None:
        host = host_named(world, self.machine)
        wait_write_through(ctx, "the virtual IP", ctx.vip_endpoint)
        wait_one_vip_holder(ctx, host)
        ctx.role.publish_vip(host)


@dataclass(frozen=True, slots=True)
class KeepHypervisor(Step):
    """Let a zone use its front-end's machine as a hypervisor from other machines too.

    The host ``localhost`` gets the machine's address as its name. Datastores that the two roles
    share on its disk get that address as their ``BRIDGE_LIST``, so the drivers work there by ssh.
    The old front-end works with both changes as before, so a rollback leaves them.
    """

    stage = "provisioned"
    machine: str

    @property
    def id(self) -> str:
        return f"keep-hypervisor:{self.machine}"

    def __str__(self) -> str:
        return f"register the hypervisor on {self.machine} by its address"

    def world_after(self, situation: Situation) -> World:
        return with_facts(
            situation.world, (self.machine,), lambda facts: replace(facts, bound_objects=())
        )

    def apply(self, ctx: StepContext, world: World) -> None:
        host = host_named(world, self.machine)
        ctx.cutover.single.keep_hypervisor(host, ctx.frontends.facts(host).bound_objects)

    def verify(self, ctx: StepContext, world: World) -> None:
        if left := ctx.frontends.facts(host_named(world, self.machine)).bound_objects:
            raise StepFailedError(
                f"the address of {self.machine} is still missing in {describe_bound(left)}",
                resolution="Set it with `onehost rename` and `onedatastore update`, then run the "
                "same command again.",
            )


def _assign_vips(ctx: StepContext, old: SshTarget) -> None:
    # The platform comes first: once the machine has the address, a resumed run skips this step.
    routed = [ctx.platform.route_vip(v.address, old.address, is_rollback=False) for v in ctx.vips]
    ctx.cutover.single.assign_vips(old, ctx.vips, is_routed=all(routed))


def route_vips_back(ctx: StepContext, old: Mapping[Server, SshTarget]) -> None:
    """Route the virtual IPs back to an old front-end that runs without Raft.

    Such a front-end has no hook that would take the route from the new leader in a rollback.
    """
    for server, host in old.items():
        for vip in ctx.vips if server.is_solo else ():
            ctx.platform.route_vip(vip.address, host.address, is_rollback=True)


def prepare_solo(ctx: StepContext, old: SshTarget) -> None:
    """Assign the virtual IP to a front-end without Raft, and move the monitoring to that IP.

    Call this right before the cut, because a monitoring agent that ``oned`` restarts gets the old
    address again.
    """
    # Assign it again: the machine may have had the virtual IP from the beginning, and a rollback
    # has to restore that.
    _assign_vips(ctx, old)
    ctx.reporter.progress("moving the hypervisors' monitoring to the virtual IP")
    if failed := ctx.cutover.single.move_monitoring(old):
        raise RefusedError(
            f"the monitoring agent could not be restarted on {', '.join(failed)}",
            resolution=f"Check that oneadmin on {old.name} can log in there, or take these hosts "
            "offline (`onehost offline`). Then run the same command again.",
        )


def remove_change_log(ctx: StepContext, old: Mapping[Server, SshTarget]) -> None:
    """Remove the change log and its triggers from an old server without Raft.

    This is done whatever ``rollout.track_changes`` says now. The log does no harm, so a failure is
    only a warning.
    """
    for host in (host for server, host in old.items() if server.is_solo):
        try:
            ctx.cutover.single.track_changes(host, is_on=False)
        except OnebatonError as error:
            left = "may keep the triggers of rollout.track_changes (docs/single.md)"
            ctx.reporter.warn(f"{host.name} {left}: {error.message}")
