"""Notices about a run, and the webhook that receives them."""

import html
import queue
import re
import threading
import time
from collections.abc import Callable, Collection
from dataclasses import asdict, dataclass, field
from typing import Self
from urllib.parse import urlsplit

from onebaton.core.concurrency.parallel import within
from onebaton.core.config.schema import Event
from onebaton.core.model.secret import Secret
from onebaton.core.ports import Reporter
from onebaton.core.util.certificates import advise_on_certificate


@dataclass(frozen=True, slots=True)
class Notice:
    """A webhook message; ``at`` is in epoch seconds, and ``stage`` is empty for the whole run."""

    event: Event
    zone: str
    run: str
    at: float
    text: str
    stage: str = ""
    details: tuple[str, ...] = field(default=())


#: Sends a notice; returns at once, and never fails.
Notify = Callable[[Notice], None]
#: Pause before the second attempt, in seconds; it doubles before each further one.
PAUSE_S = 0.5
#: How long the end of a run waits for notices that are not sent yet, in seconds.
FLUSH_TIMEOUT_S = 10.0


@dataclass(slots=True)
class Webhook:
    """Posts notices about a run to a webhook, as JSON.

    A thread sends them in order, so the run does not wait for it; a failure is only a warning. The
    URL is a secret, because most such services accept posts from anyone who knows it.

    :param timeout_s: for one whole attempt.
    """

    url: Secret
    reporter: Reporter
    events: Collection[Event]
    timeout_s: float
    attempts: int
    pause: Callable[[float], None] = time.sleep
    _waiting: queue.Queue[Notice | None] = field(default_factory=queue.Queue)
    _thread: threading.Thread = field(init=False)

    def send(self, notice: Notice) -> None:
        if notice.event in self.events:
            self._waiting.put(notice)

    def __enter__(self) -> Self:
        self._thread = threading.Thread(target=self._work, name="webhook", daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._waiting.put(None)
        self._thread.join(FLUSH_TIMEOUT_S)
        if self._thread.is_alive():
            self.reporter.warn("timed out sending the remaining notices to the webhook")

    def _work(self) -> None:
        while (notice := self._waiting.get()) is not None:
            problem = self._post(notice)
            if problem is not None:
                self.reporter.warn(f"the webhook did not receive {notice.event!r}: {problem}")

    def _post(self, notice: Notice) -> str | None:
        import requests

        from onebaton.core import https

        problem = None
        for attempt in range(self.attempts):
            if attempt:
                self.pause(PAUSE_S * 2 ** (attempt - 1))
            try:
                status = within(self.timeout_s, lambda: self._send(notice), name="webhook post")
            except (TimeoutError, requests.Timeout):
                problem = f"no answer within {self.timeout_s:g} s"
            except ValueError as error:
                # Only the type: the error's text has the secret address.
                return f"its URL is invalid ({type(error).__name__})"
            except OSError as error:  # also those of requests
                host = urlsplit(self.url.reveal()).hostname or "…"
                reason = https.find_reason(error).replace(host, "…")
                if remedy := advise_on_certificate(reason, "REQUESTS_CA_BUNDLE"):
                    return f"{reason}. {remedy}"
                problem = f"it cannot be reached ({type(error).__name__}): {reason}"
            else:
                if status < 300:
                    return None
                problem = f"it answers with HTTP status {status}"
                if 400 <= status < 500 and status != requests.codes.too_many_requests:
                    return problem  # another attempt would get the same answer
        return problem

    def _send(self, notice: Notice) -> int:
        from onebaton.core import https

        # Redirects are not followed: they may lead to another service.
        with (
            https.open_session() as session,
            session.post(
                self.url.reveal(),
                json=asdict(notice) | {"text": _for_chat(notice.text)},
                timeout=self.timeout_s,
                allow_redirects=False,
                stream=True,
            ) as answer,
        ):
            return answer.status_code


def _for_chat(text: str) -> str:
    """Slack takes ``<…>`` for a link or a mention, and Mattermost a word that begins with @."""
    return re.sub(r"(?<!\w)@", "@\u200b", html.escape(text, quote=False))
