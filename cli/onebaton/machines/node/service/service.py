"""Starts and stops ``oned`` on front-end machines, over ssh."""

import threading
from collections.abc import Callable, Mapping, Sequence

from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_each
from onebaton.core.concurrency.waiting import Pending, wait_for
from onebaton.core.errors import (
    DeadlineError,
    OnebatonError,
    RefusedError,
    StepFailedError,
    UnavailableError,
)
from onebaton.core.model.facts import WaitingState
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import Server
from onebaton.machines.node.access.ssh import SHORT_TIMEOUT_S
from onebaton.machines.node.database import object_xml
from onebaton.machines.node.database.mariadb import sql
from onebaton.machines.node.leader_services.adapter import LeaderServices
from onebaton.machines.node.raft import raft_log
from onebaton.machines.node.service.oned_log import hide_secrets
from onebaton.machines.node.service.start_failure import explain_start

#: On an overloaded machine ``oned`` aborts its start if a driver loads too slowly.
START_ATTEMPTS = 3
#: A waiting server that the zone lists admits itself this long after it is ready.
ADMIT_AFTER_S = 60
#: A held server ends this long after it is ready, unless it was released: its run has died.
HELD_S = 900
#: This much of a stop's time is reserved for SIGKILL and cleaning up.
SIGKILL_RESERVE_S = 30.0
#: Seconds in which a server that is stopped permanently answers requests in progress.
DRAIN_S = 0.2
#: Seconds in which a leader's OneGate and OneFlow answer requests in progress.
SERVICES_DRAIN_S = 3
#: Followers wait this long, beyond the drains, for their leader's stop. Should they elect another
#: leader meanwhile, its higher term makes the cut roll back (``OldGeneration._last_index``).
LEADER_STOP_S = 3.0


