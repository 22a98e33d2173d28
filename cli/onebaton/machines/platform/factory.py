"""Builds the configured platform, and its part of a bake."""

from collections.abc import Callable
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

from onebaton.core.config.aws import AwsConfig
from onebaton.core.config.kvm import KvmConfig
from onebaton.core.config.podman import PodmanConfig
from onebaton.core.config.schema import ClusterConfig, ModuleConfig
from onebaton.core.ports import Clock, Platform, Reporter
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.platform.kvm.adapter import KvmPlatform
from onebaton.machines.platform.module import ModulePlatform
from onebaton.machines.platform.podman.adapter import PodmanPlatform
from onebaton.machines.platform.podman.hosts.adapter import HostedPodmanPlatform
from onebaton.machines.platform.podman.images import Podman, PodmanBuild
from onebaton.machines.platform.podman.registry import ReadSecret, Registry
from onebaton.machines.platform.terraform import ClusterLock, S3Backend
from onebaton.machines.platform.vm.disk_trial import Qemu
from onebaton.machines.platform.vm.disks import DIRECTORY, DiskBuild

if TYPE_CHECKING:
    from onebaton.machines.image.packer import PlatformBuild

#: In the local directory: the ssh keys of podman hosts.
KNOWN_HOSTS = "known_podman_hosts"


def make_platform(
    config: ClusterConfig,
    reporter: Reporter,
    clock: Clock,
    ssh: Callable[[], Ssh],
    connections: ExitStack,
    *,
    lock: ClusterLock,
    read_secret: ReadSecret,
) -> Platform:
    """Build the adapter of the configured platform.

    ``ssh`` reaches the nodes; the platform's own connections end with ``connections``.
    """
    settings, clone = config.platform, config.clone
    fence = clone if clone is not None and clone.fence == "platform" else None
    if isinstance(settings, PodmanConfig):
        podman, registry = Podman(config.local_directory / "podman"), None
        if (wanted := config.image.registry) is not None:
            registry = Registry(wanted, podman, reporter, read_secret, config.deadline_factor)
        common: dict[str, Any] = {
            "network": config.network,
            "settings": settings,
            "deadline_factor": config.deadline_factor,
            "podman": podman,
            "registry": registry,
            "lock": lock,
            **_common_arguments(config, reporter, clock),
        }
        if not settings.hosts:
            return PodmanPlatform(fenced=fence is not None, **common)
        to_hosts = Ssh(
            config.ssh.model_copy(update=settings.ssh.model_dump(exclude_none=True)),
            known_hosts=config.local_directory / KNOWN_HOSTS,
            host_key=str,
            deadline_factor=config.deadline_factor,
        )
        return HostedPodmanPlatform(
            ssh=connections.enter_context(to_hosts),
            api_port=config.zone.port,
            router=clone.router if clone is not None else None,
            vip_interfaces=[vip.interface for vip in config.zone.vips],
            backend=_choose_backend(config),
            **common,
        )
    if not isinstance(settings, AwsConfig):
        return make_module_platform(config, settings, reporter, clock, lock)
    from onebaton.machines.platform.aws.adapter import AwsPlatform

    monitoring = config.monitoring
    return AwsPlatform(
        settings=settings,
        oned_port=config.zone.port,
        ssh_port=config.ssh.port,
        packages=config.image.packages,
        ports=(*config.fates.declared.ports, *([monitoring.port] if monitoring else [])),
        backend=_choose_backend(config, settings.region),
        fence=fence,
        ssh=ssh,
        lock=lock,
        **_common_arguments(config, reporter, clock),
    )


def make_module_platform(
    config: ClusterConfig,
    settings: ModuleConfig | KvmConfig,
    reporter: Reporter,
    clock: Clock,
    lock: ClusterLock | None = None,
) -> ModulePlatform:
    common: dict[str, Any] = {
        "network": config.network,
        "ssh_port": config.ssh.port,
        "backend": _choose_backend(config),
        "podman": Podman(config.local_directory / "podman"),
        "qemu": Qemu.find(),
        "lock": lock or ClusterLock(),
        **_common_arguments(config, reporter, clock),
    }
    if isinstance(settings, ModuleConfig):
        return ModulePlatform(settings=settings, interface=config.zone.vip.interface, **common)
    return KvmPlatform(
        kvm=settings,
        vip_interfaces=[vip.interface for vip in config.zone.vips],
        deadline_factor=config.deadline_factor,
        **common,
    )


def make_build(config: ClusterConfig, reporter: Reporter, clock: Clock) -> "PlatformBuild":
    settings, local = config.platform, config.local_directory
    if isinstance(settings, AwsConfig):
        from onebaton.machines.platform.aws.images import AwsBuild

        return AwsBuild(settings, cluster=config.zone.name, reporter=reporter, clock=clock)
    build = config.image.base, Podman(local / "podman"), local / "bake", reporter
    if isinstance(settings, PodmanConfig):
        return PodmanBuild(*build)
    return DiskBuild(*build, kind=settings.kind, images=local / DIRECTORY)


def _choose_backend(config: ClusterConfig, region: str | None = None) -> S3Backend | None:
    """Terraform keeps its state beside the cluster's, if that is in S3."""
    if "://" not in config.state:
        return None
    return S3Backend(config.state, f"terraform/{config.platform.kind}.tfstate", config.s3, region)


def _common_arguments(config: ClusterConfig, reporter: Reporter, clock: Clock) -> dict[str, Any]:
    return {
        "cluster": config.zone.name,
        "state": config.local_directory,
        "authorized_key": config.ssh.public_key,
        "program": config.terraform,
        "reporter": reporter,
        "clock": clock,
    }
