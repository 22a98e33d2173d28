"""Crashes the leader during operations, and checks what ``recover`` makes of them."""

import json

from tests.real.administrator import Administrator
from tests.real.failover import crash_leader
from tests.real.in_use.interruptions import Interruptions
from tests.real.in_use.operations import COMPLETED, FAILED
from tests.real.in_use.site import Site
from tests.real.in_use.using import require_consistent

#: They fail with an error if their command had no effect; an image does in any case.
FAILING = ("attach", "snapshot")
#: The monitoring may end these first, once their domain is gone.
MONITORED = ("terminate", "power-off")


def crash_during_operations(site: Site) -> Interruptions:
    interruptions = Interruptions(site)
    with interruptions.held():
        crash_leader(site.estate)
    return interruptions


def recover_with_gates(site: Site, administrator: Administrator, *, takes_effect: bool):
    """The gates open only when the recovery waits at them."""
    interruptions = crash_during_operations(site)
    with administrator.running("recover", "--json", "--verbose") as command:
        command.wait_for_line("driver still works on", timeout_s=600)
        interruptions.release(takes_effect=takes_effect)
        outcome = command.finish(timeout_s=600)
    assert outcome.status == 0, outcome.err
    interruptions.notes = json.loads(outcome.out)["notes"]
    require_consistent(site, interruptions.list_unanswered)
    return interruptions


def require_answered(site: Site, interruptions: Interruptions, kind: str, *, takes_effect: bool):
    if kind == "scale":
        role = site.read_service(site.service)["roles"][0]
        assert (role["cardinality"], len(role["nodes"])) == (interruptions.cardinality,) * 2
        subject = f"service {site.service} "
    else:
        request = interruptions.requests[kind]
        fails = request.pool == "image" or (kind in FAILING and not takes_effect)
        assert request.outcome == (FAILED if fails else COMPLETED)
        subject = f"{request.subject} "
    is_reported = any(note.startswith(f"interrupted: {subject}") for note in interruptions.notes)
    assert is_reported or (takes_effect and kind in MONITORED)
