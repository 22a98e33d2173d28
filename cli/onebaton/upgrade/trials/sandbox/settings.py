"""The configuration of a sandbox: a front-end's own, with other ports and simulated drivers."""

import hashlib
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from onebaton.core import shell
from onebaton.core.util import oned_syntax
from onebaton.machines.node import oned_conf
from onebaton.machines.node.files import File, Files

#: On a node. Only root can enter it.
DIRECTORY = "/var/lib/onebaton/trial"
#: In MariaDB.
ACCOUNT = "onebaton_trial"
ONED_CONF, FLOW_CONF = "etc/one/oned.conf", "etc/one/oneflow-server.conf"
VERSION = "var/lib/one/remotes/VERSION"
#: Of the scheduler before 7.0.
_SCHED_CONF = "etc/one/sched.conf"
#: The files and directories that decide what ``oned``, its scheduler and OneFlow make of an object.
DECISIVE = (ONED_CONF, FLOW_CONF, "etc/one/vmm_exec", _SCHED_CONF, "etc/one/schedulers", VERSION)

_DRIVERS = "usr/local/lib/onebaton"
#: The drivers that report success. All others answer nothing: monitoring, hooks, marketplaces.
_ANSWERING = {
    "VM_MAD": "one_vmm_exec",
    "TM_MAD": "one_tm",
    "DATASTORE_MAD": "one_datastore",
    "IPAM_MAD": "one_ipam",
    "AUTH_MAD": "one_auth_mad",
}
#: The statements that belong to one server, and not to the cloud.
_REPLACED = (*oned_conf.MANAGED, "HOSTNAME", "LOG", "GRPC_PORT", "GRPC_LISTEN_ADDRESS")
#: From 7.0 on: a VM is placed at once, and not at the end of a window.
_SCHEDULING = {"SCHED_MAX_WND_LENGTH": "1", "SCHED_MAX_WND_TIME": "0"}


@dataclass(frozen=True, slots=True)
class Place:
    """Where a sandbox is on its node. No account of the node has its ``uid``."""

    name: str
    uid: int
    port: int

    @property
    def root(self) -> str:
        return f"{DIRECTORY}/{self.name}"

    @property
    def flow_port(self) -> int:
        return self.port + 2

    @property
    def endpoint(self) -> str:
        return f"http://127.0.0.1:{self.port}/RPC2"


OLD, NEW = Place("old", 60900, 12633), Place("new", 60901, 22633)


@dataclass(frozen=True, slots=True)
class Login:
    """A sandbox's ``password`` is that of all its users, and of its account in MariaDB."""

    database: str
    administrator: str
    password: str
    zone_id: int
    is_federated: bool


def digest_settings(*machines: Files) -> str:
    """A digest of these machines' decisive files, which is the same for all servers of a zone."""
    digest = hashlib.sha256()
    for files in machines:
        for name, file in sorted(files.items()):
            text = _remove_statements(file.text, _REPLACED) if name == ONED_CONF else file.text
            digest.update(repr((name, text.split())).encode("utf-8", "surrogateescape"))
    return digest.hexdigest()


def make_files(own: Files, place: Place, login: Login) -> Files:
    """The files that a sandbox has in place of those of its front-end, which are ``own``."""
    simulator = f"#!/usr/bin/ruby\n{shell.text_of('machines/node_files/simulator.rb')}".encode()
    texts = {
        ONED_CONF: _make_oned_conf(own[ONED_CONF].text, place, login),
        "var/lib/one/.one/one_auth": f"{login.administrator}:{login.password}\n",
    }
    if FLOW_CONF in own:
        texts[FLOW_CONF] = _make_flow_conf(own[FLOW_CONF].text, place)
    if _SCHED_CONF in own:
        texts[_SCHED_CONF] = _make_sched_conf(own[_SCHED_CONF].text, place)
    files = {name: File(b"").with_text(text) for name, text in texts.items()}
    for program in (*_ANSWERING.values(), "silent"):
        files[f"{_DRIVERS}/{program}"] = File(simulator, 0o755)
    scheduler = f"#!/usr/bin/ruby\n{shell.text_of('upgrade/trials/sandbox/scheduler.rb')}".encode()
    files[f"{_DRIVERS}/scheduler"] = File(scheduler, 0o755)
    return files


