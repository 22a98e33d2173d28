"""The HTML report in a browser: no network access, both colour schemes, keyboard navigation."""

import re
from collections.abc import Iterator

import pytest
from playwright.sync_api import Page
from tests.integration.chromium import Tab, open_in_chromium

from onebaton.core.views import GapRow, ReportView, SampleRow, StageRow, StepRow
from onebaton.output.report.kept import render

pytestmark = pytest.mark.integration

T = 1_795_363_200.0
STEPS = (
    ("provision:b", "provision demo-b1, demo-b2, demo-b3", 0, 5.0),
    ("seed:b", "seed demo-b1, demo-b2, demo-b3 from demo-a2", 6, 1.9),
    ("join:demo-b1", "join demo-b1 as the preferred leader", 8, 22.9),
    ("restart:demo-a3", "restart demo-a3", 31, 8.5),
    ("hand-over:0", "hand over from server 0 (demo-a1) to demo-b1", 40, 2.4),
)
VIEW = ReportView(
    title='zone demo rolled to 6.10.5 <img src="http://127.0.0.1:9/x" onerror="alert(1)">',
    steps=tuple(StepRow(i, w, T + begin, took, "done") for i, w, begin, took in STEPS),
    gaps=(
        GapRow("VIP", "write", 1.3, T + 40, T + 41.3, 400, 3, ((T + 40, T + 41.3),)),
        GapRow("demo-a3", "write", 7.0, T + 32, T + 39, 40, 6, ((T + 32, T + 39),)),
    ),
    run="20261122T160000-rollout",
    began_at=T,
    ended_at=T + 45,
    samples=(
        SampleRow(T, "demo-a1", 3, 3, 3, 2),
        SampleRow(T + 9, "demo-a1", 3, 4, 3, 3),
        SampleRow(T + 41, "demo-b1", 4, 4, 4, 3),
    ),
    stages=(StageRow(T, "provisioned", "entered", "the stage provisioned begins"),),
)


@pytest.fixture(scope="module")
def tab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Tab]:
    file = tmp_path_factory.mktemp("report") / "report.html"
    file.write_text(render(VIEW, "html"))
    with open_in_chromium(file) as tab:
        yield tab


@pytest.fixture
def page(tab: Tab) -> Page:
    return tab.page


def colour(page: Page, what: str, of: str) -> tuple[int, ...]:
    text = page.evaluate(f"getComputedStyle(document.querySelector({what!r})).{of}")
    return tuple(map(int, re.findall(r"\d+", text)[:3]))


def contrast(first: tuple[int, ...], second: tuple[int, ...]) -> float:
    """The contrast ratio of WCAG 2.2."""

    def luminance(rgb: tuple[int, ...]) -> float:
        parts = [c / 255 for c in rgb]
        red, green, blue = (
            c / 12.92 if c <= 0.04045 else ((c + 0.055) / 1.055) ** 2.4 for c in parts
        )
        return 0.2126 * red + 0.7152 * green + 0.0722 * blue

    light, dark = sorted((luminance(first), luminance(second)), reverse=True)
    return (light + 0.05) / (dark + 0.05)


def test_the_page_loads_nothing_else(tab, page):
    assert tab.requests == [page.url]
    assert tab.console == []
    assert page.evaluate("document.images.length + document.scripts.length") == 0
    heading = page.evaluate("document.querySelector('h1').textContent")
    assert heading == f"{VIEW.title}, one election, write downtime 1.3 s"


def test_contrast_is_sufficient_in_both_colour_schemes(page):
    backgrounds = {}
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme)
        backgrounds[scheme] = colour(page, "body", "backgroundColor")
        for what, of, behind, least in (
            ("body", "color", "body", 7.0),
            (".dim", "color", "body", 4.5),
            (".ending", "color", "body", 4.5),
            ("svg text.head", "fill", "svg", 7.0),
            ("svg text.small", "fill", "svg", 4.5),
            (".done-bar", "fill", "svg", 3.0),
            (".gap-bar", "fill", "svg", 3.0),
            (".planned-bar", "fill", "svg", 3.0),
            (".h0", "fill", "svg", 3.0),
            (".h1", "fill", "svg", 3.0),
            (".healthy", "stroke", "svg", 3.0),
            (".needed", "stroke", "svg", 3.0),
        ):
            ratio = contrast(colour(page, what, of), colour(page, behind, "backgroundColor"))
            assert ratio >= least, (scheme, what, ratio)
    assert sum(backgrounds["light"]) > 3 * 200
    assert sum(backgrounds["dark"]) < 3 * 60


def test_nothing_is_red_where_nothing_failed(page):
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme)
        red = page.evaluate("getComputedStyle(document.body).getPropertyValue('--failed')")
        shown = page.evaluate(
            "[...document.querySelectorAll('main *:not(.key i)')].flatMap((e) => "
            "((s) => [s.color, s.fill, s.stroke, s.backgroundColor])(getComputedStyle(e)))"
        )
        values = [int(red.strip()[i : i + 2], 16) for i in (1, 3, 5)]
        assert "rgb({}, {}, {})".format(*values) not in shown, scheme


def test_the_keyboard_reaches_everything_in_order(page):
    page.evaluate("document.activeElement.blur()")
    reached = []
    for _ in range(40):
        page.keyboard.press("Tab")
        name = page.evaluate(
            "((e) => e === document.body ? '' : e.getAttribute('aria-label') || "
            "e.textContent.trim() || e.tagName)(document.activeElement)"
        )
        if not name or (reached and name == reached[0]):
            break
        if name.startswith(("Steps", "Longest", "Leader and", "Stages")):
            outline = page.evaluate("getComputedStyle(document.activeElement).outlineStyle")
            assert outline == "solid"
        reached.append(name)
    pictures = [name for name in reached if "summary" not in name]
    words = [
        *(what for _, what, _, _ in STEPS),
        "demo-a1 leads",
        "from 16:00:00 3 of 3",
        "VIP, writes",
    ]
    positions = [next(n for n, name in enumerate(pictures) if w in name) for w in words]
    assert positions == sorted(positions)
    summaries = ["Steps (5)", "Longest downtime of each probe", "Leader and quorum", "Stages"]
    assert [name for name in reached if name in summaries] == summaries
    # The last section is collapsed, and a key expands it.
    assert not page.evaluate("document.activeElement.parentElement.open") or reached[-1] != "Stages"
    page.evaluate("[...document.querySelectorAll('summary')].at(-1).focus()")
    before = page.evaluate("document.activeElement.parentElement.open")
    page.keyboard.press("Space")
    assert page.evaluate("document.activeElement.parentElement.open") != before


def test_the_page_fits_a_narrow_screen(page):
    page.set_viewport_size({"width": 420, "height": 800})
    assert page.evaluate("document.documentElement.scrollWidth") <= 420
