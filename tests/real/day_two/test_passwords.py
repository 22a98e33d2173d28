"""Both passwords are changed under writes, with a kill at each step, on ``RELEASE``."""

import json
import os
import re
import secrets
import time
from base64 import b64encode
from collections.abc import Iterator
from xml.etree.ElementTree import fromstring

import pytest
import requests
from cryptography.hazmat.primitives import ciphers, padding
from tests.e2e.renames import Renames
from tests.e2e.running import Arguments, running, wait_until
from tests.e2e.unattended import require_survival
from tests.real.cloud import PORTS
from tests.real.packages import LATEST
from tests.real.unattended.site import (
    UnattendedLab,
    asking_services,
    find_longest_pauses,
    unattended_zone,
)

pytestmark = [pytest.mark.timeout(3600), pytest.mark.usefixtures("packages")]

RELEASE, LOGIN = os.environ.get("RELEASE", LATEST), ("operator", secrets.token_hex(8))
STEPS = (
    "temporary login token",
    "the token to",
    "'s new password",
    "new password to",
    "revoke all",
)
HOOK = 'NAME={0}\nTYPE=api\nCALL=one.cluster.allocate\nCOMMAND=/usr/bin/touch\nARGUMENTS="/tmp/{0}"'


class OperatorsLab(UnattendedLab):
    """The clients' login does not change."""

    session = ":".join(LOGIN)


@pytest.fixture(scope="module")
def lab(tmp_path_factory) -> Iterator[OperatorsLab]:
    place = tmp_path_factory.mktemp("backups")
    more = f"backup: {{repository: {place}, password: {{file: ssh_key.pub}}}}\n"
    with unattended_zone(RELEASE, f"test_passwords-{RELEASE}", more=more) as made:
        made.call(made.vip, "one.user.allocate", *LOGIN, "", [0])
        yield OperatorsLab(made.folder, made.name, made.net)


@pytest.fixture(scope="module")
def renames(lab) -> Renames:
    return Renames(lab, rows=1500)


def choose_password(lab: OperatorsLab) -> tuple[str, str]:
    """The former one, and the new one, which has what shells, SQL and XML would interpret."""
    file, password = lab.folder / "oneadmin_password", secrets.token_hex(8) + "'\"$x\\&<:"
    former = file.read_text().strip()
    file.write_text(f"{password}\n")
    return former, password


def kill_at(lab: OperatorsLab, user: str, words: str, after_s: float) -> None:
    with running(lab.command("password", user, "--yes")) as command:
        command.wait_for_line(rf"\[\d/\d\].*{re.escape(words)}")
        time.sleep(after_s)


def crash_leader(lab: OperatorsLab) -> None:
    """The next leader's calls need a valid login, because no server has it cached."""
    lab.sh(lab.leader(), "systemctl kill --signal=KILL opennebula")


def read_files(lab: OperatorsLab, pattern: str) -> set[str]:
    texts = (lab.sh(node, f"cat /var/lib/one/.one/{pattern}") for node in lab.running())
    return {line for text in texts for line in text.splitlines()}


def require_password(lab: OperatorsLab, former: str, password: str) -> None:
    assert read_files(lab, "one_auth") == {f"oneadmin:{password}"}
    for endpoint in map(lab.endpoint, lab.running()):
        with pytest.raises(AssertionError, match="authenticated"):
            lab.call(endpoint, "one.zone.raftstatus", session=f"oneadmin:{former}")
        lab.call(endpoint, "one.zone.raftstatus", session=f"oneadmin:{password}")
        assert "<TOKEN>" not in lab.call(endpoint, "one.user.info", 0)
    name = f"hook{secrets.token_hex(4)}"
    hook = lab.call(lab.vip, "one.hook.allocate", HOOK.format(name))

    def has_run() -> str:
        lab.call(lab.vip, "one.cluster.allocate", secrets.token_hex(4))
        return lab.sh(lab.leader(), f"ls /tmp/{name} || true")

    wait_until("a new hook", has_run, timeout_s=30, interval_s=1)
    lab.call(lab.vip, "one.hook.delete", hook)
    require_services(lab)


