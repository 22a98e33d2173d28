"""Which differences in the API's methods are reported."""

from collections.abc import Callable
from dataclasses import dataclass, field
from xml.etree.ElementTree import fromstring

import pytest
from tests.fakes.reporter import ListReporter

from onebaton.upgrade.trials import calls, methods
from onebaton.upgrade.trials.effects import list_harmless
from onebaton.upgrade.trials.methods import MethodTrials
from onebaton.upgrade.trials.model import VM_TEMPLATE, Change, Sample, TrialError

TEMPLATE = Sample(VM_TEMPLATE, 7, "ann", 1, ("web",), "a")
OWN, OTHER = ("template_pool", "7"), ("image_pool", "3")
RENAMED = Change("<T><NAME>web</NAME></T>", "<T><NAME>new</NAME></T>")


@dataclass
class Release:
    """``rename`` takes the caller's name, and returns the rows that it changes."""

    rename: Callable[[str], dict] = lambda _user: {OWN: RENAMED}
    methods: tuple[str, ...] = ("template.rename", "template.info")
    changes: dict = field(default_factory=dict)
    deadline_factor = 1.0
    table_names = frozenset({OWN[0], OTHER[0]})

    @property
    def journal(self):
        return self

    def list_methods(self):
        return {*self.methods}

    def call(self, method, *_arguments, user=""):
        if method == "template.rename":
            self.changes = self.rename(user)
        return 7

    def read(self, kind="", *_arguments):
        return fromstring("<R><NAME>oneadmin</NAME></R>") if kind else self.changes

    def undo(self):
        self.changes = {}

    keep = undo

    def find_first(self, *_where):
        return None

    def is_running(self):
        return True


@pytest.fixture(autouse=True)
def without_pauses(monkeypatch):
    monkeypatch.setattr(calls, "BEGIN_S", 0)
    monkeypatch.setattr(methods, "QUIET_S", 0)
    monkeypatch.setattr(methods, "PATIENT_S", 0)


def compare(new: Release, old: Release | None = None) -> MethodTrials:
    trials = MethodTrials(
        old or Release(), new, [TEMPLATE], ListReporter(), list_harmless("6.10.0")
    )
    trials.run(100)
    return trials


def refuse_users(user: str) -> dict:
    if user:
        raise TrialError("Not authorized", 512)
    return {OWN: RENAMED}


def test_a_call_that_its_owner_may_no_longer_make_is_a_failure():
    (row,) = compare(Release(refuse_users)).effects
    assert (row.id, row.is_failure) == ("workload:one.template.rename", True)
    assert row.evidence == "called by ann for the VM template web (Not authorized)"


def test_oneadmin_calls_what_the_owner_may_not():
    assert compare(Release(refuse_users), Release(refuse_users)).effects == []
    (row,) = compare(Release(lambda user: refuse_users(user) and {}), Release(refuse_users)).effects
    assert row.evidence.startswith("called by oneadmin")


def test_a_change_of_another_object_refuses_the_rollout():
    deleted = Change("<IMAGE><ID>3</ID></IMAGE>", "")
    (row,) = compare(Release(lambda _: {OWN: RENAMED, OTHER: deleted})).effects
    assert (row.what.endswith("change another object"), row.is_warning) == (True, False)
    assert "image_pool 3, IMAGE/ID: 3 → not set" in row.evidence


def test_another_result_in_the_object_itself_is_a_warning():
    (row,) = compare(Release(lambda _: {})).effects
    assert (row.is_warning, "T/NAME: new → web" in row.evidence) == (True, True)


@pytest.mark.parametrize(
    "changes",
    [
        {OWN: Change(RENAMED.before, "<T><NAME>new</NAME><MODIFIED>1</MODIFIED></T>")},
        {OWN: RENAMED, ("new_table", "7"): Change("", "<PLAN><ID>7</ID></PLAN>")},
    ],
)
def test_what_only_the_new_release_knows_breaks_no_client(changes):
    assert compare(Release(lambda _: changes)).effects == []


def test_a_timer_that_disturbs_each_release_once_is_not_reported():
    usual = {OWN: RENAMED}
    disturbed = {**usual, OTHER: Change("<I><SIZE>0</SIZE></I>", "<I><SIZE>1</SIZE></I>")}
    new, old = iter([disturbed, usual, usual]), iter([usual, disturbed, usual])
    assert compare(Release(lambda _: next(new)), Release(lambda _: next(old))).effects == []


def test_no_method_of_the_old_release_is_forgotten():
    old = Release(methods=("template.rename", "template.melt", "template.bend", "vm.attach"))
    trials = compare(Release(methods=("template.rename", "template.melt", "vm.attach")), old)
    assert (trials.count, trials.removed) == (1, ["template.bend"])
    assert trials.not_covered == ["onebaton cannot call one.template.melt"]


def test_a_call_that_never_ends_on_the_old_release_is_not_covered(monkeypatch):
    monkeypatch.setattr(calls, "SETTLE_S", 0)
    (reason,) = compare(Release()).not_covered
    assert reason.startswith("one.template.rename on the old release")


@pytest.mark.parametrize("call", calls._CALLS, ids=lambda call: call.name)
def test_each_preparation_in_the_table_exists(call):
    names = [preparation.name for preparation in call.preparations]
    assert len(names) >= len(call.after)
    assert names or "$new" not in str(call.arguments)
