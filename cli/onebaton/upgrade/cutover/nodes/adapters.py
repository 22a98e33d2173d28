"""Builds the ports of a cut-over for real nodes."""

from collections.abc import Callable, Collection

from onebaton.core.model.secret import Secret
from onebaton.core.ports import CutoverPorts, Reporter
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.upgrade.cutover.nodes.auto_restart import SshAutoRestart
from onebaton.upgrade.cutover.nodes.copies import SshCopies
from onebaton.upgrade.cutover.nodes.databases import SshDatabases
from onebaton.upgrade.cutover.nodes.dumps import SshDumps
from onebaton.upgrade.cutover.nodes.single import SshSingleFrontEnd
from onebaton.upgrade.cutover.nodes.standby import SshStandBy


def make_cutover_ports(
    nodes: NewNodes, reporter: Reporter, session: Callable[[], Secret], accepted: Collection[str]
) -> CutoverPorts:
    """Build the adapters, which all reach the nodes over ssh.

    :param session: returns ``user:password``.
    :param accepted: the tables whose rows the migrator may drop.
    """
    copies = SshCopies(nodes, reporter, accepted)
    return CutoverPorts(
        copies=copies,
        standby=SshStandBy(nodes, copies, session),
        single=SshSingleFrontEnd(nodes, session),
        auto_restart=SshAutoRestart(nodes),
        databases=SshDatabases(nodes, accepted),
        dumps=SshDumps(nodes, reporter),
    )
