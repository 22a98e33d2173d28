"""The files that keep a rehearsal's node away from production, for as long as it exists."""

from urllib.parse import urlsplit

from onebaton.core.config.schema import ClusterConfig
from onebaton.core.model.node import SshTarget
from onebaton.core.templates import part, render_template
from onebaton.machines.node.adapter import NodeAdapter
from onebaton.machines.node.files import File, pack_files

_UNIT = "onebaton-isolation.service"


def pack_isolation(config: ClusterConfig) -> bytes:
    store = urlsplit(config.s3.endpoint_url or "https://")
    store_port = store.port or (443 if store.scheme == "https" else 80)
    ports = {"ssh_port": config.ssh.port, "store_port": config.seed.via == "s3" and store_port}
    texts = {
        "etc/onebaton/isolation.nft": render_template("isolation/rules.nft.j2", ports),
        f"etc/systemd/system/{_UNIT}": part("templates", "isolation", _UNIT).read_text(),
        "etc/systemd/system/sysinit.target.d/onebaton.conf": f"[Unit]\nRequires={_UNIT}\n",
    }
    return pack_files(
        {name: File(text.encode(), 0o644, group="root") for name, text in texts.items()}
    )


class NodeIsolation(NodeAdapter):
    def isolate(self, host: SshTarget, outside: str) -> None:
        """Install and test the fence; ``outside`` is a server of the zone."""
        script = self._script("upgrade/rehearsal/isolate.sh", outside=outside)
        self._run(host, script, "isolating the node", stdin=pack_isolation(self.config))
