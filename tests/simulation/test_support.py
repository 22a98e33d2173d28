"""What can be sent with a bug report: all that helps, and no secret, wherever one was."""

import base64
import json
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import Commands, simulate
from tests.fakes.simulated.context import make_folder
from tests.fakes.simulated.tool import NEW, running_zone
from tests.fakes.store import MemoryStore

from onebaton.core import process
from onebaton.core.state.journal import Journal
from onebaton.core.views import ReportView
from onebaton.machines.image.catalogue import Catalogue
from onebaton.output.report.kept import keep

RUN = "20261122T160000-rollout"
#: Each is hard to find again where it was quoted.
SECRETS = {
    "oneadmin": "Tr0ub4dor&3",
    "database": 'd"a/t a\\ö',
    "webhook": "https://hooks.example/T0/äbc?x=1&y",
    "clone": "of-the-clone-7",
    "AWS": "wJalrXUtnFEMI/K7MDENG+b",
}
#: Nobody told onebaton these, but they look like what they are.
STRANGERS = ("hunter2", "k3y0fs0meb0dy", "AAAAB3NzaC1yc2E", "s3ssi0n", "0ld-0ne")
SAID = (
    "https://ada:hunter2@example.com/ --api-key k3y0fs0meb0dy Authorization: Bearer s3ssi0n "
    "-----BEGIN OPENSSH PRIVATE KEY-----\nAAAAB3NzaC1yc2E\n-----END OPENSSH PRIVATE KEY-----"
)
LOG = """\
+0000
Sun Nov 22 16:00:00 2026 [Z0][ONE][I]: DB=BACKEND=mysql,PASSWD=0ld-0ne,PORT=0
Sun Nov 22 16:00:01 2026 [Z0][RCM][I]: oned is now the leader
"""


class LogOverSsh:
    """Machines that print a log, whatever they are asked."""

    def __init__(self, log: Path) -> None:
        self._log = log

    @contextmanager
    def pipe(self, _host: object, script: str, **_: object) -> Iterator[process.Pipe]:
        """Read the file."""
        assert "oned.log" in script
        with process.pipe(["cat", str(self._log)], stdin=False) as pipe:
            yield pipe


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys) -> Commands:
    """A zone in which somebody wrote every secret everywhere."""
    everything = " ".join([*SECRETS.values(), SAID])
    more = (
        "database: {password: {file: secrets/database}}\n"
        "notify: {url: {env: WEBHOOK}}\n"
        "# " + everything.replace("\n", "\n# ") + "\n"
    )
    folder = tmp_path / "z"
    make_folder(folder, more=more)
    (folder / "secrets" / "oneadmin").write_text(SECRETS["oneadmin"])
    (folder / "secrets" / "database").write_text(SECRETS["database"])
    (folder / ".onebaton" / "clones" / "try").mkdir(parents=True)
    (folder / ".onebaton" / "clones" / "try" / "oneadmin_password").write_text(SECRETS["clone"])
    monkeypatch.setenv("WEBHOOK", SECRETS["webhook"])
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", SECRETS["AWS"])
    log = tmp_path / "oned.log"
    login = base64.b64encode(f"oneadmin:{SECRETS['oneadmin']}".encode()).decode()
    log.write_text(f"{LOG}{everything}\n{login}\n")
    cluster, store = running_zone(desired(3)), MemoryStore()
    Catalogue(store).add(NEW)
    Catalogue(store).revoke(NEW, everything, 0.0)
    Journal(store, cluster.clock, RUN).write("failed", text=everything)
    keep(store, ReportView("rolled", (), notes=(everything,), run=RUN))
    ssh = LogOverSsh(log)
    monkeypatch.setattr("onebaton.usecases.shared.target.target.Target.image", NEW)
    simulate(monkeypatch, cluster, {"store": store, "ssh": ssh})
    return Commands(folder, cluster, capsys, store)


def unpack(archive: Path) -> dict[str, str]:
    with tarfile.open(archive) as files:
        return {
            Path(member.name).name: files.extractfile(member).read().decode()
            for member in files.getmembers()
        }


def test_it_holds_what_helps_and_no_secret(zone: Commands) -> None:
    archive = zone.folder / "report.tar.gz"
    assert zone.run("support", "--out", str(archive)) == 0, zone.err
    assert archive.stat().st_mode & 0o777 == 0o600
    held = unpack(archive)
    assert set(held) == {
        *("README.txt", "versions.txt", "cluster.yaml", "status.json", "doctor.json"),
        *("plan.json.error.txt", "runs.json", "oned.log"),
    }
    for name, text in held.items():
        assert name in zone.out
        for what in (*SECRETS.values(), *STRANGERS):
            login = base64.b64encode(f"oneadmin:{what}".encode()).decode()
            forms = {what, json.dumps(what)[1:-1], login}
            assert not [form for form in forms if form in text], (name, what)
    # What is left can be read, and has not lost more than it must.
    assert len(json.loads(held["status.json"])["members"]) == 3
    (run,) = json.loads(held["runs.json"])
    assert (run["report"]["title"], run["journal"][0]["event"]) == ("rolled", "failed")
    assert "file: secrets/oneadmin" in held["cluster.yaml"]
    assert held["oned.log"].count("oned is now the leader") == 3
    assert "was revoked" in held["plan.json.error.txt"]


def test_it_also_helps_where_nothing_works(zone: Commands) -> None:
    """The configuration is wrong: then nothing can be asked, and that is told."""
    zone.config.write_text("zone: {name: z}\npassword: hunter2\n")
    archive = zone.folder / "report.tar.gz"
    assert zone.run("support", "--out", str(archive)) == 0
    assert "only what looks like a secret is removed" in zone.err
    held = unpack(archive)
    assert held["cluster.yaml"] == "zone: {name: z}\npassword: ***\n"
    assert " errors" in held["status.json.error.txt"]
