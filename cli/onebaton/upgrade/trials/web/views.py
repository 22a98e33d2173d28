"""The views that each web interface gives a user (docs/opennebula.md, "The web interface")."""

from collections.abc import Iterable, Mapping
from xml.etree.ElementTree import Element

from onebaton.upgrade.trials.web.files import Interface


def list_sunstone_views(user: Element, groups: Mapping[str, Element], ruby: Interface) -> set[str]:
    """The Ruby Sunstone joins the views of all the user's groups."""
    names: list[str] = []
    for number in user.iterfind("GROUPS/ID"):
        group = groups.get(number.text or "", Element("GROUP"))
        own = _split(group.findtext("TEMPLATE/SUNSTONE/VIEWS"))
        names += own or ruby.assigned.get(f"groups/{group.findtext('NAME')}", ())
        if _is_administrator(user, group):
            names += _split(group.findtext("TEMPLATE/SUNSTONE/GROUP_ADMIN_VIEWS"))
    if views := _select_existing(map(str.strip, names), ruby):
        return views
    paths = [f"users/{user.findtext('NAME')}", f"groups/{user.findtext('GNAME')}", "default"]
    if _is_administrator(user, _find_primary(user, groups)):
        paths.append("default_groupadmin")
    return _select_existing((name for path in paths for name in ruby.assigned.get(path, ())), ruby)


def list_fireedge_views(user: Element, groups: Mapping[str, Element], edge: Interface) -> set[str]:
    """FireEdge takes the first list that it finds for the user's primary group."""
    group = _find_primary(user, groups)
    of_administrators = _split(group.findtext("TEMPLATE/FIREEDGE/GROUP_ADMIN_VIEWS"))
    names = (
        (of_administrators if _is_administrator(user, group) else ())
        or _split(group.findtext("TEMPLATE/FIREEDGE/VIEWS"))
        or edge.assigned.get(f"groups/{group.findtext('NAME')}")
        or edge.assigned.get("default", ())
    )
    return _select_existing(names, edge)


def _find_primary(user: Element, groups: Mapping[str, Element]) -> Element:
    return groups.get(user.findtext("GID", ""), Element("GROUP"))


def _is_administrator(user: Element, group: Element) -> bool:
    return user.findtext("ID") in (one.text for one in group.iterfind("ADMINS/ID"))


def _split(names: str | None) -> list[str]:
    return names.split(",") if names else []


def _select_existing(names: Iterable[str], interface: Interface) -> set[str]:
    return {name for name in names if name in interface.views}
