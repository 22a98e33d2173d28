"""Takes the actions on this node."""

import contextlib
import os
import signal
import time
from pathlib import Path

from onebaton.supervisor import actions, api, programs
from onebaton.supervisor.database import Database
from onebaton.supervisor.election_lock import ElectionLock
from onebaton.supervisor.firewall import Firewall
from onebaton.supervisor.settings import GATE, HIDING_SCRIPT, PROBLEM, YIELDED, Settings
from onebaton.supervisor.units import HOOK_MANAGER, ONED, is_at_gate, read_units

#: ``onebaton doctor`` shows it: a failed upload is deleted, and leaves no other trace.
DISK_ALARM = Path("/run/onebaton-disk-alarm")
UPLOADS = "/var/tmp"  # noqa: S108 - only measured


class Machine:
    def __init__(self, settings: Settings) -> None:
        self.settings, self.firewall = settings, Firewall(settings)
        self.database = Database(settings.database)
        self.election_lock = ElectionLock(settings.database)
        self._hiding: programs.Child | None = None
        self._announcing: list[programs.Child] = []

    @property
    def is_hiding(self) -> bool:
        return self._hiding is not None and self._hiding.poll() is None

    def take(self, action: actions.Action) -> None:  # noqa: PLR0912, PLR0915 - one case for each action
        match action:
            case actions.Kill():
                _kill_oned()
            case actions.StepDown():
                YIELDED.touch()
                _kill_oned()
            case actions.Start():
                GATE.unlink(missing_ok=True)
            case actions.KillRemains() if not read_units().pid:
                programs.run("systemctl", "kill", "--signal=KILL", ONED, check=False)
            case actions.Reload():
                programs.run("systemctl", "daemon-reload")
            case actions.SetTerm(term, voted_for) if is_at_gate():
                self.database.write_term(term, voted_for)
            case actions.Postpone(term, leader_id):
                api.restart_election_timer(self.settings.port, term, leader_id)
            case actions.HoldElection():
                self.election_lock.hold()
            case actions.ReleaseElection():
                self.election_lock.release()
            case actions.BeginTerm():
                api.write_empty_record(self.settings.port)
            case actions.Reconnect(address):
                programs.run("ss", "--kill", "--tcp", "dst", f"{address}:{self.settings.grpc_port}")
            case actions.LoadFilter():
                self.firewall.load()
            case actions.SetFilter(wanted):
                self.firewall.load(wanted)
            case actions.Close():
                self.firewall.close_briefly()
            case actions.EndProtection():
                self.firewall.end_protection()
            case actions.Report(problem):
                PROBLEM.write_text(problem)
            case actions.TakeAddresses():
                for vip, interface in self.settings.vips.items():
                    programs.run("ip", "address", "replace", vip, "dev", interface)
                self._announce()
            case actions.DropAddresses():
                self._drop_addresses()
            case actions.Announce():
                self._announce()
            case actions.StartService(unit):
                programs.run("systemctl", "reset-failed", unit, check=False)
                programs.run("systemctl", "start", "--no-block", unit)
            case actions.StopService(unit):
                programs.run("systemctl", "stop", "--no-block", unit)
                # OneFlow would act beside that of the leader. Running hooks may finish.
                if unit != HOOK_MANAGER:
                    programs.run("systemctl", "kill", "--signal=KILL", unit, check=False)
            case actions.HideDisks():
                script = ("bash", "-euo", "pipefail", str(HIDING_SCRIPT))
                self._hiding = programs.start("timeout", "600", *script)
            case actions.RaiseAlarm():
                _raise_alarm()

    def _announce(self) -> None:
        self._announcing = [child for child in self._announcing if child.poll() is None]
        for vip, interface in self.settings.vips.items():
            words = ("-q", "-c", "3", "-U", "-I", interface, vip.partition("/")[0])
            self._announcing.append(programs.start("arping", *words))

    def _drop_addresses(self) -> None:
        # The leader's hook announces the address for 20 s, and then starts the services.
        programs.run("pkill", "-KILL", "-u", "oneadmin", "-f", "raft/vip.sh leader", check=False)
        for vip, interface in self.settings.vips.items():
            programs.run("ip", "address", "del", vip, "dev", interface, check=False)


def _kill_oned() -> None:
    """Kill ``oned`` before its drivers, because it must not see them end."""
    if pid := read_units().pid:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
        programs.run("systemctl", "kill", "--signal=KILL", ONED, check=False)


def _raise_alarm() -> None:
    disk = os.statvfs("/var/lib/mysql")
    uploads = programs.run("du", "-s", "-x", "-m", UPLOADS, check=False).partition("\t")[0]
    text = (
        f"{disk.f_bavail * disk.f_frsize >> 20} MiB free for the database, with {uploads} MiB of "
        f"uploads in {UPLOADS}"
    )
    DISK_ALARM.write_text(f"{time.strftime('%F %R', time.gmtime())} UTC: {text}\n")
