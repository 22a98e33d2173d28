"""Which files a node gets when a certificate or a secret is renewed."""

import time

import pytest
from tests.fakes.certificates import issue

from onebaton.core.errors import RefusedError
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.files import File
from onebaton.machines.node_files.overlay.model import Entry
from onebaton.maintenance.renewal.certificates import list_serials
from onebaton.maintenance.renewal.step import choose_files, insert_secrets

ONE, OTHER = SshTarget("a1", ""), SshTarget("a2", "")
CERTIFICATE, KEY = "etc/ssl/certs/cloud.pem", "etc/ssl/private/cloud.key"


def make_pair(name, age_days):
    return dict(zip((CERTIFICATE, KEY), map(File, issue(name, age_days)), strict=True))


def choose(own, other, given=None):
    return choose_files(ONE, {ONE: own, OTHER: other}, given or {}, time.time())


def run_certbot(number, age_days):
    chain, _ = issue(f"R{number}", 80)
    certificate, key = issue("cloud", age_days, issuer=f"R{number}")
    parts = {"cert": certificate, "chain": chain, "fullchain": certificate + chain, "privkey": key}
    files = {}
    for part, content in parts.items():
        target = f"archive/cloud/{part}{number}.pem"
        files[f"etc/letsencrypt/{target}"] = File(content)
        files[f"etc/letsencrypt/live/cloud/{part}.pem"] = File(
            f"../../{target}".encode(), link=True
        )
    return files


def test_the_later_certificate_comes_with_its_key_and_no_other():
    old, new = make_pair("cloud", 70), make_pair("cloud", 1)
    assert choose(old, {**new, "etc/own.key": File(issue("own")[1])}) == new
    assert (choose(new, old), len(list_serials(old, new))) == ({}, 1)


@pytest.mark.parametrize(("name", "age_days"), [("a2", 1), ("cloud", -1), ("cloud", 91)])
def test_a_certificate_for_another_name_or_time_is_no_renewal(name, age_days):
    assert choose(make_pair("cloud", 100), make_pair(name, age_days)) == {}


def test_certbots_links_and_new_chain_are_copied():
    first, second = run_certbot(1, 61), run_certbot(2, 1)
    assert choose(first, first | second) == second
    assert choose(first | second, first) == {}


def test_a_configured_source_counts_more_than_any_node():
    old, new = make_pair("cloud", 70), make_pair("cloud", 1)
    given = {name: file.content for name, file in old.items()}
    assert (choose(old, new, given), choose(new, old, given)) == ({}, old)


@pytest.mark.parametrize("content", [issue("cloud")[0], b"404 Not Found"], ids=["keyless", "text"])
def test_a_certificate_without_its_key_is_refused(content):
    old = make_pair("cloud", 70)
    with pytest.raises(RefusedError, match="does not match its private key"):
        choose(old, old, {CERTIFICATE: content})


def test_only_the_secret_of_a_file_changes():
    name = "etc/one/auth/ldap_auth.conf"
    overlay = {name: Entry("server 1:\n  :password: ${secret:ldap}\n:order: 1\n")}
    files = {name: File(b'server 1:\n  :password: "old"\n# by hand\n:order: 2\n')}
    renewed = dict(insert_secrets(files, overlay, files, {"ldap": "new"}.get))
    assert renewed == {name: files[name].content.replace(b"old", b"new")}


@pytest.mark.parametrize("age_days", [365, -1], ids=["expired", "not yet valid"])
def test_a_source_never_replaces_a_certificate_by_an_invalid_one(age_days):
    valid, stale = make_pair("cloud", 1), make_pair("cloud", age_days)
    given = {name: file.content for name, file in stale.items()}
    with pytest.raises(RefusedError):
        choose(valid, valid, given)
    assert choose(stale, stale, given) == {}
