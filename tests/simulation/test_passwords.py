"""A password change can be killed anywhere: each server always accepts every server's login."""

import itertools
from dataclasses import dataclass, field, replace

import pytest
from tests.fakes.danger import DiedError
from tests.fakes.desired import desired
from tests.fakes.simulated.cluster import PASSWORD
from tests.fakes.simulated.commands import Commands, commands, simulate
from tests.fakes.simulated.cutover import NEXT
from tests.fakes.simulated.tool import running_zone
from tests.simulation.test_plans import rehearse

from onebaton.core.model.secret import Secret
from onebaton.maintenance.passwords.model import Account, Login, digest_of

OLD, NEW = Secret(PASSWORD), Secret("the-new-password")
HOSTS = {f"z-a{number}": f"10.0.0.{10 + number}" for number in (1, 2, 3)}


@dataclass
class FakeLogins:
    """A follower applies a write only after it has been asked twice."""

    kill_after: int = -1
    files: dict[str, Secret] = field(default_factory=lambda: dict.fromkeys(HOSTS, OLD))
    service_files: dict[str, Secret] = field(default_factory=lambda: dict.fromkeys(HOSTS, OLD))
    stored: Account = field(default_factory=lambda: Account("oneadmin", "core", digest_of(OLD)))
    service_digest: str = digest_of(OLD)
    changing: list[str] = field(default_factory=list)
    lagging: list[Account] = field(default_factory=list)

    def _change(self, **changes: object) -> None:
        if changes:
            self.lagging, self.stored = [self.stored] * 2, replace(self.stored, **changes)
        for account in (self.stored, *self.lagging):
            assert all(_accepts(account, login) for login in self.files.values())
        self.kill_after -= 1
        if self.kill_after == 0:
            raise DiedError

    def _read(self, endpoint: str) -> Account:
        return self.lagging.pop() if self.lagging and HOSTS["z-a3"] in endpoint else self.stored

    def read_login(self, host):
        return Login("oneadmin", self.files.get(host.name, OLD), host.name == "z-a1")

    def write_login(self, host, _name, password, **_):
        self.files[host.name] = password
        self._change()

    def write_service_logins(self, host, _name, password, *, is_leader):
        self.service_files[host.name] = password
        self.service_digest = digest_of(password) if is_leader else self.service_digest
        assert digest_of(self.service_files["z-a1"]) == self.service_digest
        self._change()

    def read_account(self, endpoint, user_id):
        service = Account("serveradmin", "server_cipher", self.service_digest)
        return service if user_id else self._read(endpoint)

    def accepts(self, endpoint, password):
        return _accepts(self._read(endpoint), password)

    def add_token(self, _endpoint, _name, token):
        assert self.stored.token is None
        self._change(token=token)

    def set_password_keeping_tokens(self, _endpoint, former, password):
        assert former == self.stored.digest
        self._change(digest=digest_of(password))

    def set_password(self, _endpoint, password):
        self._change(digest=digest_of(password), token=None)
        self.lagging.clear()

    def list_changing_services(self, _endpoint):
        return self.changing


def _accepts(account: Account, login: Secret) -> bool:
    return login == account.token or digest_of(login) == account.digest


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys) -> Commands:
    made = commands(tmp_path, running_zone(desired(3)), monkeypatch, capsys)
    choose(made, NEW.reveal())
    return made


@pytest.fixture
def use(zone, monkeypatch):
    def wire(logins: FakeLogins) -> FakeLogins:
        simulate(monkeypatch, zone.cluster, {"store": zone.store, "logins": logins})
        return logins

    return wire


def choose(zone: Commands, password: str) -> None:
    (zone.folder / "secrets/oneadmin").write_text(f"{password}\n")


@pytest.mark.parametrize("last", [NEW, OLD, Secret("a-third-one")], ids=["same", "back", "other"])
def test_oneadmin_is_killed_after_each_write(zone: Commands, use, last: Secret):
    for kill_after in itertools.count(1):
        logins = use(FakeLogins(kill_after))
        choose(zone, NEW.reveal())
        try:
            assert zone.run("password", "oneadmin", "--yes") == 0, zone.err
        except DiedError:
            choose(zone, last.reveal())
            assert zone.run("password", "oneadmin", "--yes") == 0, zone.err
        else:
            break
        assert ({*logins.files.values()}, logins.stored.token) == ({last}, None)
        assert logins.stored.digest == digest_of(last)
    assert kill_after == 10
    assert zone.run("password", "oneadmin", "--yes") == 0
    assert "has this password already" in zone.out
    kept = b"".join(zone.store.read(key) for key in zone.store.keys(""))
    assert NEW.reveal().encode() not in kept
    assert b"onebaton-password-change" not in kept


@pytest.mark.parametrize("kill_after", [1, 2, 3])
def test_serveradmin_is_killed_after_each_server(zone: Commands, use, kill_after: int):
    logins = use(FakeLogins(kill_after))
    zone.killed("password", "serveradmin", "--yes")
    assert zone.run("password", "serveradmin", "--yes") == 0, zone.err
    assert {*map(digest_of, logins.service_files.values())} == {logins.service_digest}
    assert logins.service_digest != digest_of(OLD)


def test_oneflow_is_not_restarted_while_it_works(zone: Commands, use):
    logins = use(FakeLogins(changing=["service 4 (shop)"]))
    assert zone.run("password", "serveradmin", "--yes") != 0
    assert "service 4 (shop)" in zone.err
    assert {*logins.service_files.values()} == {OLD}
    assert zone.run("password", "serveradmin", "--yes", "--interrupt-operations") == 0, zone.err


@pytest.mark.parametrize("password", ["two words", "a\x07bell", "ü", "a" * 257])
def test_an_invalid_password_changes_nothing(zone: Commands, use, password: str):
    logins = use(FakeLogins())
    choose(zone, password)
    assert zone.run("password", "oneadmin", "--yes") == 78
    assert (password in zone.err, logins) == (False, FakeLogins())


@pytest.mark.parametrize("user", ["oneadmin", "serveradmin"])
def test_no_server_may_miss_the_change(zone: Commands, use, user: str):
    logins = use(FakeLogins())
    assert zone.run("park", "z-a3", "--yes") == 0, zone.err
    zone.refused("password", user, "--yes", naming="z-a3 is not healthy")
    assert zone.run("unpark", "z-a3", "--yes") == 0, zone.err
    zone.add_image(NEXT)
    zone.edit("version: 6.10.5", "version: 7.4.0")
    zone.edit("rollout:\n", "accept_loss: {7.4.0: [document_pool]}\nrollout:\n")
    rehearse(zone)
    assert zone.run("rollout", "--until", "provisioned") == 0, zone.err
    zone.refused("password", user, "--yes", naming="another change is unfinished")
    assert zone.run("rollout") == 0, zone.err
    zone.refused("password", user, "--yes", naming="onebaton finalize")
    assert logins == FakeLogins()


def test_another_user_in_the_configuration_is_named_before_any_login(zone: Commands, use):
    logins = use(FakeLogins())
    zone.edit("credentials:", "credentials:\n    user: ada")
    zone.refused("password", "oneadmin", "--yes", naming="zone.credentials is not that of oneadmin")
    assert logins == FakeLogins()
