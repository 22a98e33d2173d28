"""The real adapters of a cut-over behind one object, as the simulation has them."""

from collections.abc import Callable
from dataclasses import fields

import pytest
from tests.fakes.reporter import ListReporter

from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.upgrade.cutover.nodes.adapters import make_cutover_ports


class FailingOnWarnings(ListReporter):
    def warn(self, text: str) -> None:
        pytest.fail(text)


class CutoverPorts:
    def __init__(self, nodes: NewNodes, *, session, accepted) -> None:
        ports = make_cutover_ports(nodes, FailingOnWarnings(), session, accepted)
        self._adapters = [getattr(ports, field.name) for field in fields(ports)]

    def __getattr__(self, name: str) -> Callable:
        for adapter in self._adapters:
            if hasattr(adapter, name):
                return getattr(adapter, name)
        raise AttributeError(name)
