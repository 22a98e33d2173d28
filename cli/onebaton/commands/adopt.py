"""Command ``adopt``: write the ``cluster.yaml`` of a living zone that somebody else built.

The zone and its machines are only read. What is not certain is marked in the file as a guess, and
it warns of what a rollout cannot take over.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from ipaddress import IPv4Address, IPv4Interface
from pathlib import Path
from typing import TYPE_CHECKING, Annotated
from urllib.parse import urlsplit

import typer

from onebaton.commands.options import DEFAULT_CONFIG, PlatformName, new_app
from onebaton.errors import OnebatonError, UnavailableError, UsageError
from onebaton.model import VENDORS_HOOK, FrontEndFacts, Host, RaftState, Server, Zone

if TYPE_CHECKING:
    from onebaton.node.foreign import Foreign, Repository
    from onebaton.node.ssh import Ssh
    from onebaton.ports import Reporter, ZoneApi

app = new_app()
#: Other packages need these, or the image always has them.
_BROUGHT_ALONG = re.compile(r"opennebula-(common|tools|libs|rubygems|migration|node).*")

#: The platform to suggest, by what `systemd-detect-virt` says of a machine.
_PLATFORMS: Mapping[str, PlatformName] = {
    "amazon": "aws",
    "kvm": "kvm",
    "qemu": "kvm",
    "podman": "podman",
}


@app.command()
def adopt(
    endpoint: Annotated[
        str,
        typer.Argument(
            metavar="ADDRESS", help="The zone's address: a host, or http://10.0.0.100:2633/RPC2."
        ),
    ],
    *,
    password_file: Annotated[
        Path, typer.Option("--password-file", help="File whose first line is the user's password.")
    ],
    user: Annotated[str, typer.Option("--user", help="OpenNebula's administrator.")] = "oneadmin",
    ssh_user: Annotated[str, typer.Option("--ssh-user", help="User on the machines.")] = "root",
    ssh_port: Annotated[int, typer.Option("--ssh-port", help="Port of sshd there.")] = 22,
    ssh_key: Annotated[
        Path, typer.Option("--ssh-key", help="Private key; its public half is beside it (.pub).")
    ] = Path("~/.ssh/id_ed25519"),
    platform: Annotated[
        PlatformName | None,
        typer.Option("--platform", help="Where new nodes are to run; by default as the old ones."),
    ] = None,
    out: Annotated[Path, typer.Option("--out", help="The file to write.")] = DEFAULT_CONFIG,
    force: Annotated[bool, typer.Option("--force", help="Replace what is there.")] = False,
) -> None:
    """Write the cluster.yaml of a living zone that was not built by onebaton.

    The zone is read by its API, its machines over ssh; nothing is changed there.
    """
    from onebaton.config.schema import SshConfig
    from onebaton.config.starter import render_short, write_module, write_new
    from onebaton.config.types import SecretSource
    from onebaton.node.ssh import Ssh
    from onebaton.report.console import open_reporter, show_line
    from onebaton.state.secrets import resolve
    from onebaton.zone.api import OneZone, session_of

    if out.exists() and not force:
        raise UsageError(f"{out} is there already", resolution="Name another file, or say --force.")
    ssh_key = ssh_key.expanduser()
    for option, path in (("--password-file", password_file), ("--ssh-key", ssh_key)):
        if not path.is_file():
            raise UsageError(f"{option}: there is no file {path}", resolution="Name another one.")
    where = Access(endpoint_of(endpoint), user, password_file, ssh_user, ssh_port, ssh_key)
    known_hosts = out.absolute().parent / ".onebaton" / "known_hosts"
    with open_reporter() as reporter:
        password = resolve(
            SecretSource(file=password_file), key="--password-file", reporter=reporter
        )
        config = SshConfig(user=ssh_user, port=ssh_port, key=ssh_key)
        with Ssh(config, known_hosts=known_hosts, host_key=str) as ssh:
            session = session_of(user, password)
            zone_id = OneZone(session).settings(where.endpoint).zone_id
            found = look(where, OneZone(session, zone_id=zone_id), ssh, reporter)
            platform = platform or platform_of(found.machine)
            draft = describe(found, platform, out.absolute().parent)
            _copy_key(draft, ssh, found.host, out.absolute().parent, force=force)
    text = render_short(draft.title, draft.settings, draft.remarks, draft.missing)
    write_new(out, text, force=force)
    if platform == "module":
        show_line(f"wrote {write_module(out.with_name('module'))}: put your machine into it")
    show_line(f"wrote {out}: {draft.title}")
    guesses = text.count("GUESS:")
    if guesses:
        show_line(f"{guesses} of its settings are guesses: read the comments above them (GUESS:)")
    for loss in draft.losses:
        show_line(f"not taken over: {loss}")
    show_line("then, in this order:")
    named = "" if out == DEFAULT_CONFIG else f" --config {out}"
    for command in ("config check", "doctor", "bake", "plan"):
        show_line(f"  onebaton {command}{named}")


def endpoint_of(text: str) -> str:
    """The URL of the API on a host; a text that is a URL already stays as it is."""
    if "://" in text:
        return text
    return f"http://{text if ':' in text else f'{text}:2633'}/RPC2"


# Looking


@dataclass(frozen=True, slots=True)
class Access:
    """Where the zone is, and how to get in."""

    endpoint: str
    user: str
    password_file: Path
    ssh_user: str
    ssh_port: int
    ssh_key: Path


@dataclass(frozen=True, slots=True)
class ForeignZone:
    """A zone that somebody else built.

    :param leader: ``None`` if no server says that it leads.
    :param machines: by name of the server.
    :param unread: why the others could not be read, by name.
    :param host: the machine that the configuration is taken from: the leader's, if it was read.
    :param facts: of this machine; ``None`` without a MariaDB there.
    :param free: addresses for new nodes, beside those of the servers.
    """

    access: Access
    zone: Zone
    leader: Server | None
    machines: Mapping[str, Foreign]
    unread: Mapping[str, str]
    host: Host
    facts: FrontEndFacts | None
    free: tuple[IPv4Address, ...]

    @property
    def machine(self) -> Foreign:
        return self.machines[self.host.name]

    @property
    def size(self) -> int:
        """The number of servers, or one more if it is even."""
        count = len(self.zone.servers)
        return count if count % 2 else count + 1


def look(access: Access, api: ZoneApi, ssh: Ssh, reporter: Reporter) -> ForeignZone:
    """Read everything; UnavailableError if no machine of the zone can be read over ssh."""
    from onebaton.node import foreign
    from onebaton.node.facts import ask_each, facts_script, parse_facts

    zone = api.zone(access.endpoint)
    if not zone.servers:
        # A server without Raft is in no list.
        address = urlsplit(access.endpoint).hostname or ""
        zone = Zone(zone.id, zone.name, zone.enabled, (Server(-1, address, access.endpoint),))
    leader = next((server for server in zone.servers if _leads(api, server)), None)
    reporter.progress("reading the machines")
    hosts = [Host(server.name, server.address) for server in zone.servers]
    answers = ask_each(hosts, lambda host: foreign.read(ssh, host))
    machines = {name: one for name, one in answers.items() if not isinstance(one, str)}
    unread = {name: why for name, why in answers.items() if isinstance(why, str)}
    if not machines:
        raise UnavailableError(
            "no machine of the zone can be read over ssh",
            details=[f"{name}: {why}" for name, why in unread.items()],
            resolution="Correct --ssh-user, --ssh-port and --ssh-key; the servers are "
            f"{', '.join(host.address for host in hosts)}.",
        )
    read = [host for host in hosts if host.name in machines]
    host = next((one for one in read if leader and one.name == leader.name), read[0])
    machine = machines[host.name]
    database = machine.settings.get("DB/DB_NAME", "opennebula")
    vips = " ".join(str(vip.ip) for _, vip in _vips(machine)) or "192.0.2.100"
    script = facts_script(vips=vips, database=database)
    done = ssh.run(host, script, timeout_s=30, what="looking at the machine", check=False)
    reporter.progress("looking for free addresses")
    own = _own_address(machine, host.address)
    after = max(_address(one) or own.ip for one in hosts)
    addresses = foreign.candidates(own.network, after)
    taken = set(foreign.find_taken(ssh, host, addresses, database=database))
    for one in machines.values():
        taken |= {address.ip for _, address in (*one.addresses, *_vips(one))}
    taken |= {address for address in map(_address, hosts) if address is not None}
    return ForeignZone(
        access=access,
        zone=zone,
        leader=leader,
        machines=machines,
        unread=unread,
        host=host,
        facts=parse_facts(done.stdout) if done.status == 0 else None,
        free=tuple(address for address in addresses if address not in taken),
    )


def _leads(api: ZoneApi, server: Server) -> bool:
    with contextlib.suppress(OnebatonError):
        return api.raft_status(server.endpoint).state is RaftState.LEADER
    return False


def _address(host: Host) -> IPv4Address | None:
    """A server's IPv4 address; ``None`` if the zone lists it by a host name."""
    with contextlib.suppress(ValueError):
        return IPv4Address(host.address)
    return None


