"""Secrets from files and the environment; commands are tried in tests/integration."""

import json
import pickle

import pytest
from tests.fakes.reporter import ListReporter

from onebaton.core.config.types import SecretSource
from onebaton.core.errors import ConfigError
from onebaton.core.model.secret import Secret
from onebaton.core.state.secrets import resolve

KEY = "zone.credentials.password"


def fetch(source, reporter=None):
    return resolve(source, key=KEY, reporter=reporter or ListReporter())


@pytest.fixture
def file(tmp_path):
    path = tmp_path / "secret"
    path.touch(mode=0o600)
    return path


@pytest.mark.parametrize("content", ["hunter2", "hunter2\n", "hunter2\r\n", "hunter2\nmore\n"])
def test_the_first_line_of_a_file(file, content):
    file.write_text(content)
    reporter = ListReporter()
    assert fetch(SecretSource(file=file), reporter) == Secret("hunter2")
    assert reporter.warnings == []


def test_a_file_that_is_world_readable_is_warned_of(file):
    file.write_text("hunter2")
    file.chmod(0o644)
    reporter = ListReporter()
    fetch(SecretSource(file=file), reporter)
    (warning,) = reporter.warnings
    assert KEY in warning
    assert str(file) in warning
    assert "hunter2" not in warning


def test_a_variable_of_the_environment(monkeypatch):
    monkeypatch.setenv("PW", "hunter2")
    assert fetch(SecretSource(env="PW")) == Secret("hunter2")


@pytest.mark.parametrize("environ", [{}, {"PW": ""}, {"PW": "  \nhunter2"}])
def test_an_empty_variable_is_an_error_with_its_key(environ, monkeypatch):
    for name, value in environ.items():
        monkeypatch.setenv(name, value)
    with pytest.raises(ConfigError, match=f"{KEY}: the environment variable PW") as caught:
        fetch(SecretSource(env="PW"))
    assert "hunter2" not in repr(caught.value)


@pytest.mark.parametrize("content", [b"", b"\n", b"\nhunter2", b"\xffhunter2"])
def test_a_file_without_a_secret_is_an_error_with_its_key(file, content):
    file.write_bytes(content)
    with pytest.raises(ConfigError, match=f"{KEY}: the file {file}") as caught:
        fetch(SecretSource(file=file))
    assert "hunter2" not in repr(caught.value)
    assert caught.value.__cause__ is None


def test_no_such_file(tmp_path):
    with pytest.raises(ConfigError, match="cannot be read: No such file"):
        fetch(SecretSource(file=tmp_path / "none"))


def test_a_secret_shows_itself_nowhere(file):
    file.write_text("hunter2")
    secret = fetch(SecretSource(file=file))
    shown = [
        str(secret),
        repr(secret),
        f"{secret}",
        f"{secret:>20}",
        repr([secret]),
        repr({1: secret}),
    ]
    assert "hunter2" not in "".join(shown)
    with pytest.raises(TypeError):
        json.dumps(secret)
    with pytest.raises(TypeError):
        pickle.dumps(secret)


def test_the_remedy_for_an_empty_key_does_not_ask_for_one_line(file):
    with pytest.raises(ConfigError) as caught:
        resolve(SecretSource(file=file), key="--sign-key", reporter=ListReporter(), whole=True)
    assert "first line" not in caught.value.resolution


@pytest.mark.parametrize("whole", [False, True])
def test_a_byte_order_mark_is_ignored(file, monkeypatch, whole):
    file.write_text("hunter2", "utf-8-sig")
    monkeypatch.setenv("PW", "\ufeffhunter2")
    for source in (
        SecretSource(file=file),
        SecretSource(env="PW"),
        SecretSource(command=("cat", str(file))),
    ):
        assert resolve(source, key=KEY, reporter=ListReporter(), whole=whole) == Secret("hunter2")


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be"])
def test_utf_16_is_refused_with_the_encoding_to_use(file, encoding):
    file.write_text("hunter2\r\n", encoding)
    for source in (SecretSource(file=file), SecretSource(command=("cat", str(file)))):
        with pytest.raises(ConfigError) as caught:
            fetch(source)
        assert "UTF-8" in caught.value.resolution


@pytest.mark.parametrize(
    ("content", "password"),
    [
        ("oneadmin:hunter2\n", "hunter2"),
        ("\ufeffoneadmin:hunter:2\r\n", "hunter:2"),
        ("oneadmin:oneadmin:2", "oneadmin:2"),
        ("oneadmin", "oneadmin"),
        ("Oneadmin:hunter2", "Oneadmin:hunter2"),
        ("hunter:2", "hunter:2"),
    ],
)
def test_a_copy_of_one_auth_gives_the_password(file, content, password):
    file.write_text(content)
    found = resolve(SecretSource(file=file), key=KEY, reporter=ListReporter(), user="oneadmin")
    assert found == Secret(password)


def test_a_copy_of_one_auth_without_a_password_is_empty(file):
    file.write_text("oneadmin:\n")
    with pytest.raises(ConfigError, match="is empty"):
        resolve(SecretSource(file=file), key=KEY, reporter=ListReporter(), user="oneadmin")


def test_the_password_of_backups_keeps_its_byte_order_mark(file):
    file.write_text("hunter2\n", "utf-8-sig")
    found = resolve(SecretSource(file=file), key="backup.password", reporter=ListReporter())
    assert found == Secret("\ufeffhunter2")
