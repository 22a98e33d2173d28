"""Asks the front-ends' web sites for their first page, and compares the answers."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from onebaton.checks.cloud.checks import make_failure
from onebaton.core import shell
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import group_rows
from onebaton.machines.node.access.ssh import Ssh

_PROTECTED = (401, 403)
#: What a proxy answers while the service behind it is down or suspended.
_NO_UPSTREAM = (0, 502, 503, 504)


class Answer(NamedTuple):
    """``status`` is 0 without an HTTP answer; ``certificate`` is a fingerprint, or empty."""

    status: int
    certificate: str = ""


@dataclass(frozen=True, slots=True)
class Sites:
    """The answers by URL; the host ``default`` stands for a request without a name.

    :param has_proxy: a web server passes requests on to an installed service of OpenNebula.
    """

    answers: Mapping[str, Answer]
    has_proxy: bool = False

    @property
    def working(self) -> dict[str, Answer]:
        return {url: one for url, one in self.answers.items() if one.status or one.certificate}


def ask_sites(
    ssh: Ssh,
    host: SshTarget,
    address: str,
    api_port: int,
    *,
    urls: Iterable[str] = (),
    ports: Iterable[int] = (),
) -> Sites:
    """Ask these URLs, and every site on these ports, at one of the machine's addresses."""
    known, unknown = " ".join(urls), " ".join(map(str, ports))
    if not known and not unknown:
        return Sites({})
    script = shell.script(
        "checks/cloud/sites.sh", urls=known, ports=unknown, address=address, port=api_port
    )
    rows = group_rows(ssh.run(host, script, timeout_s=60, what="checking the web sites").stdout)
    answers = {url: Answer(int(code or 0), cert) for url, code, cert in rows.get("site", ())}
    return Sites(dict(sorted(answers.items())), "proxy" in rows)


def port_of(url: str) -> int:
    return int(url.rpartition(":")[2])


def compare_sites(
    node: str, before: Mapping[str, Answer], now: Sites, *, is_serving: bool
) -> Iterator[Finding]:
    """Report the sites that answer differently on a node.

    Until OpenNebula serves on a node, a proxy in front of it cannot have its final answer.
    """
    for url, new in now.answers.items():
        old = before[url]
        is_excused = not is_serving and now.has_proxy and new.status in _NO_UPSTREAM
        if _is_worse(old.status, new.status) and not is_excused:
            answer = f"HTTP status {new.status}" if new.status else "no answer"
            yield make_failure(f"site:{url}", node, f"{answer}, instead of {old.status}")
        elif old.certificate and old.certificate != new.certificate:
            served = f"the certificate {new.certificate[:16]}" if new.certificate else "no TLS"
            yield make_failure(f"site:{url}", node, f"{served}, instead of {old.certificate[:16]}")


def _is_worse(old: int, new: int) -> bool:
    """Another release may redirect instead of serving a page, or give another client error."""
    if not 0 < old < 500:
        return False
    if not 0 < new < 500:
        return True
    return new not in _PROTECTED if old in _PROTECTED else old < 400 <= new