def _vips(machine: Foreign) -> list[tuple[str, IPv4Interface]]:
    """Interface and address of each virtual IP that a machine's hook moves; IPv6 is left out."""
    pairs = machine.hook("leader").vips
    return [(interface, IPv4Interface(vip)) for interface, vip in pairs if ":" not in vip]


def _own_address(machine: Foreign, address: str) -> IPv4Interface:
    """The address of a machine in the zone's subnet."""
    vips = [vip for _, vip in _vips(machine)]
    own = [one for _, one in machine.addresses if one.ip not in {vip.ip for vip in vips}]
    exact = [one for one in own if str(one.ip) == address]
    beside_vip = [one for one in own if any(vip.ip in one.network for vip in vips)]
    return next(iter((*exact, *beside_vip, *own)), IPv4Interface("192.0.2.1/24"))


# Writing it down


@dataclass(slots=True)
class Draft:
    """What a ``cluster.yaml`` is written from.

    :ivar remarks: comments to write above settings, by their dotted keys.
    :ivar losses: what cannot be taken over, a sentence each.
    :ivar missing: commands that make files which the configuration names.
    :ivar key: of the repository: a path on the machine, or the key itself; empty if none was found.
    """

    title: str
    settings: dict[str, dict[str, object]]
    remarks: dict[str, str] = field(default_factory=dict)
    losses: list[str] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)
    key: str = ""

    def guess(self, key: str, text: str) -> None:
        self.remarks[key] = f"GUESS: {text}"


