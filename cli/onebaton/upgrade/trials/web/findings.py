"""Compares what users get in the old web interfaces with what they get in the new FireEdge.

Only a weaker login refuses a rollout. A view does not change what ``oned`` permits.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Self
from xml.etree.ElementTree import Element

from onebaton.core.util.lists import grouped, name_some
from onebaton.core.util.plural import plural
from onebaton.core.views import EffectRow
from onebaton.upgrade.trials.effects import NAMED
from onebaton.upgrade.trials.model import Cloud
from onebaton.upgrade.trials.web.files import Interface, WebFiles
from onebaton.upgrade.trials.web.views import list_fireedge_views, list_sunstone_views

#: The views that come with each release. The first has all the switches of its release.
PACKAGED = ("admin", "groupadmin", "user", "cloud")
LISTED_SWITCHES = 6
_PASSWORD_LOGINS = ("opennebula", "sunstone")
_APP_SECRET = "TWO_FACTOR_AUTH_SECRET"  # noqa: S105 - an attribute's name
#: Attributes of the section SUNSTONE that FireEdge reads too, or that have a finding of their own.
_JUDGED_ELSEWHERE = (
    *(_APP_SECRET, "WEBAUTHN_CREDENTIALS", "LABELS", "COPIED_TO_FIREEDGE"),
    *("VIEWS", "DEFAULT_VIEW", "GROUP_ADMIN_VIEWS", "GROUP_ADMIN_DEFAULT_VIEW"),
)
_VIEWS_DIRECTORY = "etc/one/fireedge/sunstone/views"


@dataclass(frozen=True, slots=True)
class Accounts:
    """The objects from which a web interface takes settings. ``groups`` are by id."""

    users: Sequence[Element]
    groups: Mapping[str, Element]
    templates: Sequence[Element] = ()

    @classmethod
    def read(cls, cloud: Cloud) -> Self:
        """The users of OpenNebula's own services are left out: they cannot log in."""
        users = [
            user
            for user in cloud.read("userpool").iterfind("USER")
            if user.findtext("ENABLED") != "0"
            and not user.findtext("AUTH_DRIVER", "").startswith("server_")
        ]
        groups = {one.findtext("ID", ""): one for one in cloud.read("grouppool").iterfind("GROUP")}
        return cls(users, groups, cloud.read("templatepool", -2, -1, -1).findall("VMTEMPLATE"))


def compare_web(
    old: Accounts, new: Accounts, old_files: WebFiles, new_files: WebFiles
) -> Iterator[EffectRow]:
    """Yield what would change for users. ``new`` is the migration of ``old``."""
    if (fireedge := new_files.fireedge) is None:
        return
    if old_files.sunstone is not None and new_files.sunstone is None:
        yield from _compare_logins(old, old_files.sunstone, fireedge)
        yield from _find_unread_settings(new)
    if old_files.fireedge is not None:
        yield from _find_outdated_views(old_files.fireedge, fireedge)
    yield from _compare_views(old, new, old_files, new_files)


def _compare_logins(old: Accounts, ruby: Interface, edge: Interface) -> Iterator[EffectRow]:
    if ruby.login not in _PASSWORD_LOGINS and edge.login in _PASSWORD_LOGINS:
        yield EffectRow(
            "workload:web-login",
            f"{plural(len(old.users), 'user')} would log in to the web interface with a password",
            f"the Ruby Sunstone has :auth: {ruby.login}, and FireEdge has auth: {edge.login}",
            f"Set auth: {ruby.login} in etc/one/fireedge-server.conf of configuration.directory, "
            "and put FireEdge behind the proxy that authenticates your users.",
            len(old.users),
            is_failure=True,
        )
    users = [user for user in old.users if user.findtext(f"TEMPLATE/SUNSTONE/{_APP_SECRET}")]
    if users and edge.login not in _PASSWORD_LOGINS:
        yield EffectRow(
            "workload:web-second-factor",
            f"{plural(len(users), 'user')} would no longer be asked for a second factor",
            f"{_name(users)} (FireEdge asks for none with auth: {edge.login})",
            "Let the proxy that authenticates your users ask for the second factor. onebaton "
            "cannot check the proxy, so accept this finding afterwards.",
            len(users),
            is_failure=True,
        )


