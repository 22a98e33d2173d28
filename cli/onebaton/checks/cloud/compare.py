"""Compares new nodes with the old leader, and verifies the cloud under a new one."""

import posixpath
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import compress, filterfalse
from xml.etree.ElementTree import Element

from onebaton.checks.cloud.baseline import Baseline
from onebaton.checks.cloud.canary import Canary, find_templates
from onebaton.checks.cloud.checks import (
    Result,
    Results,
    confirmed,
    find_failures,
    make_failure,
    passed,
    without_local_files,
)
from onebaton.checks.cloud.exposure import CONNECT_S
from onebaton.checks.cloud.guard import Cloud, Findings, Generations
from onebaton.checks.cloud.monitors import read_monitors
from onebaton.checks.cloud.old_servers import Checked, OldServers
from onebaton.checks.cloud.probe import LOCALHOST, Probe, Services, Targets, choose_reverse_logins
from onebaton.checks.cloud.raft_ports import RaftPorts
from onebaton.checks.cloud.references import compare_files
from onebaton.checks.cloud.removed import Origins, Removal
from onebaton.checks.cloud.sites import Answer, ask_sites, compare_sites, port_of
from onebaton.checks.cloud.surface import Surface
from onebaton.checks.cloud.survey import survey_cloud
from onebaton.core.concurrency.parallel import map_limited, on_all
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.config.inventory import is_accepted
from onebaton.core.errors import DeadlineError, OnebatonError, RefusedError, StepFailedError
from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.model.node import SshTarget
from onebaton.core.model.survey import CloudSurvey, Logins
from onebaton.core.model.world import Member, World
from onebaton.core.model.zone import GRPC_PORT
from onebaton.core.ports import Clock
from onebaton.core.series.catalogue import supports_grpc
from onebaton.core.series.faults import Pool
from onebaton.core.util.lists import name_some
from onebaton.core.util.plural import plural
from onebaton.machines.node.access.reachability import OPEN, knock
from onebaton.machines.node.inspection.listening import (
    EVERYWHERE,
    OPENNEBULA_UNITS,
    is_operator_port,
    is_stable,
)
from onebaton.machines.oned.api import OneZone
from onebaton.machines.oned.pools import read_pool
from onebaton.upgrade.rollout.steps.step import StepContext, inventory_sources, leader_of

#: Before failed checks are repeated: a service may still be starting.
PAUSE_S = 2.0
WEB_LOGIN = ("web:fireedge", "")
_HOOKS = "/var/lib/one/remotes/hooks"
#: The part of a unit's item that says that it ran on the leader.
_RUNNING = "running"
#: The failing part of a host in the state ERROR, or of a failed unit. Waiting would not change it.
_IN_ERROR = "error"


@dataclass(frozen=True, slots=True)
class Seen:
    """The results of all machines, and what runs on them."""

    targets: Targets
    results: Mapping[SshTarget, Results]
    services: Mapping[SshTarget, Services]


