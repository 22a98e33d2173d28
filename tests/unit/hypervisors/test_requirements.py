import pytest

from onebaton.maintenance.hypervisors.requirements import is_satisfied

HOST = {"ID": "3", "CLUSTER_ID": "0", "RACK": "a 1", "SPEED": "2.5"}


@pytest.mark.parametrize(
    ("expression", "result"),
    [
        ("(CLUSTER_ID = 0) & !(PUBLIC_CLOUD = YES) & !(PIN_POLICY = PINNED)", True),
        ('ID="2" | ID="3"', True),
        ("ID != 3", False),
        ('RACK = "a *"', True),
        ('RACK != "a*"', False),
        ("SPEED > 2 & SPEED < 2.6", True),
        ('GPU != "none"', False),
        ("GPUS < 1", False),
        ("ID = 3 | ID = 2 & ID = 1", False),
    ],
)
def test_expressions_are_evaluated_as_by_the_scheduler(expression, result):
    assert is_satisfied(expression, HOST) is result


@pytest.mark.parametrize(
    "expression", ["ID =", "(ID = 3", "ID = 3)", "RACK > a", "FREE_CPU > 1", "(" * 5000]
)
def test_what_cannot_be_evaluated_is_no_match(expression):
    with pytest.raises(ValueError, match=r"."):
        is_satisfied(expression, HOST)
