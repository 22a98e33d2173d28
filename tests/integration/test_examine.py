"""The doctor finds the iptables rules that an interrupted cut-off leaves behind."""

import re
import subprocess
from pathlib import Path

import pytest

import onebaton.machines.node

pytestmark = pytest.mark.integration

SCRIPTS = Path(onebaton.machines.node.__file__).parent


def lines_of(script: str, pattern: str) -> str:
    found = re.search(pattern, (SCRIPTS / script).read_text(), re.MULTILINE | re.DOTALL)
    assert found is not None, f"{script} has no lines like {pattern}"
    return found[0]


@pytest.mark.parametrize(
    ("rule", "is_found"),
    [
        ("$connections", True),
        ("$requests", True),
        # As the first release wrote it.
        ("! -i lo -p tcp --syn --dport 2633 -j REJECT --reject-with tcp-reset", True),
        ("-p tcp -m multiport --dports 2633,2634 -j ACCEPT", False),
        ("! -s 10.0.0.0/8 -p tcp -m multiport --dports 2633,2634 -j DROP", False),
        ("! -i lo -p tcp -m multiport --dports 26330,2634 --syn -j DROP", False),
    ],
)
def test_a_rule_of_a_cut_off_is_found_and_no_other(rule: str, is_found: bool):
    script = [
        "port=2633 grpc_port=2634",
        lines_of("service/cut_off.sh", r"^outside=.*?^requests=.*?$"),
        f"iptables -w 1 -I INPUT {rule}",
        lines_of("inspection/examine.sh", r"^if nft list table inet onebaton_cut .*?^fi$"),
    ]
    # The rule exists only in this empty network namespace.
    words = ["unshare", "--net", "bash", "-euo", "pipefail", "-c", "\n".join(script)]
    done = subprocess.run(words, capture_output=True, text=True, check=True)
    assert done.stdout.startswith("left_cut=") is is_found
