"""``assess`` on a front-end whose database is a MySQL 8 on another machine.

Its own MariaDB still has an earlier cloud. Each test starts from the result of the previous one.
"""

import json
import os
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.contract.module_lab import programs
from tests.e2e.containers import running_containers
from tests.e2e.lab import ROOT
from tests.e2e.running import Running, wait_until
from tests.real.administrator import COMMAND_TIMEOUT_S, FAILED, REFUSED, Administrator
from tests.real.cloud import Cloud
from tests.real.estate import HAND_BUILT, MACHINES, Estate
from tests.real.hand_built import add_machines, configure_single, start_machines
from tests.real.images import PODMAN, Role
from tests.real.lab import LOGS, NAME, built_estate
from tests.real.mirror import mirror_of
from tests.real.packages import LATEST, Packages

from onebaton.core import process

pytestmark = pytest.mark.timeout(1800)

#: ``scripts/setup.sh mysql`` installs it.
MYSQL = ROOT / ".cache/tools/mysql-server"
DATABASE, PASSWORD = "one_prod", 'a "quoted" #1, ]'
LOGIN = "enterprise:only-for-tests"


class PlainEstate(Estate):
    has_fireedge = False


def use_database(estate: Estate, **settings: str) -> None:
    """Replace the statement DB of oned.conf."""
    conf = estate.locate(estate.own_address, "/etc/one/oned.conf")
    before, _, rest = conf.read_text().partition("\nDB = [")
    pairs = (f'{name} = "{value}"' for name, value in settings.items())
    after = rest.partition("]\n")[2]
    conf.write_text(f'{before}\nDB = [ BACKEND = "mysql", {", ".join(pairs)} ]\n{after}')


def use_mysql(estate: Estate, password: str = PASSWORD) -> None:
    server, quoted = f"{estate.net}.{MACHINES['storage']}", password.replace('"', r"\"")
    use_database(estate, SERVER=server, USER="one", PASSWD=quoted, DB_NAME=DATABASE)


def restart(estate: Estate) -> None:
    """With an empty database, oned creates the other accounts again."""
    script = "systemctl stop opennebula; find /var/lib/one/.one -type f ! -name one_auth -delete"
    estate.sh(estate.own_address, f"{script}; systemctl start opennebula")
    estate.sh(estate.own_address, "systemctl restart opennebula-flow opennebula-gate")


def build(estate: Estate, packages: Packages) -> None:
    start_machines(estate, packages, ("fe1", "kvm1"))
    roles = {"storage": Role("database", ("mariadb-client",), ())}
    add_machines(estate, packages, roles, f"--volume={MYSQL}:/opt/mysql:ro", roles=roles)
    server = f"{estate.net}.{MACHINES['storage']}"
    estate.sh(server, "systemctl disable --now mariadb")
    estate.run_script(
        server, "start_mysql.sh", PREFIX="/opt/mysql", DATABASE=DATABASE, PASSWORD=PASSWORD
    )
    front_end = estate.addresses(HAND_BUILT)[0]
    estate.run_script(front_end, "configure_front_end.sh", VIP="")
    configure_single(estate, front_end)
    estate.call(estate.vip, "one.template.allocate", "NAME = earlier\nCPU = 1\nMEMORY = 32")
    use_mysql(estate)
    restart(estate)


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[Estate]:
    assert MYSQL.exists(), "MySQL is missing: run `scripts/setup.sh mysql`"
    with built_estate(build, packages, LOGS / "test_assess", PlainEstate) as made:
        yield made


def list_trials() -> list[str]:
    """The containers of bakes and trials, running or not."""
    names = PODMAN.run(["ps", "--all", "--format={{.Names}}"]).stdout.split()
    return [name for name in names if name.startswith(("onebaton-trial-", "onebaton-bake-"))]


def find_secrets(estate: Estate) -> list[Path]:
    secrets = (LOGIN.partition(":")[2], estate.session.partition(":")[2], PASSWORD[-7:])
    files = filter(Path.is_file, (estate.folder / ".onebaton").rglob("*"))
    return [file for file in files if any(text.encode() in file.read_bytes() for text in secrets)]


def start_assess(administrator: Administrator, *options: str) -> Running:
    command = administrator.assess_command(LATEST, *options)
    return Running(["env", f"--chdir={administrator.estate.folder}", *command])


def test_the_cloud_works(estate: Estate):
    cloud = Cloud(estate)
    cloud.set_up()
    cloud.deploy_vm()
    # MySQL 8 tells these names apart, and MariaDB's default collation does not.
    for name in ("weiß", "weis"):
        estate.call(estate.vip, "one.secgroup.allocate", f'NAME = "{name}"')


