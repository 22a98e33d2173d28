"""Machines with systemd, sshd, MariaDB and the package opennebula, as containers."""

import contextlib
import hashlib
import os
import re
import subprocess
import time
import xmlrpc.client
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import Path

from tests.e2e.containers import run_in
from tests.e2e.lab import ROOT, one_at_a_time, standin_repository
from tests.e2e.running import PATIENCE_S
from tests.e2e.traffic import DeadlineTransport
from tests.fakes.cluster_config import cluster_config
from tests.fakes.reporter import ListReporter

from onebaton.context.local import SystemClock
from onebaton.core.config.schema import SshConfig
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import Server, Vip
from onebaton.machines.frontends import SshFrontEnds
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.seeding.seed_pipes import SeedByPipes
from onebaton.machines.platform.podman.images import Podman, PodmanBuild

CACHE = ROOT / ".cache"
IMAGE = "localhost/onebaton-test-front-end"
VERSION = "6.10.0"
PASSWORD = "open'ne$bula"
#: The stand-in's delays, shortened; the real one does not read this file.
DELAYS = "START_DELAY_S=1\nSTOP_DELAY_S=1\nWARMUP_S=1\n"
INSTALL = """
set -eu
export DEBIAN_FRONTEND=noninteractive
printf '#!/bin/sh\\nexit 101\\n' > /usr/sbin/policy-rc.d; chmod 0755 /usr/sbin/policy-rc.d
echo 'deb [trusted=yes] file:/srv/packages ./' > /etc/apt/sources.list.d/test.list
printf 'Package: opennebula*\\nPin: version @VERSION@*\\nPin-Priority: 1001\\n' \
  > /etc/apt/preferences.d/test.pref
apt-get update -q
apt-get install -q -y 'opennebula=@VERSION@*' @PACKAGES@
if apt-cache madison opennebula-migration | grep -qF ' @VERSION@'; then
  apt-get install -q -y opennebula-migration
fi
rm -rf /usr/sbin/policy-rc.d /var/lib/apt/lists/* /srv/packages
systemctl disable opennebula.service 2>/dev/null || true
"""


@dataclass
class Lab:
    """The machines, and the adapter that reaches them."""

    podman: Podman
    network: str
    folder: Path
    hosts: list[SshTarget]
    vip: Vip
    reporter: ListReporter
    ssh: Ssh
    frontends: SshFrontEnds

    def sh(self, host: SshTarget, script: str, *, check: bool = True) -> str:
        """What a script prints on a machine, past ssh."""
        return run_in(host.name, script, timeout_s=60, check=check).stdout.strip()

    def install(self, host: SshTarget, *packages: str) -> None:
        script = f"""sed -i /srv.packages/d /etc/apt/sources.list.d/test.list; apt-get update -q &&
            DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends \
            -o Dpkg::Options::=--force-unsafe-io {" ".join(packages)}"""
        run_in(host.name, script, timeout_s=600)

    def put(self, host: SshTarget, path: str, text: str, mode: str = "644") -> None:
        run_in(host.name, f"install -D -m {mode} /dev/stdin {path}", stdin=text, timeout_s=60)

    def call(
        self, host: SshTarget, method: str, *args: object, timeout_s: float = 10
    ) -> list[object]:
        """Ask a machine's oned as its oneadmin."""
        proxy = xmlrpc.client.ServerProxy(endpoint(host), transport=DeadlineTransport(timeout_s))
        answer = getattr(proxy, method)(f"oneadmin:{PASSWORD}", *args)
        assert isinstance(answer, list)
        return answer

    def raft(self, host: SshTarget) -> dict[str, int]:
        """What a machine's oned says of its part in Raft."""
        text = str(self.call(host, "one.zone.raftstatus")[1])
        return {name: int(value) for name, value in re.findall(r"<(\w+)>(-?\d+)</", text)}

    def write(self, host: SshTarget, name: str) -> int:
        """Allocate a document.

        :returns: its id.
        """
        document = f"<DOCUMENT><NAME>{name}</NAME><X>ä \\ ' \" %</X></DOCUMENT>"
        answer = self.call(host, "one.document.allocate", document, 200)
        assert answer[0], answer
        return int(str(answer[1]))

    def as_user(self, user: str, host_key: Callable[[str], str] = str) -> Ssh:
        """Another way in, as this user.

        :param host_key: tells the host keys of machines that onebaton made.
        """
        config = SshConfig(user=user, key=self.folder / "key")
        return Ssh(config, known_hosts=self.folder / "known_hosts", host_key=host_key)


def endpoint(host: SshTarget) -> str:
    """A machine's XML-RPC address."""
    return f"http://{host.address}:2633/RPC2"