class OnedService(LeaderServices):
    """Implements ``FrontEndService`` with ``opennebula.service``."""

    # Starting oned

    def start(self, host: SshTarget, *, timeout_s: float) -> None:
        for attempt in range(1, START_ATTEMPTS + 1):
            seen = self._try_start(host, timeout_s)
            if seen is None:
                return
            script = self._script("machines/node/service/stop.sh", sigterm_s=1)
            self._run_slow(host, script, "cleaning up a failed start")
            if attempt == START_ATTEMPTS:
                raise self._failed_start(host, seen)

    def _try_start(self, host: SshTarget, timeout_s: float) -> Mapping[str, str] | None:
        """Start the unit and wait for its API; the unit's state if ``oned`` ends instead."""
        script = shell.script("machines/node/service/start.sh", address=host.address)
        self._run_slow(host, script, "starting opennebula.service")

        def poll() -> dict[str, str] | Pending | None:
            seen = self._read_unit_state(host)
            if seen["ActiveState"] == "active" and int(seen["listening"]) > 0:
                return None
            ended = seen["ActiveState"] == "failed" or seen["SubState"] == "auto-restart"
            is_idle = seen["ActiveState"] == "inactive" and seen["Job"] in ("", "0")
            return seen if ended or is_idle or "given_up" in seen else Pending(seen["SubState"])

        what = f"oned on {host.name} to start"
        try:
            return wait_for(what, poll, self.clock, self.reporter, timeout_s=timeout_s)
        except DeadlineError as error:
            raise self._late_start(host, error.message) from None

    def start_waiting(
        self, host: SshTarget, server: Server, *, term: int, future: Sequence[Server] = ()
    ) -> None:
        database = self._db(host)
        lists = (future, object_xml.held(server)) if future else ()
        statements = [
            object_xml.statement(database, self.config.zone.id, servers, enabled=False)
            for servers in lists
        ]
        self._start_keeper(host, term, statements)

    def start_held(self, host: SshTarget, *, leads: bool, serving: Sequence[str]) -> None:
        self._start_keeper(host, 1, (), "leader" if leads else "follower", serving)

    def start_held_solo(self, host: SshTarget) -> None:
        factor = self.config.deadline_factor
        keeper = self._script(
            "machines/node/service/keep_solo.sh",
            start_s=round(self.config.timeouts.start_s),
            held_s=round(HELD_S * factor),
        )
        script = self._script("machines/node/service/start_solo.sh", keeper=keeper)
        self._run_slow(host, script, "starting oned as a held server")

    def _start_keeper(
        self,
        host: SshTarget,
        term: int,
        statements: Sequence[str],
        held_as: str = "",
        serving: Sequence[str] = (),
    ) -> None:
        keeper = self._script(
            "machines/node/service/keep_waiting.sh",
            address=host.address,
            timeout_ms=f"{(self.config.timeouts.start_s + SHORT_TIMEOUT_S) * 1000:.0f}",
            attempts=START_ATTEMPTS,
            admit_after_s=ADMIT_AFTER_S,
            held_as=held_as,
            held_s=round(HELD_S * self.config.deadline_factor),
        )
        script = self._script(
            "machines/node/service/start_waiting.sh",
            address=host.address,
            term=term,
            keeper=keeper,
            serving=", ".join(serving),
        )
        stdin = "".join(f"{statement}\n" for statement in statements).encode()
        self._run_slow(host, script, "starting oned as a waiting server", stdin=stdin)

    def wait_admissible(
        self, host: SshTarget, *, timeout_s: float, meanwhile: Callable[[], object] = lambda: None
    ) -> None:
        script = shell.script("machines/node/service/look_waiting.sh", seconds=3)
        # The failure of an earlier attempt; the log is rotated at each start.
        failure = ""

        def poll() -> dict[str, str] | Pending:
            nonlocal failure
            try:
                output = self._run(host, script, "waiting for oned")
            except DeadlineError as error:  # only that of the whole wait stops oned
                return Pending(error.message)
            state, _, logged = (part.strip() for part in output.partition("\n"))
            if logged and not failure:
                self.reporter.warn(f"a start of oned on {host.name} failed: {hide_secrets(logged)}")
            failure = logged or failure
            if state != "starting":
                return {"state": state}
            meanwhile()
            return Pending("another attempt is running" if failure else "it is loading")

        what = f"oned on {host.name} to start"
        try:
            state = wait_for(
                what, poll, self.clock, self.reporter, timeout_s=timeout_s, interval_s=0.1
            )["state"]
        except DeadlineError:
            self.cut_off_leader(host, drain_s=0.0)
            message = f"oned on {host.name} did not start within {timeout_s:g} s, and was stopped"
            raise self._late_start(host, message, failure) from None
        if state in (WaitingState.READY.value, WaitingState.ADMITTED.value):
            return
        seen = self._read_unit_state(host)
        # A member that has admitted itself has stopped being a waiting server.
        if state or seen["ActiveState"] != "active":
            self.cut_off_leader(host, drain_s=0.0)
            raise self._failed_start(host, seen)

    def admit(self, host: SshTarget, *, term: int) -> None:
        self._run(
            host,
            shell.script("machines/node/service/admit.sh", term=term),
            "admitting oned to the zone",
        )

    def restart_alone(self, host: SshTarget, server: Server) -> None:
        database = self._db(host)
        alone = object_xml.statement(database, self.config.zone.id, (server,), enabled=False)
        # The row is for the election. The record comes after any that would list others again.
        record = sql(
            "machines/node/raft/append_record.sql",
            sqlcmd=raft_log.encode(alone.encode()),
            no_index=raft_log.NO_INDEX,
        )
        script = self._script("machines/node/service/lead_alone.sh", server=server.known_as)
        stdin = f"START TRANSACTION; {alone}; {record}; COMMIT".encode()
        self._run_slow(host, script, "restarting oned as the only server", stdin=stdin)

    def _read_unit_state(self, host: SshTarget) -> dict[str, str]:
        script = self._script("machines/node/service/look_start.sh")
        output = self._run(host, script, "reading the state of opennebula.service")
        pairs = shell.read_pairs(output)
        # Older versions of systemd leave out empty values.
        return {"Job": "", "Result": "", **pairs}

    def _failed_start(self, host: SshTarget, seen: Mapping[str, str]) -> OnebatonError:
        result = "" if seen["Result"] in ("", "success") else f" ({seen['Result']})"
        message = f"oned on {host.name} exited during startup{result}"
        remedy = f"Read /var/log/one/oned.log on {host.name}, then run the command again."
        return explain_start(host, self._read_log(host), StepFailedError, message, remedy)

    def _late_start(self, host: SshTarget, message: str, earlier: str = "") -> OnebatonError:
        remedy = (
            f"Read /var/log/one/oned.log on {host.name}. If the machine is only slow, raise "
            "rollout.timeouts.start_s. Then run the same command again."
        )
        log = f"{self._read_log(host)}\n{earlier}"
        return explain_start(host, log, DeadlineError, message, remedy)

    def _read_log(self, host: SshTarget) -> str:
        return self._run(
            host, shell.script("machines/node/service/start_log.sh"), "reading oned.log"
        )

    # Stopping oned

    def stop(self, host: SshTarget, *, mask: bool, timeout_s: float) -> None:
        self.reporter.progress(f"waiting for oned on {host.name} to stop")
        if mask:
            self._cut_off(host, DRAIN_S, "end_before_election", changes_leader=False)
        else:
            sigterm_s = f"{max(timeout_s - SIGKILL_RESERVE_S, timeout_s / 2):.0f}"
            script = self._script("machines/node/service/stop.sh", sigterm_s=sigterm_s)
            self.ssh.run(host, script, timeout_s=timeout_s, what="stopping oned")

    def cut_off_leader(self, host: SshTarget, *, drain_s: float) -> None:
        # Without a drain, a server is fenced: nothing may keep it running.
        self._cut_off(host, drain_s, "end_before_election", changes_leader=drain_s > 0)

    def _cut_off(
        self,
        host: SshTarget,
        drain_s: float,
        ending: str,
        *servers: SshTarget,
        changes_leader: bool,
    ) -> None:
        poll_s = 0.02  # one poll for unanswered requests, with the pause after it
        script = self._script(
            "machines/node/service/cut_off.sh",
            looks=f"{drain_s * 5 / poll_s:.0f}",
            drain_polls=f"{drain_s / poll_s:.0f}",
            pause_s=poll_s / 2,
            ending=ending,
            services_drain_s=SERVICES_DRAIN_S,
            changes_leader="yes" if changes_leader else "no",
            servers=" ".join(server.address for server in servers),
        )
        self.ssh.run(host, script, timeout_s=5 * drain_s + SHORT_TIMEOUT_S, what="stopping oned")

    def freeze(self, leader: SshTarget, others: Sequence[SshTarget], *, drain_s: float) -> None:
        # All scripts start at once, and each ends its server even if this run dies.
        wait_s = SERVICES_DRAIN_S + 5 * drain_s + LEADER_STOP_S
        follower = self._script("machines/node/service/freeze.sh", wait_s=f"{wait_s:.1f}")
        leader_ended = threading.Event()

        def wait_for_leader() -> bytes:
            leader_ended.wait(wait_s)
            return b""

        def end(host: SshTarget) -> None:
            if host != leader:
                self._run(host, follower, "stopping oned", stdin=wait_for_leader)
                return
            try:
                self._cut_off(host, drain_s, "end_in_outage", leader, *others, changes_leader=True)
            finally:
                leader_ended.set()

        outcomes = on_each([leader, *others], end)
        if isinstance(refusal := outcomes[leader], RefusedError):
            raise refusal
        failed = {host.name: error for host, error in outcomes.items() if error is not None}
        if not failed:
            return
        details = [f"{host.name}: stopped" for host in outcomes if host.name not in failed]
        for name, error in failed.items():
            details += [f"{name}: {error.message}", *error.details[:3]]
        if all(isinstance(error, StepFailedError) for error in failed.values()):
            raise StepFailedError(
                f"{', '.join(failed)} did not stop",
                details=details,
                resolution="Log in there, stop oned, remove the virtual IP, then run the same "
                "command again.",
            )
        raise UnavailableError(
            f"{', '.join(failed)} may still run",
            details=details,
            resolution="Reach the machine and stop oned there, or switch it off; then run the "
            "same command again.",
        )

    def note_parked(self, host: SshTarget, at: float | None) -> None:
        script = shell.script(
            "machines/node/service/note_parked.sh", at="" if at is None else f"{at:.3f}"
        )
        self._run(host, script, "recording that it is parked")

    def _run_slow(
        self, host: SshTarget, script: str, what: str, *, stdin: bytes | None = None
    ) -> None:
        """Run a script that reloads systemd, which is slow while a unit is starting."""
        timeout_s = SHORT_TIMEOUT_S + self.config.timeouts.start_s
        self.ssh.run(host, script, stdin=stdin, timeout_s=timeout_s, what=what)
