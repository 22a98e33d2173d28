"""A lab on this machine: a folder with cluster.yaml, key and password, and what is in it.

Drives the command as an operator would, and looks at the result past the command: over ssh,
XML-RPC and podman.
"""

import contextlib
import fcntl
import json
import os
import secrets
import subprocess
import sys
import time
import xmlrpc.client
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree as ET
from xml.parsers.expat import ExpatError

from tests.e2e.containers import run_in, running_containers
from tests.e2e.running import run, wait_until
from tests.e2e.traffic import DOCUMENT_TYPE, DeadlineTransport, Traffic

from onebaton.core import process

#: Exit status of an interrupted command.
INTERRUPTED = 130

ROOT = Path(__file__).resolve().parents[2]
#: Baked into images of real packages, so that no test contacts the internet.
NO_MARKETPLACES = ROOT / "tests" / "real" / "scripts" / "disable_marketplaces.sh"
#: STATE of ``one.zone.raftstatus``.
LEADER, FOLLOWER = 3, 2

CLUSTER = """\
zone:
  name: {name}
  size: {size}
  vip:
    address: {net}.100/24
{more_vips}  credentials:
    password:
      file: oneadmin_password
image:
  version: {version}
  repository:
    url: {repository}
  scripts: [{scripts}]
platform: {platform}
network:
  subnet: {net}.0/24
  generations:
    a: [{a}]
    b: [{b}]
ssh:
  key: ssh_key
rollout:
  strategy: {strategy}
{rollout}stages: {{interrupt_after_s: 60}}
state: state
"""


@contextlib.contextmanager
def one_at_a_time(name: str) -> Iterator[None]:
    """Wait until no other process of the tests builds this; the second one then finds it built."""
    (ROOT / ".cache").mkdir(exist_ok=True)
    with (ROOT / ".cache" / f"{name}-in-use").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def standin_repository() -> Path:
    """The package repository: ``ONEBATON_REPO``, or stand-in packages built here."""
    named = os.environ.get("ONEBATON_REPO")
    if named:
        return Path(named).resolve()
    return build_standin()


def build_standin() -> Path:
    """The repository of the stand-in's packages."""
    target = ROOT / ".cache" / "standin"
    with one_at_a_time("standin"):
        subprocess.run(
            [sys.executable, str(ROOT / "tests/standin/build.py"), str(target)],
            check=True,
            timeout=300,
        )
    return target


