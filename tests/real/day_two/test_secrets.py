"""Commands on the leader, certificates and passwords: none of them needs a failover."""

import secrets
import ssl

import pytest
from tests.fakes.certificates import issue
from tests.real.administrator import CHANGES, REFUSED, Administrator
from tests.real.day_two.repository import Repository, read_procedure

pytestmark = [pytest.mark.timeout(2400), pytest.mark.usefixtures("on_nodes")]

PATHS = ("/etc/ssl/certs/cloud.pem", "/etc/ssl/private/cloud.key")


def write_pair(repository: Repository, age_days: float) -> str:
    pair = issue("cloud.example", age_days)
    for name, content in zip(("cloud.pem", "cloud.key"), pair, strict=True):
        (file := repository.zone.estate.folder / name).touch(0o600)
        file.write_bytes(content)
    return pair[0].decode()


def list_served(repository: Repository) -> set[str]:
    return {
        ssl.get_server_certificate((at, 443), timeout=10) for at in repository.site.list_servers()
    }


def require_flow_logs_in(repository: Repository) -> None:
    """OneFlow lists the services only if oned accepts serveradmin's token."""
    repository.site.wait_for_flow()
    assert "DOCUMENT_POOL" in repository.site.ask_flow("GET", "/service").json()


def test_exec(repository: Repository):
    node = f"{repository.zone.estate.name}-{repository.generation}2"
    assert "kvm1" in repository.sh("onebaton exec -- onehost list")
    assert repository.sh("echo in | onebaton exec -- sh -c 'cat; exit 7'", status=7) == "in\n"
    assert repository.sh("onebaton exec -- echo '$(id) *' -n") == "$(id) * -n\n"
    assert repository.sh(f"onebaton exec --root --node {node} hostname -s") == f"{node}\n"
    assert "/dev/pts/" in repository.sh("script -qec 'onebaton exec -- tty' /dev/null")


def test_a_certificate_from_its_source(repository: Repository, administrator: Administrator):
    expiring = write_pair(repository, 80)
    sources = {path: {"file": path.rpartition("/")[2]} for path in PATHS}
    with administrator.edit() as settings:
        settings["configuration"]["secrets"] = {PATHS[0]: sources[PATHS[0]]}
    assert "private key" in " ".join(administrator.onebaton("rollout", status=REFUSED).err.split())
    with administrator.edit() as settings:
        settings["configuration"]["secrets"] = sources
    repository.roll_out("a certificate from its source", failovers=0)
    assert list_served(repository) == {expiring}
    assert "certificate of cloud.example expires" in administrator.onebaton("doctor", "--json").out
    with administrator.edit() as settings:
        del settings["configuration"]["secrets"]


def test_a_certificate_from_the_leader(repository: Repository, administrator: Administrator):
    renewed = write_pair(repository, 0)
    repository.sh(read_procedure("Renewing a certificate"))
    assert PATHS[0] in administrator.onebaton("drift", "--json", status=CHANGES).out
    repository.roll_out("a certificate from the leader", failovers=0)
    assert list_served(repository) == {renewed}
    assert "BEGIN PRIVATE" not in administrator.transcript.read_text()


def test_oneadmins_password(repository: Repository, administrator: Administrator):
    estate = repository.zone.estate
    leader, prefix = estate.leader(), f"{estate.name}-{repository.generation}"
    term, former = estate.raft(leader)["TERM"], (estate.folder / "oneadmin_password").read_text()
    procedure = read_procedure("Changing oneadmin's password")
    # The second round restores the password that the lab's own clients have.
    for password in (secrets.token_hex(12), former):
        (new := estate.folder / "new_password").touch(0o600)
        new.write_text(password)
        repository.sh(procedure.replace("prod-a", prefix).replace("secrets/", ""))
        repository.sh("onebaton exec -- sh -c 'onegroup create probe && onegroup delete probe'")
        administrator.onebaton("doctor")
    assert (estate.leader(), estate.raft(leader)["TERM"]) == (leader, term)


def test_serveradmins_password(repository: Repository, administrator: Administrator):
    estate = repository.zone.estate
    leader, prefix = estate.leader(), f"{estate.name}-{repository.generation}"
    former = estate.sh(leader, "cat /var/lib/one/.one/oneflow_auth")
    repository.sh(read_procedure("Changing serveradmin's password").replace("prod-a", prefix))
    files = "cd /var/lib/one/.one; grep -h ^serveradmin: *_auth"
    logins = {
        line for at in repository.site.list_servers() for line in estate.sh(at, files).split()
    }
    assert len(logins) == 1
    assert former.strip() not in logins
    assert logins.pop().partition(":")[2] not in administrator.transcript.read_text()
    require_flow_logs_in(repository)
    administrator.onebaton("doctor")
    administrator.onebaton("switchover")
    require_flow_logs_in(repository)
