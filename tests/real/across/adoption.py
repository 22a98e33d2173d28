"""Adopts the cloud for tests that need no new nodes."""

from tests.real.administrator import Administrator


def adopt_once(administrator: Administrator) -> None:
    """A kept lab keeps its configuration. onebaton's probe is off, to spare the processors."""
    if "inventory:" not in administrator.config.read_text():
        administrator.adopt()
        administrator.accept_proposals()
    with administrator.edit() as settings:
        settings.pop("verify", None)
        settings.setdefault("rollout", {})["probe"] = {"enabled": False}
