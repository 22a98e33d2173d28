"""Reading what Terraform writes, and writing what it reads."""

import json
import shutil
from pathlib import Path

import pytest
from tests.fakes.reporter import ListReporter

from onebaton.core.config.schema import S3Config
from onebaton.core.errors import UnavailableError
from onebaton.machines.platform import terraform
from onebaton.machines.platform.terraform import S3Backend, Terraform, find_executable
from onebaton.machines.platform.terraform_directory import copy_module


@pytest.mark.parametrize("version", ["1.5.0", "1.11.4", "2.0.0-beta1"])
def test_accepts_versions_that_have_what_the_modules_use(version: str):
    terraform.require_version(json.dumps({"terraform_version": version}))


@pytest.mark.parametrize("text", ['{"terraform_version": "1.4.7"}', "{}", "Terraform v0.11"])
def test_refuses_others_and_says_what_to_install(text: str):
    with pytest.raises(UnavailableError) as caught:
        terraform.require_version(text)
    assert "1.5" in (caught.value.resolution or "")


def test_missing_terraform_says_what_to_install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(UnavailableError) as caught:
        Terraform(module=tmp_path, directory=tmp_path / "f", reporter=ListReporter()).check()
    assert "1.5" in (caught.value.resolution or "")


def test_there_is_nothing_before_the_first_run(tmp_path: Path):
    never = Terraform(module=tmp_path, directory=tmp_path / "f", reporter=ListReporter())
    assert never.read_state().resources == ()
    assert never.read_state().identity is None


def test_the_module_is_brought_up_to_date_and_initialised_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    module, folder, asked = tmp_path / "module", tmp_path / "folder", tmp_path / "asked"
    module.mkdir()
    (module / "main.tf").write_text("# one")
    program = tmp_path / "bin" / "terraform"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\necho "$1" >>{asked}\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{program.parent}:/usr/bin:/bin")
    terraform = Terraform(module=module, directory=folder, reporter=ListReporter())
    terraform.prepare()
    # Another run may have left another module there.
    (folder / "main.tf").write_text("# other")
    terraform.prepare()
    assert (folder / "main.tf").read_text() == "# one"
    assert asked.read_text() == "init\n"
    shutil.rmtree(folder)
    terraform.prepare()
    assert asked.read_text() == "init\ninit\n"


def test_a_state_that_moved_from_a_store_to_the_directory_is_read_there(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    program, folder = tmp_path / "terraform", tmp_path / "f"
    program.write_text('#!/bin/sh\nls *.json 2>/dev/null >>"$PWD.log"; echo "$1" >>"$PWD.log"\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    (folder / ".terraform").mkdir(parents=True)
    (folder / ".terraform" / "terraform.tfstate").touch()
    (folder / "backend.tf.json").write_text("{}")
    here = Terraform(module=tmp_path / "module", directory=folder, reporter=ListReporter())
    assert here.read_state().resources == ()
    assert (tmp_path / "f.log").read_text().split() == ["init", "state"]


def test_reads_the_state():
    def item(kind: str, name: str, *instances: object, **more: object) -> dict[str, object]:
        return {"mode": "managed", "type": kind, "name": name, "instances": instances, **more}

    stored = {
        "version": 4,
        "resources": [
            item("aws_instance", "node", {"index_key": "n1", "attributes": {"id": "i-1"}}),
            item("aws_instance", "bad", {"status": "tainted", "attributes": {"id": "i-2"}}),
            item("aws_iam_role", "node", {"index_key": 0, "attributes": {"id": "r"}}),
            item("x", "y", {"attributes": {"id": "z"}}, mode="data"),
        ],
    }
    assert [
        (one.address, one.tainted, one.values["id"])
        for one in terraform.parse_state(json.dumps(stored))
    ] == [
        ("aws_iam_role.node[0]", False, "r"),
        ("aws_instance.bad", True, "i-2"),
        ('aws_instance.node["n1"]', False, "i-1"),
    ]
    assert terraform.parse_state("") == ()
    with pytest.raises(UnavailableError, match="unknown format 5"):
        terraform.parse_state('{"version": 5}')


def test_only_configuration_is_deleted_from_the_top_of_the_directory(tmp_path: Path):
    module, folder = tmp_path / "module", tmp_path / "folder"
    kept = {"errored.tfstate", "crash.log", "terraform.tfstate.backup", "unheard-of.dump"}
    stale = {"old.tf", "other.auto.tfvars", "backend.tf.json", "scripts/old.sh"}
    for directory, names in ((module, {"main.tf", "errored.tfstate"}), (folder, kept | stale)):
        (directory / "scripts").mkdir(parents=True)
        for name in names:
            (directory / name).write_text(directory.name)
    copy_module(module, folder, None)
    found = {path.name: path.read_text() for path in folder.rglob("*") if path.is_file()}
    assert found == {"main.tf": "module", **dict.fromkeys(kept, "folder")}


def test_a_state_in_s3_takes_a_version_that_locks_it():
    text = '{"terraform_version": "1.9.8"}'
    terraform.require_version(text)
    with pytest.raises(UnavailableError, match="to lock a state"):
        terraform.require_version(text, locks=True)


def backend(place: str = "s3://bucket/zones/lab", **store: str) -> dict[str, object]:
    config = S3Config.model_validate(store)
    settings = S3Backend(place, "aws.tfstate", config, region="eu-west-1").settings()
    return settings["terraform"]["backend"]["s3"]


def test_the_state_is_encrypted_and_locked_below_the_prefix():
    assert backend() == {
        "bucket": "bucket",
        "key": "zones/lab/aws.tfstate",
        "region": "eu-west-1",
        "use_lockfile": True,
        "encrypt": True,
    }
    assert backend("s3://bucket")["key"] == "aws.tfstate"


def test_the_stores_own_settings_count():
    found = backend(encryption="aws:kms", kms_key_id="arn:key", region="eu-west-2")
    assert (found["kms_key_id"], found["region"]) == ("arn:key", "eu-west-2")
    assert backend(encryption="bucket")["encrypt"] is False
    near = backend(endpoint_url="http://minio:9000")
    assert near["endpoints"] == {"s3": "http://minio:9000"}
    assert near["use_path_style"] is True
    assert near["region"] == "eu-west-1"


@pytest.mark.parametrize(
    ("installed", "configured", "expected"),
    [
        ("terraform tofu", "terraform", "terraform"),
        ("terraform tofu", "tofu", "tofu"),
        ("tofu", "terraform", "tofu"),
        ("tofu", "/opt/terraform", "/opt/terraform"),
        ("", "terraform", "terraform"),
    ],
)
def test_opentofu_replaces_only_a_missing_default(
    tmp_path, monkeypatch, installed, configured, expected
):
    for name in installed.split():
        (tmp_path / name).touch(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert find_executable(configured) == expected
