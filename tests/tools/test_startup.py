"""What a start imports: the help and a command's own words need no library to speak of."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.integration

SLOW = ("boto3", "pyone", "rich", "pydantic", "jinja2", "ruamel", "python_terraform", "requests")


def loaded(code: str) -> set[str]:
    """Top-level packages that a fresh interpreter holds after running ``code``."""
    code += "\nimport sys; print('\\n'.join({m.partition('.')[0] for m in sys.modules}))"
    done = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True, timeout=60
    )
    return set(done.stdout.split())


@pytest.mark.parametrize(
    "code",
    [
        "from onebaton.main import main; main(['--help'])",
        "from onebaton.main import main; main(['status', '--help'])",
        "from onebaton.main import main; main(['status', '--wrong'])",
        "from onebaton.main import main; main(['__complete', 'bash', 'park', ''])",
        "import onebaton.commands.zone",
        "import onebaton.usecases",
    ],
)
def test_nothing_slow_is_imported(code):
    # Some releases of typer import pydantic to read the words of a command.
    typers = {"pydantic"} if "'status'" in code else set()
    assert loaded(code).intersection(SLOW) - typers == set()


def test_the_help_does_not_even_need_typer():
    assert "typer" not in loaded("from onebaton.main import main; main(['--help'])")


def test_a_cluster_is_opened_without_what_only_some_commands_need():
    needed = {"pydantic", "python_terraform", "ruamel"}
    assert (
        loaded("import onebaton.context.context").intersection((*SLOW, "debian")) - needed == set()
    )


def test_a_plain_log_does_not_need_rich():
    code = """
from onebaton.output.report.console import open_reporter
with open_reporter(plain=True) as reporter:
    reporter.note('x')
"""
    assert "rich" not in loaded(code)
