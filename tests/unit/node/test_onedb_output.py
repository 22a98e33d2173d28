"""What onebaton reads in the real ``onedb``'s output, and which findings it repairs."""

import pytest
from tests.cases import read_case

from onebaton.core.model.cutover import OnedbRun
from onebaton.machines.node.migration.onedb_output import (
    count_errors,
    list_findings,
    list_migrators,
    list_warnings,
)
from onebaton.machines.node.migration.repair import Row, by_subject, subject_of


def run_of(name: str, status: int) -> OnedbRun:
    return OnedbRun(status, 0.1, 0, tuple(read_case(name).splitlines()))


@pytest.mark.parametrize(("status", "count"), [(0, 1), (1, 1), (255, None)])
def test_only_a_crash_of_fsck_is_a_failure(status, count):
    run = run_of("fsck-finds-an-error/fsck-output.txt", status)
    assert count_errors(run) == count
    assert list_findings(run) == ("Image 7 is in Datastore 1 image id list, but it should not",)


def test_status_1_without_a_total_is_a_crash():
    assert count_errors(OnedbRun(1, 0.1, 0, ("cannot load such file -- sequel",))) is None


def test_the_warnings_of_migrators_are_kept_without_colours():
    run = run_of("imported-vms-ended/upgrade-output.txt", 0)
    warning, *rest = list_warnings(run)
    assert warning.startswith("Warning: Found 1 imported wild VMs.")
    assert rest[:2] == ["ID DEPLOY_ID", "0 legacy"]
    assert len(rest) == 3
    assert len(list_migrators(run)) == 6


def test_the_counters_of_an_ended_vm_are_one_row():
    findings = list_findings(run_of("imported-vms-ended/fsck-output.txt", 1))
    assert by_subject(findings) == {Row("host_pool", "oid", 0): set(findings)}
    assert len(findings) == 4


@pytest.mark.parametrize(
    ("finding", "row"),
    [
        ("user 2 quotas: Image 5 RVMS has 1 is 0", ("user_quotas", "user_oid", 2)),
        ("group 1 (clusters: ) quotas: VMS_USED has 1 is 0", ("group_quotas", "group_oid", 1)),
        ("VNet 3 has 2 used leases, but it is actually 1", ("network_pool", "oid", 3)),
        ("VM 9 is in Image 4 VM id list, but it should not", ("image_pool", "oid", 4)),
        (
            "Image 7 is in Datastore 1 image id list, but it should not",
            ("datastore_pool", "oid", 1),
        ),
        # These need more than one row, or an operator.
        ("Host 3 is in cluster 7, but it does not exist", None),
        ("[UNREPAIRED] VNet 3 AR 0 has leased 10.0.0.9 to VM 1", None),
    ],
)
def test_a_finding_names_its_row(finding, row):
    assert subject_of(finding) == row
