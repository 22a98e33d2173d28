"""Before a rollback: what works on the new leader has to work on the old servers.

These are a rollout's checks with the generations exchanged. They need no running ``oned``: the new
database says what the cloud depends on, and the old one what it depended on at the cut.
"""

import re
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace

from onebaton.checks.cloud.checks import Key, Result, confirmed, find_failures, make_failure, passed
from onebaton.checks.cloud.guard import Findings, Generations
from onebaton.checks.cloud.monitors import Monitor
from onebaton.checks.cloud.probe import Probe, Targets, choose_reverse_logins
from onebaton.checks.cloud.storage import compare_directories
from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import OnebatonError
from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.model.node import SshTarget

_LOGIN = "Put its name into /etc/hosts or DNS of the old servers, and let it accept ssh from them."
#: By kind of item. A rollout's remedies change cluster.yaml, which the old servers do not follow.
_REMEDIES = {
    "hypervisor": _LOGIN,
    "bridge": _LOGIN,
    "way-back": "Let that hypervisor resolve the old servers' names, and accept their host keys.",
    "datastore": "Mount or link its storage on the old servers, as on the new ones.",
    "datastore-driver": "Give the old servers its driver's packages and files, and access to the "
    "storage.",
    "hook": "Copy its command and the programs that it uses to the old servers, or delete the hook "
    "(`onehook delete`).",
}
#: The machine has answered, and ssh lacks a key. The old servers get oneadmin's current keys and
#: known hosts only in the downtime, and the drivers' ssh agent does not run before.
_NO_KEY = re.compile(r"Permission denied \(|Host key verification failed")


Definitions = frozenset[tuple[str, str]]
#: Results by machine, and by what was checked.
Checked = dict[tuple[SshTarget, Definitions], dict[Key, Result]]


def _define(targets: Targets) -> Definitions:
    return frozenset(
        (
            *(
                (f"{kind}:{name}", "")
                for name in targets.hypervisors
                for kind in ("hypervisor", "way-back")
            ),
            *((f"bridge:{name}", "") for name in targets.bridges),
            *((f"datastore:{oid}", path) for oid, path in targets.datastores.items()),
            *((f"datastore-driver:{oid}", "") for oid in targets.datastore_ids),
            *((f"hook:{name}", command) for name, command in targets.hooks.items()),
        )
    )


def list_added(now: Targets, at_cut: Targets) -> set[str]:
    """The items that were added or redefined since the cut."""
    return {item for item, _ in _define(now) - _define(at_cut)}


@dataclass(frozen=True, slots=True)
class OldServers:
    probe: Probe
    generations: Generations
    monitors: Sequence[Monitor]
    is_required: Callable[[str], bool]
    #: Of this run. Logins, drivers and hooks are checked again only if users have changed any.
    checked: Checked = field(default_factory=dict)

    def check(self, pause: Callable[[], None]) -> Findings:
        """A failure blocks only if it recurs. Raises an error if the new node cannot be checked."""
        found = self._check_once()
        if failures := [one for one in found if one.blocks]:
            pause()
            self.checked.clear()
            found = self._check_once()
            failures = confirmed(failures, (one for one in found if one.blocks))
        return Findings((*failures,), tolerated=tuple(one for one in found if not one.blocks))

    def _check_once(self) -> list[Finding]:
        return [one for one in self._compare() if self.is_required(one.id)]

    def _compare(self) -> Iterator[Finding]:
        probe, new, old = self.probe, self.generations.new, self.generations.old
        targets = replace(probe.read_targets(new), monitors=self.monitors)
        try:
            added = list_added(targets, probe.read_targets(old[0]))
        except OnebatonError as error:
            yield _unchecked(old[0], error)
            return
        hostname = probe.read_identity(new)[0]
        hosts = (name for name in targets.hypervisors if f"hypervisor:{name}" in added)
        back = choose_reverse_logins(targets, hosts)
        # The new node is first: a file that is created meanwhile is then not missed on the others.
        working = passed(self._run_checks(new, targets, back, hostname))
        directories = probe.read_directories(new, targets)

        def compare(host: SshTarget) -> list[Finding]:
            results = self._run_checks(host, targets, back, hostname)
            lacking = {
                (f"datastore:{oid}", part): result
                for oid, directory in probe.read_directories(host, targets).items()
                for part, result in compare_directories(
                    *(targets.datastores[oid], directories[oid], directory),
                    is_added=f"datastore:{oid}" in added,
                    is_single=len(self.generations.servers) == 1,
                ).items()
            }
            return find_failures(host.name, results | lacking, {*working, *lacking})

        for host, found in on_each(old, compare).items():
            if isinstance(found, OnebatonError):
                yield _unchecked(host, found)
            else:
                yield from (self._judge(one, added, has_led=host == old[0]) for one in found)

    def _run_checks(
        self, host: SshTarget, targets: Targets, back: Sequence[str], hostname: str
    ) -> dict[Key, Result]:
        if (key := (host, _define(targets))) in self.checked:
            return self.checked[key]
        probe, services = self.probe, self.probe.read_services(host)
        logins = probe.check_logins(host, targets, services)
        reached = [name for name in back if logins[f"hypervisor:{name}", ""].status == "ok"]
        # These checks would demand the files on the new leader's own disk too.
        without_files = replace(targets, datastores={}, images={})
        self.checked[key] = {
            **logins,
            **probe.check_reverse_logins(host, reached, services, leader_name=hostname),
            **probe.check_local(host, without_files, self.generations.servers),
        }
        return self.checked[key]

    def _judge(self, failure: Finding, added: Collection[str], *, has_led: bool) -> Finding:
        """Decide whether a failure blocks the rollback.

        It blocks unless it may have failed before the cut. Only the leader's past is known.
        """
        kind, parts = failure.id.partition(":")[0], failure.subjects[1:]
        if kind in ("hypervisor", "bridge") and _NO_KEY.search(failure.evidence):
            remedy = "The rollback copies oneadmin's keys: run `onebaton verify` afterwards."
            return replace(failure, remedy=remedy, verdict=Verdict.WARNING)
        has_passed = any((failure.id, part) in self.generations.passed for part in parts)
        # A unit may depend on the stopped oned. The record of the past has no datastores.
        has_worked = has_led and kind != "unit" and (has_passed or kind == "datastore")
        return replace(
            failure,
            remedy=_REMEDIES.get(kind, "Set it up on the old servers as on the new ones."),
            verdict=Verdict.BLOCKER if failure.id in added or has_worked else Verdict.WARNING,
        )


def _unchecked(host: SshTarget, error: OnebatonError) -> Finding:
    return make_failure(f"checks:{host.name}", host.name, error.summary)
