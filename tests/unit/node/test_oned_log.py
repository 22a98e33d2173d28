"""Logs of several machines: times of each in its own zone, in one order, without secrets."""

import pytest

from onebaton.machines.node.service.oned_log import hide_secrets, parse

BERLIN = ["+0100", "Sun Nov 22 17:00:05 2026 [Z0][RCM][I]: one", "  more of it"]
LONDON = ["+0000", "Sun Nov  1 16:00:00 2026 [Z0][ReM][D]: two"]


def test_times_are_those_of_the_machine():
    one, more = parse("a1", BERLIN)
    assert one == (1_795_363_205.0, "a1", "[Z0][RCM][I]: one")
    assert more == (one.at, "a1", "  more of it")
    (two,) = parse("a2", LONDON)
    assert one.at - two.at == 21 * 86400 + 5


@pytest.mark.parametrize(
    ("line", "shown"),
    [
        ("DB=BACKEND=mysql,PASSWD=a,b]c,PORT=0", "DB=BACKEND=mysql,PASSWD=***,PORT=0"),
        ('PASSWORD = "x y"', "PASSWORD = ***"),
        ("SQL command was: INSERT INTO user_pool", "SQL command was: ***"),
        ("[Z0][RCM][I]: oned is now the leader", "[Z0][RCM][I]: oned is now the leader"),
    ],
)
def test_secrets_are_hidden(line, shown):
    assert hide_secrets(line) == shown
