"""What systemd says of ``oned`` and of the leader's services."""

from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from onebaton.supervisor import programs
from onebaton.supervisor.model import Mode, Process
from onebaton.supervisor.settings import GATE

ONED = "opennebula.service"
HOOK_MANAGER = "opennebula-hem.service"
#: A leader runs the hook manager, and those of these that are enabled.
_OPTIONAL = tuple(f"opennebula-{name}.service" for name in ("flow", "gate", "form"))
#: It starts with the hook manager.
_KUBERNETES = "opennebula-ks.service"
_NAMES = (ONED, HOOK_MANAGER, *_OPTIONAL, _KUBERNETES)
_SYSTEM = Path("/etc/systemd/system")
#: While a planned step holds the server (``node/service/waiting.sh``, ``cutover/nodes/held.sh``).
_HELD = (Path("/run/onebaton-waiting"), _SYSTEM / f"{ONED}.d/91-onebaton-held.conf")
#: The hook manager stays on a former leader while that has running drivers.
_KEPT = Path(f"/run/systemd/system/{HOOK_MANAGER}.d")
#: While a step tries a service with another file (``machines/node_files/overlay/try_service.sh``).
_TRIED = "*.onebaton-real"
_IDLE = ("inactive", "failed")
#: systemd keeps a link here for each unit that runs.
_INVOCATIONS = Path("/run/systemd/units")


def read_mode() -> Mode:
    if any(path.exists() for path in _HELD):
        return Mode.HANDS_OFF
    if (_SYSTEM / ONED).is_symlink() or (_SYSTEM / f"{ONED}.d/90-onebaton-retired.conf").exists():
        return Mode.RETIRED
    is_enabled = (_SYSTEM / "multi-user.target.wants" / ONED).is_symlink()
    return Mode.MEMBER if is_enabled else Mode.HANDS_OFF


def is_at_gate() -> bool:
    try:
        return Path("/proc", str(int(GATE.read_text()))).exists()
    except (FileNotFoundError, ValueError):
        return False


def read_invocations() -> list[str]:
    """Identify the units' present runs. This costs far less than ``systemctl``."""
    found = []
    for name in _NAMES:
        with suppress(FileNotFoundError):
            found.append(str((_INVOCATIONS / f"invocation:{name}").readlink()))
    return found


@dataclass(frozen=True, slots=True)
class Units:
    """``pid`` is that of ``oned``, or 0, and ``state`` is its unit's ``ActiveState``.

    :param is_busy: one of the units is starting or stopping, or has a job.
    """

    pid: int
    state: str
    missing_services: tuple[str, ...]
    running_services: tuple[str, ...]
    is_busy: bool

    def is_settled(self) -> bool:
        """Whether this stays true until a unit starts or ends."""
        has_died = self.state == "active" and self.read_process() is not Process.RUNNING
        return not (self.is_busy or has_died)

    def read_process(self) -> Process:
        if is_at_gate():
            return Process.AT_GATE
        if Path("/proc", str(self.pid)).exists():
            return Process.RUNNING
        return Process.ENDED if self.state == "deactivating" else Process.NONE

    def is_loading(self) -> bool:
        """Only the hook manager's driver starts before ``oned`` has read its zone."""
        if self.state != "activating":
            return False
        try:
            return len(Path(f"/proc/{self.pid}/task/{self.pid}/children").read_text().split()) > 1
        except OSError:
            return False


def read_units() -> Units:
    properties = "--property=ActiveState,Job,LoadState,MainPID,UnitFileState"
    blocks = programs.run("systemctl", "show", properties, *_NAMES).split("\n\n")
    units = {
        name: dict(line.split("=", 1) for line in block.splitlines())
        for name, block in zip(_NAMES, blocks, strict=True)
    }
    steady = ("active", *_IDLE)
    is_busy = any(unit.get("Job") or unit["ActiveState"] not in steady for unit in units.values())
    oned = units.pop(ONED)
    needed = [name for name in _OPTIONAL if units[name].get("UnitFileState") == "enabled"]
    needed += [HOOK_MANAGER] if units[HOOK_MANAGER]["LoadState"] == "loaded" else []
    running = [name for name, unit in units.items() if unit["ActiveState"] not in _IDLE]
    missing = [name for name in needed if name not in running and not units[name].get("Job")]
    if any(_KEPT.glob("onebaton-drivers-*")):
        running = [name for name in running if name != HOOK_MANAGER]
    if any(Path("/etc/one").glob(_TRIED)):
        running = []
    stoppable = (name for name in running if units[name]["ActiveState"] != "deactivating")
    return Units(int(oned["MainPID"]), oned["ActiveState"], (*missing,), (*stoppable,), is_busy)
