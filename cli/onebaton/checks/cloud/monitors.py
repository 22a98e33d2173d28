"""Runs a datastore's own monitor on a front-end, where its driver needs more than a directory."""

import posixpath
import re
from base64 import b64encode
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial
from math import ceil
from xml.etree import ElementTree
from xml.etree.ElementTree import Element, SubElement

from onebaton.checks.cloud.checks import Key, Result, Results
from onebaton.core import shell
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.oned.api import OneZone
from onebaton.machines.oned.datastores import LVM_DRIVERS, works_on_front_end

MONITOR_S = 30
#: The other checks cover these: they need a directory, a login, or nothing.
_SIMPLE = ("fs", "shared", "qcow2", "ssh", "local", "restic", "rsync", "dev", "dummy", "vcenter")
#: With a bridge, these need only the login to it. A third party's driver may need anything.
_BRIDGED = ("ceph", *LVM_DRIVERS)
_SYSTEM = "1"


@dataclass(frozen=True, slots=True)
class Monitor:
    """``driver`` is a directory below ``remotes``, and ``message`` the monitor's input."""

    id: str
    driver: str
    volume_group: str
    message: str = field(repr=False)
    secrets: tuple[str, ...] = field(repr=False)


def read_monitors(api: OneZone, endpoint: str) -> list[Monitor]:
    read = partial(api.read_xml, endpoint)
    # Only a single datastore can be read with its passwords decrypted.
    numbers = (int(monitor.id) for monitor in list_monitors(read("datastorepool.info")))
    return list_monitors(read("datastore.info", number, True) for number in numbers)


def list_monitors(datastores: Iterable[Element]) -> list[Monitor]:
    return [monitor for datastore in datastores if (monitor := _choose(datastore))]


def _choose(datastore: Element) -> Monitor | None:
    number, is_system = datastore.findtext("ID", ""), datastore.findtext("TYPE") == _SYSTEM
    driver = datastore.findtext("TM_MAD" if is_system else "DS_MAD", "")
    # The hypervisors monitor a system datastore that they do not share.
    if is_system and datastore.findtext("TEMPLATE/SHARED", "").upper() == "NO":
        return None
    if driver in _SIMPLE or not re.fullmatch(r"\w[\w.-]*", driver):
        return None
    if driver in _BRIDGED and not works_on_front_end(datastore):
        return None
    message = Element("DS_DRIVER_ACTION_DATA")
    message.append(datastore)
    location = posixpath.dirname(datastore.findtext("BASE_PATH", ""))
    SubElement(message, "DATASTORE_LOCATION").text = location
    SubElement(message, "MONITOR_VM_DISKS").text = "0"
    secret = (e.text for e in datastore.iter() if re.search("PASS|SECRET|TOKEN|KEY", e.tag))
    return Monitor(
        number,
        f"{'tm' if is_system else 'datastore'}/{driver}",
        f"vg-one-{number}" if driver in LVM_DRIVERS else "-",
        b64encode(ElementTree.tostring(message)).decode(),
        tuple(filter(None, secret)),
    )


def run_monitors(ssh: Ssh, host: SshTarget, monitors: Sequence[Monitor]) -> Results:
    if not monitors:
        return {}
    output = ssh.run(
        host,
        shell.script("checks/cloud/monitors.sh", deadline_s=ceil(MONITOR_S * ssh.deadline_factor)),
        stdin="".join(f"{m.id} {m.driver} {m.volume_group} {m.message}\n" for m in monitors),
        timeout_s=2 * MONITOR_S * (1 + len(monitors)),
        what="running the monitors of datastores",
    ).stdout
    secrets = (re.escape(secret) for monitor in monitors for secret in monitor.secrets)
    # A driver may also quote its encoded input.
    hidden = re.compile("|".join((r"[\w+/=]{100,}", *secrets)))
    results: dict[Key, Result] = {}
    for number, part, status, said in re.findall(r"^(\d+)\t(\S+)\t(\w+)\t(.*)", output, re.M):
        detail = hidden.sub("…", said)[:300] or "its monitor gave no answer"
        # Not every LVM datastore has a volume group of its own.
        failure = Result("fail" if part == "monitor" else "absent", detail)
        results[f"datastore-driver:{number}", part] = Result("ok") if status == "ok" else failure
    return results
