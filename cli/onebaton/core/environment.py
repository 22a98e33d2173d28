"""Decides which of onebaton's environment variables a program inherits.

A shell or a runner often holds the settings of other projects, such as the location of their
Terraform state or restic repository. So each tool gets a list of what it needs.
"""

import os
from collections.abc import Iterable
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from pathlib import PurePath

#: Names further variables that the tools get: patterns, separated by spaces or commas.
PASS_ENV = "ONEBATON_PASS_ENV"  # noqa: S105 - no password

_BASE = (
    *("PATH", "HOME", "USER", "LOGNAME", "SHELL", "TERM", "TMPDIR", "TZ", "XDG_*"),
    *("LANG", "LANGUAGE", "LC_*", "LD_LIBRARY_PATH", "DBUS_SESSION_BUS_ADDRESS"),
    *("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "NO_PROXY"),
    *("http_proxy", "https_proxy", "all_proxy", "no_proxy"),
    *("SSL_CERT_FILE", "SSL_CERT_DIR", "CURL_CA_BUNDLE", "REQUESTS_CA_BUNDLE"),
    *("GOGC", "GOMAXPROCS", "GOMEMLIMIT"),
    # Version managers, whose shims stand in for the tools.
    *("ASDF_*", "MISE_*", "TENV_*", "TFENV_*", "TOFUENV_*"),
)
_CLOUDS = ("AWS_*", "AZURE_*", "CLOUDSDK_*", "GOOGLE_*")
_SSH = (
    *("SSH_*", "KRB5*", "GNUPGHOME", "GPG_TTY", "DISPLAY", "WAYLAND_DISPLAY", "XAUTHORITY"),
    # What a ProxyCommand logs in with. cloudflared reads TUNNEL_*.
    *(*_CLOUDS, "BOUNDARY_*", "KUBECONFIG", "SOCKS*", "TELEPORT_*", "TUNNEL_*", "VAULT_*"),
)
#: Not CONTAINER_HOST or CONTAINER_CONNECTION, which select another machine's podman.
_PODMAN = (
    *("CONTAINERS_*", "_CONTAINERS_*", "STORAGE_DRIVER", "STORAGE_OPTS"),
    *("REGISTRY_AUTH_FILE", "DOCKER_CONFIG", *_CLOUDS),
)
_LIBVIRT = ("LIBVIRT_AUTH_FILE", *_SSH)


@dataclass(frozen=True, slots=True)
class Needs:
    """The variables that a program inherits beside the basic ones, as patterns.

    :param settings: the tool's own settings. They are withheld even if ``names`` matches them.
    :param harmless: the settings that it gets nevertheless.
    :param on_request: the settings that it gets if :data:`PASS_ENV` names them.
    """

    names: tuple[str, ...] = ()
    settings: tuple[str, ...] = ()
    harmless: tuple[str, ...] = ()
    on_request: tuple[str, ...] = ()

    def includes(self, name: str) -> bool:
        is_requested = _matches(name, os.environ.get(PASS_ENV, "").replace(",", " ").split())
        if _matches(name, self.settings):
            may_be_requested = _matches(name, self.on_request)
            return _matches(name, self.harmless) or (is_requested and may_be_requested)
        return is_requested or _matches(name, (*_BASE, *self.names))


BASIC = Needs()
#: For the operator's own programs, whose needs onebaton cannot know.
EVERYTHING = Needs(("*",))

#: Only Terraform reads these two, so its state would be kept differently from the cluster's.
_S3_BACKEND = ("AWS_S3_ENDPOINT", "AWS_SSE_CUSTOMER_KEY")
#: The provisioners of onebaton's modules run podman, virsh and ssh.
TERRAFORM = Needs(
    (*_PODMAN, *_LIBVIRT, "TERRAFORM_CONFIG", "NETRC"),
    settings=("TF_*", "TOFU_*", *_S3_BACKEND),
    # They only say where providers come from.
    harmless=(
        "TF_CLI_CONFIG_FILE",
        "TF_PLUGIN_CACHE_DIR",
        "TF_PLUGIN_CACHE_MAY_BREAK_DEPENDENCY_LOCK_FILE",
        "TF_PROVIDER_DOWNLOAD_RETRY",
        "TF_REGISTRY_CLIENT_TIMEOUT",
        "TF_REGISTRY_DISCOVERY_RETRY",
        "TF_TOKEN_*",
    ),
    on_request=("TF_VAR_*", "TF_ENCRYPTION", *_S3_BACKEND),
)
#: The providers of an operator's module may read their credentials from any variable.
TERRAFORM_WITH_ANY_PROVIDER = replace(TERRAFORM, names=("*",))

_PACKER = Needs(
    (*_PODMAN, *_SSH),
    settings=("PACKER_*", "PKR_*", "HCP_*"),
    harmless=(
        *("PACKER_CONFIG", "PACKER_CONFIG_DIR", "PACKER_CACHE_DIR"),
        *("PACKER_PLUGIN_PATH", "PACKER_GITHUB_API_TOKEN"),
    ),
)
_RESTIC = Needs(
    (*_SSH, "B2_*", "MINIO_*", "OS_*", "ST_*", "RCLONE_*"),
    settings=("RESTIC_*",),
    harmless=(
        *("RESTIC_REST_USERNAME", "RESTIC_REST_PASSWORD", "RESTIC_AWS_ASSUME_ROLE_*"),
        *("RESTIC_CACERT", "RESTIC_TLS_CLIENT_CERT"),
        *("RESTIC_COMPRESSION", "RESTIC_PACK_SIZE", "RESTIC_READ_CONCURRENCY"),
    ),
)
_TOOLS = {
    "mmdebstrap": Needs(("APT_CONFIG",)),
    "packer": _PACKER,
    "podman": Needs(_PODMAN),
    "restic": _RESTIC,
    "ssh": Needs(_SSH),
    "ssh-add": Needs(_SSH),
    "terraform": TERRAFORM,
    "tofu": TERRAFORM,
    "virsh": Needs(_LIBVIRT),
    **dict.fromkeys(("cat", "gzip", "rm", "ssh-keygen", "sync", "zstd"), BASIC),
}


def needs_of(program: str) -> Needs:
    """The needs of one of onebaton's tools. Any other program is the operator's own."""
    return _TOOLS.get(PurePath(program).name, EVERYTHING)


def _matches(name: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)
