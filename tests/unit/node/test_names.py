"""Host names that only the zone's machines know are resolved through the zone."""

import os
import socket

import pytest
from tests.fakes.store import MemoryStore
from tests.unit.node.test_ssh import LOCAL

from onebaton.core.config.schema import SshConfig
from onebaton.machines.node.access.names import ServerNames, names_note

HOSTS = """case $3 in
  fe2) echo '192.0.2.12 STREAM fe2' ;;
  fe1) echo '127.0.1.1 STREAM fe1' ;;
  *) exit 2 ;;
esac"""
IP = """case "$*" in
  *route*) echo 'default via 192.0.2.1 dev eth0' ;;
  *dev*) printf '2: eth0 inet %s/24\\n' 192.0.2.11 192.0.2.100 ;;
esac"""


@pytest.fixture
def names(tmp_path, monkeypatch):
    """Makes the resolver of one command. The front-end at the virtual IP is this machine."""

    def resolve_locally(name, _port):
        if name != "in-dns":
            raise socket.gaierror

    for program, text in {
        "ssh": LOCAL,
        "getent": f"#!/bin/sh\n{HOSTS}",
        "ip": f"#!/bin/sh\n{IP}",
    }.items():
        (tmp_path / program).write_text(text)
        (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setattr("onebaton.machines.node.access.ssh._PRELUDE", "export LC_ALL=C")
    monkeypatch.setattr(socket, "getaddrinfo", resolve_locally)
    note, settings = names_note(MemoryStore()), SshConfig(key=tmp_path / "key", user="root")
    return lambda: ServerNames(settings, "192.0.2.100", {"fe3": "192.0.2.13"}, note)


@pytest.mark.parametrize(
    ("name", "address"),
    [
        ("192.0.2.7", "192.0.2.7"),
        ("in-dns", "in-dns"),
        ("fe3", "192.0.2.13"),
        ("fe2", "192.0.2.12"),
        ("fe1", "192.0.2.11"),  # its own name is a loopback address there
        ("unknown; true", "unknown; true"),
    ],
)
def test_a_name_is_resolved_by_the_first_source_that_knows_it(names, name, address):
    assert names().resolve(name) == address


def test_an_earlier_answer_holds_while_no_server_has_the_virtual_ip(names, tmp_path):
    assert names().resolve("fe2") == "192.0.2.12"
    (tmp_path / "ssh").write_text("#!/bin/sh\nexit 255\n")
    assert (names().resolve("fe2"), names().resolve("fe1")) == ("192.0.2.12", "fe1")