@dataclass(frozen=True)
class Lab:
    """One cluster on this machine.

    :param net: first three numbers of its subnet, a /24.
    :param more_vips: last numbers of further virtual IPs.
    """

    folder: Path
    name: str
    net: str
    size: int = 3
    strategy: str = "surge"
    more_vips: tuple[int, ...] = ()
    zone_id = 0

    def create_logins(self) -> None:
        """Write the ssh key and oneadmin's password, unless they are there."""
        self.folder.mkdir(parents=True, exist_ok=True)
        password = self.folder / "oneadmin_password"
        if not password.exists():
            password.touch(0o600)
            password.write_text(secrets.token_urlsafe(16) + "\n")
        if not (self.folder / "ssh_key").exists():
            subprocess.run(
                ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self.folder / "ssh_key"],
                check=True,
                timeout=30,
            )

    def prepare(self, *, version: str, scripts: tuple[Path, ...] = (), rollout: str = "") -> None:
        """Write the configuration, and the logins that it names.

        :param rollout: further lines of the section of that name.
        """
        self.create_logins()
        # An earlier run's image would have that run's onebaton.
        (self.folder / "cluster.lock").unlink(missing_ok=True)
        if os.environ.get("ONEBATON_REPO"):
            scripts = (NO_MARKETPLACES, *scripts)
        more = ", ".join(f"{{address: {vip}/24}}" for vip in self.vips[1:])
        text = CLUSTER.format(
            name=self.name,
            size=self.size,
            net=self.net,
            version=version,
            more_vips=f"  more_vips: [{more}]\n" if more else "",
            repository=standin_repository(),
            scripts=", ".join(str(path) for path in scripts),
            a=", ".join(self.addresses("a")),
            b=", ".join(self.addresses("b")),
            platform=json.dumps(self.platform),
            strategy=self.strategy,
            rollout=rollout,
        )
        (self.folder / "cluster.yaml").write_text(text + self.more_sections)

    @property
    def more_sections(self) -> str:
        """Further lines of the configuration."""
        return ""

    @property
    def platform(self) -> dict[str, object]:
        """The section ``platform`` of the configuration."""
        return {"kind": "podman"}

    def addresses(self, generation: str) -> list[str]:
        """Addresses of a generation's nodes."""
        base = {"a": 10, "b": 20}[generation]
        return [f"{self.net}.{base + i}" for i in range(1, self.size + 1)]

    def front_ends(self) -> list[str]:
        """Addresses of all generations, whether their machines exist or not."""
        return [*self.addresses("a"), *self.addresses("b")]

    def container_names(self) -> dict[str, str]:
        """The container of each front-end, by address."""
        return {address: self._container(address) for address in self.front_ends()}

    def command(self, *words: str, config: Path | None = None) -> list[str]:
        """The command line for this cluster.

        :param config: another file than the lab's ``cluster.yaml``.
        """
        return [
            str(Path(sys.executable).parent / "onebaton"),
            *words,
            "--config",
            str(config or self.folder / "cluster.yaml"),
        ]

    def variant(self, name: str, *changes: tuple[str, str]) -> Path:
        """A copy of ``cluster.yaml`` beside it, with texts replaced."""
        text = (self.folder / "cluster.yaml").read_text()
        for old, new in changes:
            assert old in text, f"{old!r} is not in cluster.yaml"
            text = text.replace(old, new)
        path = self.folder / f"cluster-{name}.yaml"
        path.write_text(text)
        return path

    def onebaton(
        self, *words: str, timeout_s: float = 600, status: int = 0, capture: bool = False
    ) -> str:
        """Run the command, which has nobody to ask, and see its exit status.

        :returns: its standard output if captured.
        :raises KeyboardInterrupt: if ^C ended it; it was given the time to end its step.
        """
        pipe = subprocess.PIPE if capture else None
        with subprocess.Popen(
            self.command(*words), text=True, stdin=subprocess.DEVNULL, stdout=pipe, stderr=pipe
        ) as child:
            try:
                out, err = child.communicate(timeout=timeout_s)
            except KeyboardInterrupt:
                # The same ^C reached the command; it ends its step, and tells how to go on.
                child.wait(timeout_s)
                raise
            except subprocess.TimeoutExpired:
                child.terminate()
                raise
        if child.returncode == INTERRUPTED and status != INTERRUPTED:
            raise KeyboardInterrupt
        if child.returncode != status:
            shown = f"\n{out}\n{err}" if capture else ""
            raise AssertionError(
                f"onebaton {' '.join(words)} ended with {child.returncode}, not {status}{shown}"
            )
        return out or ""

    @property
    def session(self) -> str:
        """User and password of oneadmin."""
        return f"oneadmin:{(self.folder / 'oneadmin_password').read_text().strip()}"

    def endpoint(self, address: str) -> str:
        """XML-RPC endpoint at an address."""
        return f"http://{address}:2633/RPC2"

    @property
    def vips(self) -> list[str]:
        """All addresses of the leader; the first is the one that clients use."""
        return [f"{self.net}.{number}" for number in (100, *self.more_vips)]

    @property
    def vip(self) -> str:
        """XML-RPC endpoint of the virtual IP."""
        return self.endpoint(self.vips[0])

    def held_by(self, address: str) -> list[str]:
        """The virtual IPs that a machine holds."""
        shown = self.sh(address, "ip -o -4 address show")
        return [vip for vip in self.vips if f" {vip}/" in shown]

    def call(
        self, endpoint: str, method: str, *arguments, timeout_s: float = 60.0, session: str = ""
    ):
        """One call, by default as oneadmin; its value.

        :raises AssertionError: if it answers with an error.
        """
        proxy = xmlrpc.client.ServerProxy(endpoint, transport=DeadlineTransport(timeout_s))
        answer = getattr(proxy, method)(session or self.session, *arguments)
        assert answer[0], answer[1]
        return answer[1]

    def servers(self, endpoint: str | None = None) -> dict[str, str]:
        """Endpoints of the zone's servers by name."""
        zone = ET.fromstring(self.call(endpoint or self.vip, "one.zone.info", self.zone_id, False))
        return {s.findtext("NAME"): s.findtext("ENDPOINT") for s in zone.iter("SERVER")}

    def name_of(self, address: str | None) -> str:
        """Name that the zone has for the server at an address."""
        return next(name for name, at in self.servers().items() if f"//{address}:" in at)

    def documents(self, endpoint: str, document_type: int = DOCUMENT_TYPE) -> dict[int, str]:
        """Names of the documents of a type that one server has, by id."""
        pool = self.call(endpoint, "one.documentpool.info", -2, -1, -1, document_type)
        return {
            int(d.findtext("ID")): d.findtext("NAME") for d in ET.fromstring(pool).iter("DOCUMENT")
        }

    def sh(self, address: str, script: str) -> str:
        """What a script prints on a node, past ssh."""
        return run_in(self._container(address), script, timeout_s=60).stdout

    def ssh(self, address: str, script: str) -> str:
        """What a script prints on a virtual machine, over an ssh connection of the lab's own."""
        options = ("BatchMode=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null")
        argv = ["ssh", "-i", str(self.folder / "ssh_key"), *(f"-o{one}" for one in options)]
        return process.run([*argv, f"root@{address}", script], timeout_s=180).stdout

    def _container(self, address: str) -> str:
        """Name of the node at an address."""
        tens, number = divmod(int(address.rpartition(".")[2]), 10)
        return f"{self.name}-{'_ab'[tens]}{number}"

    def raft(self, address: str) -> dict[str, int] | None:
        """What the server at an address says of itself; ``None`` if it does not answer."""
        try:
            said = self.call(self.endpoint(address), "one.zone.raftstatus", timeout_s=5.0)
        except (OSError, AssertionError, xmlrpc.client.Error, ExpatError):
            return None
        return {child.tag: int(child.text) for child in ET.fromstring(said)}

    def leader(self) -> str | None:
        """Address of the one server that says it leads."""
        leads = [a for a in self.running() if (self.raft(a) or {}).get("STATE") == LEADER]
        return leads[0] if len(leads) == 1 else None

    def running(self) -> list[str]:
        """Addresses of the machines that run."""
        generations = {"a": self.addresses("a"), "b": self.addresses("b")}
        parts = [name.removeprefix(f"{self.name}-") for name in running_containers(self.name)]
        return [generations[part[0]][int(part[1:]) - 1] for part in parts]

    def started_at(self, address: str) -> float:
        """When the node's ``oned`` was last ready, in this machine's monotonic seconds."""
        shown = self.sh(
            address, "systemctl show opennebula --value -p ActiveEnterTimestampMonotonic"
        )
        return int(shown) / 1e6

    def containers(self) -> list[str]:
        """Names of all containers of this cluster, running or not."""
        done = subprocess.run(
            ["podman", "ps", "--all", "--filter", f"label=onebaton.cluster={self.name}",
             "--format", "{{.Names}}"],
            check=True, capture_output=True, text=True, timeout=60,
        )  # fmt: skip
        return sorted(done.stdout.split())

    def traffic(self, kind: type[Traffic] = Traffic, **rates: float) -> Traffic:
        """Clients of this zone; members are asked for through the VIP once a second."""
        return kind(self.session, self.vip, Members(self).endpoints, **rates)

    def status(self) -> dict:
        """``onebaton status --json``."""
        outcome = run(self.command("status", "--json"))
        assert outcome.out, outcome.err
        answer = json.loads(outcome.out)
        assert outcome.status == bool(answer["problems"])
        return answer

    def problems(
        self, traffic: Traffic, *, generation: str, version: str, kept: str = ""
    ) -> list[str]:
        """What is not as a completed roll must leave it; empty if all is well.

        :param kept: the generations whose machines must still be there, a letter each.
        """
        found: list[str] = []
        addresses = self.addresses(generation)
        desired = {self.endpoint(address) for address in addresses}
        if set(self.servers().values()) != desired:
            found.append(f"servers of the zone: {self.servers()}")
        checksums = {}
        holders = {}
        for address in addresses:
            endpoint = self.endpoint(address)
            # A follower forwards this call, and only to a leader that it knows.
            led_by = self.call(endpoint, "one.system.version")
            seen = self.sh(address, "dpkg-query -Wf '${source:Upstream-Version}' opennebula")
            if (led_by, seen) != (version, version):
                found.append(f"{address} runs {seen}, its leader {led_by}")
            lost = self.lost(address, traffic)
            if lost:
                found.append(f"{len(lost)} acknowledged writes are not on {address}: {lost}")
            if vips := self.held_by(address):
                holders[address] = vips
            checksums[address] = self.read_checksums(address)
            term = self.sh(
                address,
                "mariadb -N opennebula -e \"SELECT ExtractValue(body, '//TERM') "
                "FROM system_attributes WHERE name = 'RAFT_STATE'\"",
            )
            if term.strip() in ("", "0"):
                found.append(f"{address} does not store its term")
        if len(set(checksums.values())) != 1:
            found.append(f"checksums differ: {checksums}")
        if [*holders.values()] != [self.vips]:
            found.append(f"the virtual IPs are held by {holders}")
        nodes = [
            f"{self.name}-{one}{i}"
            for one in "ab"
            if one in (*kept, generation)
            for i in range(1, self.size + 1)
        ]
        if self.containers() != nodes:
            found.append(f"containers left: {self.containers()}")
        return found

    def read_checksums(self, address: str) -> str:
        """A line for each table that is the same on all servers."""
        return self.sh(
            address,
            "mariadb -N opennebula -e \"SELECT GROUP_CONCAT(table_name SEPARATOR ', ') INTO @t "
            "FROM information_schema.tables WHERE table_schema = 'opennebula' AND "
            "table_name NOT IN ('logdb', 'db_versioning', 'local_db_versioning', "
            # Each leader's monitord writes these for itself, and not through Raft.
            "'host_monitoring', 'vm_monitoring', "
            "'system_attributes'); EXECUTE IMMEDIATE CONCAT('CHECKSUM TABLE ', @t); "
            # Term and vote are each server's own.
            "SELECT name, MD5(body) FROM system_attributes WHERE name <> 'RAFT_STATE'\"",
        )

    def unapplied(self, address: str) -> int:
        """How many records of a server's log are not in its tables yet.

        One that was passed over never will be, and is not waited for.
        """
        last = "(SELECT MAX(log_index) FROM logdb WHERE applied = 1)"
        count = f"SELECT COUNT(*) FROM logdb WHERE applied = 0 AND log_index > {last}"  # noqa: S608 - a statement of the test's own
        return int(self.sh(address, f'mariadb -N opennebula -e "{count}"'))

    def lost(self, address: str, traffic: Traffic) -> dict[int, tuple[str, str | None]]:
        """Acknowledged writes that a server does not have: what was written, what it shows.

        A follower applies what was committed with a later heartbeat of the leader; that is waited
        for.
        """
        wait_until(f"{address} to have applied its log", lambda: not self.unapplied(address))
        asked = ("one.documentpool.info", -2, -1, -1, traffic.document_type)
        have = traffic.stored(ET.fromstring(self.call(self.endpoint(address), *asked)))
        return {i: (n, have.get(i)) for i, n in traffic.acknowledged.items() if have.get(i) != n}

    def require_none_lost(self, addresses: Iterable[str], traffic: Traffic) -> None:
        """Every acknowledged write is on each of these servers.

        :raises AssertionError: if one lacks some, with what its log says.
        """
        found = []
        for address in addresses:
            lost = self.lost(address, traffic)
            if lost:
                found.append(f"{len(lost)} are not on {address}: {lost}\n{self._log(address)}")
        assert not found, (
            f"{len(traffic.acknowledged)} writes were acknowledged, the last of them "
            f"{max(traffic.acknowledged)}; " + "\n".join(found)
        )

    def _log(self, address: str) -> str:
        """What a server's log of records looks like, for a human to judge."""
        return self.sh(
            address,
            'mariadb -t opennebula -e "SELECT MIN(log_index), MAX(log_index), SUM(applied = 0), '
            "MIN(IF(applied = 0, log_index, NULL)) FROM logdb; SELECT log_index, term, timestamp, "
            'applied FROM logdb ORDER BY log_index DESC LIMIT 12"; '
            "grep -E '\\[E\\]|RCM' /var/log/one/oned.log | tail -n 40",
        )


class Members:
    """The zone's endpoints, asked for at most once a second."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._asked = 0.0
        self._endpoints: tuple[str, ...] = ()

    def endpoints(self) -> tuple[str, ...]:
        """Endpoints of the members that run, as last seen."""
        if time.monotonic() - self._asked > 1.0:
            self._asked = time.monotonic()
            with contextlib.suppress(OSError, AssertionError, xmlrpc.client.Error):
                self._endpoints = tuple(sorted(self._lab.servers().values()))
        return self._endpoints
