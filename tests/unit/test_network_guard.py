"""No test here connects: they call the rules, raise audit events, and use a fake ssh."""

import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from tests import NETWORK
from tests.network import rules
from tests.network.rules import Verdict, judge
from tests.network.session import HERE

ALLOWED, ABSENT, OUTSIDE = Verdict
#: A connection's audit event without its system call, in a thread that swallows the error.
ATTEMPT = """
import contextlib, socket, sys, threading
def attempt():
    with contextlib.suppress(OSError), socket.socket() as unused:
        sys.audit("socket.connect", unused, ("203.0.113.9", 2633))
        print("not stopped")
def test_attempt():
    thread = threading.Thread(target=attempt)
    thread.start()
    thread.join()
"""
REPORT = "blocked a connection to 203.0.113.9 port 2633"


def run(*argv: object, **variables: str) -> subprocess.CompletedProcess[str]:
    options = {"cwd": HERE.parents[1], "env": os.environ | variables, "timeout": 300}
    return subprocess.run([*map(str, argv)], capture_output=True, text=True, check=False, **options)


def format_route(device: str, start: str, mask: str) -> str:
    first, bits = (int.from_bytes(socket.inet_aton(one), sys.byteorder) for one in (start, mask))
    return f"{device} {first:08X} 0 1 0 0 0 {bits:08X} 0 0 0\n"


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for bridge in ("br0", "podman1"):
        (tmp_path / "DEVICES" / bridge / "bridge").mkdir(parents=True)
    (tmp_path / "HOSTS").write_text("127.0.0.1 localhost # north\n10.0.0.100 cloud\n")
    (tmp_path / "ROUTES").write_text(
        "Iface Destination\n"
        + format_route("br0", "0", "0")
        + format_route("br0", "10.0.0.0", "255.0.0.0")
        + format_route("podman1", "10.201.1.0", "255.255.255.0")
        + format_route("vpn0", "10.201.1.128", "255.255.255.128")
    )
    for name in ("DEVICES", "HOSTS", "ROUTES"):
        monkeypatch.setattr(rules, name, tmp_path / name)
    monkeypatch.setattr(rules, "SERVER_VARIABLES", ("ONEBATON_REPO",))
    monkeypatch.setenv("ONEBATON_REPO", "https://198.51.100.4/repo")


@pytest.mark.parametrize(
    ("host", "without_lab", "with_lab"),
    [
        *((host, ALLOWED, ALLOWED) for host in ("127.0.0.9", "::1", "localhost", "")),
        *((host, OUTSIDE, OUTSIDE) for host in ("10.0.0.100", "::ffff:10.0.0.100", "cloud")),
        *((host, OUTSIDE, OUTSIDE) for host in ("2001:db8::1", "example.org")),
        *((host, OUTSIDE, ALLOWED) for host in ("10.201.1.11", "198.51.100.4")),
        *((host, OUTSIDE, ABSENT) for host in ("10.201.2.11", "10.201.1.200")),
        *((host, ABSENT, ABSENT) for host in ("north", "north.invalid")),
    ],
)
def test_verdicts(machine, host, without_lab, with_lab):
    assert (judge(host, has_lab=False), judge(host, has_lab=True)) == (without_lab, with_lab)


@pytest.mark.parametrize("event", ["connect", "sendto", "sendmsg"])
def test_a_unit_test_has_no_lab(event):
    with socket.socket() as unused, pytest.raises(OSError, match="network guard"):
        sys.audit(f"socket.{event}", unused, ("10.201.1.11", 22))
    assert f"10.201.1.11 port 22, from {__name__}:" in NETWORK.take_report()


@pytest.mark.parametrize("port", [None, 443])
def test_no_name_server_is_asked_and_only_a_connection_fails_the_test(port):
    with pytest.raises(socket.gaierror):
        sys.audit("socket.getaddrinfo", "example.org", port, 0, 0, 0)
    assert bool(NETWORK.take_report()) == bool(port)


def test_a_swallowed_error_fails_its_own_test(tmp_path, pytestconfig):
    assert pytestconfig.pluginmanager.has_plugin("tests.network.plugin")
    (file := tmp_path / "test_it.py").write_text(f"{ATTEMPT}def test_next(): pass\n")
    argv = (sys.executable, "-m", "pytest", "-p", "tests.network.plugin", file)
    done = run(*argv, PYTEST_DISABLE_PLUGIN_AUTOLOAD="1")
    assert REPORT in done.stdout
    assert "1 failed, 1 passed" in done.stdout


def test_a_swallowed_error_fails_a_program_of_the_tests():
    done = run(sys.executable, "-c", f"import tests{ATTEMPT}test_attempt()")
    assert (done.returncode, done.stdout) == (1, "")
    assert REPORT in done.stderr


@pytest.mark.parametrize("package", ["onebaton", "onecore"])
def test_the_product_and_the_stand_in_report_to_their_test(package):
    path = f"{HERE.with_name('standin')}:{os.environ['PYTHONPATH']}"
    done = run(sys.executable, "-c", f"import {package}{ATTEMPT}test_attempt()", PYTHONPATH=path)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    assert REPORT in NETWORK.take_report()


@pytest.mark.parametrize(("host", "is_blocked"), [("127.0.0.1", False), ("203.0.113.9", True)])
def test_ssh_starts_only_for_an_allowed_host(tmp_path, host, is_blocked):
    (fake := tmp_path / "ssh").write_text(f"#!/bin/sh\necho hostname {host}; echo port 2633\n")
    fake.chmod(0o755)
    done = run(HERE / "bin/ssh", "alias", TEST_NETWORK_SSH=str(fake))
    assert (done.returncode, bool(done.stdout)) == ((255, False) if is_blocked else (0, True))
    assert (REPORT in NETWORK.take_report()) == is_blocked


def test_boto3_asks_no_metadata_service_between_tests():
    assert os.environ["AWS_EC2_METADATA_DISABLED"] == "true"
