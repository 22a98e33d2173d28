"""Which entries of a datastore a leader change leaves to a running driver."""

import pytest

from onebaton.zone.localfiles.model import Directory
from onebaton.zone.localfiles.parsing import parse_usage

IMAGES = "image\t1\tbase\t1\t/ds/base\nimage\t2\tdata\t1\t/ds/data\nchanging\t8\t/ds/data\t7\n"
CHANGED = ("7", "8", "base", "data", "data.snap", "tmp.x")
SUPERSEDED = {(name, "1"): 0 for name in CHANGED}


@pytest.mark.parametrize(
    ("rows", "deferred"),
    [
        pytest.param("", [], id="idle"),
        pytest.param("active\t7\t4", [], id="live migration"),
        pytest.param("active\t7\t30", ["7", "data", "data.snap", "tmp.x"], id="undeployment"),
        pytest.param("active\t7\t42", [], id="failed undeployment"),
        pytest.param("changing\t4\t\t", ["tmp.x"], id="download"),
        pytest.param("changing\t7\t/ds/base\t", ["base", "tmp.x"], id="deletion"),
    ],
)
def test_only_what_a_driver_may_change_is_deferred(rows, deferred):
    work, directory = parse_usage(IMAGES + rows, "").work, Directory(superseded=SUPERSEDED)
    assert [name for name in (*CHANGED, "notes") if work.defers(name, directory)] == deferred
