"""HTTPS servers with a private certificate authority. SSL_CERT_FILE stands for the system's."""

import select
import socket
import ssl
import subprocess
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from tests.contract.objectstore import give_keys
from tests.tools.test_hooks_and_webhook import NOTICE, told

from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.config.schema import S3Config
from onebaton.core.errors import UnavailableError
from onebaton.core.state.aws_session import RetryPolicy
from onebaton.core.state.s3 import S3Store
from onebaton.machines.image.repository import read_file

SECRET = "only-for-tests"


class Anything(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_response(200)
        self.send_header("ETag", '"0"')
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_POST = do_GET  # noqa: N815 - the library's name


class Proxy(BaseHTTPRequestHandler):
    def do_CONNECT(self) -> None:
        with socket.create_connection(("127.0.0.1", int(self.path.split(":")[1]))) as server:
            self.send_response(200)
            self.end_headers()
            self.server.is_used = True
            other = {server: self.connection, self.connection: server}
            while part := (ready := select.select(other, [], [])[0][0]).recv(1 << 16):
                other[ready].sendall(part)


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    give_keys(monkeypatch, tmp_path)
    for name in ("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"):
        monkeypatch.delenv(name, raising=False)
    request = "req -x509 -nodes -newkey ed25519 -subj /CN=mirror -keyout key -out certificate"
    argv = ["openssl", *request.split(), "-addext", "subjectAltName=DNS:localhost"]
    subprocess.run(argv, cwd=tmp_path, check=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "certificate", tmp_path / "key")
    with ThreadingHTTPServer(("127.0.0.1", 0), Anything) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield f"localhost:{server.server_port}"
        server.shutdown()


def ask(client: str, host: str) -> str:
    """What the operator is told; nothing if the request succeeds."""
    try:
        if client == "webhook":
            return "".join(told(f"https://{host}/{SECRET}", NOTICE).warnings)
        if client == "repository":
            read_file(RepositoryConfig(url=f"https://me:{SECRET}@{host}"), "Packages")
        else:
            config = S3Config(endpoint_url=f"https://{host}", region="us-east-1")
            S3Store("s3://bucket/zone", config, retries=RetryPolicy(attempts=1)).read("a")
    except UnavailableError as error:
        return f"{error.summary} {error.resolution}"
    return ""


VARIABLES = {
    "repository": "REQUESTS_CA_BUNDLE",
    "webhook": "REQUESTS_CA_BUNDLE",
    "s3": "AWS_CA_BUNDLE",
}
each_client = pytest.mark.parametrize("client", VARIABLES)


@each_client
@pytest.mark.parametrize("by", ["the system", "the variable"])
def test_a_private_authority_is_trusted(host, tmp_path, monkeypatch, client, by):
    name = "SSL_CERT_FILE" if by == "the system" else VARIABLES[client]
    monkeypatch.setenv(name, str(tmp_path / "certificate"))
    assert ask(client, host) == ""


@each_client
def test_the_system_is_also_trusted_behind_a_proxy(host, tmp_path, monkeypatch, client):
    with ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.02,), daemon=True).start()
        for name in ("no_proxy", "NO_PROXY"):
            monkeypatch.delenv(name, raising=False)
        monkeypatch.setenv("https_proxy", f"http://127.0.0.1:{proxy.server_port}")
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "certificate"))
        text = ask(client, host)
        proxy.shutdown()
    assert (text, proxy.is_used) == ("", True)


@each_client
def test_an_unknown_authority_is_refused_with_the_remedy(host, client):
    text = ask(client, host)
    assert "CERTIFICATE_VERIFY_FAILED" in text
    assert VARIABLES[client] in text
    assert SECRET not in text


@each_client
def test_a_trusted_certificate_for_another_name_is_refused(host, tmp_path, monkeypatch, client):
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "certificate"))
    text = ask(client, host.replace("localhost", "127.0.0.1"))
    assert "host name that the server's certificate lists" in text


@pytest.mark.parametrize("client", ["repository", "webhook"])
def test_a_missing_file_of_authorities_is_named(host, tmp_path, monkeypatch, client):
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(tmp_path / "missing"))
    assert str(tmp_path / "missing") in ask(client, host)
