"""One error protocol for all remote scripts."""

import re
from pathlib import Path

from onebaton.core import process, shell
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.core.process import Completed, ProgramError
from onebaton.machines.node.access.script_errors import explain_failure, read_error

HOST = SshTarget("z-b1", "10.0.0.21")
SCRIPTS = [path.read_text() for path in Path(shell.__file__).parents[1].rglob("*.sh")]


def run(text: str) -> Completed:
    argv = ["bash", "-euo", "pipefail", "-c", shell.script("machines/node/access/errors.sh") + text]
    return process.run(argv, timeout_s=10, check=False)


def test_a_refusal_names_the_machine_and_the_purpose():
    done = run("refuse busy 'it is busy' 'Wait for {host}.' 'wanted: {what}'")
    error = explain_failure(done, HOST, "seeding")
    assert (type(error), error.message) == (RefusedError, "seeding on z-b1 is refused: it is busy")
    assert (error.resolution, error.details) == ("Wait for z-b1.", ("wanted: seeding",))


def test_an_error_gets_through_a_pipeline_that_ends_with_another_status():
    done = run("printf noise >&2; fail full '{host} is full' 'Free space.' | false")
    error = explain_failure(done, HOST, "seeding")
    assert (done.status, type(error), error.message) == (1, StepFailedError, "z-b1 is full")


def test_a_file_name_cannot_add_fields():
    error = read_error(run(r"fail odd $'a\tb\nc {x}' remedy"))
    assert (error.id, error.problem, error.remedy) == ("odd", "a b c {x}", "remedy")


def test_other_failures_keep_their_output():
    error = explain_failure(run("echo broken >&2; exit 80"), HOST, "seeding")
    assert isinstance(error, ProgramError)
    assert "broken" in error.details


def test_no_script_has_exit_statuses_of_its_own():
    assert re.findall(r"exit ([89]\d)\b", "".join(SCRIPTS)) == ["80"]


def test_each_id_has_one_meaning():
    ids = re.findall(r"\b(?:refuse|fail|fail_seed) ([a-z-]+) \"", "".join(SCRIPTS))
    assert len(ids) == len(set(ids)) > 20
