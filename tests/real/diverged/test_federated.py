"""A repair of a user's row on a federation's master reaches its slave."""

import shlex
from collections.abc import Iterator
from functools import partial

import pytest
from tests.e2e.running import wait_until
from tests.real.conftest import FIGURES
from tests.real.federated import EAST, WEST, MasterEstate, SlaveEstate, build_master, build_slave
from tests.real.federation import Federation, Site, built_site
from tests.real.lab import LOGS
from tests.real.packages import Packages

pytestmark = pytest.mark.timeout(1800)

EDIT = "UPDATE user_pool SET body = REPLACE(body, 'before', 'chosen') WHERE name = 'alice'"
READ = "SELECT EXTRACTVALUE(body, '/USER/TEMPLATE/NOTE') FROM user_pool WHERE name = 'alice'"


@pytest.fixture(scope="module")
def federation(packages: Packages, pytestconfig: pytest.Config) -> Iterator[Federation]:
    figures = pytestconfig.stash.setdefault(FIGURES, [])
    site = partial(built_site, packages, LOGS / "test_federated", figures)
    with (
        site(build=build_master, kind=MasterEstate, place=EAST) as master,
        site(build=partial(build_slave, master.estate), kind=SlaveEstate, place=WEST) as slave,
    ):
        yield Federation(master, slave)


def query(site: Site, address: str, statement: str) -> str:
    return site.estate.sh(address, f"mariadb -N opennebula -e {shlex.quote(statement)}").strip()


def test_the_slave_gets_the_chosen_version(federation: Federation):
    master, sites = federation.master, (federation.master, federation.slave)

    def read_all() -> list[str]:
        return [query(site, one, READ) for site in sites for one in site.estate.running()]

    master.adopt()
    user = master.call("user.allocate", "alice", "only-for-tests", "core", [])
    master.call("user.update", user, "NOTE = before", 1)
    wait_until("the user on all servers", lambda: read_all() == ["before"] * 6, interval_s=1)
    follower = next(one for one in master.estate.running() if one != master.estate.leader())
    query(master, follower, EDIT)
    names = {row["endpoint"]: row["name"] for row in master.estate.status()["members"]}
    choice = f"user_pool:{user}@{names[master.estate.endpoint(follower)]}"
    master.onebaton("recover", "--use-row", choice)
    wait_until("the chosen version", lambda: read_all() == ["chosen"] * 6, timeout_s=10)
    master.onebaton("verify")
