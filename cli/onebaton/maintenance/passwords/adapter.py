"""Reads and changes the logins of a zone's servers. Passwords pass only through memory."""

import re
from collections.abc import Callable
from dataclasses import dataclass

from onebaton.core import shell
from onebaton.core.errors import RefusedError, ZoneRefusal
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.machines.node.access.archives import read_archive
from onebaton.machines.node.adapter import NodeAdapter
from onebaton.machines.oned.api import AUTHENTICATION, OneZone
from onebaton.machines.oned.pools import SERVICE_TYPE
from onebaton.maintenance.passwords.model import TOKEN_PREFIX, Account, Login, digest_of
from onebaton.upgrade.operations.objects import parse_service
from onebaton.upgrade.operations.service_rules import is_stable

#: How long the hooks that are running get to end, before their manager is restarted.
HOOKS_S = 120
SCRIPT_TIMEOUT_S = HOOKS_S + 180.0


@dataclass(frozen=True)
class Logins(NodeAdapter):
    """:param open_api: logs in with this password, or by default as the run does."""

    open_api: Callable[[Secret | None], OneZone]

    def read_login(self, host: SshTarget) -> Login:
        script = self._script("maintenance/passwords/read_login.sh")
        output = read_archive(self.ssh, host, script, f"reading one_auth on {host.name}")
        vips, _, login = output.decode().partition("\n")
        user, _, password = login.partition("\n")[0].partition(":")
        return Login(user, Secret(password), bool(vips))

    def write_login(self, host: SshTarget, name: str, password: Secret, *, is_final: bool) -> None:
        hooks_s = HOOKS_S if is_final else ""
        script = shell.script("maintenance/passwords/write_login.sh", hooks_s=hooks_s)
        self._send(host, script, f"{name}:{password.reveal()}\n", "writing one_auth")

    def write_service_logins(
        self, host: SshTarget, name: str, password: Secret, *, is_leader: bool
    ) -> None:
        script = shell.script(
            "maintenance/passwords/write_services.sh", user=name, is_leader=int(is_leader)
        )
        self._send(host, script, f"{password.reveal()}\n", "changing the services' password")

    def _send(self, host: SshTarget, script: str, stdin: str, what: str) -> None:
        self.ssh.run(host, script, stdin=stdin, timeout_s=SCRIPT_TIMEOUT_S, what=what)

    def read_account(self, endpoint: str, user_id: int) -> Account:
        user = self.open_api(None).read_xml(endpoint, "user.info", user_id, False)
        tokens = (token.text or "" for token in user.iterfind("LOGIN_TOKEN/TOKEN"))
        own = min((token for token in tokens if token.startswith(TOKEN_PREFIX)), default="")
        name, driver, digest = (user.findtext(n, "") for n in ("NAME", "AUTH_DRIVER", "PASSWORD"))
        return Account(name, driver, digest, Secret(own) if own else None)

    def accepts(self, endpoint: str, password: Secret) -> bool:
        try:
            self.open_api(password).raft_status(endpoint)
        except ZoneRefusal as refusal:
            if refusal.code != AUTHENTICATION:
                raise
            return False
        return True

    def add_token(self, endpoint: str, name: str, token: Secret) -> None:
        # It never expires, because the zone may depend on it until a killed run is resumed.
        self.open_api(None).request(endpoint, "user.login", name, token.reveal(), -1, -1)

    def set_password_keeping_tokens(self, endpoint: str, former: str, password: Secret) -> None:
        """``one.user.passwd`` would delete the tokens in the same write."""
        if not re.fullmatch("[0-9a-f]{64}", former):
            raise RefusedError(
                "oneadmin's stored password is no SHA-256",
                resolution="Log in with the former password once: oned then converts it.",
            )
        body = f"REPLACE(body, '{former}', '{digest_of(password)}')"
        statement = f"UPDATE user_pool SET body = {body} WHERE oid = 0"  # noqa: S608 - hexadecimal
        api = self.open_api(None)
        api.request(endpoint, "system.sql", statement, False)
        # A call that has read the user before would write the former password back. This one
        # changes nothing, but waits for the same lock.
        api.request(endpoint, "user.update", 0, "", 1)

    def set_password(self, endpoint: str, password: Secret) -> None:
        self.open_api(None).request(endpoint, "user.passwd", 0, password.reveal())

    def list_changing_services(self, endpoint: str) -> list[str]:
        """Those of OneFlow's services that it is working on."""
        listing = ("documentpool.info", -2, -1, -1, SERVICE_TYPE)
        parsed = filter(None, map(parse_service, self.open_api(None).read_xml(endpoint, *listing)))
        return [
            str(service)
            for service, _ in parsed
            if not (is_stable(service) or service.state == "DONE")
        ]