@dataclass(frozen=True, slots=True)
class SshCloud(Cloud):
    """The ``Cloud`` port over ssh. ``accepted`` items may fail, like those the inventory drops."""

    probe: Probe
    api: OneZone
    accepted: Collection[str]
    _on_old_servers: Checked = field(default_factory=dict)

    def read_origins(self, host: SshTarget, removal: Removal) -> Origins:
        return self.probe.read_origins(host, removal)

    def count_templates(self, leader: Member, name: str) -> int:
        return len(find_templates(self.api, leader.server.endpoint, name))

    def list_hooks(self, leader: SshTarget) -> Mapping[str, str]:
        hooks = self.probe.read_targets(leader).hooks.items()
        return {name: posixpath.join(_HOOKS, command.split(" ")[0]) for name, command in hooks}

    def locate_images(self, leader: SshTarget) -> Mapping[str, tuple[str, str]]:
        targets = self.probe.read_targets(leader)
        paths = {n: targets.datastores[n] for n, names in targets.images.items() if names}
        resolved = self.probe.resolve_links(leader, [*paths.values()]) if paths else ()
        return dict(zip(paths, zip(paths.values(), resolved, strict=True), strict=True))

    def compare(
        self, ctx: StepContext, world: World, nodes: Sequence[SshTarget], gone: Collection[str] = ()
    ) -> tuple[Baseline, Findings]:
        return replace(self, accepted=(*self.accepted, *gone))._compare(ctx, world, nodes)

    def _compare(
        self, ctx: StepContext, world: World, nodes: Sequence[SshTarget]
    ) -> tuple[Baseline, Findings]:
        leader, *followers = inventory_sources(world, nodes) or [leader_of(world).host]
        follower = self.probe.read_services(followers[0]) if followers else None

        def evaluate(seen: Seen) -> list[Finding]:
            # The leader's own services start only with its hook.
            always = _ports(seen.services[leader]) & _ports(follower or seen.services[leader])
            before = passed(seen.results[leader]) | {(f"port:{port}", "") for port in always}
            failures = []
            for node in nodes:
                results = {**seen.results[node], **_listens(seen.services[node], always)}
                failures += find_failures(node.name, results, before)
            return failures

        seen, failures = self._check_twice(ctx, world, leader, nodes, evaluate)
        baseline = self._record(seen, leader, seen.services[nodes[0]])
        # An old server may have Sunstone instead, so only a login that fails there is excused.
        if self._log_in_to_web(ctx, leader).status != "fail":
            baseline = replace(baseline, passed=(*baseline.passed, WEB_LOGIN))
        ctx.reporter.progress("comparing web sites and open ports")
        servers = [self.probe.ssh.resolve(server.address) for server in world.zone.servers]
        witnesses = _reverse_login_hosts(seen, leader)[:2]
        surface = Surface(
            self.probe, leader, nodes, seen.services, witnesses, servers, self._is_required
        )
        differences, warnings = surface.compare()
        if differences:
            ctx.clock.sleep(PAUSE_S)
            failures += confirmed(differences, surface.compare()[0])
        failures += self._check_raft_ports(ctx, world, nodes, seen)
        sites = tuple((url, answer.status) for url, answer in surface.sites.items())
        checked = _count(seen.results[nodes[0]])
        if sites:
            checked.append(plural(len(sites), "web site"))
        findings = self._classify(failures, checked=checked)
        return replace(baseline, sites=sites), replace(
            findings, warnings=(*findings.warnings, *warnings)
        )

    def compare_files(self, ctx: StepContext, leader: SshTarget, node: SshTarget) -> list[Finding]:
        compare = partial(compare_files, self.probe, leader, node)
        if not (failures := [found for found in compare() if self._is_required(found.id)]):
            return []
        ctx.clock.sleep(PAUSE_S)
        return confirmed(failures, compare())

    def _check_raft_ports(
        self, ctx: StepContext, world: World, nodes: Sequence[SshTarget], seen: Seen
    ) -> list[Finding]:
        """Check the Raft ports of the nodes that are not servers yet."""
        outside = [node for node in nodes if node.name in world.node_facts]
        facts = [world.node_facts[node.name] for node in outside]
        uses_grpc = any(supports_grpc(one.package_version or "0") for one in facts)
        ports = (ctx.port, GRPC_PORT) if uses_grpc else (ctx.port,)
        has_started = any(one.oned_active or one.waiting for one in facts)
        check = partial(
            RaftPorts(self.probe, outside, seen.services, ports).check, has_started=has_started
        )
        if not (failures := check()):
            return []
        ctx.clock.sleep(PAUSE_S)
        return [found for found in confirmed(failures, check()) if self._is_required(found.id)]

    def verify(
        self, ctx: StepContext, world: World, baseline: Baseline, *, strict: bool
    ) -> Findings:
        leader, *followers = inventory_sources(world) or [leader_of(world).host]

        def evaluate(seen: Seen) -> list[Finding]:
            return [
                failure
                for host, results in seen.results.items()
                for failure in find_failures(host.name, results, baseline.passed, strict=strict)
            ]

        seen, failures = self._check_twice(ctx, world, leader, followers, evaluate)
        own = passed(seen.results[leader])
        ports = [
            *dict.fromkeys((ctx.port, *self.probe.config.fates.declared.ports, *baseline.ports))
        ]
        ports = [port for port in ports if self._is_required(f"port:{port}")]
        hosts = [
            name
            for name in (seen.targets.hypervisors if strict else baseline.monitored)
            if (f"hypervisor:{name}", "") in own and self._is_required(f"monitoring:{name}")
        ]
        silent = partial(self._silent_ports, ctx, leader, ports, baseline, strict=strict)
        logins: list[Result] = []

        def find_web_failure() -> list[Finding]:
            logins.append(self._log_in_to_web(ctx, leader))
            return find_failures(leader.name, {WEB_LOGIN: logins[-1]}, (), strict=True)

        def is_working() -> bool:
            return all(map(self._is_warning, failures))

        # Once the result is known, nothing is waited for.
        if is_working():
            if not strict:
                self._request_reports(ctx, leader, hosts)
            failures += self._wait(ctx, "the ports of the virtual IP", silent)
        unmonitored = partial(self._unmonitored, leader, hosts)
        failures += [failure for failure in unmonitored() if _IN_ERROR in failure.subjects]
        has_web = self._is_required(WEB_LOGIN[0]) and (strict or WEB_LOGIN in baseline.passed)
        if has_web and is_working():
            failures += self._wait(ctx, "a login to FireEdge", find_web_failure)
        if is_working():
            failures += self._wait(
                ctx, "the web sites", partial(self._find_broken_sites, leader, baseline)
            )
        canary = Findings()
        if is_working():
            # The hosts report on a timer, which runs meanwhile.
            canary = self._run_canary(ctx, leader)
            failures += (*self._wait(ctx, "the monitoring", unmonitored), *canary.failures)
        checked = [plural(len(ports), "port answers", "ports answer")]
        checked += ["a user logged in to FireEdge"] if Result("ok") in logins else []
        checked += [plural(len(hosts), "host is monitored", "hosts are monitored")] if hosts else []
        return self._classify(failures, checked=(*checked, *canary.checked))

    def check_old_servers(self, generations: Generations, clock: Clock) -> Findings:
        monitors, problem = [], "no new server leads"
        if generations.endpoint is not None:
            try:
                monitors, problem = read_monitors(self.api, generations.endpoint), ""
            except OnebatonError as error:
                problem = error.message
        servers = OldServers(
            self.probe, generations, monitors, self._is_required, self._on_old_servers
        )
        found = servers.check(partial(clock.sleep, PAUSE_S))
        if not problem:
            return found
        what, remedy = "the storage drivers were not run", "Run `onebaton verify` afterwards."
        unknown = Finding("datastore-drivers", what, problem, remedy, Verdict.UNKNOWN)
        return replace(found, tolerated=(*found.tolerated, unknown))

    def survey(self, leader: Member, *, log_in: Logins) -> CloudSurvey:
        return survey_cloud(self.probe, self.api, leader, log_in=log_in)

    def read_pool(self, leader: Member, pool: Pool) -> Iterator[Element]:
        return read_pool(self.api, leader.server.endpoint, pool)

    def _check_twice(
        self,
        ctx: StepContext,
        world: World,
        leader: SshTarget,
        others: Sequence[SshTarget],
        evaluate: Callable[[Seen], list[Finding]],
    ) -> tuple[Seen, list[Finding]]:
        """Check all machines; a failure counts only if it recurs on a retry."""

        def read_targets() -> Targets:
            monitors = read_monitors(self.api, leader_of(world).server.endpoint)
            return replace(self.probe.read_targets(leader), monitors=monitors)

        targets, servers = read_targets(), [server.address for server in world.zone.servers]
        seen = self._check(ctx, leader, others, targets, servers)
        failures = [failure for failure in evaluate(seen) if self._is_required(failure.id)]
        settled = [failure for failure in failures if failure.id.startswith("drivers:")]
        if doubtful := [failure for failure in failures if not failure.id.startswith("drivers:")]:
            ctx.clock.sleep(PAUSE_S)
            names = {failure.id.partition(":")[2] for failure in doubtful}
            back = _reverse_login_hosts(seen, leader)
            targets = _narrow(read_targets(), names, back)
            rechecked = self._check(ctx, leader, others, targets, servers, back=back)
            doubtful = confirmed(doubtful, evaluate(rechecked))
        return seen, [*doubtful, *settled]

    def _check(
        self,
        ctx: StepContext,
        leader: SshTarget,
        others: Sequence[SshTarget],
        targets: Targets,
        servers: Sequence[str],
        *,
        back: Sequence[str] = (),
    ) -> Seen:
        """Check all machines at once; ``back`` selects the hypervisors for reverse logins."""
        probe, hosts = self.probe, [leader, *others]
        names = ", ".join(host.name for host in hosts)
        ctx.reporter.progress(
            f"logging in to the hypervisors ({len(targets.hypervisors)}) from {names}"
        )
        services = on_all(hosts, probe.read_services)
        logins = on_all(hosts, lambda host: probe.check_logins(host, targets, services[host]))
        reached = passed(logins[leader])
        back = back or choose_reverse_logins(
            targets, (name for name in targets.hypervisors if (f"hypervisor:{name}", "") in reached)
        )
        ctx.reporter.progress(f"checking ssh from hypervisors, datastores and hooks on {names}")

        def rest(host: SshTarget) -> Results:
            logged_in = passed(logins[host])
            own = [name for name in back if (f"hypervisor:{name}", "") in logged_in]
            reverse_logins = probe.check_reverse_logins(host, own, services[host])
            return {**logins[host], **reverse_logins, **probe.check_local(host, targets, servers)}

        found = on_all(hosts, rest)
        results = {host: without_local_files(found[host], found[leader]) for host in hosts}
        return Seen(targets, results, services)

    def _record(self, seen: Seen, leader: SshTarget, new: Services) -> Baseline:
        # A service of OpenNebula that the new image lacks was left out of image.packages.
        gone = seen.services[leader].units - new.units
        ports = sorted(
            {
                port
                for port, unit in self._at_vip(seen.services[leader])
                if is_stable(port, unit) and unit not in gone
                if unit in OPENNEBULA_UNITS or is_operator_port(port, unit)
            }
        )
        keys = passed(seen.results[leader])
        keys |= {(f"unit:{unit}", _RUNNING) for unit in seen.services[leader].running - gone}
        return Baseline(
            passed=tuple(sorted(key for key in keys if not key[0].startswith("datastore:"))),
            ports=tuple(ports),
            answered=tuple(self._answering(ports)),
            monitored=tuple(n for n in seen.targets.monitored if (f"hypervisor:{n}", "") in keys),
        )

    def _is_required(self, item: str) -> bool:
        is_dropped = self.probe.config.fates.fate_of(item) == "dropped"
        return not is_dropped and not is_accepted(item, self.accepted)

    def _is_warning(self, failure: Finding) -> bool:
        """Hypervisors keep their old drivers, which work, unless the rollout updates them."""
        return failure.id.startswith("drivers:") and not self.probe.config.syncs_drivers

    def _classify(self, failures: Sequence[Finding], *, checked: Sequence[str]) -> Findings:
        warnings = []
        names = [*dict.fromkeys(f.id.partition(":")[2] for f in failures if self._is_warning(f))]
        # With hypervisors.upgrade, the report gives the reason for each host that was left out.
        if names and not self.probe.config.upgrades_hosts:
            warnings.append(
                f"upgrade OpenNebula's node packages on {name_some(names, 5)} now: the new "
                "drivers cannot run there, and OpenNebula installs them on a host that was silent "
                "for 3 minutes (`onebaton hypervisors upgrade`)"
            )
            if (old := self.probe.config.zone.solo_address) in names:
                warnings[-1] += (
                    f". On {old}, a rollback needs the old ones: run `onebaton finalize` first"
                )
        return Findings((*filterfalse(self._is_warning, failures),), (*checked,), (*warnings,))

    def _wait(
        self, ctx: StepContext, what: str, find: Callable[[], list[Finding]]
    ) -> list[Finding]:
        """The failures that remain until the deadline, or those that are final before it."""
        left: list[Finding] = []

        def poll() -> bool | Pending:
            nonlocal left
            left = find()
            if final := [failure for failure in left if _IN_ERROR in failure.subjects]:
                left = final
                return True
            return Pending(f"{len(left)} missing, e.g. {left[0].id}") if left else True

        try:
            ctx.wait_for(
                what, poll, timeout_s=self.probe.config.verification.timeout_s, interval_s=1.0
            )
        except DeadlineError:
            if not left:
                raise
        return left

    def _at_vip(self, services: Services) -> Iterator[tuple[int, str]]:
        places = (*EVERYWHERE, *(vip.address for vip in self.probe.config.zone.vips))
        return ((port, unit) for port, address, unit in services.ports if address in places)

    def _answering(self, ports: Sequence[int]) -> list[int]:
        """List the ports of the virtual IP that accept a connection from this machine."""
        config = self.probe.config
        places = [(config.zone.vips[0].address, port) for port in ports]
        try_port = partial(knock, timeout_s=CONNECT_S * config.deadline_factor)
        return [*compress(ports, map(OPEN.__eq__, map_limited(try_port, places, at_once=16)))]

    def _find_broken_sites(self, leader: SshTarget, baseline: Baseline) -> list[Finding]:
        zone = self.probe.config.zone
        before = {url: Answer(status) for url, status in baseline.sites}
        items = {url: (f"site:{url}", f"port:{port_of(url)}") for url in before}
        urls = [url for url in before if all(map(self._is_required, items[url]))]
        now = ask_sites(self.probe.ssh, leader, zone.vips[0].address, zone.port, urls=urls)
        return [*compare_sites(leader.name, before, now, is_serving=True)]

    def _silent_ports(
        self,
        ctx: StepContext,
        leader: SshTarget,
        ports: Sequence[int],
        baseline: Baseline,
        *,
        strict: bool,
    ) -> list[Finding]:
        services = self.probe.read_services(leader)
        listening = {port for port, _ in self._at_vip(services)}
        outside = sorted({*ports} & listening & {*baseline.answered, ctx.port})
        reasons = dict.fromkeys(sorted({*ports} - listening), "nothing listens at the virtual IP")
        blocked = {*outside} - {*self._answering(outside)}
        reasons |= dict.fromkeys(sorted(blocked), "it listens, but this machine gets no connection")
        ran = {unit for unit in services.units if (f"unit:{unit}", _RUNNING) in baseline.passed}
        down = dict.fromkeys(services.down if strict else (), "it is enabled")
        if not baseline.is_verified:
            down |= dict.fromkeys(sorted(ran - services.running), "it ran on the former leader")
        down = {unit: why for unit, why in down.items() if self._is_required(f"unit:{unit}")}
        # Right after a leader change, the supervisor may be about to start a failed unit.
        if failed := sorted(services.failed.intersection(down) if strict else ()):
            return [
                make_failure(f"unit:{u}", leader.name, "it has failed", [_IN_ERROR]) for u in failed
            ]
        return [
            *(make_failure(f"port:{port}", leader.name, why) for port, why in reasons.items()),
            *(make_failure(f"unit:{unit}", leader.name, why) for unit, why in down.items()),
        ]

    def _request_reports(self, ctx: StepContext, leader: SshTarget, hosts: Sequence[str]) -> None:
        if silent := [failure.id.partition(":")[2] for failure in self._unmonitored(leader, hosts)]:
            ctx.reporter.progress("asking the hosts for a monitoring report")
            self.probe.request_reports(leader, silent)

    def _unmonitored(self, leader: SshTarget, hosts: Sequence[str]) -> list[Finding]:
        if not hosts:
            return []
        timeout_s = self.probe.config.verification.timeout_s
        errors = self.probe.read_monitored(leader, window_s=timeout_s)
        silent = f"no report within {timeout_s:g} s, or the host is not on"
        failures = []
        for name in hosts:
            failure = partial(make_failure, f"monitoring:{name}", leader.name)
            if name not in errors:
                failures.append(failure(silent))
            elif errors[name]:
                failures.append(failure(f"its state is ERROR: {errors[name]}", [_IN_ERROR]))
        return failures

    def _log_in_to_web(self, ctx: StepContext, leader: SshTarget) -> Result:
        return self.probe.log_in_to_web(leader, ctx.vips[0].address, *ctx.credentials())

    def _run_canary(self, ctx: StepContext, leader: SshTarget) -> Findings:
        settings = self.probe.config.verification
        template = settings.template
        if template is None or not self._is_required(f"canary:{template}"):
            # Nothing else shows that oned's drivers work.
            return Findings(checked=("no VM was tried (verify.template)",))
        try:
            Canary(ctx, self.api, ctx.vip_endpoint, template, settings.timeout_s).run()
        except (StepFailedError, RefusedError) as error:
            failure = make_failure(f"canary:{template}", leader.name, error.message)
            return Findings(failures=(failure,))
        return Findings(checked=("a canary VM ran",))


