"""Lets the services that follow the leader, such as OneGate and OneFlow, change with it."""

from onebaton.core import shell
from onebaton.core.errors import OnebatonError
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.ssh import SHORT_TIMEOUT_S
from onebaton.machines.node.adapter import NodeAdapter

#: How long the services may take to load.
LOAD_S = 30.0
#: They stand by for this long, and for the longest downtime that is allowed.
STAND_BY_S = 180.0


class LeaderServices(NodeAdapter):
    def prepare_services(self, host: SshTarget) -> None:
        """A failure is only a warning: the leader's hook starts the services in any case."""
        factor = self.config.deadline_factor
        limit_s = round(STAND_BY_S * factor + self.config.rollout.max_outage_s)
        script = shell.script(
            "machines/node/leader_services/prepare.sh",
            keep_ready=self._script(
                "machines/node/leader_services/keep_ready.sh", address=host.address, limit_s=limit_s
            ),
            clean_up=self._script("machines/node/leader_services/clean_up.sh"),
            await_lead=shell.text_of("machines/node/leader_services/await_lead.rb"),
            wait_s=round(LOAD_S * factor),
        )
        what = "loading the leader's services"
        self.reporter.progress(f"{what} on {host.name}")
        try:
            done = self.ssh.run(host, script, timeout_s=LOAD_S + SHORT_TIMEOUT_S, what=what)
        except OnebatonError as error:
            self.reporter.warn(f"the services may start late on {host.name}: {error.message}")
            return
        if late := ", ".join(done.stdout.split()):
            self.reporter.warn(f"{late} did not load on {host.name} in time, and may start late")
