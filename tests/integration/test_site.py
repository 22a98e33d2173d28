"""``make docs``: all pages are there, no link is broken, and a browser fetches nothing else."""

import sys
from pathlib import Path

import pytest
from tests.e2e.lab import ROOT
from tests.e2e.running import run
from tests.integration.chromium import chromium

from onebaton.main import COMMANDS

pytestmark = pytest.mark.integration


def test_the_site_is_built_and_needs_no_network(tmp_path):
    words = ["make", "--directory", str(ROOT), "--old-file", "setup", "docs"]
    built = run([*words, f"BIN={Path(sys.executable).parent}"])
    assert built.status == 0, built.err

    site = ROOT / ".cache" / "site"
    commands = (site / "commands.html").read_text()
    assert all(f"onebaton {name}</code>" in commands for name in COMMANDS)
    settings = (site / "settings.html").read_text()
    assert all(f'id="{key}"' in settings for key in ("zonevip", "platform-of-the-kind-aws"))
    assert "another run holds the lock of this cluster" in (site / "messages.html").read_text()

    with chromium(tmp_path) as browser:
        browser.open(site / "index.html")
        fetched = browser.requests()
        assert browser.run("document.images[0].naturalWidth") > 0
    assert [url for url in fetched if not url.startswith(("file:", "data:"))] == []