def _ports(services: Services) -> set[int]:
    return {port for port, _, unit in services.ports if is_operator_port(port, unit)}


def _listens(services: Services, ports: Iterable[int]) -> Results:
    own = {port for port, _, _ in services.ports}
    silent = Result("fail", "nothing listens there, as it does on the old servers")
    return {(f"port:{port}", ""): Result("ok") if port in own else silent for port in ports}


def _reverse_login_hosts(seen: Seen, leader: SshTarget) -> list[str]:
    names = (
        item.removeprefix("way-back:") for item, _ in seen.results[leader] if "way-back:" in item
    )
    return [name for name in names if name in seen.targets.hypervisors]


def _narrow(targets: Targets, names: Collection[str], back: Sequence[str]) -> Targets:
    """Keep the machines with these names, and those that logged in back."""
    return replace(
        targets,
        hypervisors={n: c for n, c in targets.hypervisors.items() if n in names or n in back},
        bridges=tuple(name for name in targets.bridges if name in names),
        disabled=(),
    )


def _count(results: Results) -> list[str]:
    """Summarise what passed on a new node."""
    items = {item.partition(":") for item, _ in passed(results) if item != f"way-back:{LOCALHOST}"}
    words = {
        "hypervisor": ("hypervisor", "hypervisors"),
        "bridge": ("storage server", "storage servers"),
        "way-back": ("hypervisor", "hypervisors"),
        "datastore": ("datastore", "datastores"),
        "datastore-driver": ("storage driver", "storage drivers"),
        "hook": ("hook", "hooks"),
        "ldap": ("LDAP server", "LDAP servers"),
    }
    counts = {kind: sum(item[0] == kind for item in items) for kind in words}
    prefixes = {"way-back": "ssh from "}
    return [prefixes.get(kind, "") + plural(n, *words[kind]) for kind, n in counts.items() if n]
