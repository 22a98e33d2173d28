"""What onebaton writes to running nodes and tries on new ones: secrets, its state, and hooks."""

import ssl
import time
from collections.abc import Iterator

import pytest
from tests.fakes.certificates import issue
from tests.integration.frontend_lab import Lab, front_ends, wait_for

from onebaton.core.config.inventory import InventoryConfig
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.machines.node.state_copy import StateCopies
from onebaton.machines.node_files.overlay.check import OverlayCheck
from onebaton.machines.node_files.overlay.model import Entry
from onebaton.maintenance.renewal.adapter import SecretFiles
from onebaton.maintenance.renewal.certificates import list_serials
from onebaton.maintenance.renewal.step import choose_files

pytestmark = pytest.mark.integration

LIVE = "/etc/letsencrypt/live/cloud"
PROXY = f"""[Service]
ExecStartPre=sh -c '! rm /run/fail-once'
ExecStart=openssl s_server -www -accept 443 -cert {LIVE}/fullchain.pem -key {LIVE}/privkey.pem
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with front_ends(tmp_path_factory.mktemp("upkeep"), 2) as lab:
        yield lab


def open_adapter(lab: Lab, kind):
    fates = InventoryConfig.model_validate({"carried": ["/etc/letsencrypt"]})
    config = lab.frontends.config.model_copy(update={"inventory": fates})
    return kind(lab.ssh, config, lab.reporter, lab.frontends.clock)


def write(lab: Lab, host, path: str, content: bytes) -> None:
    lab.ssh.run(host, f"install -D -m 600 /dev/stdin {path}", stdin=content, what="writing")


def store_like_certbot(lab: Lab, host, number: int, pair) -> None:
    for name, content in zip(("fullchain", "privkey"), pair, strict=True):
        write(
            lab, host, f"/etc/letsencrypt/{(file := f'archive/cloud/{name}{number}.pem')}", content
        )
        lab.sh(host, f"mkdir -p {LIVE}; ln -sf ../../{file} {LIVE}/{name}.pem")


def wait_until_served(host, certificate: bytes) -> None:
    at = (host.address, 443)
    wait_for(lambda: ssl.get_server_certificate(at, timeout=10) == certificate.decode(), "TLS")


def test_a_renewal_by_certbot_reaches_another_node_or_is_undone(lab: Lab):
    (leader, follower), port = lab.hosts, open_adapter(lab, SecretFiles)
    old, new = issue("cloud", 70), issue("cloud", 1)
    for host, number, pair in ((leader, 1, old), (follower, 1, old), (leader, 2, new)):
        store_like_certbot(lab, host, number, pair)
    write(lab, follower, "/etc/systemd/system/proxy.service", PROXY.encode())
    lab.sh(follower, "systemctl start proxy; touch /run/fail-once")
    wait_until_served(follower, old[0])
    present = {host: port.read(host, ()) for host in lab.hosts}
    files = choose_files(follower, present, {}, time.time())
    replaced = list_serials(present[follower], files)
    with pytest.raises(StepFailedError, match="has its former ones again"):
        port.install(follower, files, replaced)
    assert port.read(follower, ()) == present[follower]
    wait_until_served(follower, old[0])
    port.install(follower, files, replaced)
    assert port.read(follower, ()) == present[leader]
    wait_until_served(follower, new[0])


def test_only_root_reads_the_copy_of_the_state(lab: Lab):
    host, copies = lab.hosts[0], open_adapter(lab, StateCopies)
    assert copies.read_serial(host) == 0
    copies.write(host, 7, {"images/a b.json": b"\xff\0"})
    assert (copies.read_serial(host), copies.read(host)["images/a b.json"]) == (7, b"\xff\0")
    assert lab.sh(host, "stat -c '%U %a' /var/lib/onebaton/state.tar") == "root 600"


@pytest.mark.parametrize("program", ["/bin/sh", "/usr/bin/env bash", "/usr/bin/python3"])
def test_a_hook_is_checked_and_not_run(lab: Lab, program):
    host, name = lab.hosts[0], "var/lib/one/remotes/hooks/own"

    def check(text: str) -> None:
        write(lab, host, f"/{name}", text.encode())
        open_adapter(lab, OverlayCheck).run({name: Entry(text)}, [name], host)

    check(f"#!{program}\nfails_if_it_runs\n")
    with pytest.raises(RefusedError, match=f"{name}:3: syntax error") as refused:
        check(f"#!{program}\n\n) hunter2\n")
    assert "hunter2" not in repr(vars(refused.value))
