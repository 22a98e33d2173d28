"""Makes one generation serve again if the run dies; ``decision.sh`` decides which."""

from dataclasses import dataclass

from onebaton import shell
from onebaton.model.node import SshTarget
from onebaton.node.migration.new_nodes import NewNodes

DECISION = shell.script("node/service/decision.sh")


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
        nodes, start = self.nodes, shell.script("node/service/start.sh", address=host.address)
        address = "" if host == successor else nodes.ssh.resolve(successor.address)
        return_script = nodes.script(
            "cutover/nodes/return.sh",
            address=address,
            after_s=f"{after_s:.0f}",
            successor=successor.name,
            decide=f"{DECISION}decide given-up",
            if_released=start if is_incoming else ":",
            if_aborted=nodes.script("node/service/end_waiting.sh") if is_incoming else start,
        )
        text = nodes.script(
            "cutover/nodes/safeguard.sh", address=address, return_script=return_script
        )
        output = nodes.run(host, text, "arming the automatic restart", stdin=host_keys)
        return output.strip() == "answered"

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