def describe(found: ForeignZone, platform: str, folder: Path) -> Draft:
    """Decide what the configuration says.

    :param folder: of the file: paths below it are written without it.
    """
    from onebaton.config.starter import PLATFORMS

    access, machine, zone = found.access, found.machine, found.zone
    servers = ", ".join(f"{server.name} ({server.address})" for server in zone.servers)
    leader = f"led by {found.leader.name}" if found.leader is not None else "without a leader"
    schema = found.facts.schema if found.facts is not None else None
    draft = Draft(
        f"the zone {zone.name} of {servers}, {leader}, with OpenNebula {machine.version} and "
        f"schema {schema or 'unknown'}, on {datetime.now(UTC):%Y-%m-%d}",
        {key: {} for key in ("zone", "image", "platform", "network", "ssh", "database", "oned")},
    )
    draft.settings["zone"] = _zone(draft, found, platform, folder)
    draft.settings["image"] = _image(draft, machine)
    draft.settings["platform"] = {"kind": platform, **PLATFORMS[platform]}
    draft.guess("platform", _reason(machine.virtualisation, platform))
    draft.settings["network"] = _network(draft, found, platform)
    draft.settings["ssh"] = {
        **({"user": access.ssh_user} if access.ssh_user != "root" else {}),
        **({"port": access.ssh_port} if access.ssh_port != 22 else {}),
        "key": _path(access.ssh_key, folder),
    }
    names = {"name": ("DB_NAME", "opennebula"), "user": ("USER", "oneadmin")}
    for key, (attribute, usual) in names.items():
        if (value := machine.settings.get(f"DB/{attribute}", usual)) != usual:
            draft.settings["database"][key] = value
    draft.settings["oned"] = dict(_raft(machine))
    broadcast_ms = draft.settings["oned"].get("broadcast_timeout_ms", 0)
    if isinstance(broadcast_ms, int) and broadcast_ms > 500:
        draft.settings["rollout"] = {"steered_election_timeout_ms": 2 * broadcast_ms}
    draft.settings = {key: section for key, section in draft.settings.items() if section}
    draft.losses += _losses(found)
    return draft


def platform_of(machine: Foreign) -> PlatformName:
    """The platform that fits where a machine runs now."""
    return _PLATFORMS.get(machine.virtualisation, "module")


