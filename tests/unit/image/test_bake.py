"""Baking: once a recipe, and only what passed its trial is kept."""

from collections.abc import Callable

import pytest
from tests.fakes.builder import FakeBuilder
from tests.fakes.platform import FakePlatform
from tests.fakes.reporter import ListReporter
from tests.fakes.store import MemoryStore

from onebaton.core.errors import UnreadableError
from onebaton.core.model.image import Image, Schema
from onebaton.machines.image.bake import bake_image
from onebaton.machines.image.catalogue import Catalogue
from onebaton.machines.image.recipe import Recipe
from onebaton.machines.image.trial import TrialFailedError, judge, read_facts, required_schema

RECIPE = Recipe(
    version="6.10.0",
    platform="fake",
    base="mmdebstrap:bookworm",
    packages=(("opennebula", "6.10.0-1"),),
    ingredients=(("node.pkr.hcl", "aa"),),
)
#: What a booted image reports that is as it must be.
GOOD = """\
onebaton-fact unit-load loaded
onebaton-fact unit-active inactive
onebaton-fact unit-enabled disabled
onebaton-fact active-ssh active
onebaton-fact enabled-ssh enabled
onebaton-fact active-mariadb active
onebaton-fact enabled-mariadb enabled
onebaton-fact active-onebaton-supervisor active
onebaton-fact enabled-onebaton-supervisor enabled
onebaton-fact enabled-onebaton-first-boot enabled
onebaton-fact result-onebaton-first-boot success
onebaton-fact enabled-onebaton-host-keys enabled
onebaton-fact result-onebaton-host-keys success
onebaton-fact isolation READ-COMMITTED
onebaton-fact root-login prohibit-password
onebaton-fact password-login no
onebaton-fact program-oned /usr/bin/oned
onebaton-fact program-onedb /usr/bin/onedb
onebaton-fact package opennebula 6.10.0-1
onebaton-fact package zstd 1.5.4+dfsg2-5
onebaton-fact machine-id 0123456789abcdef0123456789abcdef
onebaton-fact host-key /etc/ssh/ssh_host_ed25519_key
onebaton-fact looked yes
"""
#: `onedb version` of a newer release than its database, as recorded.
ONEDB = """\
onebaton-fact started active
Shared: 6.10.0
Local:  6.10.0
Required shared version: 7.0.0
Required local version:  6.99.0

Update required. Expected DB version is:
"""


class Kitchen:
    """All that a bake needs."""

    def __init__(self) -> None:
        self.platform = FakePlatform({})
        self.builder = FakeBuilder(self.platform, RECIPE)
        self.store = MemoryStore()
        self.catalogue = Catalogue(self.store)
        self.reporter = ListReporter()
        self.show(GOOD, ONEDB)

    def bake(self, *, force: bool = False) -> Image:
        return bake_image(self.builder, self.platform, self.catalogue, self.reporter, force=force)

    def show(self, look: str, start: str, status: int = 0) -> None:
        """What images of this kitchen show from now on."""
        self.platform.trial_answers = {"fact looked": (0, look), "onedb version": (status, start)}


@pytest.fixture
def kitchen() -> Kitchen:
    return Kitchen()


def test_a_baked_image_is_in_the_catalogue_with_the_schema_it_requires(kitchen: Kitchen):
    baked = kitchen.bake()
    assert baked.schema == Schema(shared="7.0.0", local="6.99.0")
    assert baked.recipe_digest == RECIPE.digest
    assert kitchen.catalogue.list() == (baked,)
    assert list(kitchen.platform.images) == [baked.name]
    assert kitchen.platform.schemas == {baked.name: baked.schema}


def test_the_same_recipe_is_not_baked_twice(kitchen: Kitchen):
    first = kitchen.bake()
    second = kitchen.bake()
    assert second == first
    assert len(kitchen.platform.images) == 1


def test_a_revoked_image_is_baked_again(kitchen: Kitchen):
    first = kitchen.bake()
    kitchen.catalogue.revoke(first, "it has a hole", 1.0)
    assert kitchen.bake() != first


def test_force_bakes_it_again_and_keeps_the_earlier_image(kitchen: Kitchen):
    first = kitchen.bake()
    second = kitchen.bake(force=True)
    assert kitchen.catalogue.list() == (first, second)
    assert kitchen.bake() == second


def test_another_recipe_is_baked(kitchen: Kitchen):
    first = kitchen.bake()
    kitchen.builder.the_recipe = Recipe("6.10.0", "fake", "other:base", RECIPE.packages, ())
    assert kitchen.bake() != first


def test_an_image_that_the_platform_lost_is_baked_again(kitchen: Kitchen):
    first = kitchen.bake()
    kitchen.platform.images.clear()
    assert kitchen.bake() != first


