"""The loop: observe, decide, act. It runs as onebaton-supervisor.service."""

import os
import socket
import sys
import threading
import time

from onebaton.supervisor import actions, api, programs
from onebaton.supervisor.database import DatabaseError
from onebaton.supervisor.machine import Machine
from onebaton.supervisor.observer import Observer
from onebaton.supervisor.overview import Overview
from onebaton.supervisor.rules import decide
from onebaton.supervisor.schedule import STANDSTILL_S, Schedule
from onebaton.supervisor.settings import (
    ALIVE,
    HIDING_SCRIPT,
    MAY_HAVE_LED,
    RECENT_ACTIONS,
    Settings,
)

TICK_S = 0.25
KEPT_ACTIONS = 20
#: Priorities of the journal.
CRITICAL, ERROR, NOTICE = 2, 3, 5


def main() -> None:
    # Before a boot or during a pause, this node may have been the leader.
    if not ALIVE.exists() and HIDING_SCRIPT.exists():
        MAY_HAVE_LED.touch()
    _notify("READY=1")
    overview, is_serving = Overview(), False
    while True:
        settings = Settings.read()
        if settings.metrics_port and not is_serving:
            threading.Thread(target=_serve_metrics, args=(settings, overview), daemon=True).start()
            is_serving = True
        _supervise(settings, overview)


def _serve_metrics(settings: Settings, overview: Overview) -> None:
    """The loop neither waits for this import, nor ends if it fails."""
    from onebaton.supervisor import monitoring

    monitoring.serve(settings, overview)


def _supervise(settings: Settings, overview: Overview) -> None:
    """Returns when the settings have changed."""
    machine, schedule, last = Machine(settings), Schedule(), time.monotonic()
    observer = Observer(machine, last)
    while Settings.read() == settings:
        now = time.monotonic()
        if now - last > STANDSTILL_S:
            schedule.restart_waits()
        last = now
        seen = observer.observe(now)
        # An observation that took long is out of date.
        if time.monotonic() - now <= STANDSTILL_S:
            for action in schedule.choose(decide(seen), now):
                _take(machine, action, overview)
        overview.note(seen, now)
        _end_round()
        time.sleep(TICK_S)
    observer.close()
    machine.database.close()
    machine.election_lock.release()


def _take(machine: Machine, action: actions.Action, overview: Overview) -> None:
    overview.taken[type(action)] += 1
    is_critical = isinstance(action, actions.RaiseAlarm | actions.ReportFailedUpdate)
    text, priority = str(action), CRITICAL if is_critical else NOTICE
    try:
        machine.take(action)
    except (*programs.ERRORS, *api.ERRORS, DatabaseError) as error:
        text, priority = f"{text}; that failed: {type(error).__name__} {error}", ERROR
        overview.failed[type(action)] += 1
    if action.is_quiet and priority != ERROR:
        return
    sys.stderr.write(f"<{priority}>{text}\n")
    earlier = RECENT_ACTIONS.read_text().splitlines() if RECENT_ACTIONS.exists() else []
    lines = [*earlier, f"{time.time():.0f} {text}"][-KEPT_ACTIONS:]
    RECENT_ACTIONS.write_text("".join(f"{line}\n" for line in lines))


def _end_round() -> None:
    """Tell systemd and the gate that the loop works."""
    ALIVE.touch()
    _notify("WATCHDOG=1")


def _notify(state: str) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as channel:
        channel.sendto(state.encode(), os.environ["NOTIFY_SOCKET"])


if __name__ == "__main__":
    main()
