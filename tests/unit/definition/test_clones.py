"""The repository's configuration in a clone."""

from onebaton.machines.definition.clones import fit_to_clone
from onebaton.machines.node_files.overlay.model import Entry

ONED, FLOW, HOOK = "etc/one/oned.conf", "etc/one/oneflow-server.conf", "var/lib/one/remotes/hooks/a"


def fit(**texts: str) -> dict[str, list[str]]:
    names = {"oned": ONED, "flow": FLOW, "hook": HOOK}
    overlay = {names[name]: Entry(text) for name, text in texts.items()}
    fitted = fit_to_clone(overlay, {"10.0.0.10": "10.0.1.2"})
    return {name: entry.text.strip().splitlines() for name, entry in fitted.items()}


def test_only_the_settings_with_a_secret_are_left_out():
    assert fit(
        oned='TOKEN = "${secret:a}"\n-VM_RESTRICTED_ATTR = "RAW"\n',
        flow=":retries: 3\n:key: ${secret:a}\n",
        hook="#!/bin/sh\ncurl -u ${secret:a}\n",
    ) == {ONED: ['-VM_RESTRICTED_ATTR = "RAW"'], FLOW: [":retries: 3"]}


def test_the_virtual_ip_becomes_the_clones():
    assert fit(flow=":host: 10.0.0.10\n:peer: 10.0.0.100\n") == {
        FLOW: [":host: 10.0.1.2", ":peer: 10.0.0.100"]
    }
