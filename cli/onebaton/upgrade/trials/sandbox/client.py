"""Calls the ``oned`` and the OneFlow of a running sandbox, through one ssh session."""

import base64
import contextlib
import json
import os
import re
import select
import time
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any
from xml.etree.ElementTree import Element

from onebaton.core.errors import DeadlineError, StepFailedError
from onebaton.core.process import Pipe
from onebaton.machines.node.migration.rpc import response_body
from onebaton.machines.oned.answer_xml import parse_answer
from onebaton.machines.oned.api import FailedCallError, decode
from onebaton.supervisor.xmlrpc_requests import encode
from onebaton.upgrade.trials.model import Cloud, Journal, TrialError
from onebaton.upgrade.trials.sandbox.settings import Login, Place

CALL_TIMEOUT_S = 120.0
START_TIMEOUT_S = 120.0
_COMMANDS = {
    "oned": "/usr/bin/onebaton-trial -f",
    "OneFlow": "/usr/bin/ruby /usr/lib/one/oneflow/oneflow-server.rb",
}


class Client(Cloud):
    """``pipe`` runs ``serve.sh``. Without ``has_flow``, only ``oned`` runs."""

    def __init__(
        self,
        pipe: Pipe,
        place: Place,
        login: Login,
        journal: Journal,
        *,
        deadline_factor: float,
        scheduler_problem: str | None,
        has_flow: bool,
    ) -> None:
        self._pipe, self._place, self._login = pipe, place, login
        self.journal, self.deadline_factor = journal, deadline_factor
        self.scheduler_problem = scheduler_problem
        self._ports = {"oned": place.port}
        if has_flow:
            self._ports["OneFlow"] = place.flow_port

    def is_running(self) -> bool:
        return int(self._request("count", "-")) == len(self._ports)

    def start(self) -> None:
        self._request("reset", "-")
        timeout_s = START_TIMEOUT_S * self.deadline_factor
        for count, (program, port) in enumerate(self._ports.items(), start=1):
            self._request("start", _COMMANDS[program])
            until = time.monotonic() + timeout_s
            while not self._request(str(port), "GET / HTTP/1.0\r\n\r\n"):
                if int(self._request("count", "-")) < count:
                    raise self._explain_start(program, "has exited")
                if time.monotonic() > until:
                    raise self._explain_start(program, f"does not answer after {timeout_s:g} s")
                time.sleep(0.2)

    def _explain_start(self, program: str, problem: str) -> StepFailedError:
        """Explain a failed start. ``oned.log`` has secrets too, so only its errors are shown."""
        log = self.read_file("/var/log/one/oned.log").splitlines()
        printed = self.read_file("/var/log/one/start.log").splitlines()
        return StepFailedError(
            f"{program} of the {self._place.name} release {problem} in its sandbox",
            details=[*printed[:3], *[line for line in log if "[E]" in line][-3:]],
            resolution="Correct that, then run the same command again.",
        )

    def read_file(self, path: str) -> str:
        return self._request("read", path)

    def call(self, method: str, *arguments: object, user: str = "") -> Any:  # noqa: ANN401 - by method
        response = self._post(f"one.{method}", self._session(user), *arguments)
        try:
            return decode(response_body(response))[1]
        except FailedCallError as failure:
            raise TrialError(failure.text, failure.code) from None

    def list_methods(self) -> set[str]:
        response = self._post("system.listMethods")
        if not (methods := {*re.findall(r">one\.([\w.]+)<", response)}):
            raise StepFailedError(f"the {self._place.name} release does not list its methods")
        return methods

    def _post(self, method: str, *arguments: object) -> str:
        body = encode(method, arguments).decode()
        return self._send(self._place.port, "POST /RPC2", body, "Content-Type: text/xml")

    @contextlib.contextmanager
    def scheduling(self) -> Iterator[None]:
        self._request("schedule", "on")
        yield
        self._request("schedule", "off")

    def read(self, kind: str, *arguments: object) -> Element:
        return parse_answer(self.call(f"{kind}.info", *arguments), f"{kind}.info")

    def list_hosts(self) -> Sequence[Element]:
        return self._hosts

    @cached_property
    def _hosts(self) -> list[Element]:
        return self.read("hostpool").findall("HOST")

    def call_flow(self, request: str, body: Mapping[str, object], *, user: str) -> Any:  # noqa: ANN401 - JSON
        login = base64.b64encode(self._session(user).encode()).decode()
        headers = f"Authorization: Basic {login}", "Content-Type: application/json"
        response = self._send(self._place.flow_port, request, json.dumps(body), *headers)
        head, _, content = response.partition("\r\n\r\n")
        if not head.partition(" ")[2].startswith("2"):
            raise TrialError(content.strip() or head.partition("\r")[0] or "no answer")
        try:
            return json.loads(content or "{}")
        except ValueError:
            raise TrialError("the answer of OneFlow is not JSON") from None

    def _session(self, user: str) -> str:
        return f"{user or self._login.administrator}:{self._login.password}"

    def _send(self, port: int, request: str, body: str, *headers: str) -> str:
        lines = f"{request} HTTP/1.0", "Host: localhost", f"Content-Length: {len(body.encode())}"
        return self._request(str(port), "\r\n".join((*lines, *headers, "", body)))

    def _request(self, verb: str, argument: str) -> str:
        timeout_s = CALL_TIMEOUT_S * self.deadline_factor
        until, output = time.monotonic() + timeout_s, self._pipe.stdout.fileno()
        try:
            self._pipe.stdin.write(f"{verb}\0{argument}\0".encode())
            self._pipe.stdin.flush()
        except BrokenPipeError:
            raise self._explain_end() from None
        answer = bytearray()
        while not answer.endswith(b"\0"):
            if not select.select([output], [], [], max(0, until - time.monotonic()))[0]:
                raise DeadlineError(
                    f"the {self._place.name} release did not answer within {timeout_s:g} s",
                    details=self._last_errors(),
                    resolution="If the node is only slow, raise timeout_factor.",
                )
            if not (part := os.read(output, 1 << 16)):
                raise self._explain_end()
            answer += part
        return answer[:-1].decode("utf-8", "replace")

    def _last_errors(self) -> list[str]:
        return self._pipe.locate("".join(self._pipe.errors))[0].splitlines()[-3:]

    def _explain_end(self) -> StepFailedError:
        return StepFailedError(
            f"the connection to the sandbox of the {self._place.name} release has ended",
            details=self._last_errors(),
            resolution="Run the same command again.",
        )
