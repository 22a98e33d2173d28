"""Tries the changed files of an overlay on a new node, before its ``oned`` starts."""

from collections.abc import Sequence

from onebaton.core.model.node import SshTarget
from onebaton.machines.node.adapter import NodeAdapter
from onebaton.machines.node_files.overlay.model import SERVICES, Overlay

SERVICE_TIMEOUT_S = 120.0


class OverlayCheck(NodeAdapter):
    def run(self, overlay: Overlay, changed: Sequence[str], host: SshTarget) -> None:
        if scripts := [f"/{name}" for name in changed if overlay[name].text.startswith("#!")]:
            script = self._script(
                "machines/node_files/overlay/check_scripts.sh", files="\n".join(scripts)
            )
            self._run(host, script, "checking the syntax of hooks")
        for name in (name for name in changed if name in SERVICES):
            what = f"trying {SERVICES[name]} with its changed settings"
            self.reporter.progress(f"{what} on {host.name}")
            script = self._script(
                "machines/node_files/overlay/try_service.sh",
                service=SERVICES[name],
                file=f"/{name}",
            )
            self.ssh.run(host, script, timeout_s=SERVICE_TIMEOUT_S, what=what)
