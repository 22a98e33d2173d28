"""Guards onebaton and the stand-in where a test starts them. Found through PYTHONPATH.

Other programs, such as pip, may use their mirrors. The guard is loaded with the first socket, so it
does not distort the start-up time.
"""

import os
import sys


def load_guard():
    """Import it under another name than ``tests``, which would start a session of its own."""
    package = sys.modules.setdefault("network_guard", type(sys)("network_guard"))
    package.__path__ = [__file__.rsplit("/", 2)[0]]
    from network_guard.guard import Guard

    return Guard.inherit()


def _audit(event, arguments):
    if not event.startswith("socket.") or "tests" in sys.modules:
        return
    if "onebaton" in sys.modules or "onecore" in sys.modules:
        load_guard().audit(event, arguments)


if "TEST_NETWORK_LOG" in os.environ:
    sys.addaudithook(_audit)
