"""Reads an existing zone through its API and ssh. Changes nothing."""

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from ipaddress import IPv4Address, IPv4Interface
from pathlib import Path
from typing import NoReturn
from urllib.parse import urlsplit

from onebaton.core.concurrency.parallel import on_all
from onebaton.core.errors import OnebatonError, RefusedError, UnavailableError
from onebaton.core.model.facts import FrontEndFacts, Unknown
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.model.references import Reference
from onebaton.core.model.secret import Secret
from onebaton.core.model.topology import REMOTE, explain_topology
from onebaton.core.model.zone import SOLO_ID, RaftState, Server, Zone
from onebaton.core.ports import Reporter, ZoneApi
from onebaton.core.series.catalogue import oldest_series
from onebaton.core.series.versions import version_key
from onebaton.machines.node.access.answers import query_each
from onebaton.machines.node.access.names import resolve_locally
from onebaton.machines.node.access.script_errors import CORRUPT, explain_failure, read_error
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.inspection.facts import facts_script, parse_facts
from onebaton.machines.node_files.overlay.secret_scanner import SecretScanner
from onebaton.machines.node_files.references import find_references
from onebaton.machines.node_files.secrets import read_passwords
from onebaton.upgrade.adoption import foreign
from onebaton.upgrade.adoption.foreign import ForeignMachine
from onebaton.upgrade.adoption.hypervisors import Candidate
from onebaton.upgrade.adoption.inventory import Inventory, take
from onebaton.upgrade.adoption.solo import Solo, survey_solo
from onebaton.upgrade.cutover.rules import too_old
from onebaton.upgrade.rollout.gates import bound_finding


def endpoint_of(text: str) -> str:
    """The API's URL on a host; a URL is returned unchanged."""
    if "://" in text:
        return text
    return f"http://{text if ':' in text else f'{text}:2633'}/RPC2"


@dataclass(frozen=True, slots=True)
class Access:
    endpoint: str
    user: str
    password_file: Path
    ssh_user: str
    ssh_port: int
    ssh_key: Path


@dataclass(frozen=True)
class ZoneMachines:
    """The servers of a zone that onebaton did not build.

    :param leader: ``None`` if no server reports itself as leader.
    :param machines: by name of the server.
    :param unread: why the others could not be read, by name.
    :param host: the machine that the configuration is taken from: the leader's, if it was read.
    """

    zone: Zone
    leader: Server | None
    machines: Mapping[str, ForeignMachine]
    unread: Mapping[str, str]
    host: SshTarget

    @property
    def hosts(self) -> list[SshTarget]:
        """The machines that were read, with ``host`` first."""
        read = [host for host in _list_hosts(self.zone) if host.name in self.machines]
        return sorted(read, key=self.host.__ne__)

    @property
    def machine(self) -> ForeignMachine:
        return self.machines[self.host.name]

    @property
    def least_busy(self) -> SshTarget:
        """A follower that was read, or else the leader."""
        return self.hosts[-1]

    @property
    def is_solo(self) -> bool:
        return self.zone.servers[0].id == SOLO_ID


@dataclass(frozen=True)
class ForeignZone(ZoneMachines):
    """All that ``adopt`` reads of such a zone.

    :param all_facts: by name of the server, if its database could be read.
    :param free: addresses for new nodes, beside those of the servers.
    :param solo: ``None`` unless it is a single front-end without Raft.
    :param hypervisors: by name; only examined if new nodes are to run on them.
    :param references: to the front-ends' own addresses and names.
    :param solo_size: the number of servers that replace a front-end without Raft.
    :param storage: the datastores whose drivers need privileges on a front-end.
    """

    access: Access
    all_facts: Mapping[str, FrontEndFacts]
    free: tuple[IPv4Address, ...]
    inventory: Inventory
    solo: Solo | None = None
    hypervisors: Mapping[str, Candidate | Unknown] = field(default_factory=dict)
    references: tuple[Reference, ...] = ()
    solo_size: int = 3
    storage: Sequence[Finding] = ()

    @property
    def address(self) -> IPv4Interface:
        return own_address(self.machine, self.host.address)

    @property
    def facts(self) -> FrontEndFacts | None:
        return self.all_facts.get(self.host.name)

    @property
    def san_datastores(self) -> list[Finding]:
        return [found for found in self.storage if found.id == "datastore-lvm"]

    @property
    def size(self) -> int:
        """The number of servers, or one more if it is even."""
        if self.solo is not None:
            return self.solo_size
        count = len(self.zone.servers)
        return count if count % 2 else count + 1


def _list_hosts(zone: Zone) -> list[SshTarget]:
    return [SshTarget(server.name, server.address) for server in zone.servers]


def read_zone_machines(access: Access, api: ZoneApi, ssh: Ssh, reporter: Reporter) -> ZoneMachines:
    """Raises an error unless a machine can be read, and onebaton supports the release."""
    zone = api.zone(access.endpoint)
    if api.raft_status(access.endpoint).state is RaftState.SOLO or not zone.servers:
        # A server without Raft is in no list, or in one that it ignores.
        address = urlsplit(access.endpoint).hostname or ""
        zone = Zone(zone.id, zone.name, zone.enabled, (Server(SOLO_ID, address, access.endpoint),))
    leader = next((server for server in zone.servers if _leads(api, server)), None)
    reporter.progress("reading the machines")
    hosts = _list_hosts(zone)
    reached = resolve_locally(urlsplit(access.endpoint).hostname or "")
    answers = query_each(hosts, lambda host: foreign.read(ssh, host, reached))
    machines = {name: answer for name, answer in answers.items() if not isinstance(answer, Unknown)}
    unread = {name: fail.reason for name, fail in answers.items() if isinstance(fail, Unknown)}
    if not machines:
        raise UnavailableError(
            "no machine of the zone can be read over ssh",
            details=[f"{name}: {why}" for name, why in unread.items()],
            resolution="Correct --ssh-user, --ssh-port and --ssh-key; the servers are "
            f"{', '.join(host.address for host in hosts)}.",
        )
    read = [host for host in hosts if host.name in machines]
    host = next((host for host in read if leader and host.name == leader.name), read[0])
    for name, machine in machines.items():
        if machine.version and version_key(machine.version) < version_key(oldest_series()):
            _refuse(too_old(name, machine.version))
    return ZoneMachines(zone, leader, machines, unread, host)


