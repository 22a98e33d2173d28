"""Debian's docker-registry on loopback, with a private CA and a login."""

import secrets
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import yaml
from tests.e2e.running import wait_until

CERTIFICATES = """
new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2'
$new -subj /CN=ca -keyout ca.key -out ca.pem
$new -subj /CN=registry -keyout key.pem -out cert.pem -CA ca.pem -CAkey ca.key \
  -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
htpasswd -Bic htpasswd robot
"""


@dataclass(frozen=True)
class LocalRegistry:
    host: str
    password: str
    ca: Path
    login: Path
    process: subprocess.Popen

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(30)


@contextmanager
def serving(folder: Path) -> Iterator[LocalRegistry]:
    folder.mkdir(exist_ok=True)
    password = secrets.token_urlsafe(16)
    (login := folder / "login").touch(0o600)
    login.write_text(f"robot:{password}\n")
    subprocess.run(
        ["sh", "-ec", CERTIFICATES], input=password.encode(), cwd=folder, check=True, timeout=60
    )
    with socket.create_server(("127.0.0.1", 0)) as free:
        host = f"127.0.0.1:{free.getsockname()[1]}"
    settings = {
        "version": 0.1,
        "storage": {"filesystem": {"rootdirectory": str(folder / "storage")}},
        "auth": {"htpasswd": {"realm": "tests", "path": "htpasswd"}},
        "http": {"addr": host, "tls": {"certificate": "cert.pem", "key": "key.pem"}},
    }
    (folder / "config.yml").write_text(yaml.safe_dump(settings))
    with (log := folder / "log").open("w") as file:
        argv = ["docker-registry", "serve", "config.yml"]
        process = subprocess.Popen(argv, cwd=folder, stdout=file, stderr=file)
    registry = LocalRegistry(host, password, folder / "ca.pem", login, process)
    try:
        wait_until("the registry", lambda: "listening on" in log.read_text(), timeout_s=60)
        yield registry
    finally:
        registry.stop()