def _reason(virtualisation: str, platform: str) -> str:
    """Why this platform was written, and what a person has to do about it."""
    seen = {"": "run on something unknown", "none": "are no virtual machines"}.get(
        virtualisation, f"run on {virtualisation}"
    )
    todo = {
        "podman": "`podman` makes containers on the machine that runs onebaton, to try things.",
        "kvm": "Name the hosts with libvirt, and their bridge. On Proxmox, OpenStack or OpenNebula "
        "take the kind `module`.",
        "module": "`module` is a folder with your own Terraform module (docs/platforms.md).",
    }.get(platform, "All ids and addresses are examples: put your own.")
    return f"the old servers {seen}. {todo}"


def _path(path: Path, folder: Path) -> str:
    whole = path.absolute()
    return str(whole.relative_to(folder)) if whole.is_relative_to(folder) else str(whole)


def _zone(draft: Draft, found: ForeignZone, platform: str, folder: Path) -> dict[str, object]:
    from onebaton.config.starter import interface_of

    access, machine = found.access, found.machine
    name = re.sub(r"[^a-z0-9]+", "-", found.zone.name.lower()).strip("-") or "cloud"
    name = (name if name[0].isalpha() else f"z{name}")[:40].strip("-")
    if name != found.zone.name:
        draft.guess(
            "zone.name",
            f"OpenNebula calls the zone {found.zone.name}. New nodes are named by this: "
            f"{name}-a1 and so on. Choose it now: it cannot be changed later.",
        )
    if found.size != len(found.zone.servers):
        draft.guess("zone.size", "the zone has one server less, and needs an odd number.")
    vips = _vips(machine)
    at = urlsplit(access.endpoint).hostname
    subnet = _own_address(machine, found.host.address).network
    # First the virtual IP that was given on the command line, then those in the servers' subnet.
    vips.sort(key=lambda vip: (str(vip[1].ip) != at, vip[1].ip not in subnet))
    settings: dict[str, object] = {"name": name, "size": found.size}
    if found.zone.id:
        settings["id"] = found.zone.id
    port = int(machine.settings.get("PORT", "2633"))
    if port != 2633:
        settings["port"] = port
    if not vips:
        vips = [("eth0", IPv4Interface("192.0.2.100/24"))]
        draft.losses.append("a virtual IP: no hook of Raft has one, and a rollout needs it")
    olds, new = {interface for interface, _ in vips}, interface_of(platform)
    vips = [(new, address) for _, address in vips]
    if olds != {new}:
        draft.guess(
            "zone.vip",
            f"new nodes have the interface {new}, the old servers {' and '.join(sorted(olds))}.",
        )
    first, *more = ({"address": str(address), "interface": nic} for nic, address in vips)
    settings["vip"] = first
    if more:
        settings["more_vips"] = more
    monitored_at = machine.settings.get("NETWORK/MONITOR_ADDRESS", "auto")
    own = {str(address.ip) for _, address in machine.addresses} - {str(vip.ip) for _, vip in vips}
    if monitored_at not in ("auto", str(vips[0][1].ip), *own):
        settings["monitor_address"] = monitored_at
    hook = machine.hook("leader")
    options = hook.arguments[1 + 2 * len(hook.vips) :]
    if hook.command is not None and (hook.command, options) != (VENDORS_HOOK, ()):
        settings["hook"] = [hook.command, *options]
        draft.guess(
            "zone.hook",
            "the old servers' own hook. It is taken over if it is below /var/lib/one/remotes; "
            "otherwise a script of image.scripts has to bring it.",
        )
    credentials: dict[str, object] = {"password": {"file": _path(access.password_file, folder)}}
    if access.user != "oneadmin":
        credentials = {"user": access.user, **credentials}
    settings["credentials"] = credentials
    return settings


def _image(draft: Draft, machine: Foreign) -> dict[str, object]:
    from onebaton.config.starter import KEY_LINE, vendors_repository

    distribution, release, name = machine.system
    source = _choose(machine.repositories)
    settings: dict[str, object] = {"version": machine.version}
    if source is None or distribution != "debian":
        settings["repository"] = vendors_repository(machine.version)
        draft.missing.append(KEY_LINE)
        where = f"from {source.url}" if source is not None else "from a source that was not found"
        draft.guess(
            "image.repository",
            f"new nodes run Debian 12. The old servers run {distribution} {release}, and got their "
            f"packages {where}.",
        )
    else:
        repository: dict[str, object] = {"url": source.url, "suite": source.suite}
        if source.components:
            repository["components"] = list(source.components)
        if source.url.startswith("http"):
            draft.key = next((key for key in (source.signed_by, *machine.keys) if _is_key(key)), "")
            repository["key"] = "opennebula.asc"
            if not draft.key:
                draft.missing.append(KEY_LINE)
        else:
            text = "a folder on the old servers: name the one that this machine has."
            draft.guess("image.repository", text)
        settings["repository"] = repository
        if name not in ("bookworm", ""):
            settings["base"] = f"mmdebstrap:{name}"
    packages = [one for one in machine.packages if not _BROUGHT_ALONG.fullmatch(one)]
    settings["packages"] = packages or ["opennebula"]
    return settings


