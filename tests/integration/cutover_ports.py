"""The real adapters of a cut-over behind one object, as the simulation has them."""

from collections.abc import Callable

import pytest
from tests.fakes.reporter import ListReporter

from onebaton.node.cutover.auto_restart import SshAutoRestart
from onebaton.node.cutover.copies import SshCopies
from onebaton.node.cutover.databases import SshDatabases
from onebaton.node.cutover.new_nodes import NewNodes
from onebaton.node.cutover.single import SshSingleFrontEnd
from onebaton.node.cutover.standby import SshStandBy


class FailingOnWarnings(ListReporter):
    def warn(self, text: str) -> None:
        pytest.fail(text)


class CutoverPorts:
    def __init__(self, nodes: NewNodes, *, session, accepted) -> None:
        copies = SshCopies(nodes, FailingOnWarnings(), accepted)
        self._adapters = (
            copies,
            SshStandBy(nodes, copies, session),
            SshSingleFrontEnd(nodes, session),
            SshAutoRestart(nodes),
            SshDatabases(nodes, accepted),
        )

    def __getattr__(self, name: str) -> Callable:
        for adapter in self._adapters:
            if hasattr(adapter, name):
                return getattr(adapter, name)
        raise AttributeError(name)
