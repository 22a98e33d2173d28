"""``assess`` and ``adopt`` with the logins, keys and base images that people have."""

import base64
import os
from functools import partial
from http.server import SimpleHTTPRequestHandler
from pathlib import Path
from types import SimpleNamespace

import pytest
from tests.e2e.mirror import serve_mirror
from tests.fakes.reporter import ListReporter
from tests.unit.adoption.test_draft import coded, found, printed, written
from tests.unit.adoption.test_image import machine

from onebaton.context.context import Context
from onebaton.core import process, shell
from onebaton.core.config.load import load
from onebaton.core.errors import OnebatonError, UnavailableError
from onebaton.core.model.secret import Secret
from onebaton.core.options import Options
from onebaton.main import main
from onebaton.upgrade.adoption.adopt import copy_key
from onebaton.upgrade.adoption.assessed import Release, write_settings
from onebaton.upgrade.adoption.draft import describe
from onebaton.upgrade.adoption.foreign import parse
from onebaton.upgrade.adoption.image import find_target, read_login
from onebaton.usecases import support
from onebaton.usecases.shared.target import own_secrets

PASSWORD = "t0k/en@1"
KEY = "-----BEGIN PGP PUBLIC KEY BLOCK-----\n\nmQINBF\n-----END PGP PUBLIC KEY BLOCK-----\n"
LOGIN = Path("login")
#: Answers every request for a file of the front-end.
SSH = SimpleNamespace(run=lambda *_words, **_options: SimpleNamespace(stdout=coded(KEY)))


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    LOGIN.write_text(f"customer:{PASSWORD}\r\n", "utf-8-sig")
    Path("wrong").write_text(f"other:{PASSWORD}")
    Path("pw").write_text("oneadmin:hunter2\n", "utf-8-sig")
    Path("own.asc").write_text(KEY)
    for name in ("key", "key.pub"):
        Path(name).touch()


@pytest.fixture(autouse=True)
def servers(monkeypatch):
    """The vendor's two servers. ``logins`` has the ports that have received a login."""
    logins = set()

    class Handler(SimpleHTTPRequestHandler):
        def log_message(self, *_) -> None:
            pass

        def do_GET(self) -> None:
            port, given = self.server.server_port, self.headers["Authorization"]
            if given:
                logins.add(port)
            valid = f"Basic {coded(f'customer:{PASSWORD}')}"
            if enterprise.url.endswith(f":{port}") and given != valid:
                self.send_error(401)
            else:
                super().do_GET()

    monkeypatch.setattr("tests.e2e.mirror._Quiet", Handler)
    with serve_mirror() as community, serve_mirror() as enterprise:
        for system in ("Debian/12", "Debian/13"):
            community.announce(f"repo/7.4/{system}", "7.4.0")
            enterprise.announce(f"repo/7.4/{system}", "7.4.2")
        monkeypatch.setattr("onebaton.core.config.starter.VENDOR", f"{community.url}/repo")
        yield SimpleNamespace(
            community=f"{community.url}/repo", enterprise=f"{enterprise.url}/repo", logins=logins
        )


def on_debian(root: str, **changes: str) -> str:
    keys = "/etc/apt/keyrings/opennebula.gpg"
    return machine("6.10.0", 12, f"{root}/6.10/Debian/12", keys=keys, **changes)


def on_almalinux(root: str, *lines: str, rpm_keys: str = KEY) -> str:
    source = "\n".join(["[one]", f"baseurl={root}/6.10/AlmaLinux/$releasever/$basearch", *lines])
    return printed(system="almalinux 9.4 ", sources=coded(source), rpm_keys=coded(rpm_keys))


def with_login(root: str) -> str:
    return root.replace("//", "//LOGIN@")


def assess(front_end: str, version: str = "7.4", **options):
    zone = found(Path.cwd(), front_end)
    return load(write_settings(zone.access, Release(version, **options), zone, SSH)).image


def adopt(front_end: str, version: str | None, login: Path | None = None):
    zone = found(Path.cwd(), front_end)
    target = find_target(zone.machine, version, read_login(login))
    return describe(zone, "podman", Path.cwd(), target)


