"""The section ``hypervisors`` of ``cluster.yaml``."""

import re

from pydantic import Field, field_validator

from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.config.types import ExistingFile, Many, Port, Seconds, Section, Text, UserName


class HostSshConfig(Section):
    """Root access to the hosts, where it differs from the section `ssh`."""

    user: UserName | None = None
    """root, or a user with sudo without a password."""
    port: Port | None = None
    """Port of sshd on the hosts."""
    key: ExistingFile | None = None
    """Private key."""


class HostUpgradeConfig(Section):
    """The upgrade of the hypervisors' packages and drivers, in place."""

    upgrade: bool = False
    """Upgrade the hypervisors in each rollout: the packages before the leader changes, and the
    drivers after it. This replaces rollout.hypervisors."""
    max_unavailable: int | None = Field(default=None, ge=1, le=200)
    """How many hosts the upgrade disables at a time, failed ones included. Default: 10, or 1 when
    draining."""
    max_failures: int = Field(default=0, ge=0)
    """How many hosts may fail before the run stops. A failed canary always stops it."""
    drain: bool = False
    """Live-migrate a host's VMs to other hosts before its packages are upgraded."""
    skip: Many[Text] = ()
    """Names of hosts that are left as they are."""
    command: Many[Text] = ()
    """Your own package step, run here for each host without a shell, e.g. [ansible-playbook,
    node.yml, --limit, "{host}"]. {host}, {address} and {version} are replaced."""
    repositories: dict[str, RepositoryConfig] = Field(default={})
    """Repositories by operating system, each like image.repository, e.g. {rocky-9: {url: ..., key:
    ...}}. Default: image.repository, at its address for the host's system."""
    templates: dict[str, Text] = Field(default={})
    """VM templates of the canary VMs by cluster name. Default: verify.template."""
    timeout_s: Seconds = 1800.0
    """Timeout in seconds of each wait: for running operations, one migration, the package step and
    a reboot."""
    ssh: HostSshConfig = HostSshConfig()

    def limit(self, *, is_draining: bool) -> int:
        """The effective ``max_unavailable``."""
        return self.max_unavailable or (1 if is_draining else 10)

    @field_validator("repositories")
    @classmethod
    def _named_by_system(cls, value: dict[str, RepositoryConfig]) -> dict[str, RepositoryConfig]:
        for system, repository in value.items():
            if not re.fullmatch(r"ubuntu-\d\d\.\d\d|(?!ubuntu)[a-z][a-z_-]*-\d+", system):
                raise ValueError(
                    f"{system} must name a system like debian-12, ubuntu-24.04 or almalinux-9"
                )
            if repository.url.startswith(("http://", "https://")) and repository.key is None:
                raise ValueError(f"{system} needs `key`, the repository's public key")
        return value