def wait_for(look: Callable[[], bool], what: str) -> None:
    """Look until it is so; what cannot be reached yet is not so."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        with contextlib.suppress(OSError, xmlrpc.client.Error):
            if look():
                return
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.2)


@contextmanager
def front_ends(
    folder: Path, count: int, *, versions: Sequence[str] = (), subnet: str | None = None
) -> Iterator[Lab]:
    """So many machines with nothing configured; gone when the block is left.

    :param versions: OpenNebula's, of the first machines; all others have ``VERSION``.
    :param subnet: the first three numbers of their network, e.g. ``10.214.7``.
    """
    podman = Podman(CACHE / "podman")
    desired = [*versions, *[VERSION] * (count - len(versions))]
    images = {version: front_end_image(podman, version) for version in desired}
    name = f"onebaton-fe{os.getpid()}"
    subnet = subnet or f"10.214.{os.getpid() % 250}"
    subprocess.run(
        ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key"], check=True
    )
    key = (folder / "key.pub").read_text()
    hosts: list[SshTarget] = []
    reporter = ListReporter()
    # None of these machines counts as made by onebaton: no host key is asked for.
    ssh = Ssh(SshConfig(key=folder / "key"), known_hosts=folder / "known_hosts", host_key=str)
    vip = Vip(f"{subnet}.100", 24, "eth0")
    try:
        podman.run(["network", "create", "--subnet", f"{subnet}.0/24", name], timeout_s=30)
        for number, version in enumerate(desired, start=1):
            host = SshTarget(f"{name}-n{number}", f"{subnet}.{10 + number}", "")
            podman.run(
                [
                    *("run", "--detach", "--name", host.name, "--hostname", f"n{number}"),
                    *("--systemd=always", "--network", name, "--ip", host.address),
                    # Restarted, it keeps its hardware address, as a real machine does.
                    *("--mac-address", f"02:00:{IPv4Address(host.address).packed.hex(':')}"),
                    *("--cap-add", "AUDIT_CONTROL,NET_ADMIN,NET_RAW,SYS_ADMIN"),
                    *(images[version], "/sbin/init"),
                ],
                timeout_s=60,
            )
            hosts.append(host)
            podman.run(
                [
                    *("exec", "--interactive", host.name, "sh", "-c"),
                    "mkdir -p -m 700 /root/.ssh; cat > /root/.ssh/authorized_keys; "
                    "ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key; "
                    f"printf '{DELAYS}' > /etc/one/standin.conf; "
                    # systemd may not listen yet.
                    "for i in $(seq 50); do systemctl restart ssh && exit; sleep 0.2; done; exit 1",
                ],
                stdin=key,
                timeout_s=60,
            )
        frontends = SshFrontEnds(
            ssh,
            cluster_config(vip=vip.cidr),
            password=None,
            seeding=SeedByPipes(ssh, reporter),
            reporter=reporter,
            clock=SystemClock(),
        )
        for host in hosts:
            frontends.wait_ready(host, timeout_s=120)
        yield Lab(podman, name, folder, hosts, vip, reporter, ssh, frontends)
    finally:
        ssh.close()
        for host in hosts:
            podman.run(
                ["rm", "--force", "--time", "0", "--volumes", host.name], timeout_s=60, check=False
            )
        podman.run(["network", "rm", "--force", name], timeout_s=60, check=False)


def found_zone(lab: Lab, host: SshTarget) -> None:
    """Make a machine the leader of a zone of its own."""
    lab.frontends.database.create_database(host)
    lab.frontends.secrets.set_password(host, "oneadmin", Secret(PASSWORD))
    lab.frontends.configuration.configure(host, server_id=-1, election_timeout_ms=1000)
    lab.frontends.service.start(host, timeout_s=60)
    wait_for(lambda: bool(lab.call(host, "one.zone.raftstatus")[0]), "the solo server")
    server = f'SERVER=[NAME="{host.name}",ENDPOINT="{endpoint(host)}"]'
    assert lab.call(host, "one.zone.addserver", 0, server)[0]
    lab.frontends.service.stop(host, mask=False, timeout_s=60)
    lab.frontends.configuration.configure(
        host, server_id=0, election_timeout_ms=1000, servers=[Server(0, host.name, endpoint(host))]
    )
    lab.frontends.service.start(host, timeout_s=60)
    wait_for(lambda: lab.raft(host)["STATE"] == 3, "the server to lead")


@one_at_a_time("front-end-image")
def front_end_image(podman: Podman, version: str, packages: Sequence[str] = ()) -> str:
    """An image with the packages of a version, made once for each state of them.

    :param packages: further packages of Debian.
    """
    name = "-".join([IMAGE if version == VERSION else f"{IMAGE}-{version}", *packages])
    install = INSTALL.replace("@VERSION@", version).replace("@PACKAGES@", " ".join(packages))
    build = PodmanBuild("mmdebstrap:bookworm", podman, CACHE, ListReporter())
    build.prepare()
    base = build.reference
    repository = standin_repository()
    content = [base, install, (repository / "Packages").read_text()]
    image = f"{name}:{hashlib.sha256(repr(content).encode()).hexdigest()[:12]}"
    if podman.run(["image", "exists", image], timeout_s=30, check=False).status == 0:
        return image
    older = podman.run(["images", "--quiet", name], timeout_s=30).stdout.split()
    maker = f"onebaton-fe-image{os.getpid()}"
    podman.run(["run", "--detach", "--name", maker, base, "sleep", "infinity"], timeout_s=60)
    try:
        podman.run(["cp", f"{repository}/.", f"{maker}:/srv/packages"], timeout_s=120)
        conf = "packer/files/etc/mysql/mariadb.conf.d/90-onebaton.cnf"
        podman.run(["cp", str(ROOT / conf), f"{maker}:/etc/mysql/mariadb.conf.d/"], timeout_s=60)
        podman.run(["exec", maker, "sh", "-c", install], timeout_s=600, what="installing packages")
        podman.run(["commit", "--quiet", maker, image], timeout_s=300)
    finally:
        podman.run(["rm", "--force", "--time", "0", maker], timeout_s=60, check=False)
    for old in older:
        podman.run(["rmi", old], timeout_s=60, check=False)
    return image


def found_and_seed(lab: Lab, first: SshTarget, others: list[SshTarget]) -> None:
    """The first machine leads a zone, and the others have its secrets and its database."""
    for host in (first, *others):
        lab.frontends.wait_ready(host, timeout_s=60)
    found_zone(lab, first)
    lab.frontends.secrets.copy_secrets(first, others)
    lab.frontends.database.seed(first, others, timeout_s=60)
