"""Scripts for other machines: each is sent with exactly the parameters that it names."""

import ast
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest

from onebaton.core import shell
from onebaton.core.config.schema import DatabaseConfig
from onebaton.machines.node.database import mariadb
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.machines.node.service.service import OnedService
from onebaton.upgrade.cutover.new_leader import LEAD_S
from onebaton.upgrade.rollback.databases.machines import Machines

PACKAGE = Path(shell.__file__).parents[1]
SCRIPTS = sorted(str(path.relative_to(PACKAGE)) for path in PACKAGE.rglob("*.sh"))


def calls(*functions: str) -> Iterator[tuple[str, str, set[str]]]:
    """Each call of these in the package: where it stands, the file, the parameters."""
    for path in PACKAGE.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Call) and ast.unparse(node.func) in functions:
                where = f"{path.relative_to(PACKAGE)}:{node.lineno}"
                if ast.unparse(node).endswith("(name, known, **parameters)"):
                    continue  # a wrapper, whose own calls are checked
                assert isinstance(node.args[0], ast.Constant), where
                yield where, node.args[0].value, {str(word.arg) for word in node.keywords}


@pytest.mark.parametrize(
    ("module", "functions"), [(shell, ("script", "shell.script")), (mariadb, ("sql",))]
)
def test_every_call_gives_the_parameters_that_its_file_names(module, functions):
    found = list(calls(*functions))
    assert found
    wrong = [
        f"{where} gives {name} {sorted(given)}"
        for where, name, given in found
        if given != module.parameters_of(name)
    ]
    assert wrong == []


@pytest.mark.parametrize(
    ("functions", "build"),
    [
        (("self._script",), OnedService(None, Mock(**{"zone.vips": []}), None, None)._script),
        (
            ("self.script", "self.nodes.script", "self._nodes.script"),
            NewNodes(None, DatabaseConfig(), "10.0.0.100", 2633, 22).script,
        ),
    ],
)
def test_a_wrapper_knows_the_parameters_that_its_callers_leave_out(functions, build):
    found = [call for call in calls(*functions) if call[0].startswith("machines/node/")]
    assert found
    for _, name, given in found:
        assert build(name, **dict.fromkeys(given, 1)).startswith(f"# {name}\n")


def test_a_rollback_knows_the_parameters_that_its_callers_leave_out():
    machines = Machines(NewNodes(None, DatabaseConfig(), "10.0.0.100", 2633, 22), None)
    found = calls("self.script", "machines.script", "self.machines.script")
    own = [call for call in found if call[0].startswith("upgrade/rollback/")]
    assert own
    for _, name, given in own:
        assert machines.script(name, **dict.fromkeys(given, 1)).startswith(f"# {name}\n")


@pytest.mark.parametrize("name", SCRIPTS)
def test_what_is_sent_can_be_parsed(name):
    text = shell.script(name, **dict.fromkeys(shell.parameters_of(name), "it's 1"))
    assert "\nsource " not in f"\n{text}"
    subprocess.run(["bash", "-n"], input=text, text=True, check=True, timeout=10)


def test_a_forgotten_parameter_is_refused_here_and_not_on_the_machine():
    with pytest.raises(TypeError, match="takes"):
        shell.script("machines/node/access/tcp_probe.sh")


def test_a_value_arrives_as_it_is():
    line = shell.script("machines/node/service/note_parked.sh", at="a b'; $c").splitlines()[1]
    done = subprocess.run(
        ["bash", "-c", f'{line}\nprintf %s "$at"'],
        capture_output=True,
        text=True,
        check=True,
    )
    assert done.stdout == "a b'; $c"


def test_timers_set_their_accuracy():
    """By default, systemd may run a timer a minute late."""
    text = "".join((PACKAGE / name).read_text() for name in SCRIPTS).replace("\\\n", "")
    timers = [line for line in text.splitlines() if "--on-active" in line]
    assert timers
    assert [line for line in timers if "AccuracySec=1 " not in line] == []


def test_a_released_server_is_not_restarted_while_a_run_waits_for_its_election():
    script = (PACKAGE / "upgrade/cutover/nodes/promote.sh").read_text()
    assert int(re.search(r"--on-active=\D+(\d+)", script)[1]) > LEAD_S
