"""A zone that somebody built by hand, years ago, as the vendor's documentation says it.

Three machines with their own names, and with what people change: a restricted attribute, a login by
LDAP, a hook with a line of its own, a second virtual IP, a service, a datastore on shared storage.
A fourth machine stands for a hypervisor: it has only sshd. Nothing here uses onebaton's code but to
have the machines' image.
"""

import contextlib
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial

from tests.e2e.containers import run_in
from tests.e2e.lab import LEADER, ROOT, Lab
from tests.e2e.podman_hosts import as_podman_host
from tests.e2e.running import wait_until
from tests.integration.frontend_lab import front_end_image
from tests.kvm.hosts import disable_hairpin

from onebaton.machines.platform.podman.images import Podman

#: The front-ends, with the last number of their addresses.
MACHINES = {"north": 8, "south": 9, "west": 10}
HYPERVISOR, HYPERVISOR_NUMBER = "quay", 50
#: Port of the operator's own service.
PORT = 8443
#: For ``image.scripts``: the lab has no name server that would answer.
NO_DNS = "#!/bin/sh\nsed -i 's/^hosts:.*/hosts: files/' /etc/nsswitch.conf\n"

SSH = """
mkdir -p -m 700 /root/.ssh
cat > /root/.ssh/authorized_keys
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
until systemctl restart ssh; do sleep 0.5; systemctl reset-failed ssh; done
printf '@NET@.%s\\n' '8 north' '9 south' '10 west' '50 quay' >> /etc/hosts
# podman has copied this machine's name server, which is not in the lab.
: > /etc/resolv.conf
"""
#: The key by which oneadmin logs in everywhere, as the vendor's packages make it.
ONEADMINS_KEY = """
install -d -m 700 -o oneadmin -g oneadmin /var/lib/one/.ssh
cd /var/lib/one/.ssh
ssh-keygen -q -t ed25519 -N '' -f id_ed25519
cp id_ed25519.pub authorized_keys
echo 'StrictHostKeyChecking accept-new' > config
chown oneadmin: *
"""

#: MariaDB, and the files that an operator edits, on each machine.
INSTALL = r"""
mariadb -e "CREATE DATABASE opennebula CHARACTER SET utf8mb4;
  CREATE USER oneadmin@localhost IDENTIFIED BY 'salt';
  GRANT ALL PRIVILEGES ON opennebula.* TO oneadmin@localhost"
cd /etc/one
perl -0pi -e 's/^DB = \[.*?\]/DB = [ BACKEND = "mysql", SERVER = "localhost", PORT = 0,
       USER = "oneadmin", PASSWD = "salt", DB_NAME = "opennebula" ]/ms;
  s/(AUTHN *= *")ssh,/$1ldap,ssh,/' oned.conf
cat >> oned.conf <<'CONF'

VM_RESTRICTED_ATTR = "HARBOUR_DUES"

RAFT_LEADER_HOOK = [
    COMMAND = "raft/vip.sh",
    ARGUMENTS = "leader eth0 @NET@.101/24 eth0 @NET@.100/24"
]
RAFT_FOLLOWER_HOOK = [
    COMMAND = "raft/vip.sh",
    ARGUMENTS = "follower eth0 @NET@.101/24 eth0 @NET@.100/24"
]
CONF
mkdir -p auth
# Only the connection is checked, so the hypervisor's sshd will do as LDAP server.
printf 'server 1:\n  :host: @NET@.50\n  :port: 22\n' > auth/ldap_auth.conf
chown -R root:oneadmin auth
echo '# The port office is told of each new leader.' >> /var/lib/one/remotes/hooks/raft/vip.sh
install -d -o oneadmin -g oneadmin /var/lib/one/datastores /mnt/storage/1
ln -s /mnt/storage/1 /var/lib/one/datastores/1
touch /mnt/storage/1/an-image
(umask 077; echo 'made up' > /etc/ssl/private/harbour.key)
cat > /etc/systemd/system/harbour.service <<'UNIT'
[Service]
ExecStartPre=test -s /etc/ssl/private/harbour.key
ExecStart=python3 -m http.server --directory /srv 8443
[Install]
WantedBy=multi-user.target
UNIT
systemctl enable -q --now harbour.service
"""


@dataclass(frozen=True)
class ForeignZone:
    """The machines, and what is seen on them past onebaton.

    :param delays: a script that writes the stand-in's delays.
    :param hosts_nodes: the front-ends have podman, and can run containers.
    """

    lab: Lab
    delays: str = r"printf 'START_DELAY_S=1\nSTOP_DELAY_S=1\n' > /etc/one/standin.conf"
    hosts_nodes: bool = False

    def container(self, machine: str) -> str:
        return f"{self.lab.name}-{machine}"

    def address(self, machine: str) -> str:
        return f"{self.lab.net}.{MACHINES.get(machine, HYPERVISOR_NUMBER)}"

    def endpoint(self, machine: str) -> str:
        return self.lab.endpoint(self.address(machine))

    def sh(self, machine: str, script: str, *, stdin: str | bytes = b"") -> str:
        """What a script prints on a machine."""
        done = run_in(self.container(machine), f"set -eu\n{script}", stdin=stdin, timeout_s=120)
        return done.stdout.strip()

    def as_oneadmin(self, machine: str, command: str) -> str:
        return self.sh(machine, f"runuser -u oneadmin -- env HOME=/var/lib/one {command}")

    def serve_as(self, machine: str, server_id: int) -> None:
        """Give a server its id, and start it."""
        self.sh(
            machine,
            f"sed -i -E 's/(SERVER_ID *= *)-?[0-9]+/\\1{server_id}/' /etc/one/oned.conf; "
            "systemctl restart opennebula; systemctl enable -q opennebula",
        )
        wait_until(f"{machine} to answer", lambda: self.lab.raft(self.address(machine)))

    def wait_level(self, machine: str) -> None:
        """Wait until it follows, with all that the first server has."""

        def level() -> bool:
            one, other = (self.lab.raft(self.address(name)) for name in ("north", machine))
            return bool(one and other) and one["LOG_INDEX"] == other["LOG_INDEX"]

        wait_until(f"{machine} to be level", level)


