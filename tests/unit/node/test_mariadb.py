"""Parameters of statements, and failures that quote nothing of what a statement holds."""

import pytest

from onebaton.core.process import Completed, ProgramError
from onebaton.machines.node.database.mariadb import literal, redact, sql

FAILED = """\
some warning
--------------
INSERT INTO `user_pool` VALUES (0,'oneadmin','<USER><PASSWORD>secret</PASSWORD></USER>'),
(1,'serveradmin','more')
--------------

ERROR {number} (HY000) at line 189: {words} 'secret'
"""


def test_the_statement_that_failed_is_not_shown():
    shown = redact(FAILED.format(number=1146, words="no such table"))
    assert shown == ["some warning", "ERROR 1146 (HY000) at line 189"]


def test_a_full_disk_is_named():
    by_number = redact(FAILED.format(number=1114, words="The table is full"))
    by_words = redact(FAILED.format(number=1005, words='(errno: 28 "No space left on device")'))
    by_innodb = redact(FAILED.format(number=1005, words='(errno: 135 "No more room in record")'))
    assert by_number == ["some warning", "ERROR 1114 (HY000) at line 189", "its disk is full"]
    assert by_words == ["some warning", "ERROR 1005 (HY000) at line 189", "its disk is full"]
    assert by_innodb == by_words


def test_a_statement_without_an_error_behind_it_is_not_shown_either():
    cut_short = FAILED.partition("ERROR")[0]
    assert redact(cut_short) == ["some warning"]
    assert redact("zstd: unexpected end of file\n") == ["zstd: unexpected end of file"]


def test_no_failed_program_shows_a_statement():
    said = FAILED.format(number=1114, words="The table is full").replace(" 'secret'", "")
    for stderr in (said, FAILED.partition("ERROR")[0], said.partition("(1,")[0]):
        details = ProgramError(Completed(("bash",), 1, "", stderr)).details
        assert "some warning" in details
        assert not [line for line in details if "INSERT" in line or "PASSWORD" in line]


@pytest.mark.parametrize(
    ("value", "text"),
    [(None, "NULL"), (-1, "-1"), (b"\0'", "0x0027"), (b"", "''"), ("it's", r"'it\'s'")],
)
def test_a_value_is_written_by_its_type(value, text):
    assert literal(value) == text


def test_a_parameter_cannot_end_its_quotes_or_stand_for_another():
    assert r"table_schema = '\' :database' AND" in sql(
        "machines/node/database/tables.sql", database="' :database"
    )
    statements = sql("machines/node/migration/create_change_log.sql", change_log="a`; b")
    assert statements.startswith("DROP DATABASE IF EXISTS `a``; b`;")


def test_a_forgotten_parameter_is_refused_here_and_not_by_the_server():
    with pytest.raises(TypeError, match="takes"):
        sql("machines/node/database/tables.sql")
