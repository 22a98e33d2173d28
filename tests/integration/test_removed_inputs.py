"""Where a node's ports come from, with the real systemd and dpkg."""

import hashlib
from collections.abc import Iterator

import pytest
from tests.integration.frontend_lab import Lab, front_ends, wait_for

from onebaton.checks.cloud.probe import Probe
from onebaton.checks.cloud.removed import Origins, Removal, list_departures

pytestmark = pytest.mark.integration

SETTINGS = "listen 0.0.0.0:9103  # not 9100\n"
PORTS = {"exporter": 9100, "other": 9101, "scripted": 9102, "configured": 9103, "by-hand": 9104}


def write_unit(name: str, directory: str) -> str:
    command = f"/usr/bin/python3 -m http.server {PORTS[name]}"
    text = f"[Service]\\nExecStart={command}\\n[Install]\\nWantedBy=multi-user.target\\n"
    return f"mkdir -p {directory}; printf '{text}' > {directory}/{name}.service\n"


def install(name: str, control: str = "") -> str:
    fields = f"Package: {name}\\nVersion: 1\\nArchitecture: all\\nMaintainer: a\\nDescription: b\\n"
    return (
        f"mkdir -p /tmp/{name}/DEBIAN; printf '{fields}{control}' > /tmp/{name}/DEBIAN/control\n"
        f"dpkg-deb --build /tmp/{name} /tmp/{name}.deb; dpkg --install /tmp/{name}.deb\n"
    )


def read(lab: Lab, removal: Removal) -> Origins:
    return Probe(lab.ssh, lab.frontends.config).read_origins(lab.hosts[0], removal)


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with front_ends(tmp_path_factory.mktemp("removed"), 1) as lab:
        lab.put(lab.hosts[0], "/etc/configured.conf", SETTINGS, "644")
        script = "".join(
            write_unit(name, f"/tmp/{name}/lib/systemd/system") + install(name)
            for name in ("exporter", "other", "configured")
        )
        script += install("bundle", "Depends: exporter\\n")
        script += write_unit("scripted", "/etc/systemd/system")
        script += "systemctl enable --now exporter other configured scripted\n"
        script += "mkdir -p /var/lib/onebaton; touch /var/lib/onebaton/first-boot.done; sleep 0.1\n"
        script += write_unit("by-hand", "/etc/systemd/system") + "systemctl enable --now by-hand"
        lab.sh(lab.hosts[0], script)
        wait_for(lambda: {*PORTS.values()} <= read(lab, Removal()).ports.keys(), "the ports")
        yield lab


def describe(text: str) -> dict[str, tuple[str, str]]:
    return {"/etc/configured.conf": (hashlib.sha256(text.encode()).hexdigest()[:12], "")}


@pytest.mark.parametrize(
    ("removal", "ports"),
    [
        (Removal(named=frozenset({"bundle"}), absent=frozenset({"exporter", "other"})), [9100]),
        (Removal(named=frozenset({"bundle"}), absent=frozenset({"bundle"})), []),
        (Removal(units=frozenset({"scripted.service"})), [9102]),
        (Removal(files=describe(SETTINGS)), [9103]),
        (Removal(files=describe("as it was before an edit by hand")), []),
        (Removal(programs=("image.scripts: a.sh",)), [9100, 9101, 9102, 9103]),
    ],
)
def test_only_what_a_removed_input_has_brought_may_go(lab: Lab, removal, ports):
    departures = list_departures(removal, read(lab, removal), ())
    assert [one.item for one in departures] == [f"port:{port}" for port in ports]
    assert not any(one.is_shown_by(read(lab, removal)) for one in departures)


def test_a_node_shows_that_a_unit_is_gone_or_has_failed(lab: Lab):
    lab.sh(lab.hosts[0], "systemctl stop other; systemctl disable --now scripted")
    names = ("other.service", "scripted.service", "absent.service")
    units = read(lab, Removal(units=frozenset(names))).units
    assert [units[name].is_wanted for name in names] == [True, False, False]
    assert not units["other.service"].is_active
    lab.sh(lab.hosts[0], "systemctl enable --now other scripted")
    wait_for(lambda: {*PORTS.values()} <= read(lab, Removal()).ports.keys(), "the ports")
