"""Reads and edits ``oned.conf`` and ``monitord.conf``, preserving all other text.

Their grammar is in docs/opennebula.md, "Configuration files".
"""

from collections.abc import Mapping, Sequence
from ipaddress import IPv4Address

from onebaton.core.config.aws import AwsConfig
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.model.facts import VENDOR_HOOK, RaftHook
from onebaton.core.model.secret import Secret
from onebaton.core.templates import render_template
from onebaton.core.util.oned_syntax import ConfigSyntaxError, Statement, Value, parse

#: Statements of ``oned.conf`` that onebaton sets; all others stay as they are.
MANAGED = (
    "DB",
    "FEDERATION",
    "RAFT",
    "RAFT_LEADER_HOOK",
    "RAFT_FOLLOWER_HOOK",
    "LISTEN_ADDRESS",
    "PORT",
)
#: onebaton sets this attribute of ``monitord.conf`` too.
MANAGED_ATTRIBUTE = ("NETWORK", "MONITOR_ADDRESS")
#: The attributes of these statements that onebaton owns. An operator's other ones are kept.
#: ``TIMEOUT`` is for SQLite only.
OWNED = {
    "DB": ("BACKEND", "SERVER", "PORT", "USER", "PASSWD", "DB_NAME", "TIMEOUT"),
    "FEDERATION": ("MODE", "ZONE_ID", "SERVER_ID", "MASTER_ONED"),
    "RAFT": (
        *("LIMIT_PURGE", "LOG_RETENTION"),
        *("ELECTION_TIMEOUT_MS", "BROADCAST_TIMEOUT_MS", "XMLRPC_TIMEOUT_MS"),
    ),
}
#: Values of other attributes of these statements, unless an operator or the image sets them.
DEFAULTS = {
    "DB/CONNECTIONS": "25",
    "DB/COMPARE_BINARY": "no",
    # At this limit a leader would step down, and acknowledge its waiting writes.
    "DB/ERRORS_LIMIT": "-1",
    "RAFT/LOG_PURGE_TIMEOUT": "60",
}


def find(statements: Sequence[Statement], name: str) -> Statement | None:
    """The statement that ``oned`` uses if a name appears several times: the first."""
    return next((found for found in statements if found.name == name), None)


def settings(text: str, *, file: str) -> dict[str, str]:
    """Values that ``oned`` uses, by names such as ``PORT`` and ``RAFT/LOG_RETENTION``."""
    found: dict[str, str] = {}
    # Of several statements or attributes with one name it uses the first.
    for name, counts in {entry.name: entry for entry in reversed(parse(text, file=file))}.items():
        if counts.value is not None:
            found[name] = counts.value.text
        found |= {f"{name}/{key}": value.text for key, value in reversed(counts.attributes)}
    return found


def merge(packaged: str, managed: str) -> str:
    """An ``oned.conf`` with the managed statements in it.

    Each replaces all statements of its name, at the place of the first, or is added at the end.
    Attributes that onebaton does not own are kept.
    """
    desired: dict[str, str] = {}
    for statement in parse(managed, file="the rendered part of oned.conf"):
        if statement.name not in MANAGED:
            raise ConfigSyntaxError(
                f"the rendered part of oned.conf sets {statement.name}, which is not managed",
                resolution=f"Set only {', '.join(MANAGED)} in the template.",
            )
        desired[statement.name] = managed[statement.start : statement.end]
    statements = parse(packaged, file="oned.conf")
    first = {statement.name: statement for statement in reversed(statements)}
    merged = packaged
    for statement in reversed(statements):
        if statement.name in desired:
            new = desired[statement.name] if statement is first[statement.name] else ""
            merged = merged[: statement.start] + new + merged[statement.end :]
    missing = [text for name, text in desired.items() if name not in first]
    if missing:
        merged = merged.rstrip("\n") + "\n\n" + "\n\n".join(missing) + "\n"
    written = settings(merged, file="oned.conf")
    for setting, value in find_unowned(statements).items():
        if written.get(setting) != value:
            name, attribute = setting.split("/")
            merged = set_attribute(merged, name, attribute, value, file="oned.conf")
    return merged


def list_reset(present: str, managed: str) -> list[str]:
    """The settings, with their present values, that were edited although onebaton owns them."""
    now, wanted = (settings(text, file="oned.conf") for text in (present, managed))
    # These change with a server's role, or are secret.
    silent = {"FEDERATION/SERVER_ID", "RAFT/ELECTION_TIMEOUT_MS", "DB/PASSWD", *DEFAULTS}
    differing = (
        key for key in wanted if key not in silent and now.get(key, wanted[key]) != wanted[key]
    )
    return [f"{key} = {now[key]}" for key in differing]


def find_unowned(statements: Sequence[Statement]) -> dict[str, str]:
    """Attributes of managed statements that onebaton does not own, e.g. ``DB/ENCODING``."""
    return {
        f"{name}/{key}": value
        for name, owned in OWNED.items()
        if (statement := find(statements, name)) is not None
        for key, value in read_attributes(statement).items()
        if key not in owned
    }


def without(text: str, name: str) -> str:
    for statement in reversed(parse(text, file="oned.conf")):
        if statement.name == name:
            text = text[: statement.start] + text[statement.end :]
    return text


