"""Makes one generation serve again if the run dies; ``decision.sh`` decides which."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import partial

from onebaton.core import shell
from onebaton.core.concurrency.parallel import repeating
from onebaton.core.errors import OnebatonError
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.migration.new_nodes import NewNodes

DECISION = shell.script("machines/node/service/decision.sh")
#: The run creates this file again and again, and an armed machine removes it.
ALIVE = "/run/onebaton-alive"
ALIVE_EVERY_S = 5.0
#: After this long without that file, the run counts as dead. Acting too early is safe: the cut is
#: then rolled back.
SILENT_S = 30


@dataclass(frozen=True)
class SshAutoRestart:
    """The port ``AutoRestart``."""

    nodes: NewNodes

    def open_decision(self, host: SshTarget) -> str:
        return self.nodes.run(host, f"{DECISION}open_decision", "preparing the cut-over")

    def arm_auto_restart(
        self,
        host: SshTarget,
        successor: SshTarget,
        *,
        host_keys: str,
        after_s: float,
        is_incoming: bool = False,
    ) -> bool:
        nodes, start = (
            self.nodes,
            shell.script("machines/node/service/start.sh", address=host.address),
        )
        address = "" if host == successor else nodes.ssh.resolve(successor.address)
        return_script = nodes.script(
            "upgrade/cutover/nodes/return.sh",
            address=address,
            after_s=f"{after_s:.0f}",
            alive=ALIVE,
            silent_s=SILENT_S,
            successor=successor.name,
            decide=f"{DECISION}decide given-up",
            if_released=start if is_incoming else ":",
            if_aborted=nodes.script("machines/node/service/end_waiting.sh")
            if is_incoming
            else start,
        )
        text = nodes.script(
            "upgrade/cutover/nodes/safeguard.sh", address=address, return_script=return_script
        )
        output = nodes.run(host, text, "arming the automatic restart", stdin=host_keys)
        return output.strip() == "answered"

    @contextmanager
    def postponing(self, hosts: Sequence[SshTarget]) -> Iterator[None]:
        def postpone(host: SshTarget) -> bool:
            with suppress(OnebatonError):
                self.nodes.run(host, f"touch {ALIVE}", "postponing the automatic restart")
            return True

        # Each by itself, so that a silent machine does not delay the others.
        with ExitStack() as each:
            for host in hosts:
                each.enter_context(repeating(partial(postpone, host), pause_s=ALIVE_EVERY_S))
            yield

    def cancel_auto_restart(self, host: SshTarget) -> None:
        self.nodes.run(host, f"{DECISION}relieve", "cancelling the automatic restart")

    def decide(self, host: SshTarget, *, release: bool) -> bool:
        text = f"{DECISION}decide {'released' if release else 'given-up'}"
        return self.nodes.run(host, text, "deciding which servers serve").strip() == "released"

    def abort_cut(self, host: SshTarget) -> None:
        self.nodes.run(host, f"{DECISION}abort_cut", "aborting the cut-over")

    def is_abandoned(self, host: SshTarget) -> bool:
        command = "cat /var/lib/onebaton-cut/decision 2>/dev/null || true"
        return self.nodes.run(host, command, "reading the decision").strip() == "given-up"