def test_a_wrong_login_is_reported_before_the_bake(administrator: Administrator):
    use_mysql(administrator.estate, "changed since its start")
    outcome = administrator.assess(LATEST, status=FAILED)
    use_mysql(administrator.estate)
    assert "cannot be read with the login of its oned.conf" in outcome.err
    assert "Access denied for user 'one'" in outcome.err
    assert "changed since" not in outcome.err
    assert "baking" not in outcome.err


def test_the_report_is_about_the_remote_database(administrator: Administrator):
    report = json.loads(administrator.assess(LATEST, "--json", status=REFUSED).out)
    assert [row["id"] for row in report["rows"] if row["blocks"]] == ["topology-remote"]
    objects = dict(report["workloads"]["objects"])
    assert (objects["VM"], objects["VM template"], objects["security group"]) == (1, 1, 3)
    (chipset,) = (row for row in report["rows"] if row["id"] == "workload:chipset")
    assert "tiny" in chipset["evidence"]
    assert "earlier" not in json.dumps(report)
    assert report["workloads"]["not_covered"] == []


def has_copy() -> bool:
    pids = (pid for name, pid in running_containers().items() if name.startswith("onebaton-trial"))
    return any(Path(f"/proc/{pid}/root/var/lib/onebaton/seed.json").exists() for pid in pids)


def test_a_kill_leaves_no_copy_of_the_zone(administrator: Administrator):
    """Nor does a crash of this machine, after which podman keeps a stopped container."""
    (image,) = PODMAN.run(["inspect", "--format={{.Image}}", f"{NAME}-fe1"]).stdout.split()
    PODMAN.run(["create", "--name=onebaton-trial-0", "--label=onebaton.trial=assess", image, "sh"])
    command = start_assess(administrator)
    wait_until("the copy of the database", has_copy, timeout_s=COMMAND_TIMEOUT_S)
    os.killpg(command.process.pid, signal.SIGKILL)
    wait_until("the container's removal", lambda: not list_trials(), timeout_s=30, interval_s=1)
    assert find_secrets(administrator.estate) == []


def test_a_local_database_whose_root_has_a_password(administrator: Administrator):
    estate = administrator.estate
    estate.sh(
        estate.own_address, "mariadb -e \"ALTER USER root@localhost IDENTIFIED BY 'unknown'\""
    )
    use_database(estate, USER="oneadmin", PASSWD="only-for-tests")
    estate.sh(estate.own_address, "systemctl restart opennebula")
    report = json.loads(administrator.assess(LATEST, "--json", status=REFUSED).out)
    (problem,) = (row for row in report["rows"] if row["blocks"])
    assert "root cannot log in" in problem["what"]
    assert "earlier" in json.dumps(report)


def test_a_base_image_takes_the_place_of_mmdebstrap(administrator: Administrator, tmp_path: Path):
    """The image is as small as Debian's own, which the lab cannot download."""
    archive, base = tmp_path / "base.tar", "localhost/debian:12"
    process.run(["mmdebstrap", "--variant=minbase", "bookworm", str(archive)], timeout_s=600)
    PODMAN.run(["import", "--quiet", str(archive), base], timeout_s=300)
    with programs(tmp_path / "bin", {"mmdebstrap": "#!/bin/sh\nexit 1\n"}):
        outcome = administrator.assess(LATEST, "--json", f"--base={base}", status=REFUSED)
    assert "earlier" in outcome.out
    images = (administrator.estate.folder / ".onebaton/assess").rglob("images/*.json")
    assert base in [json.loads(entry.read_text())["base"] for entry in images]


def test_a_kill_during_the_bake_leaves_no_login(administrator: Administrator, packages: Packages):
    estate = administrator.estate
    if packages.is_remote:
        pytest.skip("the mirror is made of a local directory")
    shutil.rmtree(estate.folder / ".onebaton/assess")
    (login := estate.folder / "repository_login").write_text(LOGIN)
    with mirror_of(estate, packages) as mirror:
        url = f"{mirror.url}/7.4/Debian/12"
        command = start_assess(administrator, f"--repository={url}", f"--repository-login={login}")
        wait_until("the bake", list_trials, timeout_s=COMMAND_TIMEOUT_S, interval_s=1)
        assert find_secrets(estate)
        os.killpg(command.process.pid, signal.SIGKILL)
        wait_until("the container's removal", lambda: not list_trials(), timeout_s=30, interval_s=1)
    assert find_secrets(estate) == []