def refusal(call, *arguments, **options) -> str:
    with pytest.raises(OnebatonError) as raised:
        call(*arguments, **options)
    text = f"{raised.value.summary} {raised.value.resolution}"
    assert [word for word in ("cluster.yaml", "image.", ".onebaton", "t0k") if word in text] == []
    return text


def test_every_reader_of_the_password_takes_a_copy_of_one_auth(servers):
    zone = found(Path.cwd(), on_debian(servers.community))
    path = write_settings(zone.access, Release("7.4"), zone, SSH)
    with Context(Options(path), ListReporter(), print) as context:
        assert context.password == Secret("hunter2")
        assert context.session() == Secret("oneadmin:hunter2")
        assert Secret("hunter2") in own_secrets._read_configured(context)
        assert Secret("hunter2") in support._read_secrets(context)


def test_adopt_sends_a_copy_of_one_auth_as_it_is_and_ignores_the_login_in_git(monkeypatch):
    sessions = []

    def connect(session):
        sessions.append(session)
        raise UnavailableError("no connection")

    monkeypatch.setattr("onebaton.upgrade.adoption.adopt.OneZone", connect)
    options = ["--password-file", "pw", "--ssh-key", "key", "--repository-login", str(LOGIN)]
    assert main(["adopt", "127.0.0.1", *options]) == UnavailableError.status
    assert sessions == [Secret("oneadmin:hunter2")]
    assert "/login" in Path(".gitignore").read_text().splitlines()


ENTERPRISE = {
    "login in the URL": lambda root: on_debian(with_login(root)),
    "auth.conf": lambda root: on_debian(root, logins=root.removeprefix("http://")),
    "almalinux": lambda root: on_almalinux(with_login(root)),
    "dnf's username": lambda root: on_almalinux(root, "username=LOGIN"),
}


@pytest.mark.parametrize("front_end", [*ENTERPRISE.values(), on_debian], ids=[*ENTERPRISE, "other"])
def test_the_enterprise_login_resolves_a_series(servers, front_end):
    seen, expected = front_end(servers.enterprise), f"{servers.enterprise}/7.4"
    draft = adopt(seen, "7.4", LOGIN.absolute())
    assert (draft.missing, draft.losses) == ([], [])
    assert "login: {file: login}" in draft.text
    for image in (assess(seen, login_file=LOGIN), written(Path.cwd(), draft)[1].image):
        assert (image.version, image.repository.login.file) == ("7.4.2", LOGIN.absolute())
        assert image.repository.url.startswith(expected)
    assert len(servers.logins) == 1
    assert [path for path in Path().rglob("*.yaml") if "t0k" in path.read_text()] == []


def test_the_enterprise_login_resolves_a_series_in_a_named_repository(servers):
    url = f"{servers.enterprise}/7.4/Debian/13"
    image = assess(on_debian(servers.community), repository=url, login_file=LOGIN)
    assert (image.version, image.repository.url) == ("7.4.2", url)


def test_the_search_sends_no_login_to_a_server_that_needs_none(servers):
    assert adopt(on_debian(servers.community), "7.4", LOGIN).version == "7.4.0"
    assert servers.logins == set()


def test_adopt_names_the_login_without_a_version_too(servers):
    draft = adopt(on_debian(with_login(servers.enterprise)), None, LOGIN.absolute())
    assert "login: {file: login}" in draft.text


@pytest.mark.parametrize("login", [None, Path("wrong"), Path("own.asc"), Path("missing")])
def test_a_missing_or_wrong_login_is_named_by_its_option(servers, login):
    url = f"{servers.enterprise}/7.4/Debian/13"
    for seen in (on_debian(with_login(servers.enterprise)), on_debian(servers.enterprise)):
        assert "--repository-login" in refusal(adopt, seen, "7.4", login)
        assert "--repository-login" in refusal(assess, seen, login_file=login)
        assert "--repository-login" in refusal(assess, seen, repository=url, login_file=login)


@pytest.mark.parametrize(
    ("options", "advised"),
    [
        ({"version": "7.2"}, "--version"),
        ({"version": "7.4.9"}, "--repository-login"),
        ({"repository": "nowhere"}, "--repository"),
        ({"repository": "http://127.0.0.1:1/one"}, "--repository"),
        ({"version": "7.4.0", "repository": ".", "login_file": LOGIN}, "--repository-login"),
        ({"key_file": Path("missing")}, "--repository-key"),
        ({"key_file": LOGIN}, "--repository-key"),
        ({"version": "6.10.0", "base": "debian:13"}, "--base"),
        ({"repository": "http://127.0.0.1:1/7.4/Debian/13", "base": "debian:12"}, "--base"),
    ],
)
def test_errors_of_assess_name_its_options(servers, options, advised):
    assert advised in refusal(assess, on_debian(servers.community), **options)


