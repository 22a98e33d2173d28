"""The documentation site has all pages, no broken link, and no resource on another host."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from onebaton.main import COMMANDS

pytestmark = pytest.mark.integration

ROOT = Path(__file__).parents[2]
#: A script, image, style sheet or font that a browser would fetch from the network.
REMOTE_RESOURCE = re.compile(
    r"""(?:\bsrc=|<link\b[^>]*\bhref=|url\(|@import\s+)["']?(?:https?:)?//[^\s"')>]+"""
)


def test_the_site_is_built_and_needs_no_network(tmp_path):
    build = [sys.executable, "-m", "mkdocs", "build", "--strict", "--site-dir", str(tmp_path)]
    built = subprocess.run(build, cwd=ROOT, capture_output=True, text=True, check=False)
    assert built.returncode == 0, built.stderr

    commands = (tmp_path / "commands.html").read_text()
    assert all(f"onebaton {name}</code>" in commands for name in COMMANDS)
    settings = (tmp_path / "settings.html").read_text()
    assert all(f'id="{key}"' in settings for key in ("zonevip", "platform-of-the-kind-aws"))
    assert "Exit status 75" in (tmp_path / "messages.html").read_text()
    assert 'src="cut-over.svg"' in (tmp_path / "index.html").read_text()
    assert (tmp_path / "cut-over.svg").is_file()

    for page in (*tmp_path.rglob("*.html"), *tmp_path.rglob("*.css")):
        assert REMOTE_RESOURCE.findall(page.read_text()) == [], page
