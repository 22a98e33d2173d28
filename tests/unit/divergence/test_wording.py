"""How a difference is shown."""

from onebaton.zone.divergence.model import Cause, Difference, Row
from onebaton.zone.divergence.wording import describe_all


def describe(*bodies: str | None) -> str:
    versions = {"abc"[n]: body and {"body": body.encode()} for n, body in enumerate(bodies)}
    row = Row("user_pool", (("oid", b"7"),))
    (text,) = describe_all([Difference(row, Cause.UNCLEAR, versions, None, frozenset())])
    return text


def test_it_names_the_object_the_attribute_and_who_has_which_value():
    bodies = (f"<USER><NAME>ann</NAME><T><MAIL>{mail}</MAIL></T></USER>" for mail in "xy")
    assert describe(*bodies, None).splitlines() == [
        "user_pool:7 ('ann'): the log does not show which version is right",
        "  it is missing in: c",
        "  T/MAIL: a: 'x'; b: 'y'",
    ]


def test_no_secret_and_no_long_text_is_shown():
    body = "<USER><PASSWORD>{0}</PASSWORD><LOGIN_TOKEN><X>{0}</X></LOGIN_TOKEN><S>{1}</S></USER>"
    text = describe(*(body.format(word, word * 20) for word in ("hunter2", "hunter3")))
    assert "hunter" not in text
    assert "PASSWORD: a: 7 characters; b: 7 characters" in text
