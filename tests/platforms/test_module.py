"""A module that breaks a rule of the contract is refused with that rule's words."""

import shutil
import socket
import threading
from dataclasses import replace
from pathlib import Path

import pytest
from tests.contract import terraform_provider
from tests.contract.module_lab import MODULE, SSH_PORT, ModuleLab, module_lab
from tests.integration.ec2_cloud import cloud, keys_of

from onebaton.core.config.starter import write_module
from onebaton.core.errors import ConfigError, RefusedError, UnavailableError
from onebaton.core.model.image import Schema
from onebaton.core.model.node import NodeState
from onebaton.core.state.store import DirectoryStore
from onebaton.machines.image.catalogue import Catalogue
from onebaton.machines.platform.module import (
    CACHE_S,
    RULES,
    describe_external_image,
    parse_machines,
)
from onebaton.machines.platform.vm import disks

pytestmark = [pytest.mark.contract, pytest.mark.integration]
ROOT = Path(__file__).parents[2]


@pytest.fixture(scope="module")
def made_lab(tmp_path_factory):
    with module_lab(tmp_path_factory.mktemp("module")) as lab:
        yield lab


@pytest.fixture
def lab(made_lab: ModuleLab):
    yield made_lab
    shutil.copytree(MODULE, made_lab.module, dirs_exist_ok=True)
    made_lab.platform = made_lab.new_platform()
    made_lab.clear()


def change(lab: ModuleLab, changes: dict[str, str]) -> None:
    file = lab.module / "main.tf"
    text = file.read_text()
    for old, new in changes.items():
        assert old in text
        text = text.replace(old, new)
    file.write_text(text)


BROKEN = {
    "no variable": (
        1,
        {'variable "cluster" { type = string }': "", "var.cluster": '"c"'},
        "cluster",
    ),
    "another variable": (1, {'variable "nodes"': 'variable "vms"', "var.nodes": "var.vms"}, "vms"),
    "other keys": (
        1,
        {"= var.nodes": '= { for n, v in var.nodes : "m-${n}" => v }', "[name]": '["m-${name}"]'},
        "-check",
    ),
    "no instance": (
        2,
        {"{ instance = terraform_data.machine[name].id }": "{}"},
        "instance is missing",
    ),
    "no digest": (
        2,
        {"merge(node,": "merge({ address = node.address },"},
        "image_digest is missing",
    ),
}


@pytest.mark.parametrize("case", BROKEN)
def test_a_broken_rule_is_named_and_nothing_is_made(lab: ModuleLab, case: str):
    rule, changes, told = BROKEN[case]
    change(lab, changes)
    with pytest.raises(ConfigError) as caught:
        lab.platform.check_contract()
    assert RULES[rule] in caught.value.message
    assert any(told in line for line in caught.value.details), caught.value.details
    assert (lab.leftovers(), lab.platform.recorded()) == ([], None)


def test_a_plan_that_touches_another_living_node_is_refused(lab: ModuleLab):
    first = lab.spec(1)
    lab.platform.apply([first])
    begun = lab.platform.nodes()
    # Every node would be made anew when another one comes.
    change(lab, {"[each.value.address,": "[length(var.nodes), each.value.address,"})
    for attempt in (lab.platform.check_contract, lambda: lab.platform.apply([first, lab.spec(2)])):
        with pytest.raises(ConfigError) as caught:
            attempt()
        assert RULES[3] in caught.value.message
    assert lab.platform.nodes() == begun


def test_a_node_whose_creation_failed_is_made_again_and_no_other(lab: ModuleLab):
    old, new = lab.spec(1), [lab.spec(1, "b"), lab.spec(2, "b")]
    lab.platform.apply([old])
    begun = lab.platform.nodes()
    change(lab, {'  provisioner "local-exec" {\n    interpreter': FAILING})
    with pytest.raises(Exception, match="terraform apply failed"):
        lab.platform.apply([old, *new])
    assert lab.platform.nodes() == begun
    shutil.copytree(MODULE, lab.module, dirs_exist_ok=True)
    assert all("creation had failed" in line for line in lab.platform.pending([old, *new]))
    lab.platform.apply([old, *new])
    assert {n.spec: n.state for n in lab.platform.nodes()} == dict.fromkeys(
        [old, *new], NodeState.RUNNING
    )
    assert begun[0] in lab.platform.nodes()


