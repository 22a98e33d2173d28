"""A bad change of the repository does not reach the leader."""

import pytest
from tests.real.administrator import FAILED, REFUSED, Administrator
from tests.real.day_two.repository import ONED, Repository

pytestmark = [pytest.mark.timeout(2400), pytest.mark.usefixtures("on_nodes")]


@pytest.mark.parametrize(
    ("name", "text", "status", "message"),
    [
        (ONED, 'TM_MAD = [ EXECUTABLE = "missing" ]\n', FAILED, "oned"),
        ("etc/one/oneflow-server.conf", ":core_auth: x509\n", REFUSED, "opennebula-flow"),
    ],
    ids=["oned", "oneflow"],
)
def test_a_service_that_does_not_start_does_not_join(
    repository: Repository, name, text, status, message
):
    with repository.trying(name, text), repository.in_use("a bad change", failovers=0):
        assert (
            message
            in repository.administrator.onebaton("rollout", status=status).err.split("error: ")[1]
        )


def test_a_syntax_error_has_its_line(repository: Repository, administrator: Administrator):
    line = repository.locate(ONED).read_text().count("\n") + 1
    with repository.trying(ONED, 'LOG = [ SYSTEM = "file" DEBUG_LEVEL = 3 ]\n'):
        assert f"oned.conf:{line}:" in "".join(administrator.run("rollout").err.split())


def test_the_revert_destroys_the_unused_nodes(repository: Repository):
    repository.roll_out("the revert of a bad change", failovers=0)
