"""The OCI registry of the images in ``cluster.yaml``."""

from onebaton.core.config.types import ExistingFile, RegistryPath, SecretSource, Section


class RegistryConfig(Section):
    """An OCI registry, to which a bake pushes its image. Only for the platform podman."""

    url: RegistryPath
    """The images' repository, e.g. registry.example.org/cloud/opennebula."""
    login: SecretSource | None = None
    """Source of USER:PASSWORD. Default: the login that podman has."""
    ca: ExistingFile | None = None
    """Certificate (PEM) of the registry's private CA."""
