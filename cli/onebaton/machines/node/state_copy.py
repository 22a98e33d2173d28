"""The copy of onebaton's state that each node keeps (``usecases/shared/change/state_copy.py``)."""

from collections.abc import Mapping

from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.archives import TIMEOUT_S, read_archive
from onebaton.machines.node.adapter import NodeAdapter
from onebaton.machines.node.files import File, pack_files, read_files

_ARCHIVE = "/var/lib/onebaton/state.tar"


class StateCopies(NodeAdapter):
    def read_serial(self, host: SshTarget) -> int:
        """0 without a copy."""
        script = f"[ ! -e {_ARCHIVE} ] || tar -x -O -f {_ARCHIVE} serial"
        output = self._run(host, script, "looking for a copy of the state")
        return parse_or_raise(host.name, lambda: int(output or 0))

    def read(self, host: SshTarget) -> dict[str, bytes]:
        archive = read_archive(self.ssh, host, f"cat {_ARCHIVE}", "reading the copy of the state")
        files = parse_or_raise(host.name, lambda: read_files(archive))
        return {key: file.content for key, file in files.items()}

    def write(self, host: SshTarget, serial: int, entries: Mapping[str, bytes]) -> None:
        contents = {"serial": str(serial).encode(), **entries}
        archive = pack_files({key: File(content) for key, content in contents.items()})
        script = self._script(
            "machines/node/write_state_copy.sh", file=_ARCHIVE, size=len(archive), serial=serial
        )
        self.ssh.run(host, script, stdin=archive, timeout_s=TIMEOUT_S, what="copying the state")
