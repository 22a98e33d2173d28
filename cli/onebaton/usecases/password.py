"""``password``: changes oneadmin's or serveradmin's password while the zone serves."""

from collections.abc import Iterator
from functools import partial
from secrets import token_hex

from onebaton.context.context import Context
from onebaton.core.concurrency.parallel import on_all, on_each
from onebaton.core.errors import RefusedError
from onebaton.core.model.finding import Finding, refuse_if_any
from onebaton.core.model.secret import Secret
from onebaton.core.model.world import Health, World
from onebaton.core.views import ClosingNote, ReportView
from onebaton.maintenance.passwords import steps
from onebaton.maintenance.passwords.model import (
    USERS,
    Account,
    Login,
    UserName,
    digest_of,
    require_valid,
)
from onebaton.upgrade.cutover.finalize import kept_generation
from onebaton.upgrade.rollout.plan import Plan, Transition
from onebaton.upgrade.rollout.steps.step import Step
from onebaton.usecases.shared.change.change import Change, begin_change
from onebaton.usecases.shared.observation import observe

_QUESTIONS = {
    "oneadmin": "give oneadmin the password in zone.credentials.password, and revoke its tokens",
    "serveradmin": "give serveradmin a random password, and restart OneGate, OneFlow and FireEdge",
}


def change_password(context: Context, user: UserName) -> ReportView:
    zone = context.config.zone
    if zone.federation is not None:
        raise RefusedError(
            f"zone {zone.name} is part of a federation, whose zones share their users",
            resolution="onebaton cannot change this password in all of them at once.",
        )
    password = context.password if user == "oneadmin" else Secret(token_hex(32))
    require_valid(password)
    context.confirm(_QUESTIONS[user], "")
    with begin_change(context, f"password {user}") as change:
        observer = partial(_observe_as_servers, change) if user == "oneadmin" else observe
        decide = partial(_plan, change, user, password)
        if not decide(observer(context)).steps:
            return change.report(f"zone {zone.name}: {user} has this password already")
        change.take_steps(decide, observer=observer)
        change.recorder.changes = [f"{user}'s password: replaced"]
        notes = change.verify_cloud(strict=True, retry="verify") if user == "serveradmin" else ()
        if context.config.backup is not None:
            notes += (ClosingNote("earlier backups restore the former password"),)
        return change.report(f"zone {zone.name}: {user}'s password is changed", notes=notes)


def _observe_as_servers(change: Change, context: Context) -> World:
    """The servers' own login is valid after every step, which neither password is."""
    answers = on_each(change.lock.hosts, context.logins.read_login).values()
    found = [answer for answer in answers if isinstance(answer, Login)]
    if not found:
        raise RefusedError(
            "no front-end's one_auth can be read",
            resolution="Check the ssh access with `onebaton status`, and the former password in "
            "zone.credentials.password.",
        )
    login = max(found, key=lambda answer: answer.has_vip)
    if login.user != context.config.zone.credentials.user:
        raise RefusedError(
            f"zone.credentials is not that of {login.user}",
            resolution=f"For this command, name {login.user} and its new password there.",
        )
    context.log_in(login.password)
    return observe(context)


def _plan(change: Change, user: UserName, password: Secret, world: World) -> Plan:
    context, (user_id, _) = change.context, USERS[user]
    logins, members, retry = context.logins, world.leader_first, change.resume_command
    refuse_if_any(world.zone.name, [*_check_zone(context, world)], retry_command=retry)
    accounts = [logins.read_account(member.server.endpoint, user_id) for member in members]
    _require_usual(user, accounts[0])
    left: list[Step] = []
    if user == "oneadmin":
        files = on_all([member.host for member in members], logins.read_login).values()
        left += steps.list_oneadmin_steps(
            logins, accounts, [one.password for one in files], password
        )
    elif accounts[0].digest != digest_of(password):
        may_interrupt = context.options.interrupts_operations
        left.append(steps.SetServicePassword(logins, accounts[0], password, may_interrupt))
    return Plan(tuple(Transition(step, "", *[world.quorum] * 3) for step in left))


def _check_zone(context: Context, world: World) -> Iterator[Finding]:
    """A server that misses the change could not join the zone again."""
    unfinished = context.notes.read_pending().half_done(world)
    if kept := "".join(kept_generation(world.last_cutover)):
        remedy = "Run `onebaton finalize` first."
        yield Finding("not-final", "the old servers would keep the former password", kept, remedy)
    elif unfinished:
        remedy = "Finish or undo that change."
        yield Finding("change-unfinished", "another change is unfinished", unfinished, remedy)
    for member in world.members:
        if member.health is not Health.HEALTHY or member.facts is None or world.leader is None:
            yield Finding(
                "member-unhealthy",
                f"{member.host.name} is not healthy, and would miss the change",
                member.problem or "it does not answer over ssh, or has no leader",
                "Start, unpark or replace it; see `onebaton status`. Until the password has "
                "changed, other commands need the former one in zone.credentials.password.",
            )


def _require_usual(user: UserName, account: Account) -> None:
    if account.driver != (driver := USERS[user][1]):
        raise RefusedError(
            f"{account.name} logs in by the driver {account.driver}, and not by {driver}",
            resolution="Change its credentials where that driver reads them.",
        )
