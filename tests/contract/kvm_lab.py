"""Hosts for virtual machines: real libvirt and QEMU, configured as on OpenNebula's hypervisors.

Their machines have empty disks, so nothing boots. A ``virsh`` before the real one stands in for the
guest agent.
"""

import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from tests.contract.module_lab import PODMAN, ModuleLab, programs

from onebaton.core.config.kvm import KvmConfig
from onebaton.machines.platform.kvm.adapter import KvmPlatform

IMAGES = "/var/lib/libvirt/images"
ONEADMIN = 9869
VIRSH = """\
#!/bin/sh
case "$*" in
    *guest-file-open* | *guest-file-close*) echo '{"return": 1}' ;;
    *guest-file-read*) echo '{"return": {"buf-b64": "c3NoLWVkMjU1MTkgQUFBQSByb290QG5vZGUK"}}' ;;
    *) exec REAL "$@" ;;
esac
"""
#: libvirtd with settings, directories and a network of its own, and without KVM: if QEMU may open
#: one that does not work, libvirtd probes it again for each request. It also waits until the first
#: process has noticed the end of a probe: this shell does so at once.
START = f"""\
set -e
mount --make-rprivate /
mount -t sysfs sysfs /sys
mkdir -p /etc/libvirt
mount --bind "$0/etc" /etc/libvirt
for directory in /run/libvirt /var/lib/libvirt /var/cache/libvirt /var/log/libvirt; do
    mkdir -p "$directory"
    mount -t tmpfs -o size=100G,mode=0755 tmpfs "$directory"
done
mkdir -m 0711 {IMAGES}
# The users of the packages libvirt-daemon-system and opennebula-common.
for file in passwd group; do
    grep -v -e ^libvirt-qemu: -e ^oneadmin: "/etc/$file" >"$0/$file"
    mount --bind "$0/$file" "/etc/$file"
done
printf '%s::/:/bin/false\\n' libvirt-qemu:x:64055:64055 oneadmin:x:{ONEADMIN}:{ONEADMIN} \\
    >>/etc/passwd
printf '%s:\\n' libvirt-qemu:x:64055 oneadmin:x:{ONEADMIN} >>/etc/group
install -m 0600 /dev/null "$0/kvm"
[ ! -e /dev/kvm ] || mount --bind "$0/kvm" /dev/kvm
ip link add br0 up type bridge
ip link add eth0 type veth peer name eth1
libvirtd --config "$0/conf" --pid-file "$0/pid" &
wait
"""
#: The first three are what OpenNebula's node package sets.
QEMU = """\
user = "oneadmin"
group = "oneadmin"
dynamic_ownership = 0
security_driver = "none"
stdio_handler = "file"
namespaces = []
cgroup_controllers = []
max_core = 0
"""


@contextmanager
def host(folder: Path) -> Iterator[str]:
    """A host with the bridge ``br0``, and without pools or networks; gives its URI."""
    (folder / "etc").mkdir(parents=True)
    (folder / "etc" / "qemu.conf").write_text(QEMU)
    settings = {"unix_sock_dir": folder, "log_outputs": f"3:file:{folder}/log"}
    lines = [f'{key} = "{value}"\n' for key, value in settings.items()]
    (folder / "conf").write_text("".join([*lines, 'auth_unix_rw = "none"\n']))
    # With the first process of such a namespace all others end.
    apart = ["unshare", "--mount", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
    # ^C must not reach the host: a test still has to destroy its machines there.
    process = subprocess.Popen(
        [*apart, "sh", "-c", START, str(folder)], stdout=subprocess.DEVNULL, start_new_session=True
    )
    try:
        end = time.monotonic() + 60
        while not (folder / "libvirt-sock").exists():
            assert process.poll() is None, "libvirtd has ended"
            assert time.monotonic() < end, "libvirtd does not start"
            time.sleep(0.05)
        yield f"qemu+unix:///system?socket={folder}/libvirt-sock"
    finally:
        process.kill()
        process.wait(20)


class KvmLab(ModuleLab):
    """One zone on two hosts."""

    def __init__(self, folder: Path, hosts: list[str]) -> None:
        self.hosts = hosts
        empty = folder / "empty.qcow2"
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", empty, "1M"], check=True)
        super().__init__(folder, empty.read_bytes())

    def settings(self, **changes: object) -> KvmConfig:
        values: dict[str, Any] = {"kind": "kvm", "hosts": self.hosts, "pool": IMAGES}
        values |= {"bridge": "br0", "emulated": True, "memory_mib": 1024, "disk_gib": 8, "vcpus": 1}
        return KvmConfig.model_validate(values | changes)

    def new_platform(self, **changes: object) -> KvmPlatform:
        common = self.common()
        return KvmPlatform(
            kvm=self.settings(**changes),
            vip_interfaces=[common.pop("interface")],
            deadline_factor=5.0,
            **common,
        )

    def ask(self, host: str, *words: str) -> str:
        argv = ["virsh", "--quiet", "--connect", host, *words]
        done = subprocess.run(argv, check=False, capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def define(self, host: str, command: str, xml: str, *options: str) -> None:
        file = self.machines.with_name("defined.xml")
        file.write_text(xml)
        self.ask(host, command, str(file), *options)

    def host_of(self, name: str) -> str:
        return next(h for h in self.hosts if name in self.ask(h, "list", "--all").split())

    def lose(self, name: str) -> None:
        self.ask(self.host_of(name), f"destroy {name}; undefine {name}")

    def stop(self, name: str) -> None:
        self.ask(self.host_of(name), "destroy", name)

    def leftovers(self) -> list[str]:
        """Machines, pools, and the files in the zone's directory."""
        directory = f"{IMAGES}/onebaton-{self.cluster}"
        asked = (
            "list --all --name; pool-list --all --name; "
            f"pool-create-as left dir --build --target {directory}; "
            "vol-list left; pool-destroy left"
        )
        return [word for one in self.hosts for word in self.ask(one, asked).split()]


@contextmanager
def kvm_lab(folder: Path) -> Iterator[KvmLab]:
    real = shutil.which("virsh")
    assert real is not None, "the Debian package libvirt-clients is missing"
    with ExitStack() as closing:
        hosts = [closing.enter_context(host(folder / name)) for name in ("one", "two")]
        texts = {"podman": PODMAN, "virsh": VIRSH.replace("REAL", real)}
        closing.enter_context(programs(folder / "bin", texts))
        yield KvmLab(folder, hosts)
