"""Terraform's progress, and the errors that its failures become."""

import json

import pytest

from onebaton.core.errors import LockedError, StepFailedError, UnavailableError
from onebaton.machines.platform import terraform_output as output

LOCK_DETAIL = """\
Error message: resource temporarily unavailable
Lock Info:
  ID:        9db590f1-b6fe-c5f2-2678-8804f089deba
  Path:      terraform.tfstate
  Operation: OperationTypeApply
  Who:       root@lab
  Version:   1.11.4
  Created:   2026-01-01 10:00:00.52 +0000 UTC
  Info:
"""


def test_reads_errors_and_not_warnings():
    def said(severity: str) -> str:
        more = {"summary": "bad", "detail": "why", "address": 'x["a"]'}
        return json.dumps({"type": "diagnostic", "diagnostic": {"severity": severity, **more}})

    assert output.parse_event("not json") == output.parse_event("[1]") == {}
    found = [output.reported_error(output.parse_event(said(w))) for w in ("warning", "error")]
    assert found == [None, ('x["a"]: bad', "why")]


def test_reports_script_output_and_not_their_command_lines():
    def event(kind: str, **hook: object) -> dict[str, object]:
        resource = {"resource_name": "node", "resource_key": "n1"}
        return {"type": kind, "hook": {"resource": resource, **hook}}

    assert output.describe(event("apply_start", action="create")) == "node n1: create"
    said = event("provision_progress", output="container 12\n")
    assert output.describe(said) == "node n1: container 12"
    command = event("provision_progress", output='Executing: ["/bin/sh"]')
    assert output.describe(command) is None
    assert output.describe(event("apply_complete", action="create")) is None
    assert output.describe({"type": "version"}) is None


def test_the_reason_has_every_reported_line():
    errors = [("a: broken", "line one\n\nline two"), ("b: too", "")]
    assert output.read_reason(errors, "a warning") == ["a: broken: line one", "line two", "b: too"]


@pytest.mark.parametrize("first", ["Error: no space left", "panic: nil map"])
def test_the_first_error_is_not_pushed_out_by_later_lines(first: str):
    assert output.read_reason([], f"a warning\n{first}\n" + "more\n" * 100)[0] == first


def test_the_reason_shows_no_password_of_a_mirror():
    reason = output.read_reason([], "Error: https://ada:p@ss@mirror.invalid/x is down")
    assert reason == ["Error: https://ada:***@mirror.invalid/x is down"]


@pytest.mark.parametrize("is_remote", [False, True])
def test_a_lock_says_whose_it_is_and_how_it_ends(is_remote: bool):
    reason = output.read_reason([(output.LOCK_SUMMARY, LOCK_DETAIL)], "")
    error = output.explain_failure("plan", 1, reason, is_remote=is_remote)
    assert isinstance(error, LockedError)
    assert "Who:       root@lab" in error.details
    assert ("--break-lock" in error.resolution) == is_remote
    assert output.find_lock_id(error.details) == "9db590f1-b6fe-c5f2-2678-8804f089deba"


@pytest.mark.parametrize(
    ("command", "said", "kind", "remedy"),
    [
        ("plan", f"{output.LOCK_SUMMARY}: api error BadDigest", UnavailableError, "Fix"),
        ("plan", f"{output.LOCK_SUMMARY}: api error ExpiredToken", UnavailableError, "Renew"),
        ("init", "Error: Failed to install provider", UnavailableError, "Give"),
        ("init", "Error: Unsupported block type", UnavailableError, "Fix"),
        ("apply", "api error AccessDenied: iam:CreateRole", StepFailedError, "Fix"),
    ],
)
def test_only_a_known_cause_has_a_specific_remedy(command, said, kind, remedy):
    error = output.explain_failure(command, 1, [said], is_remote=True)
    assert (type(error), error.details, error.resolution.split()[0]) == (kind, (said,), remedy)
