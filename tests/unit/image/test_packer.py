"""Packer's machine-readable output, as version 1.6.6 prints it."""

from pathlib import Path

import pytest
from tests.fakes.reporter import ListReporter

from onebaton.core.errors import DeadlineError, StepFailedError
from onebaton.machines.image.packer import LOG, BuildLog, Packer, Template, text_of

FAILED = r"""
1795358919,,ui,say,==> docker.node: Provisioning with shell script: ./provision/30-node.sh
1795358919,,ui,message,    docker.node: ## files and units
1795358920,,ui,error,==> docker.node: Removed "/etc/systemd/system/apt-daily.timer".
1795358920,,ui,say,==> docker.node: Provisioning with shell script: ./scripts/00-mine.sh
1795358921,,ui,message,    docker.node: one%!(PACKER_COMMA) two\n    docker.node: sh: three
1795358921,,ui,error,==> docker.node: E: Unable to locate package nosuchpackage
1795358921,,ui,say,==> docker.node: Provisioning step had errors: Running the cleanup provisioner
1795358921,,ui,say,==> docker.node: Killing the container: 16f13e34
1795358921,,ui,error,Build 'docker.node' errored after 9 seconds: Script exited with non-zero
1795358921,,error-count,1
1795358921,,ui,error,\n==> Some builds didn't complete successfully and had errors:
1795358921,,ui,say,\n==> Builds finished but no artifacts were created.
""".strip().splitlines()


def _fed(lines: list[str]) -> tuple[BuildLog, ListReporter]:
    reporter = ListReporter()
    log = BuildLog(reporter)
    for line in lines:
        log.feed(line)
    return log, reporter


def test_a_line_is_split_and_unescaped():
    line = r"1795358921,docker.node,ui,message,a%!(PACKER_COMMA) b\nc"
    assert text_of(line) == "a, b\nc"
    assert text_of("1795358921,,error-count,1") == ""


def test_a_line_of_another_kind_is_taken_as_it_is():
    line = "panic: runtime error, somewhere, here, too"
    assert text_of(line) == line
    assert text_of("") == ""


def test_milestones_stay_and_the_rest_is_detail():
    _, reporter = _fed(FAILED)
    assert reporter.notes == ["files and units"]
    assert {"one, two", "sh: three"} <= {*reporter.details}
    assert reporter.waits[-1] == "files and units"


def test_packages_are_counted():
    log = BuildLog(reporter := ListReporter())
    for line in ("## base", "1 upgraded, 2 newly installed", "Get:1 a", "noise", "Setting up a"):
        log.feed(line)
    assert reporter.waits == [f"base: 1 of 3 packages {v}" for v in ("downloaded", "installed")]


def test_a_failure_shows_the_script_that_failed_and_not_the_cleanup():
    log, _ = _fed(FAILED)
    assert log.last_meaningful == (
        "Provisioning with shell script: ./scripts/00-mine.sh",
        "one, two",
        "sh: three",
        "E: Unable to locate package nosuchpackage",
    )


def test_of_a_long_script_its_name_and_its_last_lines_are_shown():
    lines = ["1,,ui,say,==> docker.node: Provisioning with shell script: ./scripts/00-long.sh"]
    lines += [f"1,,ui,message,    docker.node: line {number}" for number in range(100)]
    log, _ = _fed(lines)
    assert log.last_meaningful[0].endswith("00-long.sh")
    assert log.last_meaningful[-1] == "line 99"
    assert len(log.last_meaningful) == 15


def test_findings_of_the_final_check_are_listed_separately():
    log, _ = _fed(["1,,ui,message,    docker.node: ## found: /etc/one/x_auth looks like\\n"])
    assert log.findings == ("/etc/one/x_auth looks like",)


def test_foreign_output_lines_are_not_lost():
    log, _ = _fed(["panic: out of memory"])
    assert log.last_meaningful == ("panic: out of memory",)


@pytest.mark.parametrize(
    ("version", "has_plugins"), [("1.6.6", False), ("1.10.0", True), ("2.0.0", True)]
)
def test_versions_compare_as_numbers(
    version: str, has_plugins: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    program = tmp_path / "packer"
    program.write_text(f"#!/bin/sh\necho 'Packer v{version}'\n")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    packer = Packer({})
    assert (packer.version, packer.has_plugins) == (version, has_plugins)


def test_the_log_has_standard_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    program = tmp_path / "packer"
    program.write_text("#!/bin/sh\necho 'panic: out of memory' >&2\nexit 2\n")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    with pytest.raises(StepFailedError):
        Template(Packer({}), tmp_path, {}, tmp_path).build(ListReporter(), timeout_s=60)
    assert (tmp_path / LOG).read_text() == "panic: out of memory\n"


def failing_packer(folder: Path, monkeypatch: pytest.MonkeyPatch, script: str) -> Template:
    program = folder / "packer"
    program.write_text(f'#!/bin/sh\n[ "$1" != version ] || exec echo Packer v1.10.0\n{script}\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:/usr/bin:/bin")
    return Template(Packer({}), folder, {}, folder)


def test_a_failed_download_keeps_its_reason_and_does_not_blame_the_template(tmp_path, monkeypatch):
    template = failing_packer(tmp_path, monkeypatch, "echo Failed: rate limit; seq 50; exit 1")
    with pytest.raises(StepFailedError) as caught:
        template.validate()
    assert caught.value.details[0] == "Failed: rate limit"
    assert "template" not in caught.value.resolution


def test_a_crash_is_not_pushed_out_by_its_stack_trace(tmp_path, monkeypatch):
    template = failing_packer(tmp_path, monkeypatch, "seq 50; echo panic: nil map; seq 50; exit 2")
    with pytest.raises(StepFailedError) as caught:
        template.build(ListReporter(), timeout_s=60)
    assert caught.value.details[0] == "panic: nil map"


def test_a_timeout_shows_what_packer_was_doing(tmp_path, monkeypatch):
    template = failing_packer(tmp_path, monkeypatch, "echo Waiting for SSH; exec sleep 60")
    with pytest.raises(DeadlineError) as caught:
        template.build(ListReporter(), timeout_s=2)
    assert "Waiting for SSH" in caught.value.details
