"""``hypervisors upgrade`` on 500 simulated hosts, and ``hypervisors plan`` on 500 and 5,000.

The use cases, their threads, the clock, the state directory and the parsing of the host pool are
real. The zone and the machines are simulated: a package step sleeps for 10 s, a monitoring report
takes up to a second, and nothing else takes time. No canary VM runs. Fails above the limits.

    python -m tests.bench.bench_hypervisors
"""

import contextlib
import resource
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from tests.bench.bench_single import say
from tests.fakes.desired import desired
from tests.fakes.reporter import ListReporter
from tests.fakes.simulated.context import context_class, make_folder
from tests.fakes.simulated.hosts import SimulatedHosts
from tests.fakes.simulated.tool import running_zone

from onebaton.context.context import Context
from onebaton.context.local import SystemClock
from onebaton.core.options import HostRequest, Options
from onebaton.maintenance.hypervisors.pool import OneHostPool
from onebaton.usecases import hypervisors

HOSTS, MANY, WAVE, STEP_S = 500, 5000, 50, 10.0
MAX_RATIO, MAX_MEMORY_MB = 1.5, 300
#: Time for each host with ``MANY`` against that with ``HOSTS``; the margin is for noise.
MAX_GROWTH = 1.25
#: About 5 kB, as the monitoring's attributes of a real host.
ATTRIBUTES = "".join(f"<ATTRIBUTE_{n}><![CDATA[value {n}]]></ATTRIBUTE_{n}>" for n in range(100))


class TimedHosts(SimulatedHosts):
    def request(self, _endpoint, method):
        rows = (
            f"<HOST><ID>{h.id}</ID><NAME>{h.name}</NAME><STATE>{2 if h.state == 'on' else 4}"
            f"</STATE><HOST_SHARE><MAX_MEM>{1 << 24}</MAX_MEM></HOST_SHARE>"
            f"<TEMPLATE>{ATTRIBUTES}</TEMPLATE></HOST>"
            for h in self.hosts
        )
        return f"<POOL>{''.join(rows) if method == 'hostpool.info' else ''}</POOL>"

    def list_hosts(self, leader):
        return OneHostPool(self, 0.0).list_hosts(leader)

    def read_host(self, leader, host):
        return replace(super().read_host(leader, host), reported_at=int(time.time()))

    def update_drivers(self, leader, hosts):
        return dict.fromkeys(super().update_drivers(leader, hosts), int(time.time()))


@contextlib.contextmanager
def simulated(count: int) -> Iterator[tuple[Context, TimedHosts]]:
    hosts = TimedHosts(running_zone(desired(3)), count)
    hosts.while_installing = lambda _host: time.sleep(STEP_S)
    kind = context_class(hosts.cluster, clock=SystemClock(), **hosts.ports)
    with tempfile.TemporaryDirectory() as directory:
        config = make_folder(Path(directory), more=f"hypervisors: {{max_unavailable: {WAVE}}}\n")
        with kind(Options(config, version="7.4.0"), ListReporter(), print) as context:
            yield context, hosts


def time_plan(count: int, request: HostRequest) -> float:
    with simulated(count) as (context, _):
        begin = time.process_time()
        view = hypervisors.make_plan(context, request, out=None, key=None)
        assert len(view.steps) == 1 + count // WAVE
        return time.process_time() - begin


def peak_mb() -> float:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024 / 1e6


def main() -> int:
    with simulated(HOSTS) as (context, hosts):
        begin = time.monotonic()
        hypervisors.upgrade_hosts(context, HostRequest())
        seconds = time.monotonic() - begin
    assert ({*hosts.of_all("libvirt")}, {*hosts.of_all("state")}) == ({"7.4.0"}, {"on"})
    ratio = seconds / (HOSTS / WAVE * STEP_S)
    say(f"{HOSTS} hosts: {seconds:.1f} s, {ratio:.2f} of the ideal, {peak_mb():.0f} MB")
    is_over = ratio > MAX_RATIO or peak_mb() > MAX_MEMORY_MB
    for request in (HostRequest(), HostRequest(drain=True)):
        few, many = (min(time_plan(count, request) for _ in range(5)) for count in (HOSTS, MANY))
        say(
            f"plan{request.words}: {few:.2f} s, and {many:.2f} s with {MANY} hosts "
            f"({many / few:.1f} times), {peak_mb():.0f} MB"
        )
        is_over |= many / few > MAX_GROWTH * MANY / HOSTS
    return int(is_over)


if __name__ == "__main__":
    sys.exit(main())
