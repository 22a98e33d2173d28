"""The nodes' metrics and health checks in ``cluster.yaml``."""

from onebaton.core.config.firewall import Allowance
from onebaton.core.config.types import AddressOrSubnet, Port, Section, Some

#: Images of earlier versions of onebaton lack it, and cannot serve metrics.
LIBRARY = "python3-prometheus-client"


class MonitoringConfig(Section):
    """Each node serves /metrics for Prometheus, /health and /leader (docs/monitoring.md)."""

    clients: Some[AddressOrSubnet]
    """Addresses or ranges that may ask, e.g. [10.0.0.5, 10.1.0.0/24]."""
    port: Port = 9633
    """TCP port, on the node's own address."""

    @property
    def allowances(self) -> list[Allowance]:
        return [Allowance("tcp", self.port, self.port, clients) for clients in self.clients]
