"""What a rehearsal's node can be expected to have."""

import pytest

from onebaton.checks.cloud.checks import Result
from onebaton.checks.cloud.references import is_comparable


@pytest.mark.parametrize(
    ("item", "part", "detail", "is_expected"),
    [
        ("reference:/etc/motd.guest", "", "needed by template 3", True),
        ("hook:billing", "jq", "there is no jq", True),
        ("reference:/mnt/nas/key", "", "needed by template 3", False),
        ("hook:billing", "", "oneadmin cannot run /mnt/nas/bill.sh", False),
        ("hook:billing", "service:10.0.0.9:443", "", False),
        ("reference:port:8080", "", "", False),
        ("reference:/run/php.sock", "", "", False),
        ("unit:nginx.service", "", "", False),
        ("datastore:1", "/", "", False),
    ],
)
def test_only_what_needs_no_storage_network_or_service(item, part, detail, is_expected):
    assert is_comparable((item, part), Result("absent", detail), ["/mnt/nas"]) is is_expected
