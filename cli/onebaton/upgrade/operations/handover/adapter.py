"""The port ``Drivers`` over ssh."""

import base64
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from onebaton.core import shell
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import Member
from onebaton.core.series.catalogue import name_unknown_messages
from onebaton.core.util.lists import grouped
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.archives import read_archive
from onebaton.machines.node.adapter import NodeAdapter
from onebaton.machines.node.files import File, pack_files
from onebaton.machines.oned.api import image_state, lcm_state_name, vm_state_name
from onebaton.upgrade.operations.handover.model import (
    Examination,
    Parcel,
    Spool,
    Stamp,
    Stamps,
    Subject,
)
from onebaton.upgrade.operations.handover.ports import Drivers
from onebaton.upgrade.operations.handover.protocol import parse_results
from onebaton.upgrade.operations.survey import TIMEOUT_S, read_history, term_of

_PROGRAMS = ("spooler.rb", "driver.rb", "hooks.rb", "control_groups.rb", "relay.rb", "processes.rb")


@dataclass(frozen=True)
class SshDrivers(NodeAdapter, Drivers):
    def examine(self, host: SshTarget) -> Examination:
        script = self._script("upgrade/operations/handover/examine.sh")
        found = shell.read_pairs(self._ask(host, script, "examining oned's drivers"))
        obstacle = found.get("obstacle", "")
        if unknown := name_unknown_messages(found.get("messages", "").split()):
            obstacle = f"its drivers have messages that onebaton does not know: {unknown}"
        return Examination(obstacle, "is_at_vip" in found)

    def keep(self, host: SshTarget, spool: str) -> None:
        files = {name: shell.text_of(f"upgrade/operations/handover/{name}") for name in _PROGRAMS}
        files["database.sh"] = self._script("upgrade/operations/handover/database.sh")
        files["stamps.sh"] = self._script("upgrade/operations/handover/stamps.sh")
        files["release_hooks.sh"] = self._script(
            "upgrade/operations/handover/release_hooks.sh", id=spool
        )
        members = {
            name: File(text.encode(), 0o644, owner="", group="") for name, text in files.items()
        }
        script = self._script("upgrade/operations/handover/keep.sh", id=spool)
        self._ask(host, script, "keeping oned's drivers", pack_files(members))

    def require_kept(self, host: SshTarget) -> None:
        script = self._script("upgrade/operations/handover/tell.sh", command="check")
        self._ask(host, script, "checking the drivers' spooler")

    def hold(self, host: SshTarget) -> None:
        script = self._script("upgrade/operations/handover/tell.sh", command="hold")
        self._ask(host, script, "holding the drivers' results")

    def cancel(self, host: SshTarget) -> None:
        script = self._script("upgrade/operations/handover/tell.sh", command="cancel")
        self._ask(host, script, "returning the drivers to oned")

    def read(self, host: SshTarget, spool: str) -> Spool:
        script = self._script("upgrade/operations/handover/read.sh", id=spool)
        output = read_archive(self.ssh, host, script, "reading the drivers' results")
        return parse_or_raise(host.name, lambda: parse_spool(output.decode(errors="replace")))

    def list_running(self, host: SshTarget) -> Sequence[str]:
        script = self._script("upgrade/operations/handover/list_running.sh")
        return self._ask(host, script, "looking for running drivers").split()

    def remove(self, host: SshTarget, spool: str) -> None:
        script = self._script("upgrade/operations/handover/remove.sh", id=spool)
        self._ask(host, script, "removing the delivered results")

    def read_stamps(self, leader: Member) -> Stamps:
        script = self._script("upgrade/operations/handover/stamps.sh")
        output = self._ask(leader.host, script, "listing running operations")
        return parse_or_raise(leader.host.name, lambda: parse_stamps(output))

    def read_tenure(
        self, leader: Member, stamps: Collection[Stamp]
    ) -> tuple[Collection[str], Collection[Subject]]:
        subjects = [stamp.subject for stamp in stamps]
        history = read_history(self.ssh, self.config.database.name, leader, subjects)
        return history.marks, [s.subject for s in stamps if history.has_left(s.operation)]

    def deliver(self, leader: Member, parcels: Sequence[Parcel]) -> None:
        stdin = "".join((*map(_format_parcel, parcels), "end\n")).encode()
        script = self._script("upgrade/operations/handover/deliver.sh", term=term_of(leader) or 0)
        self._ask(leader.host, script, "delivering results", stdin)

    def _ask(self, host: SshTarget, script: str, what: str, stdin: bytes = b"") -> str:
        return self.ssh.run(host, script, stdin=stdin, timeout_s=TIMEOUT_S, what=what).stdout


def _format_parcel(parcel: Parcel) -> str:
    messages = base64.b64encode("".join(f"{line}\n" for line in parcel.result.messages).encode())
    return f"{parcel.result.driver} {messages.decode()} {' '.join(parcel.marks)}\n"


def parse_spool(output: str) -> Spool:
    rows = grouped(line.partition("\t")[::2] for line in output.split("\n"))
    stamps = parse_stamps(output) if "listed" in rows else None
    return Spool(
        "running" in rows, "armed" in rows, stamps, (*parse_results(rows.get("line", ())),)
    )


def parse_stamps(output: str) -> Stamps:
    rows = (line.split("\t") for line in output.split("\n"))
    return {stamp.subject: stamp for row in rows for stamp in _parse_stamp(row)}


def _parse_stamp(row: Sequence[str]) -> Iterator[Stamp]:
    match row:
        case ["VM", number, name, created, state, lcm_state, serial, *sources]:
            word = lcm_state_name(int(lcm_state)) if int(lcm_state) else vm_state_name(int(state))
            if not word.endswith("_FAILURE"):
                common = int(number), name, word, int(created or 0), int(serial or 0)
                yield Stamp("VM", *common, paths=(*" ".join(sources).split(),))
        case ["image", number, name, created, state, snapshot, source, saved_from]:
            # A VM that is created from a locked image changes its state, not its operation.
            word = (image_state(int(state)) or "").partition("_")[0]
            common = int(number), name, word, int(created or 0), int(snapshot or -1)
            vm = int(saved_from) if saved_from.isdecimal() else None
            yield Stamp("image", *common, bool(source), (source,) if source else (), vm)
        case ["app", number, name, created]:
            yield Stamp("app", int(number), name, "LOCKED", int(created or 0))
