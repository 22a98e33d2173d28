"""What an operator does to hypervisors without onebaton, and what is on them."""

import time
from dataclasses import dataclass
from xml.etree import ElementTree as ET

from tests.e2e.running import wait_until
from tests.real.cloud import TIMEOUT_S
from tests.real.estate import Estate

#: ``STATE`` of a host, and the arguments of ``one.host.status``.
ON, DISABLED = 2, 4
ENABLE, OFFLINE = 0, 2
#: Where the vendor's hook would fence a host.
FENCE = "NAME=fence\nTYPE=state\nRESOURCE=HOST\nSTATE=ERROR\nCOMMAND=/bin/true\nREMOTE=no"
AGENT = "pgrep -f 'monitord-client[.]rb'"


@dataclass(frozen=True)
class Hosts:
    """A host's id is its position in ``estate.hypervisors``."""

    estate: Estate

    def sh(self, host: int, script: str) -> str:
        return self.estate.sh(self.estate.hypervisors[host], script).strip()

    def on_each(self, script: str) -> list[str]:
        return [self.sh(host, script) for host in range(len(self.estate.hypervisors))]

    def packages(self) -> list[str]:
        return self.on_each("dpkg-query -Wf '${source:Upstream-Version}' opennebula-node-kvm")

    def drivers(self) -> list[str]:
        return self.on_each("tail -n 1 /var/tmp/one/VERSION")

    def states(self) -> list[int]:
        hosts = range(len(self.estate.hypervisors))
        return [int(self._read(host).findtext("STATE")) for host in hosts]

    def add_fencing_hook(self) -> None:
        self._call("one.hook.allocate", FENCE)

    def count_fencings(self) -> int:
        pool = ET.fromstring(self._call("one.hookpool.info", -2, -1, -1))
        hook = next(int(one.findtext("ID")) for one in pool if one.findtext("NAME") == "fence")
        return len(ET.fromstring(self._call("one.hook.info", hook)).findall("HOOKLOG/*"))

    def cycle_offline(self, host: int) -> None:
        """``onehost offline`` and ``onehost enable``, after which oned installs its drivers."""
        self._call("one.host.status", host, OFFLINE)
        wait_until("the agent's end", lambda: not self.sh(host, f"{AGENT} || true"), timeout_s=120)
        self._call("one.host.status", host, ENABLE)
        self._wait_for_report(host, time.time())

    def restart(self, host: int) -> None:
        """oned notices the silence after three minutes, and installs its drivers."""
        later = "systemd-run --on-active=1 --timer-property=AccuracySec=1"
        self.sh(host, f"pkill -f 'monitord-client[.]rb'; {later} systemctl reboot")
        self._wait_for_report(host, time.time() + 5)

    def _wait_for_report(self, host: int, since: float) -> None:
        def has_reported() -> bool:
            info = self._read(host)
            assert not info.findtext("TEMPLATE/ERROR"), info.findtext("TEMPLATE/ERROR")
            is_fresh = int(info.findtext("MONITORING/TIMESTAMP") or 0) >= int(since)
            return is_fresh and int(info.findtext("STATE")) == ON

        wait_until(f"a report of host {host}", has_reported, timeout_s=TIMEOUT_S, interval_s=1)

    def _read(self, host: int) -> ET.Element:
        return ET.fromstring(self._call("one.host.info", host, False))

    def _call(self, method: str, *arguments):
        return self.estate.call(self.estate.vip, method, *arguments)