@pytest.mark.parametrize(
    ("line", "rpm_keys"),
    [("gpgkey=http://127.0.0.1:1/repo2.key", KEY), ("gpgkey = file:///etc/pki/one.key", "")],
)
def test_almalinux_gives_the_key_that_it_trusts(servers, line, rpm_keys):
    seen = on_almalinux(servers.community, line, rpm_keys=rpm_keys)
    for options in ({}, {"repository": f"{servers.community}/7.4/Debian/13"}):
        (key := assess(seen, **options).repository.key).rename("copied")
        assert (key.name, Path("copied").read_text()) == ("opennebula.asc", KEY)
    draft = adopt(seen, "7.4")
    copy_key(draft, SSH, None, Path(), force=False)
    assert (draft.missing, Path("opennebula.asc").read_text()) == ([], KEY)


def test_a_key_is_not_downloaded_and_that_of_a_mirror_is_not_taken_for_the_vendors(servers):
    for seen in (
        on_almalinux(servers.community, f"gpgkey={servers.community}/repo2.key", rpm_keys=""),
        on_almalinux("http://127.0.0.1:1/one", "gpgkey=file:///etc/pki/mirror.key", rpm_keys=""),
    ):
        assert "--repository-key" in refusal(assess, seen)
        assert assess(seen, key_file=Path("own.asc")).repository.key == Path("own.asc").absolute()


RPM = f"""#!/bin/sh
case "$*" in
  *SUMMARY*) echo 'gpg-pubkey-b86b3716-61e69f29 AlmaLinux OS 9 <packager@almalinux.org> public key'
    echo 'gpg-pubkey-906dc27c-63000000 OpenNebula Repository <contact@opennebula.io> public key';;
  *DESCRIPTION*b86b3716*) echo another key;;
  *DESCRIPTION*906dc27c*) printf %s '{KEY}';;
esac
"""


def test_the_front_end_prints_the_vendors_key_of_rpm_and_no_login(tmp_path):
    Path("rpm").write_text(RPM)
    Path("rpm").chmod(0o755)
    own = shell.text_of("upgrade/adoption/foreign.sh").splitlines()
    functions = "\n".join(line for line in own if line.startswith(("coded()", "no_login()")))
    rpm = "\n".join(own[next(n for n, line in enumerate(own) if "gpg-pubkey" in line) :])
    env = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    run = partial(process.run, timeout_s=30, env=env)
    output = run(["bash", "-euo", "pipefail", "-c", f"{functions}\n{rpm}"]).stdout
    assert parse(printed() + output).rpm_keys == KEY
    source = "[one]\nbaseurl=https://one.example/repo\nusername = customer\npassword=t0ken\n"
    output = run(["bash", "-c", f"{functions}\nno_login | coded sources"], stdin=source).stdout
    sent = base64.b64decode(output.partition("=")[2]).decode()
    assert ("customer" in sent, "t0ken" in sent) == (False, False)
    assert parse(printed(sources=coded(sent))).repositories[0].needs_login


@pytest.mark.parametrize("front_end", [on_debian, on_almalinux])
@pytest.mark.parametrize(
    ("base", "system"),
    [
        ("docker.io/library/debian:13", "Debian/13"),
        ("docker.io/library/debian:12", "Debian/12"),
        ("localhost/own:1", "Debian/13"),
    ],
)
def test_the_repository_follows_the_base(servers, front_end, base, system):
    image = assess(front_end(servers.community), base=base)
    assert (image.base, image.repository.distribution.repository) == (base, system)


def test_a_named_repository_decides_the_system_and_not_the_old_servers(servers):
    seen = machine("7.0.2", 13, "http://127.0.0.1:1/flat", keys="/etc/apt/keyrings/opennebula.gpg")
    image = assess(seen, repository=f"{servers.community}/7.4/Debian/12")
    assert image.base == "mmdebstrap:bookworm"
