"""Debian's Chromium, driven by Playwright. Playwright downloads no browser of its own."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from playwright.sync_api import Page, sync_playwright


@dataclass
class Tab:
    """An open page.

    :ivar requests: the requested URLs, including the page's own.
    :ivar console: the messages in the browser's console.
    """

    page: Page
    requests: list[str] = field(default_factory=list)
    console: list[str] = field(default_factory=list)


@contextmanager
def open_in_chromium(file: Path) -> Iterator[Tab]:
    """Load a file in a headless browser with an empty profile."""
    executable = shutil.which("chromium")
    assert executable, "install the Debian package chromium"
    with (
        sync_playwright() as playwright,
        playwright.chromium.launch(executable_path=executable) as browser,
    ):
        tab = Tab(browser.new_page(viewport={"width": 1280, "height": 1600}))
        tab.page.on("request", lambda request: tab.requests.append(request.url))
        tab.page.on("console", lambda message: tab.console.append(message.text))
        tab.page.goto(file.as_uri())
        yield tab