@contextlib.contextmanager
def built(zone: ForeignZone, version: str) -> Iterator[ForeignZone]:
    """Build the zone on its lab's network; its machines are gone when the block is left."""
    lab, podman = zone.lab, Podman(ROOT / ".cache" / "podman")
    image = front_end_image(podman, version, ("podman", "runc") if zone.hosts_nodes else ())
    network = f"onebaton-{lab.name}"
    # Left by a run that failed before onebaton knew it.
    podman.run(["network", "rm", "--force", network], timeout_s=30, check=False)
    podman.run(
        [
            *("network", "create", "--disable-dns", "--subnet", f"{lab.net}.0/24"),
            *("--gateway", f"{lab.net}.1", "--label", f"onebaton.cluster={lab.name}", network),
        ],
        timeout_s=30,
    )
    storage = lab.folder / "storage"
    storage.mkdir(exist_ok=True)
    storage.chmod(0o755)
    try:
        for machine in (*MACHINES, HYPERVISOR):
            address, is_host = zone.address(machine), zone.hosts_nodes and machine in MACHINES
            podman.run(
                [
                    *("run", "--detach", "--name", zone.container(machine), "--hostname", machine),
                    *("--systemd=always", "--network", network, "--ip", address),
                    *(as_podman_host(address) if is_host else ()),
                    *("--volume", f"{storage}:/mnt/storage"),
                    *("--cap-add", "AUDIT_CONTROL,NET_ADMIN,NET_RAW", image, "/sbin/init"),
                ],
                timeout_s=60,
            )
        if zone.hosts_nodes:
            disable_hairpin(network)
        _build(zone)
        yield zone
    finally:
        for machine in (*MACHINES, HYPERVISOR):
            words = ["rm", "--force", "--time", "0", "--volumes", zone.container(machine)]
            podman.run(words, timeout_s=60, check=False)


def _build(zone: ForeignZone) -> None:
    """The vendor's documentation, "Front-end High Availability", typed by hand."""
    key = (zone.lab.folder / "ssh_key.pub").read_text()
    for machine in (*MACHINES, HYPERVISOR):
        wait_until(f"{machine} to boot", partial(_is_up, zone, machine))
        script = SSH + (zone.delays + INSTALL if machine in MACHINES else ONEADMINS_KEY)
        zone.sh(machine, script.replace("@NET@", zone.lab.net), stdin=key)
    keys = zone.sh(HYPERVISOR, "tar -C /var/lib/one -cf - .ssh | base64")
    for machine in MACHINES:
        zone.sh(machine, "base64 -d | tar -C /var/lib/one -xpf -", stdin=keys)
    zone.sh("north", "cat > /var/lib/one/.one/one_auth", stdin=f"{zone.lab.session}\n")
    zone.serve_as("north", -1)
    zone.as_oneadmin("north", f"onezone rename 0 {zone.lab.name.capitalize()}")
    for number, machine in enumerate(MACHINES):
        endpoint = zone.endpoint(machine)
        zone.as_oneadmin("north", f"onezone server-add 0 --name {machine} --rpc {endpoint}")
        if machine != "north":
            _copy(zone, machine)
        zone.serve_as(machine, number)
        wait_until(
            "north to lead",
            lambda: (zone.lab.raft(zone.address("north")) or {}).get("STATE") == LEADER,
        )
        zone.wait_level(machine)
    # It was started before the third was there, and would not know it as a leader.
    zone.serve_as("south", 1)
    zone.wait_level("south")
    # The vendor's hook takes it 10 s after the other one.
    wait_until("the virtual IP", lambda: zone.lab.raft(f"{zone.lab.net}.100"))
    zone.lab.call(zone.lab.vip, "one.host.allocate", HYPERVISOR, "kvm", "kvm", 0)


def _is_up(zone: ForeignZone, machine: str) -> bool:
    return zone.sh(machine, "systemctl is-system-running || true") in ("running", "degraded")


def _copy(zone: ForeignZone, machine: str) -> None:
    """Database and secrets of the first server, by `onedb` and `tar`."""
    zone.as_oneadmin("north", "onedb backup --force /var/tmp/zone.sql")
    for path, what in (("/var/tmp/zone.sql", ""), ("/var/lib/one/.one", "")):
        pack = ["podman", "exec", zone.container("north"), "tar", "-C", "/", "-cf", "-", path[1:]]
        with subprocess.Popen(pack, stdout=subprocess.PIPE) as packed:
            subprocess.run(
                ["podman", "exec", "-i", zone.container(machine), "tar", "-C", "/", "-xpf", "-"],
                stdin=packed.stdout,
                check=True,
                timeout=120,
            )
        assert packed.returncode == 0, what
    zone.as_oneadmin(machine, "onedb restore --force /var/tmp/zone.sql")