def test_an_unreadable_catalogue_stops_before_anything_is_built(kitchen: Kitchen):
    kitchen.store.write("images/x.json", b"{")
    with pytest.raises(UnreadableError):
        kitchen.bake()
    assert kitchen.platform.images == {}


def test_an_image_that_fails_is_discarded_with_all_reasons(kitchen: Kitchen):
    look = GOOD.replace("unit-enabled disabled", "unit-enabled enabled")
    look = look.replace("READ-COMMITTED", "REPEATABLE-READ")
    kitchen.show(look, "opennebula.service does not start:\nno such file", status=1)
    with pytest.raises(TrialFailedError) as raised:
        kitchen.bake()
    assert raised.value.details == (
        "opennebula.service is enabled, not disabled",
        "MariaDB's transaction isolation is REPEATABLE-READ, not READ-COMMITTED",
        "oned does not start (status 1)",
        "opennebula.service does not start:",
        "no such file",
    )
    assert kitchen.catalogue.list() == ()
    assert kitchen.platform.images == {}


@pytest.mark.parametrize(
    ("look", "start", "reason"),
    [
        ("sh: systemctl: not found\n", ONEDB, "aborted"),
        (GOOD.replace("onebaton-fact looked yes\n", ""), ONEDB, "aborted"),
        (GOOD, "Required shared version: 7.0.0\n", "required schema"),
        (GOOD, "", "required schema"),
    ],
)
def test_an_image_that_reports_nothing_is_not_trusted(
    kitchen: Kitchen, look: str, start: str, reason: str
):
    kitchen.show(look, start)
    with pytest.raises(TrialFailedError) as raised:
        kitchen.bake()
    assert any(reason in line for line in raised.value.details)
    assert kitchen.platform.images == {}


def test_an_interrupted_trial_leaves_no_image(kitchen: Kitchen, monkeypatch: pytest.MonkeyPatch):
    def interrupt(_: str) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(kitchen.reporter, "progress", interrupt)
    with pytest.raises(KeyboardInterrupt):
        kitchen.bake()
    assert kitchen.platform.images == {}
    assert kitchen.catalogue.list() == ()


def _without(key: str) -> Callable[[str], str]:
    return lambda text: "".join(
        f"{line}\n" for line in text.splitlines() if f"onebaton-fact {key} " not in f"{line} "
    )


def _with(line: str) -> Callable[[str], str]:
    return lambda text: f"{text}onebaton-fact {line}\n"


def _changed(old: str, new: str) -> Callable[[str], str]:
    return lambda text: text.replace(old, new)


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        (_changed("unit-load loaded", "unit-load not-found"), "not-found, not loaded"),
        (_changed("unit-active inactive", "unit-active active"), "active, not inactive"),
        (_changed("unit-active inactive", "unit-active failed"), "failed, not inactive"),
        (_without("program-oned"), "oned is not in PATH"),
        (_without("program-onedb"), "onedb is not in PATH"),
        (_changed("active-ssh active", "active-ssh failed"), "ssh.service"),
        (_changed("active-mariadb active", "active-mariadb inactive"), "mariadb.service"),
        (_changed("supervisor active", "supervisor activating"), "onebaton-supervisor.service"),
        (_changed("enabled-ssh enabled", "enabled-ssh disabled"), "ssh.service"),
        (_changed("host-keys success", "host-keys exit-code"), "onebaton-host-keys.service"),
        (_changed("first-boot enabled", "first-boot disabled"), "onebaton-first-boot.service"),
        (_changed("password-login no", "password-login yes"), "PasswordAuthentication"),
        (_changed("prohibit-password", "yes"), "PermitRootLogin"),
        (_changed("opennebula 6.10.0-1", "opennebula 6.10.5-1"), "opennebula is 6.10.5-1"),
        (_without("package"), "opennebula is not installed"),
        (_changed("0123456789abcdef0123456789abcdef", "uninitialized"), "machine-id"),
        (_without("host-key"), "no ssh host key"),
        (_with("old-host-key /etc/ssh/ssh_host_rsa_key"), "ssh_host_rsa_key is in the image"),
        (_with("left /var/lib/one/.one/one_auth"), "/var/lib/one/.one/one_auth is in the image"),
        (_with("credentials /etc/one/my_auth"), "/etc/one/my_auth is in the image"),
        (_with("source /etc/apt/sources.list"), "/etc/apt/sources.list is in the image"),
    ],
)
def test_each_fault_is_seen_by_itself(change: Callable[[str], str], problem: str):
    assert judge(read_facts(GOOD), RECIPE.packages) == []
    (seen,) = judge(read_facts(change(GOOD)), RECIPE.packages)
    assert problem in seen


def test_the_required_schema_is_read_from_what_was_recorded():
    text = "Shared: 6.10.0\nRequired shared version: 6.10.0\nRequired local version:  6.10.0\n"
    assert required_schema(text) == Schema("6.10.0", "6.10.0")
    assert required_schema("Required local version:  6.10.0\n") is None
