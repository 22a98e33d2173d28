"""Reads the index of a package repository, and selects the packages of a release.

The index is read before the bake, to report a missing version within seconds; apt verifies
signatures and hashes during the bake.
"""

import gzip
import lzma
import platform
import zlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit, urlunsplit

import requests
from debian.deb822 import Packages
from debian.debian_support import Version

from onebaton.core import https
from onebaton.core.concurrency.parallel import within
from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.errors import ConfigError, UnavailableError
from onebaton.core.model.secret import Secret
from onebaton.core.state.mounts import require_mounted
from onebaton.core.util.certificates import advise_on_certificate

#: To download one index; OpenNebula's are below 100 kB.
DOWNLOAD_TIMEOUT_S = 60.0
CONNECT_TIMEOUT_S = 10.0
INDEX_LIMIT_BYTES = 64 * 1024 * 1024
#: Debian's architectures by the output of ``uname -m``.
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "ppc64le": "ppc64el"}
#: Index decompressors by suffix; the smallest format is tried first, as by apt.
_UNPACK: Mapping[str, Callable[[bytes], bytes]] = {
    ".xz": lzma.decompress,
    ".gz": gzip.decompress,
    "": bytes,
}
_DAMAGED = (OSError, EOFError, zlib.error, lzma.LZMAError)
#: Holds the migrators of ``onedb upgrade`` from OpenNebula 7.0 on. Without it ``onedb`` reports
#: nothing to do, and no older zone can be cut over.
MIGRATORS = "opennebula-migration"
_SHOWN_VERSIONS = 20
_CHECK_NETWORK = "Check `image.repository.url` in cluster.yaml, DNS, the proxy and the firewall."


class NoIndexError(ConfigError):
    """There is no repository at an address."""


class LoginError(UnavailableError):
    """A repository refuses a request that has no login, or a wrong one."""


@dataclass(frozen=True, slots=True)
class Package:
    """A package file of a repository; ``version`` includes Debian's revision (``6.10.0-1``)."""

    name: str
    version: str
    filename: str
    sha256: str
    #: Its entry in the repository's index.
    stanza: str = field(default="", compare=False, repr=False)

    @property
    def upstream_version(self) -> str:
        """OpenNebula's own version: without epoch and Debian's revision."""
        return str(Version(self.version).upstream_version)


@dataclass(frozen=True, slots=True)
class Selection:
    """Packages of one version, chosen from a repository for an image; ordered by name.

    :param desired: the configured packages, and :data:`MIGRATORS` if the repository has it.
    :param release: all packages of that version: the desired ones may depend on any of them.
    """

    desired: tuple[Package, ...]
    release: tuple[Package, ...]

    @property
    def version(self) -> str:
        """The version of all these packages, with Debian's revision."""
        return self.desired[0].version


def is_local(repository: RepositoryConfig) -> bool:
    return not repository.url.startswith(("http://", "https://"))


def public_url(repository: RepositoryConfig) -> str:
    """The repository's URL without credentials, for messages and files."""
    if is_local(repository):
        return repository.url
    parts = urlsplit(repository.url)
    return urlunsplit(parts._replace(netloc=parts.netloc.rpartition("@")[2]))


def split_login(login: Secret, key: str) -> tuple[str, str]:
    """The user and the password. ``key`` names the setting or option in the error."""
    user, colon, password = login.reveal().partition(":")
    if not (user and colon and password):
        raise ConfigError(
            f"{key} is not of the form USER:PASSWORD",
            resolution="Correct the secret that it names.",
        )
    return user, password


def with_login(repository: RepositoryConfig, login: Secret | None) -> RepositoryConfig:
    """Add ``USER:PASSWORD`` to the repository's URL; raises ConfigError if it is malformed."""
    if login is None:
        return repository
    user, password = split_login(login, "image.repository.login")
    parts = urlsplit(public_url(repository))
    netloc = f"{quote(user, safe='')}:{quote(password, safe='')}@{parts.netloc}"
    return repository.at(urlunsplit(parts._replace(netloc=netloc)))


def local_directory(repository: RepositoryConfig) -> Path:
    path = repository.url.removeprefix("file:")
    # file:///path has an empty host name before its path.
    return Path(path.removeprefix("//")).expanduser().absolute()


