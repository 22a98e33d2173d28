"""Calls that follow a change in EC2, which its API may not show yet ("Eventual consistency").

Any one answer may be out of date, also after a current one. So each such call is repeated by
itself, and none relies on an earlier check.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import TYPE_CHECKING, TypeVar

from onebaton.core.concurrency.waiting import Pending, wait_for
from onebaton.core.ports import Clock, Reporter
from onebaton.core.state.aws_session import Service, catch_codes, ignore_missing

if TYPE_CHECKING:
    from mypy_boto3_ec2.client import EC2Client

T = TypeVar("T")

#: AWS advises to wait for up to five minutes.
PROPAGATION_S = 300.0

#: Error codes for a resource that was just created.
NO_GROUP = ("InvalidGroup.NotFound", "InvalidSecurityGroupID.NotFound")
NO_IMAGE = ("InvalidAMIID.NotFound", "InvalidAMIID.Unavailable", "InvalidSnapshot.NotFound")
NO_INSTANCE = ("InvalidInstanceID.NotFound",)
#: Error codes for a resource whose last user was just removed.
IN_USE = ("DependencyViolation", "InvalidNetworkInterface.InUse", "InvalidSnapshot.InUse")


@dataclass(frozen=True, slots=True)
class Ec2Changes:
    """Repeats calls until EC2 has caught up, with progress messages; raises DeadlineError."""

    ec2: Service[EC2Client]
    reporter: Reporter
    clock: Clock

    def call(
        self, verb: str, work: Callable[[EC2Client], T | Pending], *, despite: Collection[str] = ()
    ) -> T:
        """Repeat ``work`` while it is pending, or fails with one of the codes ``despite``."""
        results: list[T] = []

        def poll() -> Pending | None:
            result = self.ec2.call(verb, catch_codes(work, despite))
            if isinstance(result, Pending):
                return result
            results.append(result)
            return None

        wait_for(
            f"EC2 to {verb}",
            poll,
            self.clock,
            self.reporter,
            timeout_s=PROPAGATION_S,
            interval_s=3,
            resolution="Find the cause in the EC2 console, then run the same command again.",
        )
        return results[0]

    def delete(
        self, what: str, work: Callable[[EC2Client], object], *, despite: Collection[str] = ()
    ) -> None:
        """Delete a resource once it is unused. A missing one counts as deleted.

        :param despite: the codes for a missing resource, if it is new and so has to exist.
        """
        attempt = catch_codes(work, (*IN_USE, *despite))
        self.call(f"delete {what}", ignore_missing(attempt))
