"""Programs between stages, and a webhook that answers, fails, hangs and is not there."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from tests.fakes.reporter import ListReporter

from onebaton.core import process
from onebaton.core.config.schema import EVENTS
from onebaton.core.errors import DeadlineError, UnavailableError
from onebaton.core.model.secret import Secret
from onebaton.upgrade.rollout.notices import Notice, Webhook
from onebaton.upgrade.rollout.stage_control.hooks import run_program

pytestmark = pytest.mark.integration
TOKEN = "t0psecret-path"
NOTICE = Notice("stage", "z", "run-1", 1.5, "the stage joined is over", "joined", ("3 of 3",))


class Service:
    """A webhook on the loopback.

    :ivar answers: statuses, in order; the last one is repeated.
    :ivar goes_on: answers are held back until it is set.
    """

    def __init__(self, *answers: int, hangs: bool = False) -> None:
        self.answers = list(answers)
        self.goes_on = threading.Event()
        if not hangs:
            self.goes_on.set()
        self.heard: list[dict] = []
        service = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                service.heard.append(json.loads(body))
                service.goes_on.wait()
                left = service.answers
                status = left.pop(0) if len(left) > 1 else left[0]
                self.send_response(status)
                if 300 <= status < 400:
                    self.send_header("Location", f"{service.url}/elsewhere")
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_: object) -> None:
                """Said nowhere."""

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}/{TOKEN}"
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()


@pytest.fixture
def serve() -> Iterator[type[Service]]:
    made: list[Service] = []

    def make(*answers: int, hangs: bool = False) -> Service:
        made.append(Service(*answers, hangs=hangs))
        return made[-1]

    yield make
    for service in made:
        service.goes_on.set()
        service.server.shutdown()
        service.server.server_close()


def told(url: str, *notices: Notice, events=EVENTS, timeout_s: float = 2.0) -> ListReporter:
    reporter = ListReporter()
    with Webhook(
        Secret(url),
        reporter,
        events=events,
        timeout_s=timeout_s,
        attempts=3,
        pause=lambda _seconds: None,
    ) as webhook:
        for notice in notices:
            webhook.send(notice)
    said = " ".join([*reporter.notes, *reporter.warnings, *reporter.waits])
    assert TOKEN not in said
    assert "127.0.0.1" not in said
    return reporter


def test_what_is_told_arrives_in_order_and_what_is_not_asked_for_does_not(serve):
    service = serve(200)
    later = Notice("finished", "z", "run-1", 2.5, "done")
    failed = Notice("failed", "z", "run-1", 3.5, "burnt down")
    assert told(service.url, NOTICE, failed, later, events=("stage", "finished")).warnings == []
    assert [body["event"] for body in service.heard] == ["stage", "finished"]
    assert service.heard[0] == {
        "event": "stage",
        "zone": "z",
        "run": "run-1",
        "at": 1.5,
        "text": "the stage joined is over",
        "stage": "joined",
        "details": ["3 of 3"],
    }


def test_a_chat_shows_the_text_as_it_is(serve):
    service = serve(200)
    told(service.url, Notice("failed", "z", "run-1", 1.5, "ada@pc: <!channel> & @all"))
    assert service.heard[0]["text"] == "ada@pc: &lt;!channel&gt; &amp; @\u200ball"


@pytest.mark.parametrize(
    ("answers", "attempts", "warned"),
    [
        ((500, 429, 204), 3, None),
        ((503,), 3, "HTTP status 503"),
        ((404,), 1, "HTTP status 404"),
        # To follow it would be to tell somebody else.
        ((302,), 3, "HTTP status 302"),
    ],
)
def test_it_is_tried_again_where_that_may_help(serve, answers, attempts, warned):
    service = serve(*answers)
    warnings = told(service.url, NOTICE).warnings
    assert len(service.heard) == attempts
    assert ([warned in warnings[0]] if warned else []) == [True] * len(warnings)


def test_nobody_there_and_no_answer_are_warnings(serve):
    service = serve(200, hangs=True)
    (warning,) = told(service.url, NOTICE, timeout_s=0.2).warnings
    assert "no answer within 0.2 s" in warning
    service.server.shutdown()
    service.server.server_close()
    (warning,) = told(service.url, NOTICE).warnings
    assert "it cannot be reached (ConnectionError)" in warning
    assert "Connection refused" in warning
    (warning,) = told(f"nonsense {TOKEN}", NOTICE).warnings
    assert "its URL is invalid (InvalidURL)" in warning


def test_a_run_does_not_wait_for_it(serve):
    service, reporter = serve(200, hangs=True), ListReporter()
    with Webhook(Secret(service.url), reporter, events=EVENTS, timeout_s=60, attempts=1) as webhook:
        webhook.send(NOTICE)
        service.goes_on.set()
    assert len(service.heard) == 1
    assert reporter.warnings == []


# Programs


def test_a_program_is_told_what_it_is_for_and_not_our_secrets(tmp_path, monkeypatch):
    monkeypatch.setattr(process, "_WITHHELD", set())
    monkeypatch.setenv("ONE_PASSWORD", "hunter2")
    process.withhold("ONE_PASSWORD")
    reporter = ListReporter()
    script = 'echo "$ONEBATON_STAGE $1 [${ONE_PASSWORD-}]"; echo warm >&2; exit 7'
    status = run_program(
        reporter,
        ["sh", "-c", script, "sh", "a b; $(id)"],
        {"ONEBATON_STAGE": "cut"},
        10,
        "the hook before the stage cut",
    )
    assert status == 7
    assert reporter.notes == [
        "the hook before the stage cut: cut a b; $(id) []",
        "the hook before the stage cut: warm",
    ]


def test_a_program_that_hangs_or_is_not_there_is_said():
    reporter = ListReporter()
    with pytest.raises(DeadlineError, match=r"the hook timed out after 0\.2 s"):
        run_program(reporter, ["sleep", "60"], {}, 0.2, "the hook")
    with pytest.raises(UnavailableError, match="'/no/such/hook' was not found"):
        run_program(reporter, ["/no/such/hook"], {}, 1, "the hook")
