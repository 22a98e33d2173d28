"""How long one emulated node takes from its creation until it is ready, on an idle machine.

The node has two processors and the stand-in, on a host of ``tests/kvm``. It is ready when a rollout
would continue: ssh answers, the boot is over, and MariaDB runs. The time includes Terraform and the
upload of the disk. Fails above the limit.
"""

import statistics
import sys
import time

from tests.e2e.conftest import OLD
from tests.fakes.reporter import ListReporter
from tests.kvm.lab import kvm_lab

from onebaton.context.context import Context
from onebaton.core.options import Options
from onebaton.usecases.shared.target.target import Target

LIMIT_S = 60.0
ROUNDS = 3


def measure(context: Context) -> tuple[float, float]:
    """Seconds until the machine runs, and until it is ready."""
    specs = Target(context).desired.specs("a")
    began = time.monotonic()
    context.platform.apply(specs)
    running = time.monotonic()
    (node,) = context.platform.nodes()
    context.frontends.wait_ready(node.host, timeout_s=600)
    ready = time.monotonic()
    context.platform.apply([])
    return running - began, ready - began


def main() -> int:
    with kvm_lab((OLD,), size=1) as lab:
        options = Options(config=lab.variant("boot", ('"vcpus": 1', '"vcpus": 2')))
        with Context(options, ListReporter(), lambda _what, _word: None) as context:
            times = [measure(context) for _ in range(ROUNDS)]
    for running_s, ready_s in times:
        sys.stdout.write(f"running after {running_s:.1f} s, ready after {ready_s:.1f} s\n")
    median_s = statistics.median(ready_s for _, ready_s in times)
    sys.stdout.write(f"median: {median_s:.1f} s, {median_s / LIMIT_S:.2f} of the limit\n")
    return 0 if median_s <= LIMIT_S else 1


if __name__ == "__main__":
    sys.exit(main())
