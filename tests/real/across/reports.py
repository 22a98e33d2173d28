"""What onebaton says about the operations of a former leader."""

import json
import re

from tests.e2e.running import Outcome
from tests.real.administrator import Administrator
from tests.real.in_use.operations import Request

#: Parts of its log: at the command's end, and before each delivery.
WAITING_AFTER = r"waiting up to \d+ s for the former leader's drivers"
DELIVERING = "delivering the result of"
#: Notes, without their subjects.
SUCCEEDED, DRIVER_FAILED = "handed over: its driver succeeded", "handed over: its driver failed"
MOVED_ON = "not delivered: its state has changed since"


def list_notes(outcome: Outcome, request: Request) -> list[str]:
    """Those about this object in the JSON of a successful command, without their subjects."""
    assert outcome.status == 0, outcome.err
    pattern = re.compile(rf"([a-z ]+: ){request.subject} \(.*?\) \w+: (.*)")
    matches = map(pattern.match, json.loads(outcome.out)["notes"])
    return [match[1] + match[2] for match in matches if match]


def list_pending(administrator: Administrator) -> list[str]:
    """The objects whose operations ``status`` lists, such as "VM 12"."""
    operations = json.loads(administrator.run("status", "--json").out)["operations"]
    return [operation["subject"].partition(" (")[0] for operation in operations]
