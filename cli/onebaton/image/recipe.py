"""What an image is made of: packages of a repository, and the files of the build folder.

The repository's index is read before the bake, to report a missing version within seconds; apt
verifies signatures and hashes later, during the bake. The recipe's digest covers all packages and
files, so equal digests mean equal images.
"""

import gzip
import hashlib
import lzma
import platform
import zlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit, urlunsplit

import requests
from debian.deb822 import Packages
from debian.debian_support import Version

from onebaton.config.schema import ImageConfig, RepositoryConfig
from onebaton.errors import ConfigError, UnavailableError
from onebaton.model import Secret
from onebaton.parallel import within
from onebaton.templates import part, render_template

#: To download one index; OpenNebula's are below 100 kB.
DOWNLOAD_TIMEOUT_S = 60.0
CONNECT_TIMEOUT_S = 10.0
INDEX_LIMIT_BYTES = 64 * 1024 * 1024
#: Debian's architectures by the output of ``uname -m``.
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "ppc64le": "ppc64el"}
#: How to unpack an index, by the end of its name; the smallest files are tried first, as by apt.
_UNPACK: Mapping[str, Callable[[bytes], bytes]] = {
    ".xz": lzma.decompress,
    ".gz": gzip.decompress,
    "": bytes,
}
_DAMAGED = (OSError, EOFError, zlib.error, lzma.LZMAError)
#: The package with the migrators of ``onedb upgrade``, from OpenNebula 7.0 on. Without it ``onedb``
#: says that there is nothing to do, and no zone of an earlier release can be cut over.
MIGRATORS = "opennebula-migration"
_SHOWN_VERSIONS = 20
TEMPLATE = "node.pkr.hcl"
#: Where a local package repository is while the image is made.
_REPOSITORY_INSIDE = "/opt/onebaton-bake/repository"
_KEYS_INSIDE = "/etc/apt/keyrings"
#: Holds a folder for each platform with its own files, laid out like the folder ``packer`` itself.
_PLATFORMS = "platforms"
#: Platforms whose nodes are virtual machines, and have the same images.
_OF_MACHINES = {"module": "vm", "kvm": "vm"}


@dataclass(frozen=True, slots=True)
class Recipe:
    """Everything that goes into an image.

    :param base: what the image is built on, e.g. ``mmdebstrap:bookworm``.
    :param packages: the OpenNebula packages to install, with exact versions, ordered by name.
    :param ingredients: all files that are used (rendered templates, scripts, files for the image,
        packages), each with its SHA-256, ordered by name.
    """

    version: str
    platform: str
    base: str
    packages: tuple[tuple[str, str], ...]
    ingredients: tuple[tuple[str, str], ...]

    @property
    def digest(self) -> str:
        """``sha256:…`` over the whole recipe."""
        parts = [("version", self.version), ("platform", self.platform), ("base", self.base)]
        parts += [(f"package {name}", version) for name, version in sorted(self.packages)]
        parts += [(f"file {name}", sha256) for name, sha256 in sorted(self.ingredients)]
        return f"sha256:{hashlib.sha256(repr(parts).encode()).hexdigest()}"


@dataclass(frozen=True, slots=True)
class Package:
    """A package file of a repository.

    :param version: with Debian's revision, e.g. ``6.10.0-1``.
    :param filename: its path in the repository.
    """

    name: str
    version: str
    filename: str
    sha256: str

    @property
    def upstream_version(self) -> str:
        """OpenNebula's own version: without epoch and Debian's revision."""
        return str(Version(self.version).upstream_version)


@dataclass(frozen=True, slots=True)
class Selection:
    """Packages of one version, chosen from a repository for an image; ordered by name.

    :param desired: the configured packages, and :data:`MIGRATORS` if the repository has it.
    :param release: all packages of that version: the wanted ones may depend on any of them.
    """

    desired: tuple[Package, ...]
    release: tuple[Package, ...]

    @property
    def version(self) -> str:
        """The version of all these packages, with Debian's revision."""
        return self.desired[0].version


def is_local(repository: RepositoryConfig) -> bool:
    """Whether the repository is a folder of this machine."""
    return not repository.url.startswith(("http://", "https://"))


def public_url(repository: RepositoryConfig) -> str:
    """Return the repository's address without user and password, for messages and files."""
    if is_local(repository):
        return repository.url
    parts = urlsplit(repository.url)
    return urlunsplit(parts._replace(netloc=parts.netloc.rpartition("@")[2]))


def with_login(repository: RepositoryConfig, login: Secret | None) -> RepositoryConfig:
    """The repository with ``USER:PASSWORD`` in its address; ConfigError if the login is none."""
    if login is None:
        return repository
    user, colon, password = login.reveal().partition(":")
    if not (user and colon and password):
        raise ConfigError(
            "image.repository.login is not of the form USER:PASSWORD",
            resolution="Correct the secret that it names.",
        )
    parts = urlsplit(public_url(repository))
    netloc = f"{quote(user, safe='')}:{quote(password, safe='')}@{parts.netloc}"
    return repository.model_copy(update={"url": urlunsplit(parts._replace(netloc=netloc))})


