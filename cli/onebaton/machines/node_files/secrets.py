"""oneadmin's secrets: copied from node to node through memory, never onto a local disk."""

import re
from collections.abc import Sequence
from functools import partial

from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_all
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.machines.node.access.archives import read_archive
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.adapter import NodeAdapter

SECRETS_TIMEOUT_S = 60.0
_DATABASE_PASSWORD = re.compile(r'PASSWD\s*=\s*(?:"((?:\\"|[^"])*)"|([^\s,\]]+))', re.IGNORECASE)


def write_auth(ssh: Ssh, host: SshTarget, user: str, password: Secret) -> None:
    """Write ``one_auth`` for a new zone's first start, and give oneadmin an ssh key."""
    if "\n" in password.reveal() or not password.reveal():
        raise RefusedError(
            "the password of a new zone's oneadmin is empty or has several lines",
            resolution="Give zone.credentials.password another source or value.",
        )
    script = shell.script("machines/node_files/write_auth.sh")
    stdin = f"{user}:{password.reveal()}\n"
    ssh.run(host, script, stdin=stdin, timeout_s=SECRETS_TIMEOUT_S, what="writing one_auth")


def read_passwords(ssh: Ssh, host: SshTarget) -> list[Secret]:
    """Read a server's logins, its encryption keys and its database's password."""
    script = shell.script("machines/node_files/read_passwords.sh")
    output = read_archive(ssh, host, script, f"reading the passwords of {host.name}")
    return parse_passwords(output.decode(errors="replace"))


def parse_passwords(output: str) -> list[Secret]:
    """Parse the output of ``read_passwords.sh``. A login counts with and without its user."""
    values = []
    for line in output.splitlines():
        kind, _, text = line.strip().partition("\t")
        if kind == "login":
            values += [text, text.partition(":")[2]]
        elif kind == "setting":
            for quoted, bare in _DATABASE_PASSWORD.findall(text):
                values.append(bare or quoted.replace('\\"', '"'))
    return [Secret(value) for value in values if value]


class NodeSecrets(NodeAdapter):
    def read_secrets(self, host: SshTarget) -> bytes:
        script = shell.script("machines/node_files/pack_secrets.sh")
        return read_archive(self.ssh, host, script, f"reading the secrets of {host.name}")

    def write_secrets(self, packed: bytes, target: SshTarget) -> str | None:
        """Unpack an archive of secrets; returns their digest."""
        names, what = ",".join([target.address, *self._vips.split()]), "installing secrets"
        script = shell.script("machines/node_files/unpack_secrets.sh", names=names)
        done = self.ssh.run(target, script, stdin=packed, timeout_s=SECRETS_TIMEOUT_S, what=what)
        return done.stdout.strip() or None

    def secret_digest(self, host: SshTarget) -> str | None:
        script = f"{shell.script('machines/node/inspection/secret_digest.sh')}\nsecret_digest"
        return self._run(host, script, "reading a digest").strip() or None

    def copy_secrets(self, source: SshTarget, targets: Sequence[SshTarget]) -> None:
        packed, digest = self.read_secrets(source), self.secret_digest(source)
        for target, written in on_all(targets, partial(self.write_secrets, packed)).items():
            if written != digest:
                raise StepFailedError(
                    f"the secrets of {target.name} are not those of {source.name} after copying",
                    details=["SHA-256 over /var/lib/one/.one differs"],
                    resolution="Run the same command again. If it fails again, find out what "
                    "writes to that directory.",
                )

    def set_password(self, host: SshTarget, user: str, password: Secret) -> None:
        write_auth(self.ssh, host, user, password)
