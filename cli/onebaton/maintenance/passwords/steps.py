"""The steps that change a password, and their order.

The servers call each other with the login in their ``one_auth``, and one that rejects its leader
cannot catch up. So oneadmin's password changes behind a login token: after every step, and in the
middle of it, each server accepts the ``one_auth`` of every server.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from secrets import token_hex

from onebaton.core.concurrency.parallel import on_all
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.model.secret import Secret
from onebaton.core.model.world import World
from onebaton.core.util.lists import name_some
from onebaton.maintenance.passwords.adapter import Logins
from onebaton.maintenance.passwords.model import TOKEN_PREFIX, Account, digest_of
from onebaton.upgrade.rollout.steps.step import Step, StepContext, leader_of

#: How long OneFlow may take to finish its work on services.
SERVICES_S = 600.0
NAMED = 5


@dataclass(frozen=True, slots=True)
class _PasswordStep(Step):
    """:param account: as the leader has it now."""

    logins: Logins = field(compare=False, repr=False)
    account: Account = field(compare=False)
    password: Secret = field(compare=False)

    def _wait_until_accepted(self, ctx: StepContext, world: World, secret: Secret) -> None:
        def poll() -> Pending | None:
            servers = (member.server for member in world.members)
            late = [one.name for one in servers if not self.logins.accepts(one.endpoint, secret)]
            return Pending(f"{', '.join(late)} did not") if late else None

        what = "all servers to accept the new login"
        ctx.wait_for(what, poll, timeout_s=ctx.timeouts.catch_up_s)


@dataclass(frozen=True, slots=True)
class AddToken(_PasswordStep):
    @property
    def id(self) -> str:
        return "token:add"

    def __str__(self) -> str:
        return f"give {self.account.name} a temporary login token"

    def apply(self, ctx: StepContext, world: World) -> None:
        token = self.account.token
        if token is None:
            token = Secret(f"{TOKEN_PREFIX}{token_hex(32)}")
            self.logins.add_token(leader_of(world).server.endpoint, self.account.name, token)
        self._wait_until_accepted(ctx, world, token)


@dataclass(frozen=True, slots=True)
class WriteLogin(_PasswordStep):
    """:param is_final: it writes the new password, and otherwise the token."""

    is_final: bool

    @property
    def id(self) -> str:
        return "login:password" if self.is_final else "login:token"

    def __str__(self) -> str:
        what = "new password" if self.is_final else "token"
        return f"write the {what} to one_auth on all servers"

    def apply(self, ctx: StepContext, world: World) -> None:
        name, token = self.account.name, self.account.token
        secret = self.password if self.is_final or token is None else token
        self._wait_until_accepted(ctx, world, secret)
        on_all(
            [member.host for member in world.members],
            lambda host: self.logins.write_login(host, name, secret, is_final=self.is_final),
        )


@dataclass(frozen=True, slots=True)
class SetPassword(_PasswordStep):
    @property
    def id(self) -> str:
        return "password:set"

    def __str__(self) -> str:
        return f"set {self.account.name}'s new password"

    def apply(self, ctx: StepContext, world: World) -> None:
        endpoint = leader_of(world).server.endpoint
        self.logins.set_password_keeping_tokens(endpoint, self.account.digest, self.password)
        self._wait_until_accepted(ctx, world, self.password)


@dataclass(frozen=True, slots=True)
class RevokeTokens(_PasswordStep):
    @property
    def id(self) -> str:
        return "token:revoke"

    def __str__(self) -> str:
        return f"revoke all login tokens of {self.account.name}"

    def apply(self, ctx: StepContext, world: World) -> None:
        self.logins.set_password(leader_of(world).server.endpoint, self.password)


def list_oneadmin_steps(
    logins: Logins, accounts: Sequence[Account], in_files: Sequence[Secret], password: Secret
) -> Iterator[Step]:
    """``accounts`` has the leader's first, and ``in_files`` is from each server's ``one_auth``."""
    given, token = (logins, accounts[0], password), accounts[0].token
    is_set = all(account.digest == digest_of(password) for account in accounts)
    is_written = is_set and all(secret == password for secret in in_files)
    if not is_written and not (token and all(account.token == token for account in accounts)):
        yield AddToken(*given)
    if not is_set:
        if any(secret != token for secret in in_files):
            yield WriteLogin(*given, is_final=False)
        yield SetPassword(*given)
    if not is_written:
        yield WriteLogin(*given, is_final=True)
    if token or not is_written:
        yield RevokeTokens(*given)


@dataclass(frozen=True, slots=True)
class SetServicePassword(_PasswordStep):
    """The leader comes first. If this is interrupted, its services work, until a failover."""

    may_interrupt: bool

    @property
    def id(self) -> str:
        return "password:services"

    def __str__(self) -> str:
        return f"set {self.account.name}'s new password, and restart the services that use it"

    def apply(self, ctx: StepContext, world: World) -> None:
        leader = leader_of(world)

        def poll() -> Pending | None:
            changing = self.logins.list_changing_services(leader.server.endpoint)
            hint = "--interrupt-operations restarts OneFlow anyway"
            return Pending(name_some(changing, NAMED), [hint]) if changing else None

        if not self.may_interrupt:
            ctx.wait_for("OneFlow to finish its work", poll, timeout_s=SERVICES_S, interval_s=2)
        for member in world.leader_first:
            ctx.reporter.progress(f"changing the password on {member.host.name}")
            self.logins.write_service_logins(
                member.host, self.account.name, self.password, is_leader=member is leader
            )