FAILING = """  provisioner "local-exec" {
    command = "case ${each.key} in *-b2) exit 1 ;; esac"
  }

  provisioner "local-exec" {
    interpreter"""


SHARED = """resource "terraform_data" "permanent" {}

resource "terraform_data" "upload" {
  count = length(var.nodes) > 0 ? 1 : 0
  provisioner "local-exec" { command = "exit 1" }
}

resource "terraform_data" "file" {
  depends_on = [terraform_data.upload]
"""


def test_shared_resources_are_removed_although_no_node_was_created(lab: ModuleLab):
    change(lab, {'resource "terraform_data" "file" {\n': SHARED})
    with pytest.raises(Exception, match="terraform apply failed"):
        lab.platform.apply([lab.spec(1)])
    assert lab.platform.pending([]) == ("remove terraform_data.upload[0]",)
    lab.platform.apply([])
    assert lab.platform.pending([]) == ()

    # A resource whose block is deleted looks like that of another project.
    change(lab, {'resource "terraform_data" "permanent" {}': ""})
    with pytest.raises(RefusedError) as caught:
        lab.platform.apply([])
    assert caught.value.details == ("terraform_data.permanent",)
    with (lab.module / "main.tf").open("a") as module:
        module.write('resource "terraform_data" "permanent" { count = 0 }\n')
    lab.platform.apply([])
    assert lab.platform._terraform.read_state().resources == ()


def test_machines_that_are_not_recorded_are_not_made_a_second_time(lab: ModuleLab):
    spec = lab.spec(1)
    lab.platform.apply([spec])
    lost = lab.state.rename(lab.state.with_name("lost"))
    try:
        lab.build_image()
        with pytest.raises(RefusedError, match="does not record"):
            lab.new_platform().apply([spec])
    finally:
        shutil.rmtree(lab.state)
        lost.rename(lab.state)


def test_a_node_that_is_said_to_be_gone_and_answers_is_not_made_a_second_time(lab: ModuleLab):
    spec = replace(lab.spec(1), address="127.0.0.1")
    lab.platform.apply([spec])
    lab.lose(spec.name)
    with socket.create_server(("127.0.0.1", SSH_PORT)) as server:

        def answer():
            connection, _ = server.accept()
            connection.sendall(b"SSH-2.0-lab")

        threading.Thread(target=answer, daemon=True).start()
        with pytest.raises(RefusedError, match="answer at addresses"):
            lab.platform.apply([spec])


def test_another_key_or_setting_changes_no_living_node(lab: ModuleLab):
    spec = lab.spec(1)
    lab.platform.apply([spec])
    begun = lab.platform.nodes()
    other = lab.new_platform()
    other.authorized_key = "ssh-ed25519 another"
    other._images = lab.state.rename(lab.state.with_name("moved")) / disks.DIRECTORY
    other._directory = other._images.with_name("terraform") / other.kind
    assert other.pending([spec]) == ()
    other.apply([spec, lab.spec(2)])
    assert begun[0] in other.nodes()
    lab.state.with_name("moved").rename(lab.state)


def test_disks_and_the_catalogue_may_have_the_same_folder(lab: ModuleLab):
    """By default ``local`` is the folder of the state."""
    lab.build_image()
    catalogue = Catalogue(DirectoryStore(lab.state))
    image = replace(lab.image(), built_at="2026-12-22T00:00:00Z")
    catalogue.add(image)
    assert catalogue.list() == (image,)


def test_an_image_can_be_one_that_the_module_knows_by_name(lab: ModuleLab):
    schema = Schema("6.10.0", "6.10.0")
    image = describe_external_image("templates/9000", version="6.10.5", schema=schema, now=0)
    assert lab.platform.image_present(image)
    spec = replace(lab.spec(1), image=image.name, image_digest=image.digest)
    lab.platform.apply([spec])
    assert [node.spec for node in lab.platform.nodes()] == [spec]
    assert (
        lab.platform._terraform.read_state().outputs["nodes"][spec.name]["image"]
        == "templates/9000"
    )


