"""The node's metrics for Prometheus. docs/monitoring.md lists them."""

import re
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, InfoMetricFamily, Metric
from prometheus_client.registry import Collector

from onebaton.supervisor import actions
from onebaton.supervisor.certificates import Certificates
from onebaton.supervisor.model import Mode, Observation, Presence, Role
from onebaton.supervisor.overview import Overview, is_changing, is_healthy, is_leader
from onebaton.supervisor.settings import Settings

#: The label of each kind of action, such as ``step_down``.
KINDS = {
    kind: re.sub(r"\B(?=[A-Z])", "_", name).lower()
    for name, kind in vars(actions).items()
    if isinstance(kind, type) and actions.Action in kind.__bases__
}


@dataclass(frozen=True, eq=False)
class NodeMetrics(Collector):
    """What is not known has no sample, and neither has anything of an old observation."""

    settings: Settings
    overview: Overview
    certificates: Certificates

    def collect(self) -> Iterator[Metric]:
        settings, overview = self.settings, self.overview
        age_s, seen = overview.read(time.monotonic())
        labels = {"server": settings.address, "image": settings.image, "version": settings.version}
        yield InfoMetricFamily("onebaton_node", "The node's address and image.", labels)
        yield _gauge("observation_age_seconds", "Since the supervisor last looked.", age_s)
        yield _gauge("change_in_progress", "Whether onebaton holds the zone's lock.", is_changing())
        text = "Elections that this server has won outside of a planned change."
        yield CounterMetricFamily("onebaton_failovers", text, overview.failovers)
        yield _count("supervisor_actions", "Actions that the supervisor took.", overview.taken)
        yield _count("supervisor_action_failures", "Those that failed.", overview.failed)
        text = "When the certificate that this TCP port serves expires."
        yield _by("port", "certificate_expiry_timestamp_seconds", text, self.certificates.expiries)
        if seen is not None:
            yield from _describe_node(seen)
        if seen is not None and seen.node.mode is Mode.MEMBER:
            yield from _describe_raft(seen)


def _describe_node(seen: Observation) -> Iterator[Metric]:
    node = seen.node
    yield _gauge("server_healthy", "Whether oned serves, as /health says.", is_healthy(seen))
    yield _gauge("server_leader", "Whether oned leads, as /leader says.", is_leader(seen))
    yield _gauge("server_retired", "Whether oned is parked or kept.", node.mode is Mode.RETIRED)
    yield _gauge("vip_held", "Whether the node has a virtual IP.", node.has_any_address)
    yield _gauge("supervisor_impaired", "Whether `status` names a problem.", bool(node.problem))
    units = dict.fromkeys(node.missing_services, 0) | dict.fromkeys(node.running_services, 1)
    yield _by("unit", "service_up", "Whether this service of the leader runs here.", units)
    if node.free_mib is not None:
        yield _gauge("database_free_bytes", "On the database's file system.", node.free_mib << 20)


def _describe_raft(seen: Observation) -> Iterator[Metric]:
    roles = {role.name.lower(): role is seen.role for role in Role}
    yield _by("role", "raft_role", "Whether oned says that it has this role.", roles)
    answers = {peer.address: peer.presence is Presence.ANSWERS for peer in seen.peers}
    yield _by("server", "peer_up", "Whether that server's API answers this node.", answers)
    if seen.role is Role.LEADER:
        text = "Since that server last confirmed a heartbeat or a record of this leader."
        silences = {peer.address: peer.unconfirmed_s for peer in seen.peers}
        yield _by("server", "peer_unconfirmed_seconds", text, silences)
    if (log := seen.log) is not None:
        waiting = log.last_index - log.last_applied
        yield _gauge("raft_servers", "Servers of the zone, with this one.", len(seen.peers) + 1)
        yield _gauge("raft_term", "The present term.", seen.term)
        yield _gauge("raft_applied_index", "The last record that was applied.", log.last_applied)
        yield _gauge("raft_unapplied_records", "Records that wait to be applied.", waiting)
        yield _gauge("raft_record_skipped", "Whether a record was never applied.", log.has_skipped)


def _gauge(name: str, text: str, value: float) -> Metric:
    return GaugeMetricFamily(f"onebaton_{name}", text, value)


def _by(label: str, name: str, text: str, values: Mapping[str, float]) -> Metric:
    family = GaugeMetricFamily(f"onebaton_{name}", text, labels=[label])
    for key, value in values.items():
        family.add_metric([key], value)
    return family


def _count(name: str, text: str, counts: Counter[type[actions.Action]]) -> Metric:
    family = CounterMetricFamily(f"onebaton_{name}", text, labels=["action"])
    for kind, label in KINDS.items():
        family.add_metric([label], counts[kind])
    return family
