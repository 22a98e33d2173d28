"""A host's own updates must not stop several nodes at once."""

import pytest

from onebaton.core.templates import part
from onebaton.machines.platform.podman.hosts.maintenance import judge_maintenance, parse_maintenance

APT = "reboots=unattended-upgrades\nreboot_time="


def judge(*outputs: str) -> dict:
    hosts = {f"h{number}": parse_maintenance(text) for number, text in enumerate(outputs, 1)}
    return {found.id: found for found in judge_maintenance(hosts)}


@pytest.mark.parametrize(
    ("outputs", "named"),
    [
        (["", "", ""], []),
        ([APT, "", ""], []),
        ([APT + "now", APT + "02:00", ""], ["h1", "h2"]),
        ([APT + "02:00", APT + "03:00", APT + "4:00"], []),
        ([APT + "23:50", APT + "00:10", APT + "04:00"], ["h1", "h2"]),
        (["reboots=dnf-automatic"] * 3, ["h1", "h2", "h3"]),
    ],
)
def test_reboots_that_may_overlap_are_a_warning(outputs, named):
    found = judge(*outputs).get("automatic-reboots")
    assert [host.split()[0] for host in found.evidence.split(", ")] == named if found else not named
    assert not (found and found.blocks)


def test_the_remedy_for_needrestart_is_what_a_new_node_writes():
    found = judge("", "restarts_nodes=yes")["needrestart"]
    assert found.evidence.endswith("on h2")
    exception = found.remedy.split("'")[1]
    assert f"'{exception}'" in part("terraform", "podman/scripts/start-unit.sh").read_text()
