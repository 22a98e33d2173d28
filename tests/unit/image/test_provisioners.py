"""``image.provisioners``: what is accepted, and what counts as an input of the image."""

import json
import shutil

import pytest
from tests.unit.config.test_load import GOOD

from onebaton.core.config.load import load
from onebaton.core.errors import ConfigError
from onebaton.machines.image import provisioners
from onebaton.machines.image.inputs import list_inputs
from onebaton.machines.image.recipe import ingredients, node_template, script_order

ANSIBLE = {"type": "ansible", "files": ["../play"], "settings": {"playbook_file": "play/site.yml"}}


@pytest.fixture
def root(tmp_path):
    for name in ("zone/id", "zone/id.pub", "zone/more.sh", "zone/secret", "play/site.yml"):
        (tmp_path / "a" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "a" / name).write_text("")
    return tmp_path / "a"


def configure(root, *entries):
    text = GOOD.replace("  scripts:", f"  provisioners: {json.dumps(entries)}\n  scripts:")
    (root / "zone/cluster.yaml").write_text(text)
    return load(root / "zone/cluster.yaml")


def test_settings_order_contents_and_modes_are_inputs_but_not_the_checkout(root):
    shell = {"type": "shell", "settings": {"inline": ["echo hunter2"]}}
    seen = [list_inputs(configure(root, *some)) for some in ([], [ANSIBLE], [shell, ANSIBLE])]
    config = configure(root, ANSIBLE, shell)
    changes = (
        lambda: None,
        lambda: (root / "play/site.yml").write_text("hunter2"),
        lambda: (root / "play/site.yml").chmod(0o700),
        lambda: (root / "play/linked").symlink_to("../zone/more.sh"),
        lambda: (root / "zone/more.sh").write_text("true"),
    )
    for change in changes:
        change()
        seen.append(list_inputs(config))
    assert len({*seen}) == len(seen)
    assert "hunter2" not in str(seen)
    other = shutil.copytree(root, root.with_name("b"))
    (other / "play/__pycache__").mkdir()
    (other / "play/__pycache__/filter.pyc").touch()
    assert list_inputs(configure(other, ANSIBLE, shell)) == seen[-1]


@pytest.mark.parametrize(
    "entry",
    [
        {"settings": {"source": "/etc/hosts"}},
        {"settings": {"scripts": ["a.sh", "../b.sh"]}},
        {"settings": {"playbook_file": "play/../../site.yml"}},
        {"settings": {"role_paths": ["~/roles"]}},
        {"settings": {"extra_arguments": ["--extra-vars=@/etc/vars.yml"]}},
        {"settings": {"only": ["amazon-ebs.mine"]}},
        {"settings": {"scripts": [None]}},
        {"settings": {"a = 1\nb": 2}},
        {"type": 'shell" {'},
        {"files": ["missing"]},
        {"files": [".."]},
    ],
)
def test_what_would_be_skipped_or_read_unnoticed_is_refused(root, entry):
    with pytest.raises(ConfigError) as raised:
        configure(root, {"type": "shell"} | entry)
    (detail,) = raised.value.details
    assert "image.provisioners[0]" in detail


def test_two_paths_with_one_name_and_a_broken_link_are_refused(root):
    (root / "zone/play").mkdir()
    (root / "play/gone").symlink_to("nowhere")
    config = configure(root, ANSIBLE, {"type": "file", "files": ["play"]})
    with pytest.raises(ConfigError) as raised:
        list_inputs(config)
    assert len(raised.value.details) == 2


@pytest.mark.parametrize("platform", ["podman", "aws"])
def test_they_run_between_the_scripts_and_the_checks(root, platform):
    image = configure(root, ANSIBLE).image
    scripts = script_order({**ingredients(image, platform, "6.10.5-1"), "scripts/00-a": b""})
    text = node_template(image, platform, [], scripts).decode()
    marks = ("35-inventory", "scripts/00-a", 'provisioner "ansible"', "80-clean", "90-sealed")
    assert sorted(marks, key=text.index) == [*marks]
    assert all(text.count(script) == 1 for script in scripts)
    assert [*provisioners.list_plugins(image.provisioners)] == ["ansible"]