def find_scheduler_problem(own: Files) -> str | None:
    """Why a front-end's scheduler cannot run in a sandbox; empty if the front-end has none."""
    driver = oned_conf.find(oned_syntax.parse(own[ONED_CONF].text, file="oned.conf"), "SCHED_MAD")
    if driver is None:
        return None if _SCHED_CONF in own else ""
    return None if _places_by_rank(driver) else "the scheduler: only the placer rank can be tried"


def _places_by_rank(driver: oned_syntax.Statement) -> bool:
    """The other placers need programs that a sandbox lacks."""
    placers = re.findall(r"(?:-p|--placer)[ =]*(\S+)", driver.attribute("ARGUMENTS") or "")
    return driver.attribute("EXECUTABLE") == "one_sched" and {*placers} <= {"rank"}


def _make_sched_conf(text: str, place: Place) -> str:
    """The scheduler looks for pending VMs without a pause."""
    settings = {
        "ONE_XMLRPC": f'"{place.endpoint}"',
        "SCHED_INTERVAL": "0",
        "LOG": '[ SYSTEM = "file", DEBUG_LEVEL = 0 ]',
    }
    return _replace_statements(text, settings)


def _replace_statements(text: str, settings: Mapping[str, str]) -> str:
    added = "".join(f"\n{name} = {value}" for name, value in settings.items())
    return f"{_remove_statements(text, settings)}{added}\n"


def _remove_statements(text: str, names: Iterable[str]) -> str:
    for name in names:
        text = oned_conf.without(text, name)
    return text


def _make_oned_conf(text: str, place: Place, login: Login) -> str:
    old = oned_conf.find(oned_syntax.parse(text, file="oned.conf"), "DB")
    database = {key: value.text for key, value in old.attributes} if old else {}
    database |= {"BACKEND": "mysql", "SERVER": "127.0.0.1", "PORT": "3306", "CONNECTIONS": "5"}
    database |= {"USER": ACCOUNT, "PASSWD": login.password, "DB_NAME": login.database}
    # A slave would wait for its master. As a master without slaves it has the same objects.
    mode = "MASTER" if login.is_federated else "STANDALONE"
    federation = {"MODE": mode, "ZONE_ID": str(login.zone_id), "SERVER_ID": "-1", "MASTER_ONED": ""}
    statements = (
        *_simulate_drivers(_replace_statements(_remove_statements(text, _REPLACED), _SCHEDULING)),
        oned_conf.format_list("DB", database),
        oned_conf.format_list("FEDERATION", federation),
        'LOG = [ SYSTEM = "file", DEBUG_LEVEL = 0 ]',
        'HOSTNAME = "localhost"',
        f'PORT = {place.port}\nLISTEN_ADDRESS = "127.0.0.1"',
        f'GRPC_PORT = {place.port + 1}\nGRPC_LISTEN_ADDRESS = "127.0.0.1"',
    )
    return "\n".join(statements) + "\n"


def _simulate_drivers(text: str) -> Iterator[str]:
    """The statements of a file. Each driver keeps its attributes, but gets another program."""
    for statement in oned_syntax.parse(text, file="oned.conf"):
        if statement.attribute("EXECUTABLE") is None:
            yield text[statement.start : statement.end]
            continue
        attributes = {key: value.text for key, value in reversed(statement.attributes)}
        program = _ANSWERING.get(statement.name, "silent")
        if statement.name == "SCHED_MAD" and _places_by_rank(statement):
            program = "scheduler"
        attributes["EXECUTABLE"] = f"/{_DRIVERS}/{program}"
        attributes["ARGUMENTS"] = "--sandbox"
        yield oned_conf.format_list(statement.name, attributes)


def _make_flow_conf(text: str, place: Place) -> str:
    """Of two equal keys, Ruby takes the last. OneFlow gets no events, and so looks again."""
    settings = {
        "one_xmlrpc": place.endpoint,
        "subscriber_endpoint": "tcp://127.0.0.1:1",
        "wait_timeout": 0.2,
        "host": "127.0.0.1",
        "port": place.flow_port,
        "default_cooldown": 0,
        "concurrency": 1000,
        "log": "\n  :level: 1\n  :system: file",
    }
    return text + "".join(f"\n:{key}: {value}" for key, value in settings.items()) + "\n"
