"""Reads the drivers that the cloud uses through the API, and the hypervisors' software over ssh."""

import re
from collections.abc import Iterator
from functools import partial
from xml.etree import ElementTree

from onebaton.checks.cloud.probe import AT_ONCE, NO_ANSWER, Probe
from onebaton.core import shell
from onebaton.core.errors import OnebatonError
from onebaton.core.model.facts import Unknown
from onebaton.core.model.survey import (
    CloudSurvey,
    DriverKind,
    DriverUser,
    HostMemory,
    HostSoftware,
    Logins,
)
from onebaton.core.model.world import Member
from onebaton.core.series.catalogue import is_older_series
from onebaton.machines.oned.api import OneZone
from onebaton.machines.oned.datastores import find_container_obstacles

#: STATE of a host.
_MONITORED, _OFFLINE = "2", "8"
#: Drivers of hosts that are not machines to log in to.
_NO_MACHINE = frozenset({"dummy", "vcenter"})
#: Objects of all users, and the whole range of ids.
_ALL = (-2, -1, -1)
_SOFTWARE = re.compile(r"software\|([\w.-]*)\|([\w.-]*)\|(apt|dnf|zypper)\|(.*)")
#: Omits a package version's epoch and revision.
_PACKAGE = re.compile(
    r"(opennebula(?:-node-kvm|-node-lxc|-common|-rubygems)?)=(?:\d+:)?(\d+(?:\.\d+)*)"
)


def survey_cloud(probe: Probe, api: OneZone, leader: Member, *, log_in: Logins) -> CloudSurvey:
    """List the users of drivers, and ask the hypervisors that ``log_in`` selects."""
    read = partial(api.read_xml, leader.server.endpoint)
    hosts, datastores = read("hostpool.info"), read("datastorepool.info")
    users = (*_list_users(hosts, datastores, read("vnpool.info", *_ALL)),)
    machines = {host.findtext("NAME", ""): host for host in filter(is_machine, hosts)}
    states = {name: host.findtext("STATE") for name, host in machines.items()}
    behind = frozenset(
        name
        for name, host in machines.items()
        if is_older_series(host.findtext("TEMPLATE/VERSION", ""), leader.version or "")
    )
    spared = (_OFFLINE, _MONITORED) if log_in == "doubtful" else (_OFFLINE,)
    names = [name for name in machines if log_in and (name in behind or states[name] not in spared)]
    script = shell.script("checks/cloud/host_software.sh")
    try:
        answers = probe.log_in(leader.host, names, script, at_once=AT_ONCE)
    except OnebatonError as error:
        answers = dict.fromkeys(names, (1, error.message))
    # An offline host need not answer.
    answered = (name for name in names if states[name] != _OFFLINE or answers[name][0] == 0)
    software = tuple((name, parse_software(*answers[name])) for name in answered)
    obstacles = tuple(find_container_obstacles(datastores))
    return CloudSurvey(users, software, tuple(map(_read_memory, hosts)), behind, obstacles)


def _read_memory(host: ElementTree.Element) -> HostMemory:
    """Read a host's memory.

    ``MAX_MEM`` is the total less ``RESERVED_MEM`` of the host, or else of its cluster.
    """
    total, usable = (
        int(host.findtext(f"HOST_SHARE/{key}") or 0) for key in ("TOTAL_MEM", "MAX_MEM")
    )
    hostname = host.findtext("TEMPLATE/HOSTNAME", "")
    return HostMemory(host.findtext("NAME", ""), hostname, (total - usable) // 1024)


def _list_users(
    hosts: ElementTree.Element, datastores: ElementTree.Element, networks: ElementTree.Element
) -> Iterator[DriverUser]:
    for host in hosts:
        yield _user("host", host, "IM_MAD", "VM_MAD", is_idle=host.findtext("STATE") == _OFFLINE)
    for datastore in datastores:
        yield _user("datastore", datastore, "DS_MAD", "TM_MAD")
    for network in networks:
        yield _user("network", network, "VN_MAD", is_idle=network.findtext("USED_LEASES") == "0")


def _user(
    kind: DriverKind, element: ElementTree.Element, *attributes: str, is_idle: bool = False
) -> DriverUser:
    return DriverUser(kind, element.findtext("NAME", ""), _drivers(element, *attributes), is_idle)


def _drivers(element: ElementTree.Element, *attributes: str) -> frozenset[str]:
    return frozenset(element.findtext(attribute, "").lower() for attribute in attributes)


def is_machine(host: ElementTree.Element) -> bool:
    return (
        _NO_MACHINE.isdisjoint(_drivers(host, "IM_MAD", "VM_MAD"))
        and host.findtext("TEMPLATE/PUBLIC_CLOUD", "").upper() != "YES"
    )


def parse_software(status: int, last_line: str) -> HostSoftware | Unknown:
    found = _SOFTWARE.fullmatch(last_line)
    if status or found is None:
        return Unknown(last_line or NO_ANSWER)
    return HostSoftware(found[1], found[2], found[3], tuple(sorted(_PACKAGE.findall(found[4]))))