def test_an_inventory_that_says_something_else_makes_no_node_vanish():
    for text in ("a1 i-1 running\noops", "a1 i-1 gone", "a1 i-1 running\na1 i-2 running"):
        with pytest.raises(UnavailableError, match="invalid line"):
            parse_machines(text)


def test_the_module_to_begin_with_passes_its_check(lab: ModuleLab, tmp_path):
    write_module(tmp_path / "module")
    started = lab.new_platform(module=tmp_path / "module", inventory=())
    started._directory = tmp_path / "terraform"
    started.check_contract()
    with pytest.raises(Exception, match="terraform apply failed") as caught:
        started.apply([lab.spec(1)])
    assert any("creates no machine yet" in line for line in caught.value.details)


@pytest.mark.parametrize(
    "module", sorted(ROOT.glob("tests/simulation/releases/*/module")), ids=lambda m: m.parent.name
)
def test_the_module_of_a_release_passes_its_check(lab: ModuleLab, tmp_path, module):
    released = lab.new_platform(module=module, inventory=())
    released._directory = tmp_path / "terraform"
    released.check_contract()
    assert released.nodes() == ()


def test_the_documentation_has_the_rules():
    text = " ".join((ROOT / "docs" / "platforms.md").read_text().replace("`", "").split())
    for number, rule in RULES.items():
        assert f"{number}. {rule}" in text


#: Machines of a real provider: volumes stand in for them, which are made at once.
WITH_PROVIDER = """
terraform {
  required_providers {
    aws = { source = "hashicorp/aws", version = "~> 5.100" }
  }
}

provider "aws" {
  region                      = "eu-central-1"
  skip_credentials_validation = true
  skip_requesting_account_id  = true
  skip_metadata_api_check     = true

  endpoints { ec2 = var.settings.folder }
}

resource "aws_ebs_volume" "machine" {
  for_each          = var.nodes
  availability_zone = "eu-central-1a"
  size              = 1
  tags              = { Name = each.key, generation = each.value.generation }
}
"""


@pytest.mark.long
def test_without_an_inventory_the_provider_says_what_is_gone(lab: ModuleLab, tmp_path):
    if (why_not := terraform_provider.problem()) is not None:
        pytest.skip(f"no provider for Terraform: {why_not}")
    main = (lab.module / "main.tf").read_text()
    variables, rest = main.split('resource "terraform_data" "machine"')
    output = rest[rest.index("output") :].replace("terraform_data", "aws_ebs_volume")
    (lab.module / "main.tf").write_text(variables + WITH_PROVIDER + output)
    first, second = lab.spec(1), lab.spec(2)
    with cloud(tmp_path / "calls") as account, keys_of(account), pytest.MonkeyPatch.context() as p:
        for name, value in terraform_provider.aws_provider().env.items():
            p.setenv(name, value)
        platform = lab.new_platform(inventory=(), settings={"folder": account.url})
        platform.apply([first, second])
        begun = platform.nodes()
        assert [node.state for node in begun] == [NodeState.RUNNING] * 2
        account.ec2.delete_volume(VolumeId=begun[0].instance)
        account.ec2.create_tags(Resources=[begun[1].instance], Tags=[{"Key": "x", "Value": "y"}])
        platform.clock.sleep(CACHE_S + 1)
        assert [n.state for n in platform.nodes()] == [NodeState.VANISHED, NodeState.RUNNING]
        # The tag of somebody else would be taken away: a living node is not changed.
        with pytest.raises(ConfigError) as caught:
            platform.apply([first, second])
        assert RULES[3] in caught.value.message
        change(lab, {"size              = 1": "size = 1\n  lifecycle { ignore_changes = all }"})
        platform.apply([first, second])
        assert [n.state for n in platform.nodes()] == [NodeState.RUNNING] * 2
        assert platform.nodes()[1] == begun[1]
        platform.apply([])