def _find_unread_settings(new: Accounts) -> Iterator[EffectRow]:
    """Any attribute of a section SUNSTONE counts, unless FireEdge is known to have it."""
    for noun, objects, remedy in (
        ("user", new.users, "Tell them to check their settings in FireEdge."),
        ("group", new.groups.values(), "Check their settings in FireEdge."),
        (
            "VM template",
            new.templates,
            "FireEdge offers each template the same choices. To keep users from one, turn it off "
            "in their view, or add it to VM_RESTRICTED_ATTR in oned.conf.",
        ),
    ):
        unread = {one: names for one in objects if (names := _list_unread(one))}
        if unread:
            listed = ", ".join(sorted({name for own in unread.values() for name in own}))
            what = f"{plural(len(unread), noun)} would lose settings of the Ruby Sunstone"
            identifier = f"web-settings-{noun.split()[-1]}"
            yield _warn(identifier, what, f"{_name(unread)} ({listed})", remedy, len(unread))


def _list_unread(element: Element) -> list[str]:
    return [
        one.tag
        for one in element.iterfind("TEMPLATE/SUNSTONE/*")
        if one.text and one.tag not in _JUDGED_ELSEWHERE
        if element.find(f"TEMPLATE/FIREEDGE/{one.tag}") is None
    ]


def _find_outdated_views(old: Interface, new: Interface) -> Iterator[EffectRow]:
    """An own view keeps the switches of the old release, and lacks those of the new one."""
    before, after = (set(one.views.get(PACKAGED[0], ())) for one in (old, new))
    for name in sorted(new.views.keys() - {*PACKAGED}):
        switches = new.views[name]
        enabled = {path for path in switches if switches[path] and "/filters/" not in path}
        sections = {path.rpartition("/")[0] for path in enabled}
        gone = sorted(enabled & (before - after))
        added = after - before - switches.keys()
        lacking = sorted(path for path in added if path.rpartition("/")[0] in sections)
        parts = [
            f"{text}: {name_some(paths, LISTED_SWITCHES)}"
            for text, paths in (("no longer read", gone), ("new, and so turned off", lacking))
            if paths
        ]
        if parts:
            remedy = (
                f"Compare it with the release's view {PACKAGED[0]}, and add the switches that its "
                f"users need to {_VIEWS_DIRECTORY}/{name} in configuration.directory."
            )
            what = f"the view {name} is written for the old release, and would lose actions"
            yield _warn(f"web-view-{name}", what, "; ".join(parts), remedy, 1)


def _compare_views(
    old: Accounts, new: Accounts, old_files: WebFiles, new_files: WebFiles
) -> Iterator[EffectRow]:
    if old_files.sunstone is None and old_files.fireedge is None:
        return
    migrated = {user.findtext("ID"): user for user in new.users}
    changes = []
    for user in old.users:
        before = _list_views(user, old, old_files)
        after = _list_views(migrated.get(user.findtext("ID"), user), new, new_files)
        changes += [(("lose", view), user) for view in sorted(before - after)]
        changes += [(("get", view), user) for view in sorted(after - before)]
    for (verb, view), users in grouped(changes).items():
        groups = name_some([*dict.fromkeys(user.findtext("GNAME") for user in users)], NAMED)
        remedy = (
            "To choose their views, set VIEWS and GROUP_ADMIN_VIEWS in the section FIREEDGE of "
            "their primary group (`onegroup update`)."
        )
        if new_files.fireedge is not None and view not in new_files.fireedge.views:
            remedy = f"FireEdge has no such view: write it as {_VIEWS_DIRECTORY}/{view}. {remedy}"
        what = f"{plural(len(users), 'user')} would {verb} the view {view} in the web interface"
        evidence = f"{_name(users)} (primary group {groups})"
        yield _warn(f"web-{verb}-{view}", what, evidence, remedy, len(users))


def _list_views(user: Element, accounts: Accounts, files: WebFiles) -> set[str]:
    """The views in all interfaces that are installed."""
    views = set()
    if files.sunstone is not None:
        views |= list_sunstone_views(user, accounts.groups, files.sunstone)
    if files.fireedge is not None:
        views |= list_fireedge_views(user, accounts.groups, files.fireedge)
    return views


def _name(objects: Collection[Element]) -> str:
    return name_some([one.findtext("NAME") for one in objects], NAMED)


def _warn(name: str, what: str, evidence: str, remedy: str, count: int) -> EffectRow:
    return EffectRow(
        f"workload:{name}", what, evidence, remedy, count, is_failure=False, is_warning=True
    )
