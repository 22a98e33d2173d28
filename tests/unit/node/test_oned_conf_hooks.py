"""What a node's ``oned.conf`` says of the zone's address, by platform."""

from pathlib import Path

import pytest
from tests.fakes.cluster_config import cluster_config

from onebaton.core.model.secret import Secret
from onebaton.core.templates import part
from onebaton.core.util import oned_syntax
from onebaton.machines.node.oned_conf import AWS_COMMAND, render_managed

AWS = {
    "kind": "aws",
    "region": "eu-central-1",
    "vpc_id": "vpc-0a1b2c3d",
    "subnets": [{"id": "subnet-0a1b2c3d", "cidr": "10.0.0.0/24"}],
    "access": {"operators": ["10.9.0.0/24"]},
}


def _hooks(platform: dict[str, object], **zone: object) -> dict[str, tuple[str | None, str | None]]:
    """COMMAND and ARGUMENTS of both hooks, as ``oned`` would read them."""
    config = cluster_config(platform=platform, also=zone)
    text = render_managed(config, password=Secret("x"), server_id=1, election_timeout_ms=5000)
    return {
        found.name: (found.attribute("COMMAND"), found.attribute("ARGUMENTS"))
        for found in oned_syntax.parse(text, file="oned.conf")
        if found.name.endswith("_HOOK")
    }


def test_where_machines_tell_each_other_the_vendors_hook_is_enough():
    assert _hooks({"kind": "podman"}) == {
        "RAFT_LEADER_HOOK": ("raft/vip.sh", "leader eth0 10.0.0.100/24"),
        "RAFT_FOLLOWER_HOOK": ("raft/vip.sh", "follower eth0 10.0.0.100/24"),
    }


def test_several_addresses_are_taken_at_once_by_a_hook_of_the_image():
    more = [{"address": "10.1.0.100/24", "interface": "eth1"}]
    command, arguments = _hooks({"kind": "podman"}, more_vips=more)["RAFT_LEADER_HOOK"]
    assert arguments == "leader eth0 10.0.0.100/24 eth1 10.1.0.100/24"
    assert command is not None
    assert part("packer", "files", *Path(command).parts[1:]).is_file()


def test_further_addresses_and_a_hook_of_the_operators_own():
    more = [{"address": "10.1.0.100/24", "interface": "eth1"}]
    places = "eth0 10.0.0.100/24 eth1 10.1.0.100/24"
    assert _hooks({"kind": "podman"}, more_vips=more, hook=["/opt/route", "--as", "65001"]) == {
        "RAFT_LEADER_HOOK": ("/opt/route", f"leader {places} --as 65001"),
        "RAFT_FOLLOWER_HOOK": ("/opt/route", f"follower {places} --as 65001"),
    }


@pytest.mark.parametrize(
    ("changed", "options"),
    [
        ({}, ""),
        (
            {"address": {"via": "elastic-ip", "allocation_id": "eipalloc-0a1b2c3d"}},
            " --elastic-ip eipalloc-0a1b2c3d",
        ),
        ({"endpoint_url": "http://10.9.0.1:5000"}, " --endpoint http://10.9.0.1:5000"),
    ],
)
def test_on_aws_the_images_own_hook_asks_ec2_besides(changed: dict[str, object], options: str):
    assert _hooks(AWS | changed) == {
        "RAFT_LEADER_HOOK": (AWS_COMMAND, f"leader eth0 10.0.0.100/24{options}"),
        "RAFT_FOLLOWER_HOOK": (AWS_COMMAND, f"follower eth0 10.0.0.100/24{options}"),
    }


def test_images_for_aws_hold_that_hook():
    own = part("packer", "platforms", "aws", "files")
    assert (own / Path(AWS_COMMAND).relative_to("/")).is_file()
