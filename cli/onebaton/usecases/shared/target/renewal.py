"""Plans the renewal of certificates and secrets on the zone's nodes, which needs no failover."""

from functools import cache

from onebaton.context.context import Context
from onebaton.core.concurrency.parallel import on_all
from onebaton.core.model.world import World
from onebaton.maintenance.renewal.certificates import list_serials
from onebaton.maintenance.renewal.step import Renew, choose_files, insert_secrets, list_referring
from onebaton.upgrade.rollout.plan import Plan, Transition
from onebaton.usecases.shared.target.overlay import read_own_image


def plan_renewal(context: Context, world: World) -> Plan:
    """One step at most. Adopted machines are left as they are."""
    config, definitions = context.config, context.definitions
    section = config.configuration
    nodes = {m.host: m for m in reversed(world.leader_first) if m.node and m.facts}
    if (
        config.clone is not None
        or not nodes
        or not (config.fates.carried or (section and section.secrets))
    ):
        return Plan()
    reveal, port = cache(definitions.reveal), context.secret_files
    given = {path[1:]: reveal(path).encode() for path in section.secret_files} if section else {}
    overlays = {host: definitions.find_overlay(host) or {} for host in nodes}
    known = section.secrets if section else {}
    referring = {host: list_referring(overlays[host], known) for host in nodes}
    present = on_all([*nodes], lambda host: port.read(host, [*given, *referring[host]]))
    files, replaced = {}, set[int]()
    for host, own in ((host, present[host]) for host in nodes):
        image = read_own_image(context, nodes[host]) if referring[host] else {}
        inserted = dict(insert_secrets(own, referring[host], image, reveal))
        files[host] = choose_files(host, present, given | inserted, context.clock.now())
        replaced |= list_serials(own, files[host])
    if not any(files.values()):
        return Plan()
    why, now = "with a reload of the services, and without a failover", world.quorum
    return Plan((Transition(Renew(files, replaced, port.install), why, now, now, now),))
