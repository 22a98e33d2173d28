"""A web server with repositories in the vendor's layout: ``/RELEASE/Debian/12``, suite stable."""

import contextlib
import hashlib
import shutil
import tempfile
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from email.utils import formatdate
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.process import run
from onebaton.machines.image.releases import read_releases
from onebaton.machines.image.repository import read_index

INDEX = "opennebula/binary-amd64/Packages"


@dataclass(frozen=True)
class Mirror:
    root: Path
    url: str

    def announce(self, directory: str, release: str) -> None:
        """Replace a directory such as ``7.4/Debian/12`` by an index without files."""
        fields = f"Version: {release}-1\nArchitecture: all\nFilename: none\nSHA256: {0:064}\n\n"
        names = ("opennebula", "opennebula-common", "opennebula-node-kvm")
        self._write(directory, "".join(f"Package: {name}\n{fields}" for name in names))

    def publish(self, directory: str, release: str, source: Path) -> None:
        """Replace a directory by one release of a flat repository."""
        flat = RepositoryConfig(url=str(source))
        others = read_releases(flat) - {release}
        packages = [one for one in read_index(flat) if one.upstream_version not in others]
        self._write(directory, "\n".join(one.stanza for one in packages))
        for one in packages:
            (link := self.root / directory / one.filename).parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(source / one.filename)

    def _write(self, directory: str, index: str) -> None:
        shutil.rmtree(self.root / directory, ignore_errors=True)
        (file := self.root / directory / "dists/stable" / INDEX).parent.mkdir(parents=True)
        file.write_text(index)

    def sign(self) -> str:
        """Sign all repositories, and return the public key."""
        home = self.root.with_name("keys")
        gpg = ["gpg", "--batch", "--homedir", str(home)]
        if not home.exists():
            home.mkdir(mode=0o700)
            run([*gpg, "--passphrase=", "--quick-generate-key", "lab", "ed25519"], timeout_s=60)
        for suite in self.root.rglob("stable"):
            index = (suite / INDEX).read_bytes()
            text = f"Suite: stable\nDate: {formatdate(usegmt=True)}\nSHA256:\n"
            text += f" {hashlib.sha256(index).hexdigest()} {len(index)} {INDEX}\n"
            signed = run([*gpg, "--clearsign"], stdin=text, timeout_s=60).stdout
            (suite / "InRelease").write_text(signed)
        return run([*gpg, "--armor", "--export"], timeout_s=60).stdout


class _Quiet(SimpleHTTPRequestHandler):
    def log_message(self, *_) -> None:
        pass


class _Server(ThreadingHTTPServer):
    request_queue_size = 64


@contextlib.contextmanager
def serve_mirror(address: str = "127.0.0.1") -> Iterator[Mirror]:
    with tempfile.TemporaryDirectory() as scratch:
        (root := Path(scratch, "www")).mkdir()
        with _Server((address, 0), partial(_Quiet, directory=root)) as server:
            threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
            try:
                yield Mirror(root, f"http://{address}:{server.server_port}")
            finally:
                server.shutdown()
