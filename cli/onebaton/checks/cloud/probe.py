"""Checks over ssh that front-ends have what the cloud depends on."""

import html
import json
import posixpath
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address
from math import ceil

from onebaton.checks.cloud.checks import Key, Result, Results
from onebaton.checks.cloud.monitors import Monitor, run_monitors
from onebaton.checks.cloud.removed import Origins, Removal, parse_origins
from onebaton.checks.cloud.storage import Directory, parse_directories
from onebaton.core import shell
from onebaton.core.config.podman import PodmanConfig
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.util.lists import grouped
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.oned_conf import choose_hostname
from onebaton.machines.node_files.carried import with_rpm_places

#: Logins at a time. Each is one ``ssh``, so this bounds the memory on the front-end.
AT_ONCE = 100
#: Logins back to a front-end at a time: its sshd drops more than 10 that have not logged in yet.
REVERSE_AT_ONCE = 4
#: For a login with its script, and for its connection alone.
LOGIN_S, CONNECT_S = 15, 5
NO_ANSWER = "no answer in time (on a slow site, raise timeout_factor)"
#: How many hypervisors test the reverse login: per cluster, and in total.
REVERSE_PER_CLUSTER, REVERSE_TOTAL = 2, 16
TIMEOUT_S = 60.0
#: Exit status of the script on a hypervisor that lacks the drivers' library.
NO_LIBRARY = 7
#: How a backup server may answer a successful login.
SFTP_ONLY = "sftp connections only"
#: STATE of a host.
_MONITORED, _DISABLED = ("1", "2"), ("4", "7")
#: TYPE of a datastore that holds images, or kernels and files.
_IMAGE_TYPES = ("0", "2")
#: The drivers also log in from the front-end to itself.
LOCALHOST = "localhost"


@dataclass(frozen=True, slots=True)
class Targets:
    """What the cloud depends on, according to a database.

    :param hypervisors: the cluster of each enabled one, by its name.
    :param disabled: hypervisors that only get the host keys of new nodes.
    :param monitored: hypervisors in the state ``on``.
    :param bridges: other machines that drivers log in to, such as backup servers.
    :param datastores: the directory of each, by its id.
    :param images: the names of the files that each datastore on the front-end must have.
    :param hooks: the command of each hook that runs on the leader, by its name.
    :param datastore_ids: also of those without a directory on the front-end.
    :param context_files: an object that takes each of these paths into a VM's context.
    :param drivers: the paths of the operator's own drivers, and of their hooks.
    """

    hypervisors: Mapping[str, str]
    disabled: tuple[str, ...]
    monitored: tuple[str, ...]
    bridges: tuple[str, ...]
    datastores: Mapping[str, str]
    images: Mapping[str, frozenset[str]]
    hooks: Mapping[str, str]
    monitors: Sequence[Monitor] = ()
    datastore_ids: tuple[str, ...] = ()
    context_files: Mapping[str, str] = field(default_factory=dict)
    drivers: tuple[str, ...] = ()


def parse_targets(output: str) -> Targets:
    """Read the output of ``targets.sh``."""
    kinds = ("host", "datastore", "image", "hook", "login", "context", "driver")
    rows: dict[str, list[list[str]]] = {kind: [] for kind in kinds}
    for kind, *fields in (line.split("\t") for line in output.splitlines()):
        rows.get(kind, []).append([html.unescape(field) for field in fields])
    # The drivers of a datastore with a bridge work there, and not in the front-end's directory.
    stores = [row for row in rows["datastore"] if row[1].startswith("/") and not row[3]]
    bridges = [name for row in rows["datastore"] for name in row[3].split()]
    for names, user in rows["login"]:
        bridges += [f"{user}@{name}" if user else name for name in names.split()]
    paths = {number: posixpath.normpath(path) for number, path, *_ in stores}
    images: dict[str, set[str]] = {n: set() for n, _, kind, _ in stores if kind in _IMAGE_TYPES}
    for number, source in rows["image"]:
        directory, name = posixpath.split(posixpath.normpath(source))
        if number in images and directory == paths[number]:
            images[number].add(name)
    return Targets(
        hypervisors={name: cid for name, cid, state in rows["host"] if state not in _DISABLED},
        disabled=tuple(name for name, _, state in rows["host"] if state in _DISABLED),
        monitored=tuple(name for name, _, state in rows["host"] if state in _MONITORED),
        bridges=tuple(dict.fromkeys(bridges)),
        datastores=paths,
        images={number: frozenset(names) for number, names in images.items()},
        hooks={name: command for name, command in rows["hook"] if command},
        datastore_ids=tuple(row[0] for row in rows["datastore"]),
        context_files={row[0]: row[1] for row in rows["context"]},
        drivers=tuple(row[0] for row in rows["driver"]),
    )


