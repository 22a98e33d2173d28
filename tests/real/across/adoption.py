"""Prepares the cloud for ``switchover``, which refuses adopted servers."""

from tests.e2e.conftest import wait_whole
from tests.real.administrator import Administrator
from tests.real.cloud import TIMEOUT_S
from tests.real.estate import HAND_BUILT
from tests.real.on_files.using import adopt_as_hosts
from tests.real.packages import LATEST


def move_to_nodes(administrator: Administrator) -> None:
    """A kept lab skips what it has done. onebaton's probe is off, to spare the processors."""
    estate = administrator.estate
    if "inventory:" not in administrator.config.read_text():
        adopt_as_hosts(administrator, LATEST)
    with administrator.edit() as settings:
        settings.setdefault("rollout", {})["probe"] = {"enabled": False}
    if estate.leader() in estate.addresses(HAND_BUILT):
        administrator.onebaton("rollout")
    generation = "b" if estate.leader() in estate.addresses("b") else "a"
    wait_whole(estate, generation, timeout_s=TIMEOUT_S)
