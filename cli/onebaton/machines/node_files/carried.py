"""Copies the files that ``inventory.carried`` names from machine to machine, through memory."""

import hashlib
import io
import re
import tarfile
from collections.abc import Callable, Iterable, Iterator, Sequence

from onebaton.core import shell
from onebaton.core.config.inventory import InventoryConfig
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.archives import TIMEOUT_S, read_archive
from onebaton.machines.node.access.ssh import Ssh

_CRONTABS, _AUTHORITIES = "/var/spool/cron/crontabs", "/usr/local/share/ca-certificates"
_RPM_AUTHORITIES = "/etc/pki/ca-trust/source/anchors"
#: Precedes the entries of an adopted machine's crontab that the nodes have taken over.
STOPPED_JOB = "#onebaton-moved# "


def debian_path(path: str) -> str:
    """Where Debian expects a file: crontabs and CA certificates are elsewhere on rpm systems."""
    if found := re.fullmatch(r"/var/spool/cron/(?!crontabs$)([^/]+)", path):
        return f"{_CRONTABS}/{found[1]}"
    if found := re.fullmatch(rf"{_RPM_AUTHORITIES}/([^/]+?)(\.crt)?", path):
        return f"{_AUTHORITIES}/{found[1]}.crt"
    return path


def is_link_directory(path: str) -> bool:
    """Whether it is a directory like ``sites-enabled``, where a missing link is a setting."""
    return path.startswith("/etc/") and path.endswith("-enabled")


def read_paths(
    ssh: Ssh, sources: Sequence[SshTarget], paths: Iterable[str], desired: Callable[[str], bool]
) -> bytes:
    """One archive of the ``desired`` files below these paths; the first machine's copy wins."""
    stdin = "".join(f"{path}\n" for path in with_rpm_places(paths)).encode()
    script = shell.script("machines/node_files/pack_files.sh")
    archives = (
        read_archive(ssh, host, script, f"reading files of {host.name}", stdin=stdin)
        for host in sources
    )
    return merge(archives, desired)


def read_carried(ssh: Ssh, sources: Sequence[SshTarget], fates: InventoryConfig) -> bytes:
    if not fates.carried or not sources:
        return b""
    return read_paths(ssh, sources, fates.carried, lambda path: fates.fate_of(path) == "carried")


def with_rpm_places(paths: Iterable[str]) -> Iterator[str]:
    for path in paths:
        yield path
        if path.startswith(_CRONTABS):
            yield "/var/spool/cron"
        if path.startswith(_AUTHORITIES):
            yield _RPM_AUTHORITIES


def merge(archives: Iterable[bytes], desired: Callable[[str], bool]) -> bytes:
    """One archive of the wanted members of several, under their Debian paths.

    A crontab is as the operator wrote it, even if its jobs are stopped there. A CA certificate
    that has moved leaves a link, because settings such as ``ldap_auth.conf`` may name its path.
    """
    packed, seen, links = io.BytesIO(), set[str](), dict[str, str]()
    with tarfile.open(fileobj=packed, mode="w") as merged:
        for archive in archives:
            with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
                for member in tar:
                    path = debian_path(f"/{member.name}")
                    is_plain = member.isfile() or member.isdir() or member.issym()
                    if not is_plain or not desired(path):
                        continue
                    if path != f"/{member.name}" and path.startswith(_AUTHORITIES):
                        links[member.name] = path
                    if path in seen or member.linkname == path:
                        continue
                    seen.add(path)
                    content = tar.extractfile(member) if member.isfile() else None
                    if content is not None and path.startswith(("/etc/cron", _CRONTABS)):
                        text = content.read().replace(STOPPED_JOB.encode(), b"")
                        content, member.size = io.BytesIO(text), len(text)
                    member.name, member.pax_headers = path[1:], {}
                    merged.addfile(member, content)
        for name in (name for name, path in links.items() if path in seen):
            link = tarfile.TarInfo(name)
            link.type, link.linkname = tarfile.SYMTYPE, links[name]
            merged.addfile(link)
    return packed.getvalue()


def identify(archive: bytes) -> str:
    return hashlib.sha256(archive).hexdigest()[:16]


def write_carried(
    ssh: Ssh, target: SshTarget, archive: bytes, fates: InventoryConfig, origins: Iterable[str] = ()
) -> None:
    """Unpack the carried files that were read from the machines named in ``origins``."""
    units = fates.baked_names("unit")
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        directories = [f"/{member.name}" for member in tar if member.isdir()]
    script = shell.script(
        "machines/node_files/unpack_carried.sh",
        digest=identify(archive),
        emptied="\n".join(filter(is_link_directory, directories)),
        units="\n".join(units),
        origins="\n".join(origins),
    )
    timeout_s = TIMEOUT_S + 30 * len(units)
    ssh.run(target, script, stdin=archive, timeout_s=timeout_s, what="writing the carried files")
