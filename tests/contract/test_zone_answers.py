"""A zone answers as the real one was recorded to: elements, types, codes, texts."""

from __future__ import annotations

import json
import re
import xmlrpc.client
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, cast
from urllib.parse import urlsplit
from xml.etree import ElementTree

import pytest

pytestmark = pytest.mark.contract

_RECORDED = Path(__file__).parent / "recorded"
_TIMEOUT_S = 15
_LEADER, _FOLLOWER = "3", "2"

# What the tool reads of one.system.config; the rest differs from site to site.
_READ_OF_CONFIG = ("FEDERATION", "RAFT", "DB", "LOG", "PORT", "LISTEN_ADDRESS", "MAX_CONN")
# From 7.2 on; zone and servers have it only if they were made or listed with it.
_OPTIONAL = {"ENDPOINT_GRPC"}

_Param = int | str | bool


@dataclass(frozen=True, slots=True)
class Recorded:
    """A call and the raw answer of a real server."""

    label: str
    method: str
    params: tuple[_Param, ...]
    authenticated: bool
    response: str


def _load(release: str) -> list[Recorded]:
    content = json.loads((_RECORDED / f"opennebula-{release}.json").read_text(encoding="utf-8"))
    return [
        Recorded(
            call["label"],
            call["method"],
            tuple(_typed(kind, value) for kind, value in call["params"]),
            call["auth"] == "oneadmin",
            call["response"],
        )
        for call in content["calls"]
    ]


def _typed(kind: str, value: _Param) -> _Param:
    if isinstance(value, str) and value.startswith("SERVER="):
        # The leader connects to a server that is added.
        return re.sub(r"\d+\.\d+\.\d+\.\d+:", "127.0.0.9:", value).replace(":2633", ":1")
    return bool(value) if kind == "boolean" else value


# What follows a server that was added; it is compared right then, because the server has to go.
_OF_THE_ADDED = ("zone.info after the duplicate name", "zone.info after it", "delserver of it")
_ALL_OF_610 = _load("6.10.0")
_OF_610 = [one for one in _ALL_OF_610 if one.label not in _OF_THE_ADDED]


def _post(endpoint: str, body: str) -> str:
    parts = urlsplit(endpoint)
    connection = HTTPConnection(parts.netloc, timeout=_TIMEOUT_S)
    try:
        connection.request("POST", parts.path, body.encode(), {"Content-Type": "text/xml"})
        return connection.getresponse().read().decode()
    finally:
        connection.close()


def _ask(endpoint: str, secret: str, method: str, *params: _Param) -> str:
    return _post(endpoint, xmlrpc.client.dumps((secret, *params), method))


def _array(raw: str) -> list[Any]:
    return cast("list[Any]", xmlrpc.client.loads(raw)[0][0])


def _value(endpoint: str, secret: str, method: str, *params: _Param) -> str:
    answer = _array(_ask(endpoint, secret, method, *params))
    assert answer[0] is True, answer
    return str(answer[1])


def _xml(text: str) -> ElementTree.Element:
    return ElementTree.fromstring(text)


def _with_part(endpoints: list[str], secret: str, part: str) -> str:
    for endpoint in endpoints:
        status = _xml(_value(endpoint, secret, "one.zone.raftstatus"))
        if status.findtext("STATE") == part:
            return endpoint
    pytest.fail(f"none of {endpoints} has state {part}")


def _types(raw: str) -> list[str]:
    """Elements of an answer in order, which says how each value is typed."""
    return re.findall(r"</?(\w+)", re.sub(r"<string>.*?</string>", "<string/>", raw, flags=re.S))


def _alike(desired: ElementTree.Element, found: ElementTree.Element) -> bool:
    """Whether both have the same elements in the same order, however often each is repeated.

    What was empty in the recorded zone may be filled in another one: pools, templates, quotas.
    """
    if not len(desired):
        return True
    ours = [child for child in found if child.tag not in _OPTIONAL]
    theirs = [child for child in desired if child.tag not in _OPTIONAL]
    return list(dict.fromkeys(one.tag for one in ours)) == list(
        dict.fromkeys(one.tag for one in theirs)
    ) and all(any(_alike(w, one) for w in theirs if w.tag == one.tag) for one in ours)


def _compare(recorded: Recorded, raw: str) -> None:
    head = recorded.response[: recorded.response.index("<method")]
    assert raw.startswith(head)
    assert _types(raw) == _types(recorded.response)
    if "<fault>" in recorded.response:
        assert raw == recorded.response
        return
    expected = _array(recorded.response)
    got = _array(raw)
    assert got[0] == expected[0], got
    assert got[2] == expected[2]
    if not expected[0]:
        assert raw == recorded.response
    elif isinstance(expected[1], str) and expected[1].startswith("<"):
        _compare_xml(expected[1], got[1])


