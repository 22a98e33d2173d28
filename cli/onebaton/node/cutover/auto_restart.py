"""Makes one generation serve again if the run dies; ``decision.sh`` decides which."""

from dataclasses import dataclass

from onebaton import shell
from onebaton.model.node import SshTarget
from onebaton.node.cutover.new_nodes import NewNodes

#: For an old server's question whether the new one was released.
ASK_NEW_NODE_S = 10.0
DECISION = shell.script("node/cutover/decision.sh")


@dataclass(frozen=True)
class SshAutoRestart:
    """The port ``AutoRestart``."""

    nodes: NewNodes

    def open_decision(self, host: SshTarget) -> str:
        return self.nodes.run(host, f"{DECISION}open_decision", "preparing the cut-over")

    def arm_auto_restart(
        self, old: SshTarget, new: SshTarget, *, host_keys: str, after_s: float
    ) -> bool:
        return_script = self.nodes.script(
            "node/cutover/return.sh",
            address=new.address,
            after_s=f"{after_s:.0f}",
            ask_s=f"{ASK_NEW_NODE_S * self.nodes.ssh.deadline_factor:.0f}",
            new=new.name,
            decide=f"{DECISION}decide given-up",
            start=shell.script("node/service/start.sh", address=old.address),
        )
        text = self.nodes.script(
            "node/cutover/safeguard.sh", address=new.address, return_script=return_script
        )
        output = self.nodes.run(old, text, "arming the automatic restart", stdin=host_keys)
        return output.strip() == "answered"

    def cancel_auto_restart(self, old: SshTarget) -> None:
        self.nodes.run(old, f"{DECISION}relieve", "cancelling the automatic restart")

    def give_up(self, host: SshTarget) -> None:
        self.nodes.run(host, f"{DECISION}give_up", "aborting the cut-over")

    def is_abandoned(self, host: SshTarget) -> bool:
        command = "cat /var/lib/onebaton-cut/decision 2>/dev/null || true"
        return self.nodes.run(host, command, "reading the decision").strip() == "given-up"
