"""Boots a baked disk once in QEMU on this machine, and runs scripts through its guest agent.

The machine has a network card that leads nowhere, and writes to an overlay of the disk.
"""

import base64
import contextlib
import json
import os
import re
import secrets
import shutil
import socket
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from onebaton.core import process, shell
from onebaton.core.concurrency.waiting import Pending, wait_for
from onebaton.core.environment import BASIC
from onebaton.core.errors import StepFailedError, UnavailableError
from onebaton.core.ports import Clock, Reporter
from onebaton.core.templates import part
from onebaton.machines.platform.vm import seed_disk
from onebaton.machines.platform.vm.seed_disk import FirstBoot, Link

#: QEMU ends after this time, even if onebaton was killed.
LIFETIME_S = 3600
NATIVE = ("-accel", "kvm", "-cpu", "host", "-smp", "2")
#: The emulated machine's clock counts instructions, so that it sees a fast processor however slow
#: it is. ``oned`` gives each driver 10 s to start, which no setting changes.
EMULATED = ("-accel", "tcg", "-icount", "shift=0")
#: Emulation multiplies the trial's deadlines by this.
EMULATED_FACTOR = 10
AGENT_TIMEOUT_S = 10.0
DISK_GIB = 16
#: The addresses of QEMU's user network.
LINK = Link("eth0", "10.0.2.15/24", gateway="10.0.2.2")
NAME = "trial"


@dataclass(frozen=True, slots=True)
class Qemu:
    program: str
    has_kvm: bool

    @classmethod
    def find(cls) -> Self | None:
        """Find this machine's QEMU, if it has one. The second name is that of RHEL."""
        program = shutil.which("qemu-system-x86_64") or shutil.which("/usr/libexec/qemu-kvm")
        if program is None:
            return None
        # Some virtual machines have a /dev/kvm that cannot run a guest.
        has_extensions = re.search(r"\b(vmx|svm)\b", Path("/proc/cpuinfo").read_text()) is not None
        return cls(program, has_extensions and os.access("/dev/kvm", os.R_OK | os.W_OK))


@dataclass(frozen=True, slots=True)
class DiskTrial:
    """Implements :class:`~onebaton.core.ports.TrialNode`; ``directory`` has the machine's files."""

    directory: Path
    qemu: process.Pipe
    deadline_factor: int
    clock: Clock
    reporter: Reporter

    def run(self, script: str, *, timeout_s: float) -> tuple[int, str]:
        text = f"exec 2>&1\n{script}"
        arguments = {"path": "/bin/sh", "arg": ["-c", text], "capture-output": True}
        pid = self._call("guest-exec", arguments)["pid"]
        result: dict[str, Any] = {}

        def poll() -> Pending | None:
            result.update(self._call("guest-exec-status", {"pid": pid}))
            return None if result["exited"] else Pending("its script is running")

        wait_for(
            "the trial",
            poll,
            self.clock,
            self.reporter,
            timeout_s=timeout_s * self.deadline_factor,
            resolution="Bake again when this machine is less busy.",
        )
        output = base64.b64decode(result.get("out-data", "")).decode(errors="replace")
        return result.get("exitcode", 1), output

    def require_working_machine(self) -> None:
        """Check what a container's runtime would have provided."""
        script = shell.script(
            "machines/platform/vm/inspect_disk.sh",
            node=NAME,
            address=LINK.address,
            disk_gib=DISK_GIB,
        )
        status, output = self.run(script, timeout_s=60)
        if status != 0:
            raise StepFailedError(
                "the disk does not boot into a working machine",
                details=output.splitlines()[-process.SHOWN_LINES :],
                resolution="Correct `inventory.baked` or `image.scripts`, then bake again; the "
                "image was removed.",
            )

    def read_console(self) -> list[str]:
        console = self.directory / "console"
        text = console.read_text(errors="replace") if console.exists() else ""
        lines = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", text).splitlines()
        return [line.strip() for line in lines if line.strip()][-process.SHOWN_LINES :]

    def _call(self, command: str, arguments: object) -> Any:  # noqa: ANN401 - each command has its own answer
        if self.qemu.process.poll() is not None:
            self.qemu.finish(timeout_s=5, what="booting the disk in QEMU")
            raise StepFailedError("the trial's machine has shut down", details=self.read_console())
        # The agent answers late requests on whichever connection is open by then.
        request = {"execute": command, "arguments": arguments, "id": secrets.token_hex(4)}
        with contextlib.suppress(OSError, ValueError), socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(AGENT_TIMEOUT_S * self.deadline_factor)
            connection.connect(str(self.directory / "agent"))
            connection.sendall(f"{json.dumps(request)}\n".encode())
            for answer in map(json.loads, connection.makefile("rb")):
                if answer.get("id") == request["id"]:
                    if "error" in answer:
                        raise UnavailableError(
                            f"the guest agent refuses: {answer['error']['desc']}"
                        )
                    return answer["return"]
        raise UnavailableError("the guest agent does not answer")


@contextlib.contextmanager
def boot_disk(
    qemu: Qemu, disk: Path, key: str, *, by_archive: bool, clock: Clock, reporter: Reporter
) -> Iterator[DiskTrial]:
    """Start a machine from a disk; it is removed after the block.

    :param by_archive: give it the first-boot data as ``kvm`` does; otherwise by cloud-init.
    """
    with tempfile.TemporaryDirectory(prefix="onebaton-trial-") as name:
        directory, data = Path(name), FirstBoot(NAME, key, [LINK])
        variables = {"USER_DATA": data.user_data, "NETWORK_DATA": data.network_data}
        process.run(
            ["sh", str(part("terraform", "kvm", "scripts", "make-seed.sh")), f"{name}/seed"],
            env={"INSTANCE": NAME, "ARCHIVE": data.archive, **variables},
            needs=BASIC,
            timeout_s=60,
            what="writing the trial's first-boot data",
        )
        overlay = ["-f", "qcow2", "-F", "qcow2", "-b", str(disk.absolute()), f"{name}/disk"]
        process.run(["qemu-img", "create", *overlay, f"{DISK_GIB}G"], needs=BASIC, timeout_s=60)
        serial = seed_disk.SERIAL if by_archive else "cloud-init"
        argv = [
            *("timeout", str(LIFETIME_S), qemu.program, "-nodefaults", "-display", "none"),
            *("-machine", "q35", "-m", "2048", "-no-reboot"),
            *(NATIVE if qemu.has_kvm else EMULATED),
            *("-drive", f"if=none,id=root,format=qcow2,cache=unsafe,file={name}/disk"),
            *("-device", "virtio-blk-pci,drive=root,bootindex=1"),
            *("-drive", f"if=none,id=seed,format=raw,readonly=on,file={name}/seed"),
            *("-device", f"virtio-blk-pci,drive=seed,serial={serial}"),
            *(
                "-netdev",
                "user,id=net,restrict=on",
                "-device",
                "virtio-net-pci,netdev=net,romfile=",
            ),
            *("-chardev", f"socket,id=agent,server=on,wait=off,path={name}/agent"),
            *("-device", "virtio-serial-pci", "-device", "virtio-rng-pci"),
            *("-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0"),
            *("-serial", f"file:{name}/console"),
        ]
        with process.pipe(argv, stdin=False, needs=BASIC) as machine:
            factor = 1 if qemu.has_kvm else EMULATED_FACTOR
            yield DiskTrial(directory, machine, factor, clock, reporter)
