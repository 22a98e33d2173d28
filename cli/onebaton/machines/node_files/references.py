"""Searches the configuration and all pools for the addresses and names of the old front-ends."""

import re
from collections.abc import Iterable, Iterator, Sequence

from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_all
from onebaton.core.model.node import SshTarget
from onebaton.core.model.references import Reference
from onebaton.core.util.lists import name_some
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node_files.changes import MOVED_SETTINGS

#: All VMs that have not ended are read, perhaps from a cold disk.
TIMEOUT_S = 1800.0
_NAME = re.compile(r"[a-z0-9][a-z0-9._-]*")
#: Settings that each node gets its own value of, or that another check judges.
_PER_NODE = {("etc/one/oned.conf", "HOSTNAME"), ("etc/one/monitord.conf", "MONITOR_ADDRESS")}
#: Written again for the new nodes (``checks/cloud/prometheus.sh``).
_REWRITTEN = re.compile(r"etc/one/prometheus/prometheus\.yml|.*/opennebula-alertmanager\.service.*")


def find_references(
    ssh: Ssh,
    hosts: Sequence[SshTarget],
    *,
    database: str,
    vips: Sequence[str],
    paths: Iterable[str],
) -> tuple[Reference, ...]:
    """The last of ``hosts`` searches the pools; all search their configuration, and ``paths``."""

    def list_names(host: SshTarget) -> list[str]:
        script = shell.script("machines/node/inspection/list_names.sh")
        done = ssh.run(host, script, what="listing its names")
        return [*done.stdout.lower().split(), host.address.lower()]

    known = {name for names in on_all(hosts, list_names).values() for name in names}
    names = " ".join(sorted(filter(_NAME.fullmatch, known - {*vips, "localhost"})))
    stdin = "".join(f"{path}\n" for path in paths)

    def search(host: SshTarget) -> list[Reference]:
        pools = database if host == hosts[-1] else ""
        script = shell.script("machines/node_files/references.sh", names=names, database=pools)
        what = "searching for the old front-ends' addresses"
        output = ssh.run(host, script, stdin=stdin, timeout_s=TIMEOUT_S, what=what).stdout
        return parse_or_raise(host.name, lambda: [*parse_references(output, vips[0])])

    return tuple(dict.fromkeys(one for found in on_all(hosts, search).values() for one in found))


def parse_references(output: str, vip: str) -> Iterator[Reference]:
    """Read the output of ``references.sh``."""
    for line in sorted(output.splitlines()):
        match line.split("\t"):
            case ["file", place, key, target, *_]:
                yield from _in_file(place, key, target, vip)
            case ["pool", table, key, target, count, ids]:
                yield _in_pool(table, key, target, name_some(ids.split(), total=int(count)), vip)


def _in_file(place: str, key: str, target: str, vip: str) -> Iterator[Reference]:
    name = place.rpartition(":")[0].removeprefix("/")
    if (name, key) in _PER_NODE:
        return
    what = f"{key} in {place}" if key else place
    is_address = re.fullmatch(r"[\d.]+", target) is not None
    if _REWRITTEN.fullmatch(name):
        yield Reference(f"/{name}", target="the old front-ends")
    elif is_address and key in MOVED_SETTINGS.get(name, ()):
        yield Reference(what, target=target)
    elif ":" in target:
        yield Reference(what, "Bake that service, and move its data if it has any.", target)
    else:
        yield Reference(what, f"If it means the front-end, change it to {vip}.", target)


def _in_pool(table: str, key: str, target: str, ids: str, vip: str) -> Reference:
    kind = table.removesuffix("_pool")
    remedy = f"If it means the front-end, change it to {vip}; otherwise keep that machine running."
    if target in ("localhost", "127.0.0.1"):
        remedy = "That will be a new node: check that it has what the driver needs there."
    elif (kind, key) == ("vm", "ONEGATE_ENDPOINT"):
        remedy = (
            "They keep running, but cannot reach OneGate afterwards until their context names "
            f"{vip} (`onevm updateconf`)."
        )
    return Reference(f"{key} of {kind} {ids}", remedy, target)