def choose_hostname(present: str, address: str, config: ClusterConfig) -> str:
    """A node's ``HOSTNAME``, by which hypervisors log in to it: its address needs no DNS record.

    :param present: the image's or old servers' value; kept unless it is one machine's address.
    """
    try:
        is_shared = IPv4Address(present) not in config.network.subnet
    except ValueError:
        is_shared = bool(present)
    return present if is_shared or present in {v.address for v in config.zone.vips} else address


def with_hostname(text: str, address: str, config: ClusterConfig) -> str:
    name = choose_hostname(settings(text, file="oned.conf").get("HOSTNAME", ""), address, config)
    return without(text, "HOSTNAME").rstrip("\n") + f"\n\nHOSTNAME = {quote(name)}\n"


def read_attributes(statement: Statement) -> dict[str, str]:
    """Attributes that an operator may set; ``oned`` uses the first of a name."""
    found = {key: value.text for key, value in reversed(statement.attributes)}
    if statement.name == MANAGED_ATTRIBUTE[0]:
        found.pop(MANAGED_ATTRIBUTE[1], None)
    return found


def format_list(name: str, attributes: Mapping[str, str]) -> str:
    lines = ",\n".join(f"    {key} = {quote(value)}" for key, value in attributes.items())
    return f"{name} = [\n{lines}\n]"


def find_attributes(text: str, *, file: str) -> dict[str, Value]:
    """All attributes, by names such as ``TM_MAD/ARGUMENTS`` and ``VM_MAD/kvm/ARGUMENTS``."""
    return {
        "/".join(filter(None, (statement.name, statement.attribute("NAME"), key))): value
        for statement in reversed(parse(text, file=file))
        for key, value in reversed(statement.attributes)
    }


def replace_values(text: str, values: Mapping[Value, str]) -> str:
    for old in sorted(values, key=lambda value: -value.start):
        text = text[: old.start] + quote(values[old]) + text[old.end :]
    return text


def set_attribute(text: str, name: str, attribute: str, value: str, *, file: str) -> str:
    found = find(parse(text, file=file), name)
    if found is None:
        return text.rstrip("\n") + f"\n\n{format_list(name, {attribute: value})}\n"
    if found.value is not None:
        raise ConfigSyntaxError(
            f"{file}: {name} should be a list in brackets",
            resolution="Correct the file on the node; oned would not start with it either.",
        )
    for key, old in found.attributes:
        if key == attribute:
            return replace_values(text, {old: value})
    opening = text.index("[", found.start) + 1
    comma = "," if found.attributes else ""
    return f"{text[:opening]}\n    {attribute} = {quote(value)}{comma}{text[opening:]}"


def quote(value: str) -> str:
    """A value in quotes; ConfigSyntaxError if ``oned`` and ``onedb`` would not both read it."""
    if "\\" in value or "\0" in value:
        raise ConfigSyntaxError(
            "a value for oned.conf holds a backslash or a zero byte",
            details=["oned and onedb do not both read that, however it is written"],
            resolution="Choose another value (for a database password: letters and digits).",
        )
    escaped = value.replace('"', '\\"')
    return f'"{escaped}"'


# The managed statements

#: Takes several virtual IPs at once and runs the vendor's hook; in all images.
ALL_AT_ONCE = "/usr/local/lib/onebaton/take-addresses"
#: Runs the vendor's hook and moves the address in EC2; in images of ``packer/platforms/aws``.
AWS_COMMAND = "/usr/local/lib/onebaton/leader-address"


def hook_of(config: ClusterConfig, role: str) -> RaftHook:
    """The hook that takes the virtual IPs (role ``leader``) or releases them (``follower``)."""
    platform, hook = config.platform, list(config.zone.hook)
    if isinstance(platform, AwsConfig):
        hook = [AWS_COMMAND]
        if platform.address.allocation_id is not None:
            hook += ["--elastic-ip", platform.address.allocation_id]
        if platform.endpoint_url is not None:
            hook += ["--endpoint", platform.endpoint_url]
    # In an ordinary network the vendor's hook is enough: it announces the address by ARP.
    command, *options = hook or [ALL_AT_ONCE if config.zone.more_vips else VENDOR_HOOK]
    places = [word for vip in config.zone.vips for word in (vip.interface, vip.cidr)]
    return RaftHook(role, command, (role, *places, *options))


def render_managed(
    config: ClusterConfig, *, password: Secret, server_id: int, election_timeout_ms: int
) -> str:
    zone, oned = config.zone, config.oned
    leader, follower = hook_of(config, "leader"), hook_of(config, "follower")
    variables = {
        "default": DEFAULTS,
        "mode": quote(zone.role.upper()),
        "master": quote(zone.master_endpoint),
        "zone_id": zone.id,
        "server_id": server_id,
        "port": zone.port,
        "db_user": quote(config.database.user),
        "db_password": quote(password.reveal()),
        "db_name": quote(config.database.name),
        "election_timeout_ms": election_timeout_ms,
        "broadcast_timeout_ms": oned.broadcast_timeout_ms,
        "xmlrpc_timeout_ms": oned.xmlrpc_timeout_ms,
        "log_retention": oned.log_retention,
        "limit_purge": oned.limit_purge,
        "hook_command": quote(leader.command or ""),
        "leader_arguments": quote(" ".join(leader.arguments)),
        "follower_arguments": quote(" ".join(follower.arguments)),
    }
    return render_template("oned.conf.j2", variables)