def survey_zone(
    access: Access, api: ZoneApi, ssh: Ssh, reporter: Reporter, password: Secret
) -> ForeignZone:
    found = read_zone_machines(access, api, ssh, reporter)
    machines, host, machine = found.machines, found.host, found.machine
    _require_raft_alone(machines)
    hosts, read = _list_hosts(found.zone), found.hosts
    database = machine.settings.get("DB/DB_NAME", "opennebula")
    vips = [str(vip.ip) for _, vip in vips_of(machine)]
    all_facts = _read_facts(ssh, read, vips, database)
    for name, facts in all_facts.items() if len(hosts) > 1 else ():
        if facts.bound_objects:
            _refuse(bound_finding(name, facts.bound_objects))
    reporter.progress("searching for free addresses")
    own = own_address(machine, host.address)
    listed = [_address(ssh.resolve(other.address)) for other in hosts]
    after = max(address or own.ip for address in listed)
    addresses = foreign.candidates(own.network, after)
    taken = set(foreign.find_taken(ssh, host, addresses, database=database))
    for other in machines.values():
        taken |= {address.ip for _, address in (*other.addresses, *vips_of(other))}
    taken |= {address for address in (*listed, _address(machine.gateway)) if address is not None}
    free = [address for address in addresses if address not in taken]
    solo = survey_solo(ssh, host, machine, own, free) if found.is_solo else None
    reporter.progress("taking the inventory of the machines")
    inventory = take(ssh, read, database, open_scanner(ssh, read, password))
    references = solo.references if solo is not None else ()
    vips = [str(solo.vip.ip)] if solo is not None else vips
    if vips and host.name in all_facts:
        reporter.progress("searching the configuration and the pools for the old addresses")
        paths = (item.id for item in inventory.items if item.is_kept_file)
        references += find_references(ssh, read, database=database, vips=vips, paths=paths)
    return ForeignZone(
        **vars(found),
        access=access,
        all_facts=all_facts,
        free=tuple(address for address in free if solo is None or address != solo.vip.ip),
        solo=solo,
        inventory=inventory,
        references=references,
    )


def open_scanner(ssh: Ssh, hosts: Sequence[SshTarget], password: Secret) -> SecretScanner:
    """Make a scanner for the operator's password and the secrets of these servers."""
    found = on_all(hosts, lambda host: read_passwords(ssh, host))
    secrets = [password, *(secret for own in found.values() for secret in own)]
    return SecretScanner(lambda: secrets)


def _require_raft_alone(machines: Mapping[str, ForeignMachine]) -> None:
    for name, machine in machines.items():
        # The draft stays valid when a remote database is moved, so that is only reported.
        others = {kind: detail for kind, detail in machine.topology.items() if kind != REMOTE}
        for finding in explain_topology(name, others):
            _refuse(finding)


def _read_facts(
    ssh: Ssh, hosts: Sequence[SshTarget], vips: Sequence[str], database: str
) -> dict[str, FrontEndFacts]:
    script = facts_script(vips=" ".join(vips) or "192.0.2.100", database=database)
    run = partial(
        ssh.run, script=script, timeout_s=foreign.TIMEOUT_S, what="inspecting it", check=False
    )
    answers = on_all(hosts, run)
    for host, done in answers.items():
        if read_error(done).id == CORRUPT:
            raise explain_failure(done, host, "inspecting it")
    return {
        host.name: parse_facts(done.stdout) for host, done in answers.items() if not done.status
    }


def _refuse(found: Finding) -> NoReturn:
    raise RefusedError(found.what, details=[found.evidence], resolution=found.remedy)


def _leads(api: ZoneApi, server: Server) -> bool:
    with contextlib.suppress(OnebatonError):
        return server.leads_in(api.raft_status(server.endpoint).state)
    return False


def _address(text: str) -> IPv4Address | None:
    with contextlib.suppress(ValueError):
        return IPv4Address(text)
    return None


def vips_of(machine: ForeignMachine) -> list[tuple[str, IPv4Interface]]:
    """Interface and address of each virtual IP that a machine's hook moves; IPv6 is left out."""
    pairs = machine.hook("leader").vips
    return [(interface, IPv4Interface(vip)) for interface, vip in pairs if ":" not in vip]


def own_address(machine: ForeignMachine, address: str) -> IPv4Interface:
    vips = [vip for _, vip in vips_of(machine)]
    own = [cidr for _, cidr in machine.addresses if cidr.ip not in {vip.ip for vip in vips}]
    exact = [cidr for cidr in own if str(cidr.ip) == address]
    beside_vip = [cidr for cidr in own if any(vip.ip in cidr.network for vip in vips)]
    return next(iter((*exact, *beside_vip, *own)), IPv4Interface("192.0.2.1/24"))
