"""Terraform's state in S3: other projects, expired sessions, denied writes and stale locks."""

import json
import multiprocessing
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from tests.cases import read_case
from tests.contract.module_lab import ModuleLab, module_lab
from tests.contract.objectstore import BUCKET, Fault, ObjectStore, answers, for_ever, plainly
from tests.platforms.test_foreign_resources import state_of_another_project

from onebaton.core.config.schema import S3Config
from onebaton.core.errors import LockedError, RefusedError, StepFailedError, UnavailableError
from onebaton.machines.platform.module import ModulePlatform
from onebaton.machines.platform.terraform import S3Backend

pytestmark = pytest.mark.integration

STATE = "zone/terraform/module.tfstate"
LOCK = f"{STATE}.tflock"
EXPIRED = answers("400 Bad Request", "ExpiredToken")


class Zone:
    """A zone whose machines are lines in a file, and whose state is in S3."""

    def __init__(self, lab: ModuleLab, objects: ObjectStore) -> None:
        self.lab, self.objects = lab, objects
        self.machines = lab.machines.with_name("list")
        self.unsaved = lab.state / "terraform" / "module" / "errored.tfstate"
        self.write_module()

    def write_module(self, then: str = "true") -> None:
        """``then`` runs after a machine has been created."""
        text = read_case("errored-state-deleted/main.tf")
        (self.lab.module / "main.tf").write_text(text.replace('list}"', f'list}}; {then}"'))

    def run(self, machine: str = "") -> ModulePlatform:
        """The platform of a new run; on another ``machine``, its working directory is empty."""
        settings = {"list": str(self.machines)}
        platform = self.lab.new_platform(settings=settings, inventory=(), host_key=())
        store = S3Config(endpoint_url=self.objects.url)
        platform.backend = S3Backend(f"s3://{BUCKET}/zone", "terraform/module.tfstate", store)
        if machine:
            platform._directory = self.lab.state.with_name(machine)
        return platform

    def changing_run(self, machine: str = "", *, break_lock: bool = False) -> ModulePlatform:
        platform = self.run(machine)
        platform.lock.is_held, platform.lock.may_break = True, break_lock
        return platform

    def read(self, key: str) -> str:
        return self.objects.client.get_object(Bucket=BUCKET, Key=key)["Body"].read().decode()

    def keys(self) -> list[str]:
        return [o["Key"] for o in self.objects.client.list_objects_v2(Bucket=BUCKET)["Contents"]]

    def count_machines(self) -> int:
        return len(self.machines.read_text().splitlines()) if self.machines.exists() else 0

    def fail_apply(self, fault: Fault, desired: list) -> StepFailedError:
        """Create nodes; ``fault`` answers every request once a new machine exists."""
        before = self.count_machines()

        def answer(app, environ, start):
            return (fault if self.count_machines() > before else plainly)(app, environ, start)

        self.objects.faults = for_ever(answer)
        with pytest.raises(StepFailedError) as caught:
            self.run().apply(desired)
        self.objects.faults = iter(())
        return caught.value


@pytest.fixture
def zone(objects: ObjectStore, tmp_path: Path) -> Iterator[Zone]:
    with module_lab(tmp_path) as lab:
        yield Zone(lab, objects)


def test_init_arguments_of_another_project_do_not_move_the_state(zone: Zone, monkeypatch):
    arguments = read_case("init-args-move-the-state/TF_CLI_ARGS_init").strip()
    key, theirs = arguments.rpartition("=")[2], state_of_another_project()
    zone.objects.client.put_object(Bucket=BUCKET, Key=key, Body=theirs.encode())
    monkeypatch.setenv("TF_CLI_ARGS_init", arguments)
    zone.run().apply([zone.lab.spec(1)])
    assert zone.read(key) == theirs
    assert zone.lab.spec(1).name in zone.read(STATE)


def test_a_denied_write_of_the_lock_is_not_taken_for_another_run(zone: Zone):
    status, code = read_case("denied-taken-for-lock/answer.txt").split()
    denied = answers(f"{status} Forbidden", code)

    def policy(app, environ, start):
        is_lock = environ["REQUEST_METHOD"] == "PUT" and environ["PATH_INFO"].endswith(".tflock")
        return (denied if is_lock else plainly)(app, environ, start)

    zone.objects.faults = for_ever(policy)
    with pytest.raises(UnavailableError) as caught:
        zone.run().apply([zone.lab.spec(1)])
    assert code in caught.value.summary
    assert "denied" in caught.value.resolution


