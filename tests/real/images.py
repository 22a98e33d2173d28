"""Container images of the hand-built machines, cached until their packages or scripts change."""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.e2e.lab import ROOT
from tests.fakes.reporter import ListReporter
from tests.real.packages import FIRST, FRONT_END_PACKAGES, HYPERVISOR_PACKAGES, KEY, Packages

from onebaton.machines.platform.podman.images import Podman, PodmanBuild

SCRIPTS = Path(__file__).parent / "scripts"
PODMAN = Podman(ROOT / ".cache" / "podman")
#: Where a machine sees a local repository. onebaton reads the packaged configuration from it.
MOUNTED_REPOSITORY = "/var/cache/packages"
BUILD_TIMEOUT_S = 1200.0


@dataclass(frozen=True)
class Role:
    """A kind of machine.

    :param scripts: run in the image after the packages are installed.
    """

    name: str
    packages: tuple[str, ...]
    scripts: tuple[Path, ...]


LIBVIRT_PACKAGES = ("libvirt-daemon-system", "libvirt-clients", "qemu-system-x86", "qemu-utils")
FRONT_END = Role(
    "front-end",
    (*FRONT_END_PACKAGES, "cron", "jq", "nginx-light"),
    (SCRIPTS / "disable_marketplaces.sh",),
)
HYPERVISOR = Role(
    "hypervisor",
    (
        *HYPERVISOR_PACKAGES,
        *LIBVIRT_PACKAGES,
        *("bc", "iptables", "libxml2-utils", "pciutils", "python3", "rsync"),
    ),
    (ROOT / "tests/kvm/scripts/configure_libvirt.sh", SCRIPTS / "configure_hypervisor.sh"),
)
CEPH_HYPERVISOR = Role(
    "ceph-hypervisor",
    (*HYPERVISOR.packages, "ceph-common", "ipset", "jq", "libnbd-bin", "qemu-block-extra"),
    HYPERVISOR.scripts,
)
FILE_HYPERVISOR = Role(
    "file-hypervisor", (*HYPERVISOR.packages, "jq", "libnbd-bin"), HYPERVISOR.scripts
)
TPM_HYPERVISOR = Role(
    "tpm-hypervisor",
    (*FILE_HYPERVISOR.packages, "swtpm-tools", "tpm2-tools", "libtss2-tcti-swtpm0"),
    (*HYPERVISOR.scripts, SCRIPTS / "configure_tpm.sh"),
)
STORAGE = Role(
    "storage",
    (
        *("opennebula-common", "ceph-mgr", "ceph-mon", "ceph-osd", "rsync", "slapd"),
        *("busybox-static", "cpio", "kmod", "qemu-utils"),
    ),
    (SCRIPTS / "build_guest.sh",),
)
ONE_MACHINE = Role(
    "one-machine",
    (*FRONT_END_PACKAGES, *HYPERVISOR.packages, "dnsmasq"),
    (*FRONT_END.scripts, *HYPERVISOR.scripts),
)


def repository_mount(packages: Packages) -> list[str]:
    """Arguments of ``podman run`` that make a local repository available."""
    if packages.is_remote:
        return []
    return ["--volume", f"{packages.location}:{MOUNTED_REPOSITORY}:ro"]


def build_image(role: Role, packages: Packages) -> str:
    """Return the name of a role's image, and build it unless it is cached."""
    base = PodmanBuild("mmdebstrap:bookworm", PODMAN, ROOT / ".cache", ListReporter())
    scripts = [file.read_text() for file in (SCRIPTS / "install_packages.sh", *role.scripts)]
    variables = installation(role.packages, packages, packages.first)
    inputs = repr((base.reference, scripts, variables, packages.release(packages.first)))
    suffix = "" if packages.first == FIRST else f"-{packages.first}"
    repository = f"localhost/onebaton-real-{role.name}{suffix}"
    image = f"{repository}:{hashlib.sha256(inputs.encode()).hexdigest()[:12]}"
    listed = ["images", "--format", "{{.Repository}}:{{.Tag}}", repository]
    cached = PODMAN.run(listed, timeout_s=60).stdout.split()
    if image in cached:
        return image

    base.prepare()
    builder = f"onebaton-real-build-{role.name}"
    environment = [f"--env={name}={value}" for name, value in variables.items()]
    try:
        PODMAN.run(
            [
                *("run", "--detach", "--replace", "--name", builder, *repository_mount(packages)),
                *(base.reference, "sleep", f"{BUILD_TIMEOUT_S:.0f}"),
            ],
            timeout_s=60,
        )
        for script in scripts:
            PODMAN.run(
                ["exec", *environment, builder, "sh", "-c", script],
                timeout_s=BUILD_TIMEOUT_S,
                what=f"building the image of the {role.name}",
            )
        PODMAN.run(["commit", "--quiet", builder, image], timeout_s=600)
    finally:
        PODMAN.remove(builder, check=False)
    for outdated in cached:
        PODMAN.run(["image", "rm", outdated], timeout_s=60, check=False)
    return image


def installation(names: Sequence[str], packages: Packages, version: str) -> dict[str, str]:
    """The variables of ``install_packages.sh``."""
    variables = {"VERSION": version, "PACKAGES": " ".join(names)}
    if not packages.is_remote:
        return variables | {"SOURCE": f"file:{MOUNTED_REPOSITORY} ./", "KEY": ""}
    url = packages.repository(version)["url"]
    return variables | {"SOURCE": f"{url} stable opennebula", "KEY": KEY.read_text()}
