"""Clients of OneGate and OneFlow that ask all the time, and wait for their connections."""

import base64
import http.client
import itertools
import threading
import time
from typing import NamedTuple

from tests.real.cloud import PORTS
from tests.real.estate import Estate

PERIOD_S, TIMEOUT_S = 0.4, 60.0
#: The path that is asked for, and the status of a good answer. OneGate is asked as the guest.
#: OneFlow checks the login with oned. To read an object, it would start a login driver each time.
REQUESTS = {"OneGate": ("/vm", 200), "OneFlow": ("/no-such-path", 404)}


class Pause(NamedTuple):
    """The longest time between two good answers, and why requests have failed."""

    longest_s: float
    failures: list[str]


class Client:
    """It begins with a good answer, and ends with one."""

    def __init__(self, estate: Estate, name: str, guest_login: dict[str, str]) -> None:
        self._address, self._port = estate.vips[0], PORTS[name]
        self._path, self._status = REQUESTS[name]
        user_login = f"Basic {base64.b64encode(estate.session.encode()).decode()}"
        self._headers = guest_login if name == "OneGate" else {"Authorization": user_login}
        self._answers: list[float] = []
        self._failures: list[str] = []
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._work, daemon=True)

    def __enter__(self) -> "Client":
        assert self._ask(), self._failures
        self._thread.start()
        return self

    def __exit__(self, *_error: object) -> None:
        self._stop.set()
        self._thread.join(TIMEOUT_S)

    @property
    def pause(self) -> Pause:
        gaps = (later - earlier for earlier, later in itertools.pairwise(self._answers))
        return Pause(max(gaps), self._failures)

    def _work(self) -> None:
        while not (self._ask() and self._stop.is_set()):
            time.sleep(PERIOD_S)

    def _ask(self) -> bool:
        connection = http.client.HTTPConnection(self._address, self._port, timeout=TIMEOUT_S)
        try:
            connection.request("GET", self._path, headers=self._headers)
            answer = connection.getresponse()
            body = answer.read()
            problem = "" if answer.status == self._status else f"{answer.status} {body[:200]!r}"
        except (OSError, http.client.HTTPException) as error:
            problem = repr(error)
        finally:
            connection.close()
        if problem:
            self._failures.append(f"{time.strftime('%H:%M:%S')} {problem}")
        else:
            self._answers.append(time.monotonic())
        return not problem
