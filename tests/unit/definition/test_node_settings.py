"""Which settings define a node, and what a node without a record shows of them."""

from base64 import b64encode

import pytest
from tests.fakes.simulated.context import make_folder

from onebaton.core.config.aws import AwsConfig
from onebaton.core.config.kvm import KvmConfig
from onebaton.core.config.load import load
from onebaton.core.config.podman import PodmanConfig
from onebaton.core.config.schema import ModuleConfig
from onebaton.machines.definition.settings import PLATFORM_SETTINGS, list_settings
from onebaton.machines.definition.unrecorded import parse_definition

MORE = """oned: {log_retention: 5000, limit_purge: 100000}
inventory:
  declared:
    hosts: [10.0.0.31 kvm1, 10.0.0.32 kvm2]
    links: [{path: /var/lib/one/datastores/1, target: /mnt/1}]
    ports: [443]
"""
#: Records of earlier releases have these lines, so another wording would outdate their nodes.
LINES = (
    "inventory.declared.hosts: 10.0.0.31 kvm1",
    "inventory.declared.hosts: 10.0.0.32 kvm2",
    'inventory.declared.links: {"path": "/var/lib/one/datastores/1", "target": "/mnt/1"}',
    "oned.log_retention: 5000",
    "platform.memory_mib: 4096",
    "platform.volumes: /srv:/mnt",
)


@pytest.fixture
def config(tmp_path):
    file = make_folder(tmp_path, more=MORE)
    platform = "hosts: [fe1, fe2, fe3]\n  volumes: ['/srv:/mnt']"
    file.write_text(file.read_text().replace("kind: podman", platform))
    return load(file)


def test_the_lines_stay_the_same(config):
    assert list_settings(config) == LINES


@pytest.mark.parametrize(
    ("kind", "section", "others"),
    [
        ("podman", PodmanConfig, "hosts ssh"),
        ("kvm", KvmConfig, "hosts apply_s"),
        ("module", ModuleConfig, "module inventory host_key apply_s inventory_s"),
        (
            "aws",
            AwsConfig,
            "region endpoint_url vpc_id subnets source_ami bake_public_ip clones timeouts",
        ),
    ],
)
def test_each_setting_of_a_platform_is_classified(kind, section, others):
    assert PLATFORM_SETTINGS[kind] == section.model_fields.keys() - {"kind", *others.split()}


def observe(config, hosts: str, rows: str):
    declared = b64encode(f"hosts='{hosts}'\n".encode()).decode()
    return parse_definition(f"mount\t/\ndeclared.sh\t{declared}\noverlay.json\t\n{rows}", config)


def test_an_unrecorded_node_with_everything_is_up_to_date(config):
    rows = f"memory\t{4 << 30}\nmount\t/mnt\nlink\t/var/lib/one/datastores/1\t/mnt/1"
    assert observe(config, "10.0.0.31 kvm1\n10.0.0.32 kvm2", rows).settings == LINES


def test_what_an_unrecorded_node_lacks_is_observed(config):
    found = observe(config, "10.0.0.31 kvm1\n10.0.0.32 kvm20", f"memory\t{2 << 30}")
    assert found.settings == (LINES[0], LINES[3], "platform.memory_mib: 2048")
