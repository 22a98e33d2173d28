"""The first-boot data of a virtual machine: for cloud-init, and as plain files.

An image takes the plain files if its disk with the serial :data:`SERIAL` has them, and then skips
cloud-init (``install-seed`` in ``packer/platforms/vm``). Older images have only cloud-init.
"""

import base64
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from onebaton.core.config.inventory import Mount
from onebaton.machines.node.files import File, pack_files

SERIAL = "onebaton-seed"


@dataclass(frozen=True, slots=True)
class Link:
    """A network interface of a node; ``address`` has its prefix."""

    name: str
    address: str
    gateway: str = ""
    mtu: int | None = None


@dataclass(frozen=True, slots=True)
class FirstBoot:
    """What makes a machine this node.

    :param shares: mount points, by their virtiofs tags.
    """

    name: str
    authorized_key: str
    links: Sequence[Link] = ()
    nameservers: Sequence[str] = ()
    shares: Mapping[str, str] = field(default_factory=dict)

    @property
    def user_data(self) -> str:
        """cloud-init's user data: files, but no script."""
        files = self._files.items()
        listed = [{"path": path, "permissions": "0644", "content": text} for path, text in files]
        return f"#cloud-config\n{json.dumps({'write_files': listed})}\n"

    @property
    def network_data(self) -> str:
        """cloud-init's network configuration, version 2."""
        ethernets: dict[str, dict[str, object]] = {}
        for link in self.links:
            settings = ethernets[link.name] = {"addresses": [link.address]}
            if link.gateway:
                settings["routes"] = [{"to": "0.0.0.0/0", "via": link.gateway}]
                settings["nameservers"] = {"addresses": list(self.nameservers)}
            if link.mtu:
                settings["mtu"] = link.mtu
        return json.dumps({"version": 2, "ethernets": ethernets})

    @property
    def archive(self) -> str:
        """The plain files as a reproducible tar archive, in base64."""
        mounts = (
            Mount(source=tag, path=path, type="virtiofs", options="X-mount.mkdir")
            for tag, path in self.shares.items()
        )
        files = {
            **self._files,
            **{
                f"/etc/systemd/network/10-onebaton-{n.name}.network": self._unit(n)
                for n in self.links
            },
            "/etc/onebaton/shares": "".join(f"{mount.fstab_line}\n" for mount in mounts),
            "/etc/cloud/cloud-init.disabled": "",
        }
        members = {
            path.removeprefix("/"): File(text.encode(), 0o644, owner="", group="")
            for path, text in files.items()
        }
        return base64.b64encode(pack_files(members)).decode()

    @property
    def _files(self) -> dict[str, str]:
        """What ``onebaton-first-boot.service`` and the resolver read, by path."""
        resolver = "".join(f"nameserver {server}\n" for server in self.nameservers)
        return {
            "/etc/onebaton/first-boot.env": f"NODE_NAME={self.name}\n",
            "/etc/onebaton/authorized_keys": f"{self.authorized_key}\n",
            **({"/etc/resolv.conf": resolver} if resolver else {}),
        }

    def _unit(self, link: Link) -> str:
        """An interface's file of systemd.network(5)."""
        lines = ["[Match]", f"Name={link.name}"]
        if link.mtu:
            lines += ["[Link]", f"MTUBytes={link.mtu}"]
        # A restart of systemd-networkd would otherwise remove the virtual IP and declared routes.
        lines += ["[Network]", f"Address={link.address}", "KeepConfiguration=static"]
        if link.gateway:
            lines += [f"Gateway={link.gateway}", *(f"DNS={at}" for at in self.nameservers)]
        return "".join(f"{line}\n" for line in lines)