def require_services(lab: OperatorsLab) -> None:
    """Both answer as a new user, for whom oned has no token of serveradmin cached."""
    login = secrets.token_hex(4), secrets.token_hex(8)
    user = lab.call(lab.vip, "one.user.allocate", *login, "", [0])
    vm = lab.call(lab.vip, "one.vm.allocate", "CPU=1\nMEMORY=64", True, session=":".join(login))
    # A deployment would add this.
    body = f"REPLACE(body, '<TEMPLATE>', '<TEMPLATE><CREATED_BY>{user}</CREATED_BY>')"
    statement = f"UPDATE vm_pool SET body = {body} WHERE oid = {vm}"  # noqa: S608 - numbers
    (oneadmin,) = read_files(lab, "one_auth")
    lab.call(lab.vip, "one.system.sql", statement, False, session=oneadmin)
    began = fromstring(lab.call(lab.vip, "one.vm.info", vm)).findtext("STIME")
    key = fromstring(lab.call(lab.vip, "one.user.info", user, True)).findtext(".//TOKEN_PASSWORD")
    cipher = ciphers.Cipher(ciphers.algorithms.AES(key[:32].encode()), ciphers.modes.CBC(bytes(16)))
    padder = padding.PKCS7(128).padder()
    token = cipher.encryptor().update(padder.update(f"{vm}:{began}".encode()) + padder.finalize())
    guest = {"X-ONEGATE-TOKEN": b64encode(token).decode(), "X-ONEGATE-VMID": str(vm)}
    with requests.Session() as client:
        client.trust_env, place = False, f"http://{lab.vips[0]}"
        gate = client.get(f"{place}:{PORTS['OneGate']}/vm", headers=guest, timeout=30)
        flow = client.get(f"{place}:{PORTS['OneFlow']}/service_template", auth=login, timeout=30)
    assert gate.json()["VM"]["ID"] == str(vm)
    assert (flow.status_code, [*flow.json()]) == (200, ["DOCUMENT_POOL"])


@pytest.mark.parametrize("user", ["oneadmin", "serveradmin"])
def test_a_change_needs_no_election(lab: OperatorsLab, renames: Renames, user: str):
    former, password = choose_password(lab) if user == "oneadmin" else ("", "")
    term, took = lab.raft(lab.leader())["TERM"], []

    def change() -> None:
        began = time.monotonic()
        lab.onebaton("password", user, "--yes")
        took.append(time.monotonic() - began)

    with Arguments() as arguments, asking_services(lab) as answers:
        require_survival(lab, renames, change)
    print(f"{took[0]:.1f} s;", find_longest_pauses(API=renames.times, **answers))  # noqa: T201 - the figures
    assert lab.raft(lab.leader())["TERM"] == term
    require_password(lab, former, password) if password else require_services(lab)
    for login in read_files(lab, "*_auth"):
        secret = login.partition(":")[2][:16]
        assert not arguments.holding(secret)
        assert secret not in lab.sh(lab.leader(), "cat /var/log/one/*.log; journalctl --quiet")
        kept = (file for file in lab.folder.glob("state/[jr]*/**/*") if file.is_file())
        assert not any(secret.encode() in file.read_bytes() for file in kept)


def test_no_log_continues_a_backup_with_another_password(lab: OperatorsLab):
    def back_up() -> str:
        return json.loads(lab.onebaton("backup", "--log", "--json", capture=True))[0]["name"]

    first = back_up()
    assert back_up() == first
    choose_password(lab)
    lab.onebaton("password", "oneadmin", "--yes")
    assert back_up() > first


@pytest.mark.parametrize("after_s", [0.0, 0.05])
def test_oneadmin_is_killed_at_each_step(lab: OperatorsLab, renames: Renames, after_s: float):
    """After each kill in the middle of a step, the leader crashes too."""
    former, password = choose_password(lab)
    for words in STEPS:

        def interrupt(words: str = words) -> None:
            kill_at(lab, "oneadmin", words, after_s)
            crash_leader(lab) if after_s else time.sleep(3)

        require_survival(lab, renames, interrupt)
    require_survival(lab, renames, lambda: lab.onebaton("password", "oneadmin", "--yes"))
    require_password(lab, former, password)
    assert "already" in lab.onebaton("password", "oneadmin", "--yes", capture=True)


def test_serveradmin_is_killed_at_each_server(lab: OperatorsLab, renames: Renames):
    former = read_files(lab, "one{gate,flow}_auth")
    for after_s in (0.0, 0.2, 0.5, 1.0, 2.0):
        require_survival(lab, renames, lambda s=after_s: kill_at(lab, "serveradmin", "restart", s))
        files = len(read_files(lab, "one{gate,flow}_auth"))
        print(f"killed after {after_s} s: the servers have {files} passwords")  # noqa: T201 - for a human to judge
        time.sleep(10)
        require_services(lab)
    require_survival(lab, renames, lambda: lab.onebaton("password", "serveradmin", "--yes"))
    (login,) = read_files(lab, "{onegate,oneflow,sunstone}_auth")
    assert login not in former
    require_services(lab)
    require_survival(lab, renames, lambda: crash_leader(lab))
    time.sleep(10)
    require_services(lab)
    lab.onebaton("doctor")