def select(repository: RepositoryConfig, names: Sequence[str], version: str) -> Selection:
    """Find the newest Debian revision (``6.10.0-1`` for ``6.10.0``) that has all packages.

    :raises ConfigError: if the repository, a package or the version is missing.
    :raises UnavailableError: if the repository is unreachable.
    """
    packages = read_index(repository)
    missing = [name for name in names if not any(package.name == name for package in packages)]
    if missing:
        raise ConfigError(
            f"the package repository {public_url(repository)} does not contain "
            f"{', '.join(missing)}",
            details=[f"packages there: {', '.join(sorted({p.name for p in packages}))}"],
            resolution="Correct `image.packages` or `image.repository` in cluster.yaml.",
        )
    release = [package for package in packages if package.upstream_version == version]
    complete = [
        revision
        for revision in {package.version for package in release}
        if set(names) <= {package.name for package in release if package.version == revision}
    ]
    if not complete:
        raise ConfigError(
            f"OpenNebula {version} is not in the package repository {public_url(repository)}",
            details=[_versions_of(name, packages) for name in names],
            resolution="Choose `image.version` among those, or another `image.repository`. The "
            "vendor has most patch releases only in its Enterprise repository, which needs "
            "`image.repository.login`.",
        )
    newest = max(complete, key=Version)
    chosen = {package.name: package for package in release if package.version == newest}
    desired = {*names, MIGRATORS} & chosen.keys()
    return Selection(
        desired=tuple(chosen[name] for name in sorted(desired)),
        release=tuple(chosen[name] for name in sorted(chosen)),
    )


def read_index(repository: RepositoryConfig) -> tuple[Package, ...]:
    """List all packages of a repository for this machine's architecture."""
    if is_local(repository):
        require_mounted(local_directory(repository))
    if is_local(repository) and not local_directory(repository).is_dir():
        raise NoIndexError(
            f"there is no package repository at {local_directory(repository)}",
            resolution="Set `image.repository.url` in cluster.yaml to a directory with a Debian "
            "package repository, or to its https address.",
        )
    directories = _index_directories(repository)
    return tuple(package for at in directories for package in _read_packages(repository, at))


def _index_directories(repository: RepositoryConfig) -> list[str]:
    """List the index directories: one in a flat repository, otherwise one per component."""
    if repository.suite.endswith("/"):
        directory = repository.suite.strip("/").removeprefix(".").strip("/")
        return [f"{directory}/" if directory else ""]
    if not repository.components:
        raise ConfigError(
            f"the suite {repository.suite!r} of the package repository needs its components",
            resolution="Set `image.repository.components`, e.g. [opennebula]; or `suite: ./` for "
            "a flat repository.",
        )
    machine = platform.machine()
    architecture = _ARCHITECTURES.get(machine, machine)
    return [
        f"dists/{repository.suite}/{component}/binary-{architecture}/"
        for component in repository.components
    ]


def _read_packages(repository: RepositoryConfig, directory: str) -> list[Package]:
    for suffix in _UNPACK:
        name = f"{directory}Packages{suffix}"
        content = read_file(repository, name)
        if content is not None:
            return _parse(repository, name, content)
    raise NoIndexError(
        f"the package repository {public_url(repository)} has no index",
        details=[f"looked for {directory}Packages, .gz and .xz"],
        resolution="Correct `url`, `suite` and `components` of `image.repository`. To index a "
        "directory of .deb files: dpkg-scanpackages --multiversion . > Packages",
    )


def _parse(repository: RepositoryConfig, name: str, content: bytes) -> list[Package]:
    try:
        text = _UNPACK[Path(name).suffix](content).decode("utf-8")
        # The parser in pure Python gives the same result whether or not python-apt is installed.
        stanzas: Iterable[Packages] = Packages.iter_paragraphs(text, use_apt_pkg=False)
        return [
            Package(
                name=stanza["Package"],
                version=str(Version(stanza["Version"])),
                filename=stanza["Filename"],
                sha256=stanza["SHA256"],
                stanza=str(stanza),
            )
            for stanza in stanzas
        ]
    except (*_DAMAGED, UnicodeDecodeError, KeyError, ValueError) as error:
        raise ConfigError(
            f"the index {name} of the package repository {public_url(repository)} is damaged",
            details=[f"{type(error).__name__}: {error}"],
            resolution="Generate the repository's index again.",
        ) from error