def _is_key(text: str) -> bool:
    """Whether this is a key or its path, and not only its fingerprint."""
    return text.startswith(("/", "-----BEGIN"))


def _choose(repositories: Sequence[Repository]) -> Repository | None:
    """OpenNebula's repository: by its name, or else the last that is not the distribution's."""
    named = [one for one in repositories if "opennebula" in one.url.lower()]
    others = [one for one in repositories if not re.search(r"debian\.|ubuntu\.", one.url)]
    return next(iter((*named, *reversed(others))), None)


def _network(draft: Draft, found: ForeignZone, platform: str) -> dict[str, object]:
    from onebaton.config.starter import GENERATIONS

    subnet = _own_address(found.machine, found.host.address).network
    free = [str(address) for address in found.free]
    others = "" if found.facts is None else ", and no hypervisor or virtual network has them"
    draft.guess(
        "network.generations",
        f"nothing answers at these addresses now{others}. They have to be free for ever: reserve "
        f"them, outside of DHCP's range. {GENERATIONS}",
    )
    own: dict[str, object] = {}
    if platform in ("kvm", "module") and found.machine.gateway:
        nameservers = list(found.machine.nameservers)
        own = {"gateway": found.machine.gateway, "nameservers": nameservers}
    return {
        "subnet": str(subnet),
        **own,
        "generations": {"a": free[: found.size], "b": free[found.size : 2 * found.size]},
    }


def _raft(machine: Foreign) -> Iterator[tuple[str, object]]:
    """Settings of the section RAFT that are not the usual ones."""
    from onebaton.config.schema import OnedConfig

    for name, setting in OnedConfig.model_fields.items():
        value = int(machine.settings.get(f"RAFT/{name.upper()}", setting.default))
        if value != setting.default:
            yield name, value


def _losses(found: ForeignZone) -> Iterator[str]:
    """What new nodes would not take over, and what would stop a rollout."""
    settings = found.machine.settings
    mode = settings.get("FEDERATION/MODE", "STANDALONE")
    if mode.upper() != "STANDALONE":
        yield f"the federation (MODE {mode}): a federated zone is not rolled"
    if settings.get("DB/BACKEND", "sqlite").lower() == "sqlite":
        yield "the database in SQLite: move it to MariaDB first (`onedb sqlite2mysql`)"
    elif (server := settings.get("DB/SERVER", "localhost")) not in ("localhost", "127.0.0.1"):
        yield f"the database on {server}: every server needs a MariaDB on its own machine"
    if len(found.zone.servers) == 1:
        yield "a single server: without two others it cannot be replaced while the zone serves"
    for name, why in found.unread.items():
        yield f"the machine of {name}, which ssh does not reach: {why}"
    for name, machine in found.machines.items():
        if any(package.startswith("opennebula-node") for package in machine.packages):
            yield f"virtual machines on {name}, which is a hypervisor too: it stays one"
        if any(":" in address for _, address in machine.hook("leader").vips):
            yield f"the virtual IPv6 address of {name}: only IPv4 is moved"
        for mount in machine.mounts:
            yield f"the mount of {mount} on {name}: new nodes need it too (image.scripts)"
    if found.facts is not None and found.facts.local_datastores:
        yield f"images on the disk of {found.host.name}: move the datastores to shared storage"


def _copy_key(draft: Draft, ssh: Ssh, host: Host, folder: Path, *, force: bool) -> None:
    """Put the repository's key beside the file, unless there is one already."""
    from onebaton.node.foreign import read_key

    if not draft.key or ((folder / "opennebula.asc").exists() and not force):
        return
    is_path = draft.key.startswith("/")
    content = read_key(ssh, host, draft.key) if is_path else draft.key.encode()
    (folder / "opennebula.asc").write_bytes(content)
