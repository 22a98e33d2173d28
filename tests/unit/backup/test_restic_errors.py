"""The remedy for each of restic's failures."""

import pytest

from onebaton.core.process import REMEDY, Completed, ProgramError
from onebaton.maintenance.backup.restic_errors import NoRepositoryError, explain

OPENING = "Fatal: unable to open config file: Stat: "


@pytest.mark.parametrize(
    ("reason", "remedy"),
    [
        (f"{OPENING}The specified key does not exist.", "Mount"),
        (f"{OPENING}The AWS Access Key Id you provided does not exist", "AWS_ACCESS_KEY_ID"),
        (f"{OPENING}The provided token has expired.", "Renew"),
        (f"{OPENING}The difference between the request time and the current time", "clock"),
        (f"{OPENING}x509: certificate signed by unknown authority", "SSL_CERT_FILE"),
        (f"{OPENING}dial tcp: lookup store: no such host", REMEDY),
        (f"{OPENING}stat /srv/config: permission denied", REMEDY),
        ("subprocess ssh: ops@store: Permission denied (publickey).", "ssh-agent"),
        ("Fatal: wrong password or no key found", "created with"),
        ("repository is already locked exclusively by PID 7 on runner", "Wait"),
        ("write data/0a: no space left on device", REMEDY),
    ],
)
def test_the_reason_is_kept_and_the_remedy_fits_it(reason, remedy):
    error = explain(ProgramError(Completed(("restic",), 1, "", reason)), "listing", "/srv")
    assert reason in error.details
    assert remedy in error.resolution
    assert isinstance(error, NoRepositoryError) == (remedy == "Mount")