def _versions_of(name: str, packages: Iterable[Package]) -> str:
    found = {package.version for package in packages if package.name == name}
    ordered = sorted(found, key=Version, reverse=True)
    more = ", …" if len(ordered) > _SHOWN_VERSIONS else ""
    return f"versions of {name} there: {', '.join(ordered[:_SHOWN_VERSIONS])}{more}"


def read_file(repository: RepositoryConfig, path: str) -> bytes | None:
    """Download a file of the repository; ``None`` if it is missing."""
    return (_read if is_local(repository) else _download)(repository, path)


def _read(repository: RepositoryConfig, path: str) -> bytes | None:
    file = local_directory(repository) / path
    try:
        return file.read_bytes()
    except (FileNotFoundError, NotADirectoryError):
        return None
    except OSError as error:
        raise ConfigError(
            f"the package repository's {file} cannot be read: {error.strerror}",
            resolution="Check the file's permissions.",
        ) from error


def _download(repository: RepositoryConfig, path: str) -> bytes | None:
    """Download a repository file; ``None`` if it is missing, UnavailableError on other errors."""
    url, public = repository.url.rstrip("/"), public_url(repository).rstrip("/")

    def fetch() -> tuple[requests.Response, bytes]:
        timeouts = (CONNECT_TIMEOUT_S, DOWNLOAD_TIMEOUT_S)
        with (
            https.open_session() as session,
            session.get(f"{url}/{path}", timeout=timeouts, stream=True) as answer,
        ):
            content = bytearray()
            for chunk in answer.iter_content(64 * 1024):
                content += chunk
                if len(content) > INDEX_LIMIT_BYTES:
                    raise requests.RequestException(f"larger than {INDEX_LIMIT_BYTES} bytes")
            return answer, bytes(content)

    try:
        # requests limits the time of the connection and of each read, not of the whole download.
        answer, content = within(DOWNLOAD_TIMEOUT_S, fetch, name="download")
        if answer.status_code in (requests.codes.not_found, requests.codes.gone):
            return None
        if answer.ok:
            return content
        problem = f"{answer.status_code} {answer.reason}"
        if answer.status_code in (requests.codes.unauthorized, requests.codes.forbidden):
            raise LoginError(
                f"the package repository {public} needs a valid login",
                details=[f"GET {public}/{path}", problem],
                resolution="Name a file with USER:PASSWORD in `image.repository.login`.",
            )
        remedy = "Check that server, and any proxy before it. Then run the same command again."
    except TimeoutError:
        problem, remedy = f"timed out after {DOWNLOAD_TIMEOUT_S:g} s", _CHECK_NETWORK
    except OSError as error:  # also those of requests
        problem = f"{type(error).__name__}: {https.find_reason(error)}"
        remedy = _advise(error, problem)
    raise UnavailableError(
        f"the package repository {public} is unavailable",
        details=[f"GET {public}/{path}", problem.replace(url, public)],
        resolution=remedy,
    )


def _advise(error: OSError, problem: str) -> str:
    if remedy := advise_on_certificate(problem, "REQUESTS_CA_BUNDLE"):
        return remedy
    if isinstance(error, requests.exceptions.ProxyError):
        return "Check the proxy and its login, and the variables https_proxy and no_proxy."
    is_network = isinstance(error, requests.ConnectionError | requests.Timeout)
    return _CHECK_NETWORK if is_network else "Fix the reported error, then run the command again."


def read_key(path: Path) -> tuple[str, bytes]:
    """Read a public key, and name it as apt expects: ``.asc`` for text, ``.gpg`` for binary."""
    try:
        content = path.expanduser().read_bytes()
    except OSError as error:
        raise ConfigError(
            f"the package repository's key {path} cannot be read: {error.strerror}",
            resolution="Correct `image.repository.key` in cluster.yaml.",
        ) from error
    armoured = content.lstrip().startswith(b"-----BEGIN PGP")
    return ("onebaton.asc" if armoured else "onebaton.gpg"), content


def render_auth_conf(repository: RepositoryConfig) -> str | None:
    if is_local(repository):
        return None
    parts = urlsplit(repository.url)
    if parts.username is None:
        return None
    machine = parts.netloc.rpartition("@")[2]
    scheme = "http://" if parts.scheme == "http" else ""
    user, password = unquote(parts.username), unquote(parts.password or "")
    return f"machine {scheme}{machine}{parts.path}\nlogin {user}\npassword {password}\n"
