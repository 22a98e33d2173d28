"""Gives this process what it has when a person has logged in, and has become root with sudo.

Containers inherit the login uid. Those that stand for real machines get the capability
AUDIT_CONTROL, so that their sshd can change it. onebaton's own nodes do not have that.
"""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

LOGIN_UID = Path("/proc/self/loginuid")
#: The login uid of a service, such as a pipeline's runner.
UNSET = str(2**32 - 1)


@contextlib.contextmanager
def logged_in() -> Iterator[None]:
    """A login uid, which stays afterwards; a strict umask; and messages in German."""
    if LOGIN_UID.read_text() == UNSET:
        LOGIN_UID.write_text("1000")
    umask = os.umask(0o077)
    try:
        with mock.patch.dict(os.environ, LANG="C.UTF-8", LANGUAGE="de"):
            yield
    finally:
        os.umask(umask)
