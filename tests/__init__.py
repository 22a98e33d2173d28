"""Every suite, benchmark and demo imports this package first, so none runs without the guard."""

from tests.network.session import Session

NETWORK = Session.start()