def test_an_unsaved_state_is_named_kept_and_pushed_by_the_next_change(zone: Zone):
    desired = [zone.lab.spec(1)]
    error = zone.fail_apply(EXPIRED, desired)
    content = zone.unsaved.read_text()
    zone.run().nodes()  # as `status` does
    assert zone.unsaved.read_text() == content
    assert error.details[0].startswith("Failed to save state")
    assert "ExpiredToken" in error.summary
    assert str(zone.unsaved) in error.details[-1]
    assert any(str(zone.unsaved) in warning for warning in zone.lab.reporter.warnings)

    # The expired session could not release Terraform's lock either.
    with pytest.raises(LockedError) as caught:
        zone.changing_run().nodes()
    assert str(zone.unsaved) in caught.value.details[-1]
    resumed = zone.changing_run(break_lock=True)
    assert [node.spec for node in resumed.nodes()] == desired
    resumed.apply(desired)
    assert zone.count_machines() == 1
    assert [file.read_text() for file in zone.unsaved.parent.glob("errored.*")] == [content]
    assert not zone.unsaved.exists()


def test_an_unsaved_state_is_pushed_at_once_if_the_store_is_back(zone: Zone):
    def until_terraform_gives_up(app, environ, start):
        return (plainly if zone.unsaved.exists() else EXPIRED)(app, environ, start)

    zone.fail_apply(until_terraform_gives_up, [zone.lab.spec(1)])
    assert [node.spec for node in zone.run("elsewhere").nodes()] == [zone.lab.spec(1)]


def test_an_unsaved_state_does_not_overwrite_the_machines_of_a_later_run(zone: Zone):
    first, second, third = zone.lab.spec(1), zone.lab.spec(2), zone.lab.spec(1, "b")
    zone.run().apply([first])
    zone.fail_apply(EXPIRED, [first, second])
    # As after a long apply, in which many attempts to save have failed.
    zone.unsaved.write_text(json.dumps(json.loads(zone.unsaved.read_text()) | {"serial": 99}))
    zone.changing_run("elsewhere", break_lock=True).apply([first, third])
    stored = zone.read(STATE)
    with pytest.raises(RefusedError) as caught:
        zone.run().apply([first, second])
    assert caught.value.details[:-1] == (f'terraform_data.machine["{third.name}"]',)
    assert (zone.read(STATE), zone.unsaved.exists()) == (stored, True)


def test_break_lock_removes_the_lock_of_a_killed_job_from_another_machine(zone: Zone):
    desired = [zone.lab.spec(1)]
    zone.write_module(then="kill -9 $PPID")
    with pytest.raises(StepFailedError):
        zone.run().apply(desired)
    zone.write_module()
    with pytest.raises(LockedError) as caught:
        zone.changing_run("second").apply(desired)
    assert "--break-lock" in caught.value.resolution

    without_the_clusters_lock = zone.run("third")
    without_the_clusters_lock.lock.may_break = True
    with pytest.raises(LockedError):
        without_the_clusters_lock.apply(desired)

    zone.changing_run("fourth", break_lock=True).apply(desired)
    assert zone.keys() == [STATE]


def test_break_lock_removes_a_lock_without_an_apply_but_none_that_comes_later(zone: Zone):
    lock = json.dumps({"ID": "theirs", "Operation": "OperationTypeApply"})
    put_lock = partial(zone.objects.client.put_object, Bucket=BUCKET, Key=LOCK, Body=lock)
    zone.run().apply([zone.lab.spec(1)])
    stored = zone.read(STATE)
    put_lock()
    run = zone.changing_run("second", break_lock=True)
    run.nodes()
    assert (zone.keys(), zone.read(STATE)) == ([STATE], stored)
    put_lock()
    with pytest.raises(LockedError):
        run.apply([])
    assert zone.keys() == [STATE, LOCK]


def is_running(pid: str) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


def test_terraform_ends_soon_after_onebaton_is_killed(zone: Zone, tmp_path: Path):
    pid = tmp_path / "pid"
    zone.write_module(
        then=f"echo $PPID >{pid}; for n in $(seq 60); do [ -e {pid} ] && sleep 1; done"
    )
    apply = zone.run().apply
    run = multiprocessing.get_context("fork").Process(target=apply, args=([zone.lab.spec(1)],))
    run.start()
    while run.is_alive() and not (pid.exists() and pid.read_text()):
        time.sleep(0.1)
    run.kill()
    run.join()
    terraform, deadline = pid.read_text().strip(), time.monotonic() + 30
    while is_running(terraform) and time.monotonic() < deadline:
        time.sleep(0.1)
    has_ended = not is_running(terraform)
    pid.unlink()
    assert has_ended