def choose_reverse_logins(targets: Targets, reached: Iterable[str]) -> list[str]:
    """The hypervisors that log in back: a few of each cluster, the clusters taking turns."""
    clusters = grouped((targets.hypervisors[name], name) for name in reached).values()
    turns = (names[turn : turn + 1] for turn in range(REVERSE_PER_CLUSTER) for names in clusters)
    return [name for names in turns for name in names][:REVERSE_TOTAL]


@dataclass(frozen=True, slots=True)
class Services:
    """What runs on a machine.

    :param ports: the port, the address and the unit of each listening socket.
    :param units: those of OpenNebula that are installed.
    :param down: services of the leader that are enabled and do not run.
    :param library: the Ruby library that its drivers need on hypervisors; empty if none.
    :param running: services of the leader that run and listen.
    :param failed: those of OpenNebula that systemd does not start again.
    """

    machine: str
    ports: tuple[tuple[int, str, str], ...]
    units: frozenset[str]
    down: tuple[str, ...]
    library: str
    running: frozenset[str] = frozenset()
    failed: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Probe:
    """Runs the checks on one machine at a time. They change only ``known_hosts`` files."""

    ssh: Ssh
    config: ClusterConfig

    def read_targets(self, host: SshTarget) -> Targets:
        script = shell.script("checks/cloud/targets.sh", database=self.config.database.name)
        output = self._run(host, script, "listing hypervisors, datastores and hooks")
        return parse_or_raise(host.name, lambda: parse_targets(output))

    def read_services(self, host: SshTarget) -> Services:
        output = self._run(host, shell.script("checks/cloud/services.sh"), "listing services")
        rows = [line.split("\t") for line in output.splitlines()]

        def of(kind: str) -> list[str]:
            return [row[1] for row in rows if row[0] == kind]

        ports = tuple((int(row[1]), row[2], row[3]) for row in rows if row[0] == "port")
        machine, library = "".join(of("machine")), "".join(of("library"))
        units, running = frozenset(of("unit")), frozenset(of("running"))
        down, failed = tuple(of("down")), frozenset(of("failed"))
        return Services(machine, ports, units, down, library, running, failed)

    def read_origins(self, host: SshTarget, removal: Removal) -> Origins:
        rows = [
            *(f"unit\t{name}\n" for name in sorted(removal.units)),
            *(f"package\t{name}\n" for name in sorted(removal.named)),
            *(f"file\t{path}\t{digest}\n" for path, (digest, _) in removal.files.items()),
        ]
        script, what = shell.script("checks/cloud/origins.sh"), "reading where its ports come from"
        output = self._run(host, script, what, stdin="".join(rows))
        return parse_or_raise(host.name, lambda: parse_origins(output))

    def read_monitored(self, leader: SshTarget, *, window_s: float) -> Mapping[str, str]:
        """OpenNebula's error for each host in that state, and "" for each that has reported."""
        script = shell.script(
            "checks/cloud/monitored.sh", database=self.config.database.name, window_s=ceil(window_s)
        )
        lines = self._run(leader, script, "reading the monitoring").splitlines()
        rows = (line.partition("\t") for line in lines)
        return {name: " ".join(error.replace("\\n", " ").split())[:300] for name, _, error in rows}

    def request_reports(self, leader: SshTarget, names: Sequence[str]) -> None:
        """Make these hosts report now, where that is possible."""
        self._run(
            leader,
            shell.script("checks/cloud/request_reports.sh", database=self.config.database.name),
            "asking the hosts for a monitoring report",
            stdin="".join(f"{name}\n" for name in names),
            timeout_s=TIMEOUT_S + (LOGIN_S + TIMEOUT_S) * ceil(len(names) / AT_ONCE),
        )

    def log_in_to_web(self, leader: SshTarget, address: str, user: str, password: Secret) -> Result:
        script = shell.script("checks/cloud/web_login.sh", vip=address)
        login = json.dumps({"user": user, "token": password.reveal()})
        output = self._run(leader, script, "logging in to FireEdge", stdin=login)
        status, _, reason = output.strip().rpartition("\n")[2].partition(" ")
        return Result("absent", reason) if status == "absent" else _result(status == "ok", reason)

    def check_local(self, host: SshTarget, targets: Targets, servers: Iterable[str]) -> Results:
        fates, platform = self.config.fates, self.config.platform
        volumes = platform.mounts if isinstance(platform, PodmanConfig) else ()
        kept = with_rpm_places(entry for entry in (*fates.baked, *fates.carried) if entry[0] == "/")
        rows = [
            *(("datastore", number, path) for number, path in targets.datastores.items()),
            *(("hook", name, command) for name, command in targets.hooks.items()),
            *(("context", path, user) for path, user in targets.context_files.items()),
            *(("driver", path) for path in targets.drivers),
            *(("server", name) for name in servers if not _is_address(name)),
            *(("unit", name) for name in fates.baked_names("unit")),
            *(("interface", name) for name in fates.declared.interfaces),
            *(("mount", one.mount_point, "ro" if one.is_read_only else "rw") for one in volumes),
            *(("mount", one.path, "ro") for one in fates.declared.mounts),
            *(("kept", path) for path in dict.fromkeys(kept)),
        ]
        output = self._run(
            host,
            shell.script(
                "checks/cloud/local.sh",
                database=self.config.database.name,
                port=self.config.zone.port,
            ),
            "checking datastores, LDAP, and what hooks and kept files need",
            stdin="".join("\t".join(row) + "\n" for row in rows),
            timeout_s=TIMEOUT_S + 20 * len(targets.datastores) + len(targets.drivers),
        )
        results = parse_or_raise(host.name, lambda: dict(_parse_results(output)))
        # A node gets that account when its oned is configured.
        results.pop((f"database-user:{self.config.database.user}", ""), None)
        for number, names in targets.images.items():
            keys = ((f"datastore:{number}", name) for name in names)
            results |= {key: Result("fail") for key in keys if key not in results}
        return {**results, **run_monitors(self.ssh, host, targets.monitors)}

    def resolve_links(self, host: SshTarget, paths: Sequence[str]) -> list[str]:
        script = shlex.join(["realpath", "--canonicalize-missing", "--", *paths])
        return self._run(host, script, "locating the datastores").splitlines()

    def read_directories(self, host: SshTarget, targets: Targets) -> Mapping[str, Directory]:
        output = self._run(
            host,
            shell.script("checks/cloud/storage.sh"),
            "listing the datastores",
            stdin="".join(f"{number}\t{path}\n" for number, path in targets.datastores.items()),
            timeout_s=TIMEOUT_S + 20 * len(targets.datastores),
        )
        return parse_or_raise(host.name, lambda: parse_directories(output))

    def check_logins(self, host: SshTarget, targets: Targets, services: Services) -> Results:
        """Log in to all hypervisors and bridges; publish a managed node's host keys."""
        remote = self._publishing(host)
        if services.library:
            ruby = shlex.join(["ruby", "-e", f"require '{services.library}'"])
            remote += f"{ruby} >/dev/null 2>&1 || exit {NO_LIBRARY}\n"
        names = dict.fromkeys((*targets.hypervisors, *targets.bridges, *targets.disabled))
        answers = self.log_in(host, [*names], f"{remote}exit 0\n", at_once=AT_ONCE)
        results: dict[Key, Result] = {}
        for kind, judged in (("hypervisor", targets.hypervisors), ("bridge", targets.bridges)):
            for name in judged:
                status, last_line = answers[name]
                is_in = status in (0, NO_LIBRARY) or (kind == "bridge" and SFTP_ONLY in last_line)
                results[f"{kind}:{name}", ""] = _result(is_in, last_line)
                if kind == "hypervisor" and status in (0, NO_LIBRARY):
                    lacking = f"its Ruby lacks {services.library}"
                    results[f"drivers:{name}", ""] = _result(status == 0, lacking)
        return results

    def check_reverse_logins(
        self,
        host: SshTarget,
        hypervisors: Sequence[str],
        services: Services,
        *,
        leader_name: str = "",
    ) -> Results:
        """Have hypervisors log in to the machine by the name that its ``oned`` gives them.

        :param leader_name: the one that the leader gives them, if the machine is a foreign one.
        """
        if not hypervisors:
            return {}
        name, _ = self.read_identity(host)
        # A name that all servers share leads to the leader: a follower is tried at its address.
        is_shared = name not in (host.address, host.name) and (
            bool(host.identity) or name == leader_name
        )
        is_vip = name in {vip.address for vip in self.config.zone.vips}
        place = host.address if is_shared or is_vip else name
        remote = shell.script(
            "checks/cloud/reverse_login.sh",
            hostname=name,
            place=place,
            machine=services.machine,
            connect_s=ceil(CONNECT_S * self.config.deadline_factor),
        )
        answers = self.log_in(host, hypervisors, remote, at_once=REVERSE_AT_ONCE, forward=True)
        results = {
            (f"way-back:{peer}", ""): _result(not s, last_line)
            for peer, (s, last_line) in answers.items()
        }
        done = self.ssh.run(
            host,
            "cd /; runuser -u oneadmin -- env HOME=/var/lib/one sh",
            stdin=self._publishing(host) + remote,
            timeout_s=TIMEOUT_S,
            what="logging in to itself",
            check=False,
        )
        last_line = (done.stdout + done.stderr).strip().rpartition("\n")[2]
        return results | {(f"way-back:{LOCALHOST}", ""): _result(done.status == 0, last_line)}

    def read_identity(self, host: SshTarget) -> tuple[str, list[str]]:
        """The name that the machine's ``oned`` gives or will give to its drivers, and its keys."""
        output = self._run(host, shell.script("checks/cloud/identity.sh"), "reading its host name")
        first, *keys = output.splitlines()
        state, _, name = first.partition(" ")
        if state == "planned":
            name = choose_hostname(name, host.address, self.config)
        return name, keys

    def _publishing(self, host: SshTarget) -> str:
        """The script that makes a node's host keys known; empty for a foreign machine."""
        if not host.identity:
            return ""
        name, keys = self.read_identity(host)
        names, mark = ",".join(dict.fromkeys((host.address, name))), f"onebaton@{host.address}"
        lines = "\n".join(f"{names} {key} {mark}" for key in keys)
        return shell.script("checks/cloud/publish_keys.sh", lines=lines, mark=mark)

    def log_in(
        self,
        host: SshTarget,
        names: Sequence[str],
        remote: str,
        *,
        at_once: int,
        forward: bool = False,
    ) -> dict[str, tuple[int, str]]:
        """The exit status of the script on each machine, and its last line."""
        if not names:
            return {}
        script = shell.script(
            "checks/cloud/logins.sh",
            remote=remote,
            forward="yes" if forward else "no",
            at_once=at_once,
            deadline_s=ceil(LOGIN_S * self.config.deadline_factor),
        )
        output = self._run(
            host,
            script,
            "logging in to hypervisors",
            stdin="".join(f"{name}\n" for name in names),
            timeout_s=TIMEOUT_S + (LOGIN_S + 1) * ceil(len(names) / at_once),
        )
        rows = (line.split("\t", 2) for line in output.splitlines())
        answers = {row[0]: (int(row[1]), row[2]) for row in rows if len(row) == 3}
        return {name: answers.get(name, (1, "it was not tried")) for name in names}

    def _run(
        self,
        host: SshTarget,
        script: str,
        what: str,
        *,
        stdin: str = "",
        timeout_s: float = TIMEOUT_S,
    ) -> str:
        return self.ssh.run(host, script, stdin=stdin, timeout_s=timeout_s, what=what).stdout


def _result(is_ok: bool, last_line: str) -> Result:
    return Result("ok") if is_ok else Result("fail", last_line or NO_ANSWER)


def _parse_results(output: str) -> Iterator[tuple[Key, Result]]:
    for line in output.splitlines():
        match line.split("\t"):
            case [item, part, "ok" | "fail" | "absent" as status, detail]:
                yield (item, part), Result(status, detail)


def _is_address(name: str) -> bool:
    try:
        ip_address(name)
    except ValueError:
        return False
    return True
