"""The lines of oned.log that show a write which a leader has given up."""

from pathlib import Path

from onebaton.supervisor.oned_log import OnedLog

FAILED = "Fri Jan  8 10:41:07 2027 [Z0][DBM][E]: Cannot insert log record in DB\n"
QUOTED = f'Fri Jan  8 10:41:07 2027 [Z0][ReM][D]: Req:1 UID:2 one.vm.rename invoked , 3, "{FAILED}'


def test_each_new_line_of_a_leader_counts_once(tmp_path: Path):
    (path := tmp_path / "oned.log").write_text(FAILED)
    log = OnedLog(path)

    def add(text: str, mode: str = "a", *, has_led: bool = True) -> bool:
        with path.open(mode) as file:
            file.write(text)
        return log.has_failed_update(has_led=has_led)

    assert [add(""), add(QUOTED), add(FAILED), add("")] == [False, False, True, False]
    assert [add(FAILED, has_led=False), add("")] == [False, False]
    assert add(FAILED, "w"), "after a rotation"
