"""The pre-flight of podman hosts: their survey, its rules, and the probe of each new address."""

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from onebaton.core.concurrency.parallel import call_each
from onebaton.core.config.podman import PodmanConfig
from onebaton.core.config.schema import NetworkConfig, UplinkConfig
from onebaton.core.errors import OnebatonError
from onebaton.core.model.finding import Finding
from onebaton.core.model.hosts import Requirement
from onebaton.core.model.node import NodeSpec
from onebaton.core.util.lists import grouped
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.platform.podman.hosts.machine import HostedMachine
from onebaton.machines.platform.podman.hosts.preflight import PACKAGES_MISSING, Preflight
from onebaton.machines.platform.podman.hosts.probe import probe_address
from onebaton.machines.platform.podman.hosts.survey import HostFacts, survey_host


@dataclass(frozen=True)
class HostExaminer:
    """``port`` is that of the API, which this machine must reach on every node."""

    ssh: Ssh
    settings: PodmanConfig
    network: NetworkConfig
    port: int
    router: UplinkConfig | None = None
    #: The warnings of each host and address whose probe has succeeded in this run.
    _reached: dict[tuple[str, str], list[Finding]] = field(default_factory=dict)

    def examine(
        self, new: Mapping[NodeSpec, str], running: Mapping[str, str]
    ) -> tuple[dict[str, HostFacts], list[Finding]]:
        """The facts of the hosts that answer, and all problems.

        :param new: the host of each new node.
        :param running: the host of each running node, by its address.
        """
        replaced = {spec.address: running[spec.address] for spec in new if spec.address in running}
        calls = {
            host: partial(self._examine, host, specs, replaced)
            for host, specs in grouped((host, spec) for spec, host in new.items()).items()
        }
        facts, problems = {}, []
        for host, answer in call_each(calls).items():
            if isinstance(answer, OnebatonError):
                problems.append(_no_access(host, answer))
            else:
                facts[host] = answer[0]
                problems += answer[1]
        return facts, problems

    def _examine(
        self, host: str, specs: Sequence[NodeSpec], replaced: Mapping[str, str]
    ) -> tuple[HostFacts, list[Finding]]:
        facts = survey_host(self.ssh, host, self.settings, has_router=self.router is not None)
        freed = [*replaced.values()].count(host)
        site = self.settings, (self.router or self.network).subnet, os.uname().machine
        problems = [*Preflight(*site, host, facts, len(specs), freed).find_problems()]
        if facts.missing_tools or any(p.blocks and p.id != PACKAGES_MISSING for p in problems):
            return facts, problems
        # The addresses of a clone's nodes exist only behind their router.
        for spec in () if self.router else specs:
            if spec.address not in replaced:
                problems += self._probe(
                    host, HostedMachine(self.settings, self.network, spec, facts)
                )
        return facts, problems

    def _probe(self, host: str, machine: HostedMachine) -> list[Finding]:
        if (place := (host, machine.spec.address)) in self._reached:
            return self._reached[place]
        found = [*probe_address(self.ssh, host, machine, self.port)]
        if not any(problem.blocks for problem in found):
            self._reached[place] = found
        return found


def _no_access(host: str, error: OnebatonError) -> Finding:
    return Requirement.ACCESS.unmet(
        "unreachable",
        f"the host {host} cannot be examined",
        "; ".join([error.message, *error.details[:2]]),
        "Check platform.ssh: it needs root, or sudo without a password. If the host is lost for "
        "good, remove it from platform.hosts.",
    )
