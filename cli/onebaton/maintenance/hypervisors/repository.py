"""Finds a host's package repository, and packs what its package manager needs to use it."""

from collections.abc import Iterator, Mapping, Sequence
from urllib.parse import unquote, urlsplit

from onebaton.core.config.distributions import replace_system
from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.errors import ConfigError
from onebaton.core.model.survey import HostSoftware
from onebaton.machines.image.releases import locate_release, read_releases
from onebaton.machines.image.repository import (
    is_local,
    local_directory,
    public_url,
    read_index,
    read_key,
    render_auth_conf,
)
from onebaton.machines.node.files import File, pack_files

#: The directories of the vendor's repositories, by ID of os-release.
_DIRECTORIES = {
    "debian": "Debian",
    "ubuntu": "Ubuntu",
    "almalinux": "AlmaLinux",
    "rocky": "AlmaLinux",
    "rhel": "RedHat",
}
#: ``packages.sh`` replaces this by the directory into which it has unpacked the archive.
HERE = "@WORK@"
#: The pre-flight compares the configuration files of these small packages with the host's.
_WITH_CONFIGURATION = ("opennebula-common", "opennebula-node-")


def choose_repository(config: ClusterConfig, software: HostSoftware) -> RepositoryConfig:
    """The configured one for this system, or else ``image.repository`` at that system's address."""
    if software.manager not in ("apt", "dnf"):
        raise ConfigError(f"{software.manager} is supported only through hypervisors.command")
    found = config.host_upgrade.repositories.get(software.system) or _derive(config, software)
    if found is None:
        raise ConfigError(f"image.repository has no known address for {software.system}")
    if software.manager == "dnf" and is_local(found):
        raise ConfigError(f"the repository for {software.system} must be on a web server")
    return found


def _derive(config: ClusterConfig, software: HostSoftware) -> RepositoryConfig | None:
    repository = config.image.repository
    if software.distribution not in _DIRECTORIES:
        return None
    directory = f"{_DIRECTORIES[software.distribution]}/{software.system.rpartition('-')[2]}"
    ending = "/$basearch" if software.manager == "dnf" else ""
    if url := replace_system(repository.url, directory + ending):
        return repository.at(url)
    return repository if config.distribution.repository == directory else None


def pack_repository(
    repository: RepositoryConfig, manager: str, release: str, packages: Sequence[str]
) -> bytes:
    """An archive for ``packages.sh``. It holds the login, if the URL has one.

    :param packages: of a local directory, the archive has the index and the files of these.
    """
    files = dict([read_key(repository.key)]) if repository.key is not None else {}
    key = f"{HERE}/{''.join(files)}"
    # The host finds out which of them has the release: this machine may not reach them.
    candidates = repository.list_candidates(release)
    if manager == "dnf":
        sections = (_render_repo(number, one, key) for number, one in enumerate(candidates))
        return _pack({**files, "source": "".join(sections).encode()})
    if is_local(repository):
        source = f"deb [trusted=yes] copy:{HERE}/local ./\n"
        files |= _read_directory(locate_release(repository, release), release, packages)
    else:
        components = () if repository.suite.endswith("/") else repository.components
        lines = (" ".join((public_url(one), one.suite, *components)) for one in candidates)
        source = "".join(f"deb [signed-by={key}] {line}\n" for line in lines)
    login = "".join(render_auth_conf(one) or "" for one in candidates)
    return _pack({**files, "source": source.encode(), "login": login.encode()})


def _render_repo(number: int, repository: RepositoryConfig, key: str) -> str:
    parts = urlsplit(repository.url)
    lines = [f"[onebaton-{number}]", "name=OpenNebula", f"baseurl={public_url(repository)}"]
    lines += ["gpgcheck=1", f"gpgkey=file://{key}"]
    if parts.username is not None:
        lines += [f"username={unquote(parts.username)}"]
        lines += [f"password={unquote(parts.password or '')}"]
    return "".join(f"{line}\n" for line in lines)


def _read_directory(
    repository: RepositoryConfig, release: str, names: Sequence[str]
) -> Iterator[tuple[str, bytes]]:
    packages = read_index(repository)
    yield "local/Packages", "\n".join(package.stanza for package in packages).encode()
    others = read_releases(repository) - {release}
    for package in packages:
        is_needed = package.name in names or package.name.startswith(_WITH_CONFIGURATION)
        if is_needed and package.upstream_version not in others:
            path = local_directory(repository) / package.filename
            try:
                yield f"local/{package.filename}", path.read_bytes()
            except OSError as error:
                raise ConfigError(f"{path} cannot be read: {error.strerror}") from None


def _pack(files: Mapping[str, bytes]) -> bytes:
    members = {
        name: File(content, 0o600 if name in ("source", "login") else 0o644, owner="", group="")
        for name, content in files.items()
    }
    return pack_files(members)
