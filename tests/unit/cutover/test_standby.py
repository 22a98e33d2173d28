"""What is held on a node, and how it is asked there."""

from unittest.mock import Mock

import pytest

from onebaton.core import shell
from onebaton.core.errors import DeadlineError, StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.machines.node.migration.rpc import api_on_node, post_on_node, response_body
from onebaton.machines.oned.api import FailedCallError, NoAnswerError
from onebaton.upgrade.cutover.nodes import standby

NODE = SshTarget("n4", "10.0.0.14")
CONF = """FEDERATION = [ MODE = "STANDALONE", ZONE_ID = 0, SERVER_ID = 4, MASTER_ONED = "" ]
RAFT = [ ELECTION_TIMEOUT_MS = 1000 ]
RAFT_LEADER_HOOK = [ COMMAND = "raft/vip.sh", ARGUMENTS = "leader eth0 10.0.0.100/24" ]
RAFT_FOLLOWER_HOOK = [ COMMAND = "/opt/own hook.sh", ARGUMENTS = "follower" ]
"""
SEEN = {
    "ActiveState": "active",
    "UnitFileState": "disabled",
    "held": "token",
    "instance": "ab" * 16,
    "held_instance": "ab" * 16,
    "listening": "1",
    "fence": "yes",
    "bound": "yes",
    "lock": "no",
    "vip": "no",
    "armed": "no",
    "outdated": "no",
}


def test_a_node_that_holds_what_it_should():
    assert standby.is_held(SEEN, "token")


@pytest.mark.parametrize(
    "change",
    [
        {"ActiveState": "activating"},
        {"ActiveState": "failed"},
        {"UnitFileState": "enabled"},
        {"UnitFileState": "enabled-runtime"},
        {"held": ""},
        {"held": "another"},
        {"held_instance": ""},
        {"held_instance": "cd" * 16},
        {"instance": "", "held_instance": ""},
        {"listening": "0"},
        {"fence": "no"},
        {"bound": "no"},
        {"lock": "yes"},
        {"vip": "yes"},
        {"armed": "yes"},
        {"outdated": "yes"},
    ],
    ids=str,
)
def test_one_missing_safeguard_and_it_is_held_again(change):
    assert not standby.is_held({**SEEN, **change}, "token")


def test_hooks_are_disarmed_wherever_they_may_be_found():
    assert standby.find_hook_paths(CONF, NODE, 4, 1000) == (
        "/var/lib/one/remotes/hooks/raft/vip.sh",
        "/var/lib/one/remotes/raft/vip.sh",
        "/opt/own hook.sh",
    )


def test_a_hook_named_twice_is_disarmed_twice():
    conf = CONF + 'RAFT_LEADER_HOOK = [ COMMAND = "/later.sh" ]\n'
    assert {"/later.sh", "/var/lib/one/remotes/hooks/raft/vip.sh"} <= set(
        standby.find_hook_paths(conf, NODE, 4, 1000)
    )


@pytest.mark.parametrize(("server_id", "timeout_ms"), [(3, 1000), (4, 5000)])
def test_only_the_configuration_that_is_meant_is_held(server_id, timeout_ms):
    with pytest.raises(StepFailedError, match=r"oned\.conf of n4 does not have") as caught:
        standby.find_hook_paths(CONF, NODE, server_id, timeout_ms)
    assert any("instead of" in line for line in caught.value.details)


def test_without_a_configuration_nothing_is_held():
    with pytest.raises(StepFailedError, match="stand-by's settings"):
        standby.find_hook_paths("", NODE, 4, 1000)


def test_the_unit_cannot_start_without_its_fence():
    script = shell.script(
        "upgrade/cutover/nodes/hold_prepare.sh", token="t", hooks="/a b", vips="10.0.0.100"
    )
    before, _, after = script.rpartition("\nkill_oned\n")
    # What keeps systemd from reviving it comes before what it would revive is killed.
    assert "Restart=no" in before
    assert "list table inet onebaton_held" in before
    assert "chmod a-x" in after


def test_an_answer_is_taken_only_whole():
    body = "<methodResponse>grün</methodResponse>"
    whole = f"HTTP/1.1 200 OK\r\nContent-Type: text/xml\r\n\r\n{body}\r\n"
    assert response_body(whole).decode().strip() == body
    for broken in ("", "nonsense", whole[:-3], whole.replace("200 OK", "500 No")):
        with pytest.raises(FailedCallError):
            response_body(broken)


def test_a_timeout_on_the_node_keeps_its_exit_status_unless_the_api_was_asked():
    nodes, host = Mock(**{"ssh.run.side_effect": DeadlineError("late")}), SshTarget("n", "10.0.0.1")
    with pytest.raises(DeadlineError):
        post_on_node(nodes, host, b"", 1.0)
    with pytest.raises(NoAnswerError):
        api_on_node(nodes, host, Secret("user:password")).raft_status("http://n:2633/RPC2")
