"""Check results of a front-end, and which of them are failures. No I/O."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Literal, NamedTuple

from onebaton.core.config.packages import describe_removal, list_removed_ports
from onebaton.core.errors import StepFailedError
from onebaton.core.model.finding import Finding
from onebaton.core.model.zone import GRPC_PORT
from onebaton.core.util.lists import grouped, name_some

#: How many failures a message lists.
NAMED = 20
#: The part that marks a datastore on the machine's own disk. Hidden files are never parts.
NOT_SHARED = ".not-shared"
#: By kind of item: what is wrong, and the remedy.
_MESSAGES = {
    "hypervisor": (
        "oneadmin on {node} cannot log in to the hypervisor {name}",
        "Put its name into inventory.declared.hosts or DNS, and let it accept ssh from the new "
        "nodes' addresses.",
    ),
    "bridge": (
        "oneadmin on {node} cannot log in to {name}, as a storage driver has to",
        "Put its name into inventory.declared.hosts or DNS, and let it accept ssh from the new "
        "nodes' addresses.",
    ),
    "way-back": (
        "oneadmin on {name} cannot log in to {node}, as undeploying a VM needs",
        "Let hypervisors reach port 22 of the new nodes (on AWS: platform.access.hypervisors). "
        "oneadmin's public key has to be in its own authorized_keys.",
    ),
    "drivers": (
        "the drivers of {node}'s release cannot run on {name}",
        "Upgrade OpenNebula's node packages on the hypervisors; the old drivers keep working.",
    ),
    "datastore": (
        "datastore {name} on {node} failed its check",
        "Give new nodes the shared storage: platform.volumes on podman, otherwise "
        "inventory.declared.mounts. Put its links into inventory.declared.links.",
    ),
    "datastore-driver": (
        "the driver of datastore {name} does not work on {node}",
        "Set the datastore's BRIDGE_LIST, or give new nodes what its driver needs: its packages "
        "and files (`onebaton inventory`), and access to the SAN or the storage network.",
    ),
    "hook": (
        "the hook {name} cannot run on {node}",
        "Bake or carry its command and the packages that it uses: inventory.baked.",
    ),
    "driver": (
        "your driver or hook {name} does not load on {node}",
        "Adapt the file in /var/lib/one/remotes to the new release, or delete it if it is unused.",
    ),
    "ldap": (
        "{node} does not reach the LDAP server {name}",
        "Declare its name or DNS server in inventory.declared, and let it accept the new nodes.",
    ),
    "server": (
        "{node} cannot resolve the server {name}, which the zone lists by name",
        "Put the name into inventory.declared.hosts.",
    ),
    "unit": (
        "{name} does not run on {node}",
        "Check `systemctl status` there: a file that it needs may be missing in inventory.carried.",
    ),
    "interface": ("{node} lacks the interface {name}", "Add the interface to each node."),
    "port": (
        "port {name} does not answer on {node}",
        "Bake the package and the unit of its service, and carry its files: `onebaton inventory`.",
    ),
    "raft-port": (
        "the other new nodes cannot call {node} on port {name}, which Raft needs",
        "Let the new nodes reach each other there: check firewalls and security groups.",
    ),
    "reference": (
        "{name} is missing on {node}",
        "Bake or carry what is missing, or change the file or object that needs it.",
    ),
    "database-user": (
        "MariaDB on {node} lacks the account {name}",
        "Let the job use `onedb backup`, or log in as root by the socket.",
    ),
    "mount": (
        "oneadmin on {node} has less access to {name} than on the old leader",
        "Check the export and the owner, or change oneadmin's uid with a script in image.scripts.",
    ),
    "site": (
        "the site {name} answers differently on {node}",
        "Check the web server's log there, and that its settings and certificate are kept.",
    ),
    "exposed": (
        "no firewall protects port {name} of {node}",
        "List what the nodes accept in inventory.declared.firewall, or give their addresses the "
        "old servers' rules in your network's firewall.",
    ),
    "monitoring": (
        "the monitoring of {name} does not reach {node}",
        "Check `onehost show`, /var/log/one/monitor.log there, and zone.monitor_address. If hosts "
        "report less often than verify.timeout_s, raise that.",
    ),
    "web": (
        "a user cannot log in to FireEdge on {node}",
        "Check opennebula-fireedge.service and /var/log/one/fireedge.error there.",
    ),
    "canary": ("the canary VM from {name} failed", "Check its log in /var/log/one on the leader."),
    "checks": ("{node} cannot be checked", "Check its ssh, its database and its mounts."),
    "": ("{node} lacks {name}", "Name it in inventory.carried."),
}
#: These items have a cause of their own.
_REMEDIES = {
    **{
        f"reference:port:{port}": f"{describe_removal(package)}: point its proxy at FireEdge's "
        "port 2616."
        for port, package in list_removed_ports().items()
    },
    f"raft-port:{GRPC_PORT}": f"{_MESSAGES['raft-port'][1]} Also check GRPC_PORT and "
    "GRPC_LISTEN_ADDRESS in oned.conf, and move any other service that listens there.",
}
_FOR_OWN_UNIT = "Read its log there, in /var/log/one and with `journalctl -u`."


class Result(NamedTuple):
    """A check's result. ``absent`` is a failure only if the item existed before."""

    status: Literal["ok", "fail", "absent"]
    detail: str = ""