def local_directory(repository: RepositoryConfig) -> Path:
    path = repository.url.removeprefix("file:")
    # file:///folder has an empty host name before its path.
    return Path(path.removeprefix("//")).expanduser().absolute()


def select(repository: RepositoryConfig, names: Sequence[str], version: str) -> Selection:
    """Find the newest Debian revision of an OpenNebula version that has all wanted packages.

    :param names: of packages, e.g. ``("opennebula",)``.
    :param version: OpenNebula's own, e.g. ``6.10.0``, which finds ``6.10.0-1``.
    :raises ConfigError: if the repository, a package or the version is not there.
    :raises UnavailableError: if the repository does not answer.
    """
    packages = read_index(repository)
    missing = [name for name in names if not any(package.name == name for package in packages)]
    if missing:
        raise ConfigError(
            f"the package repository {public_url(repository)} does not hold {', '.join(missing)}",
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
    """List all packages of a repository for this machine's architecture.

    :raises ConfigError: if the repository or its index is not there, or the index is damaged.
    :raises UnavailableError: if the repository does not answer.
    """
    if is_local(repository) and not local_directory(repository).is_dir():
        raise ConfigError(
            f"there is no package repository at {local_directory(repository)}",
            resolution="Set `image.repository.url` in cluster.yaml to a folder with a Debian "
            "package repository, or to its https address.",
        )
    return tuple(
        package
        for folder in _index_folders(repository)
        for package in _parse(repository, *_find(repository, folder))
    )


def _index_folders(repository: RepositoryConfig) -> list[str]:
    """List the folders with an index: one in a flat repository, otherwise one per component."""
    if repository.suite.endswith("/"):
        folder = repository.suite.strip("/").removeprefix(".").strip("/")
        return [f"{folder}/" if folder else ""]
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


def _find(repository: RepositoryConfig, folder: str) -> tuple[str, bytes]:
    fetch = _read if is_local(repository) else _download
    for suffix in _UNPACK:
        name = f"{folder}Packages{suffix}"
        content = fetch(repository, name)
        if content is not None:
            return name, content
    raise ConfigError(
        f"the package repository {public_url(repository)} holds no index",
        details=[f"looked for {folder}Packages, .gz and .xz"],
        resolution="Correct `url`, `suite` and `components` of `image.repository`; a folder of "
        ".deb files becomes a repository by: dpkg-scanpackages --multiversion . > Packages",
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


def _read(repository: RepositoryConfig, path: str) -> bytes | None:
    """Read a file of a local repository; ``None`` if there is none."""
    file = local_directory(repository) / path
    try:
        return file.read_bytes()
    except (FileNotFoundError, NotADirectoryError):
        return None
    except OSError as error:
        raise ConfigError(
            f"the package repository's {file} cannot be read: {error.strerror}",
            resolution="Give yourself the right to read it.",
        ) from error


def _download(repository: RepositoryConfig, path: str) -> bytes | None:
    """Download a file of a repository; ``None`` if there is none.

    :raises UnavailableError: if the server does not answer in time or with an error.
    """
    url, public = repository.url.rstrip("/"), public_url(repository).rstrip("/")

    def fetch() -> tuple[requests.Response, bytes]:
        timeouts = (CONNECT_TIMEOUT_S, DOWNLOAD_TIMEOUT_S)
        with requests.get(f"{url}/{path}", timeout=timeouts, stream=True) as answer:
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
            problem += ": it needs a valid login in `image.repository.login`"
    except TimeoutError:
        problem = f"not complete after {DOWNLOAD_TIMEOUT_S:g} s"
    except requests.RequestException as error:
        problem = f"{type(error).__name__}: {error}"
    # Messages of requests may contain the address, and with it a password.
    raise UnavailableError(
        f"the package repository {public} does not answer as it should",
        details=[f"GET {public}/{path}", problem.replace(url, "…")],
        resolution="Check `image.repository.url` in cluster.yaml and the way to it (name "
        "service, proxy, firewall, password).",
    )


def ingredients(image: ImageConfig, platform: str, version: str) -> dict[str, bytes]:
    """Collect the files of the build folder, without the template and the operator's scripts.

    :param version: of OpenNebula's packages, with Debian's revision.
    :raises ConfigError: if the repository's key cannot be read.
    """
    files: dict[str, bytes] = {}
    for folder in _folders(platform):
        files |= _files_below(folder / "files", "files")
        files |= _files_below(folder / "provision", "provision")
    return {
        **files,
        "packages.list": _package_list(platform).encode(),
        **_apt_files(image.repository, version),
    }


def debian_packages(platform: str) -> tuple[str, ...]:
    """List the Debian packages that a platform's nodes need besides OpenNebula."""
    lines = _package_list(platform).splitlines()
    words = (line.split("#", 1)[0].strip() for line in lines)
    return tuple(word for word in words if word)


def node_template(
    image: ImageConfig,
    platform: str,
    desired: Sequence[tuple[str, str]],
    scripts: Sequence[str],
    *,
    plugins: bool = False,
) -> bytes:
    """Render the Packer template.

    :param desired: packages with exact versions.
    :param scripts: paths in the build folder, in the order in which they run.
    :param plugins: use options that only Packer 1.7 and later have; without them Packer 1.6.6 can
        read the template too.
    """
    text = render_template(
        f"packer/{_OF_MACHINES.get(platform, platform)}.pkr.hcl.j2",
        {
            "version": image.version,
            "local_repository": is_local(image.repository),
            "packages": [f"{name}={version}" for name, version in desired],
            "scripts": scripts,
            "plugins": plugins,
        },
    )
    return text.encode()


def plugin_file(name: str, version: str) -> bytes:
    """Render the file that tells Packer 1.7 and later which plugin to use; older ones refuse it.

    It is not part of the recipe, because every version of Packer makes the same image.
    """
    text = render_template("packer/plugins.pkr.hcl.j2", {"name": name, "version": version})
    return text.encode()


def script_order(files: Mapping[str, bytes]) -> list[str]:
    """Order the scripts: ours by number, and the operator's before those that clean up."""
    ours = sorted(name for name in files if name.startswith("provision/"))
    closing = [name for name in ours if name >= "provision/8"]
    operators = sorted(name for name in files if name.startswith("scripts/"))
    return [*(name for name in ours if name not in closing), *operators, *closing]


def operators_scripts(image: ImageConfig) -> dict[str, bytes]:
    """Read the scripts that ``image.scripts`` names; raises ConfigError if some cannot be read."""
    problems, found = [], {}
    for number, path in enumerate(image.scripts):
        try:
            found[f"scripts/{number:02}-{path.name}"] = path.read_bytes()
        except OSError as error:
            problems.append(f"image.scripts[{number}] {path}: {error.strerror}")
    if problems:
        raise ConfigError(
            "provisioning scripts cannot be read",
            details=problems,
            resolution="Correct `image.scripts` in cluster.yaml.",
        )
    return found


def _folders(platform: str) -> tuple[Path, ...]:
    """Folders with the files of all platforms' images, and with those of this platform's only."""
    own = part("packer") / _PLATFORMS / _OF_MACHINES.get(platform, platform)
    return (part("packer"), own) if own.is_dir() else (part("packer"),)


def _package_list(platform: str) -> str:
    lists = (folder / "packages.list" for folder in _folders(platform))
    return "".join(path.read_text("utf-8") for path in lists)


def _files_below(folder: Path, prefix: str) -> dict[str, bytes]:
    return {
        f"{prefix}/{path.relative_to(folder).as_posix()}": path.read_bytes()
        for path in sorted(folder.rglob("*"))
        if path.is_file()
    }


def _apt_files(repository: RepositoryConfig, version: str) -> dict[str, bytes]:
    """Write apt's files for the repository: source, pin and key, but not the login."""
    local = is_local(repository)
    uri = f"file:{_REPOSITORY_INSIDE}" if local else public_url(repository)
    lines = ["Types: deb", f"URIs: {uri}", f"Suites: {repository.suite}"]
    if repository.components and not repository.suite.endswith("/"):
        lines.append(f"Components: {' '.join(repository.components)}")
    files = {}
    if repository.key is not None:
        name, content = _key(repository.key)
        files[f"apt/{name}"] = content
        lines.append(f"Signed-By: {_KEYS_INSIDE}/{name}")
    elif local:
        lines.append("Trusted: yes")  # a folder on this machine needs no signature
    else:
        raise ConfigError(
            f"the package repository {public_url(repository)} needs its public key",
            resolution="Set `image.repository.key` in cluster.yaml to the file with the key.",
        )
    # Above 1000, apt installs this version even if another source has a newer one.
    pin = ["Package: opennebula*", f"Pin: version {version}", "Pin-Priority: 1001"]
    files["apt/onebaton.sources"] = "".join(f"{line}\n" for line in lines).encode()
    files["apt/onebaton.pref"] = "".join(f"{line}\n" for line in pin).encode()
    return files


def _key(path: Path) -> tuple[str, bytes]:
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


def login_of(repository: RepositoryConfig) -> str | None:
    """Write user and password of the repository's address in the form of apt's auth.conf."""
    if is_local(repository):
        return None
    parts = urlsplit(repository.url)
    if parts.username is None:
        return None
    machine = parts.netloc.rpartition("@")[2]
    scheme = "http://" if parts.scheme == "http" else ""
    user, password = unquote(parts.username), unquote(parts.password or "")
    return f"machine {scheme}{machine}{parts.path}\nlogin {user}\npassword {password}\n"
