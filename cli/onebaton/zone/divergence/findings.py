"""What gates and checks say about a server that lacks a write, or may lack one."""

from collections.abc import Iterator

from onebaton.core.model.finding import Finding, refuse_if_any
from onebaton.core.model.world import Comparison, Health, Member, World
from onebaton.core.util.lists import name_some

RECOVER = "Make the servers equal, while the zone serves: `onebaton recover`."
NAMED = 5


def check_data(member: Member) -> Iterator[Finding]:
    """Yield a finding if the server lacks a write, or if that cannot be ruled out."""
    comparison = member.comparison
    if comparison is None and member.passed_over is not None:
        comparison = Comparison(problem="the record was marked only just now")
    # For a server that is down, its health is the finding.
    if comparison is not None and (comparison.rows or member.health is Health.HEALTHY):
        yield from describe_data(member.server.name, comparison, member.passed_over)


def describe_data(name: str, comparison: Comparison, mark: int | None = None) -> Iterator[Finding]:
    marked = "" if mark is None else f"record {mark} of its logdb is not applied, and "
    if comparison.rows:
        yield Finding(
            "diverged",
            f"the data of {name} diverged from the zone's",
            f"{marked}it differs in {name_some(comparison.rows, NAMED)}",
            RECOVER,
            subjects=(name,),
        )
    elif comparison.problem:
        yield Finding(
            "not-compared",
            f"the data of {name} could not be compared with the zone's",
            f"{marked}{comparison.problem}",
            "Check that MariaDB runs on all servers. Then compare and repair them: "
            "`onebaton recover`.",
            subjects=(name,),
        )


def require_sound_leader(world: World, retry_command: str) -> None:
    """Refuse unless the leader has every write.

    Its database decides which disks are current, and which operations are completed or repeated.
    """
    if world.leader is not None:
        refuse_if_any(world.zone.name, [*check_data(world.leader)], retry_command=retry_command)