#: An item such as ``hook:billing``, and a part of it such as ``jq``, which may be empty.
Key = tuple[str, str]
Results = Mapping[Key, Result]


def make_failure(item: str, node: str, evidence: str, parts: Iterable[str] = ("",)) -> Finding:
    """Make an item's finding. Its subjects are the node, then the failing parts."""
    kind, _, name = ("", "", item) if item.startswith("/") else item.partition(":")
    what, remedy = _MESSAGES[kind]
    remedy = _FOR_OWN_UNIT if item.startswith("unit:opennebula") else _REMEDIES.get(item, remedy)
    return Finding(
        item, what.format(node=node, name=name), evidence, remedy, subjects=(node, *parts)
    )


def passed(results: Results) -> frozenset[Key]:
    return frozenset(key for key, result in results.items() if result.status == "ok")


def without_local_files(results: Results, leader: Results) -> Results:
    """Files on the leader's own disk follow it, so no other node needs them.

    Of the leader's own results, those of missing files remain.
    """
    local = {item for item, part in leader if part == NOT_SHARED}
    return {
        key: result
        for key, result in results.items()
        if key[0] not in local or (results is leader and result.status == "fail")
    }


def find_failures(
    node: str, results: Results, before: Iterable[Key], *, strict: bool = False
) -> list[Finding]:
    """List what worked before and fails on a node, one failure per item.

    A datastore file without a result is missing. Any other item without one was deleted from the
    cloud. With ``strict``, failures count even if the item did not work before.
    """
    unlisted = Result("absent")
    wrong = {
        key: result
        for key in before
        if (result := results.get(key, unlisted if _is_file(key) else Result("ok"))).status != "ok"
    }
    if strict:
        wrong |= {key: result for key, result in results.items() if result.status == "fail"}
    items: dict[str, dict[str, Result]] = {}
    for (item, part), result in sorted(wrong.items()):
        items.setdefault(item, {})[part] = result
    return [make_failure(item, node, _explain(item, parts), parts) for item, parts in items.items()]


def _is_file(key: Key) -> bool:
    return key[0].startswith("datastore:") and key[1] not in ("", "/")


def _explain(item: str, parts: Mapping[str, Result]) -> str:
    files = [part for part in parts if _is_file((item, part))]
    if files:
        return f"it lacks the file {name_some(files, 1)}"
    details = dict.fromkeys(result.detail for result in parts.values())
    return "; ".join(filter(None, details)) or "no answer"


def confirmed(first: Iterable[Finding], second: Iterable[Finding]) -> list[Finding]:
    """The failures that both rounds found: files change, and logins flap."""
    earlier = {part for failure in first for part in _failing_parts(failure)}
    return [failure for failure in second if earlier & _failing_parts(failure)]


def _failing_parts(failure: Finding) -> set[tuple[str, str, str]]:
    node, *parts = failure.subjects
    return {(failure.id, node, part) for part in parts}


def list_failures(failures: Sequence[Finding]) -> Iterator[str]:
    """One line per item; the first node stands for all."""
    items = grouped((failure.id, failure) for failure in failures)
    for item, (first, *others) in list(items.items())[:NAMED]:
        also = f" (also on {', '.join(other.subjects[0] for other in others)})" if others else ""
        yield f"{item}: {first.what}: {first.evidence}{also}"
    if len(items) > NAMED:
        yield f"and {len(items) - NAMED} more"


def list_remedies(failures: Sequence[Finding]) -> str:
    return " ".join(dict.fromkeys(failure.remedy for failure in failures))


class CloudError(StepFailedError):
    """The zone serves, and its cloud does not work. The message is the report's first line."""

    def __init__(self, failures: Sequence[Finding], then: str, losses: Sequence[str] = ()) -> None:
        count = len({failure.id for failure in failures})
        more = f", and {count - 1} more" if count > 1 else ""
        super().__init__(
            f"the cloud does not work: {failures[0].what}: {failures[0].evidence}{more}",
            details=[*list_failures(failures)],
            resolution=f"{list_remedies(failures)} {then}",
            losses=[*(failure.loss for failure in failures if failure.loss), *losses],
        )