def _compare_xml(expected: str, got: str) -> None:
    desired, found = _xml(expected), _xml(got)
    assert found.tag == desired.tag
    if desired.tag == "OPENNEBULA_CONFIGURATION":
        for name in _READ_OF_CONFIG:
            section, other = desired.find(name), found.find(name)
            assert section is not None
            assert other is not None, name
            assert [leaf.tag for leaf in other] == [leaf.tag for leaf in section], name
        assert [one.tag for one in found] == sorted(one.tag for one in found)
        return
    assert _alike(desired, found), f"{got}\nis not built like\n{expected}"


def _replay(recorded: Recorded, calls: list[Recorded], endpoint: str, secret: str) -> None:
    """Ask the same again and compare; a server that is added is looked at and deleted again."""
    used = secret if recorded.authenticated else "oneadmin:wrong"
    raw = _ask(endpoint, used, recorded.method, *recorded.params)
    try:
        _compare(recorded, raw)
    finally:
        if recorded.method == "one.zone.addserver" and _array(raw)[0] is True:
            after = calls[calls.index(recorded) + 1]
            _check_and_delete_server(recorded, after, endpoint, secret)


def _check_and_delete_server(added: Recorded, after: Recorded, endpoint: str, secret: str) -> None:
    """It is there under a new id with all that was given, also where its name was in use."""
    raw = _ask(endpoint, secret, after.method, *after.params)
    servers = _xml(str(_array(raw)[1])).findall("SERVER_POOL/SERVER")
    server = max(servers, key=lambda one: int(one.findtext("ID", "-1")))
    given = dict(re.findall(r'(\w+)="(.*?)"', str(added.params[1])))
    try:
        _compare(after, raw)
        assert {name: server.findtext(name) for name in given} == given
    finally:
        _value(endpoint, secret, "one.zone.delserver", 0, int(server.findtext("ID", "-1")))


def _require_series(release: str, endpoint: str, secret: str) -> None:
    """A zone that the environment names is compared with what its own series answered."""
    version = _value(endpoint, secret, "one.system.version")
    if version.split(".")[:2] != release.split(".")[:2]:
        pytest.skip(f"the zone runs {version}")


@pytest.mark.parametrize("recorded", _OF_610, ids=[one.label for one in _OF_610])
def test_610_answers_as_recorded(
    recorded: Recorded, endpoints_of_610: tuple[list[str], str]
) -> None:
    endpoints, secret = endpoints_of_610
    _require_series("6.10.0", endpoints[0], secret)
    part = _FOLLOWER if "on the follower" in recorded.label else _LEADER
    endpoint = _with_part(endpoints, secret, part)
    if recorded.method == "one.documentpool.info":
        _value(endpoint, secret, "one.document.allocate", "<T><NAME>listed</NAME></T>", 999)
    _replay(recorded, _ALL_OF_610, endpoint, secret)


def test_7_answers_as_recorded(endpoints_of_7: tuple[str, list[str], str]) -> None:
    """In the order of the recording, which disables the zone for a while."""
    release, endpoints, secret = endpoints_of_7
    _require_series(release, endpoints[0], secret)
    endpoint = _with_part(endpoints, secret, _LEADER)
    calls = _load(release)
    try:
        for recorded in calls:
            if recorded.label not in _OF_THE_ADDED:
                _replay(recorded, calls, endpoint, secret)
    finally:
        _value(endpoint, secret, "one.zone.enable", 0, True)


def test_pools_that_are_not_empty_are_no_difference(
    endpoints_of_610: tuple[list[str], str],
) -> None:
    endpoints, secret = endpoints_of_610
    leader = _with_part(endpoints, secret, _LEADER)
    filled = "<T><NAME>filled</NAME><TEXT>something</TEXT></T>"
    _value(leader, secret, "one.document.allocate", filled, 999)
    listing = next(one for one in _OF_610 if one.method == "one.documentpool.info")
    _replay(listing, _ALL_OF_610, leader, secret)


def test_answers_are_the_recorded_bytes_but_for_their_values(
    endpoints_of_610: tuple[list[str], str],
) -> None:
    endpoints, secret = endpoints_of_610
    recorded = next(one for one in _OF_610 if one.label == "raftstatus on the leader")
    raw = _ask(_with_part(endpoints, secret, _LEADER), secret, recorded.method)

    def without_values(text: str) -> str:
        return re.sub(r"&gt;-?\d+&lt;", "&gt;0&lt;", text)

    assert without_values(raw) == without_values(recorded.response)


def test_a_long_for_an_int_is_a_fault(endpoints_of_610: tuple[list[str], str]) -> None:
    endpoints, secret = endpoints_of_610
    body = (
        "<?xml version='1.0'?><methodCall><methodName>one.zone.info</methodName><params>"
        f"<param><value><string>{secret}</string></value></param>"
        "<param><value><i8>0</i8></value></param></params></methodCall>"
    )
    with pytest.raises(xmlrpc.client.Fault) as caught:
        xmlrpc.client.loads(_post(endpoints[0], body))
    assert caught.value.faultCode == -501
