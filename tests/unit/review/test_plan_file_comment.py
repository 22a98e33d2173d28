"""The comment that reviewers decide on."""

import re
from dataclasses import replace

import pytest
from tests.fakes.desired import lost
from tests.fakes.planned.plans import finding, planned, planned_cut

from onebaton.core.errors import RefusedError
from onebaton.core.model.finding import Verdict
from onebaton.core.templates import markdown
from onebaton.machines.image.catalogue import PackageRow
from onebaton.output.review.artefact import Artefact, essence
from onebaton.output.review.comment import (
    MAX_LENGTH,
    Background,
    Machines,
    fence,
    plan_comment,
    refusal_comment,
)

COMMAND = "onebaton rollout --config cluster.yaml --plan plan.json"


def text_of(artefact: Artefact, **background) -> str:
    return plan_comment(artefact, Background(("Yes.",), checks=9, **background), command=COMMAND)


def as_read(text: str) -> str:
    """Without what keeps Markdown from reading more into it."""
    return re.sub(r"\\(.)", r"\1", text)


def test_what_a_reviewer_needs():
    _, artefact = planned()
    text = as_read(text_of(artefact, machines=Machines(destroyed=("z-a1", "z-a2"))))
    assert text.startswith(
        "<!-- onebaton-plan zone=z -->\n### Upgrade zone z from 6.10.0 to 6.10.5"
    )
    assert "**destroys z-a1, z-a2**" in text.partition("what Terraform")[2]
    assert re.search(r"\| 3 \| join z-b1 as the preferred leader \|.*\| 4 \| 3 \| 3 \| 0 \|", text)
    for line in (
        "**The API pauses once, for about 1.3 s.** VMs keep running.",
        "- **Doctor:** 9 checks of the zone found no risk.",
        "- leader: z-a1",
        "- server 1: z-a2 at http://10.0.0.12:2633/RPC2",
        "- image: onebaton/z:6.10.5 (sha256:6.10.5)",
        "- create node z-b1",
        "| node.z-b1 | create |",
        COMMAND,
    ):
        assert f"\n{line}\n" in text, line
    assert text.count("<details>") == text.count("</details>") == 3


def test_a_cut_over():
    _, artefact = planned_cut(lost("document_pool", 2099), lost("vm_import", 3))
    text = as_read(text_of(artefact))
    effects = text.partition("#### Effect on users")[2].partition("####")[0]
    for part in ("document_pool are lost, as accepted: 2099 → 0", "vm_import", "about 2.6 s"):
        assert part in effects
    assert "| Database schema | 6.10.0 | **7.0.0** |" in text
    assert "rehearsed 2023-11-14 22:13 UTC" in text
    assert "ago" not in text
    assert f"- rehearsal: rehearsals/1.json ({artefact.rehearsal.digest})" in text


def test_what_a_doctor_found_is_sorted_by_how_bad_it_is():
    found = (finding(1), finding(2, Verdict.UNKNOWN), finding(3, Verdict.OK), finding(0))
    _, artefact = planned(findings=found)
    text = as_read(text_of(artefact))
    assert "9 checks of the zone found 3 risks" in text
    order = [text.index(f"`this` about {n}") for n in (2, 0, 1)]
    assert order == sorted(order)
    assert "`this` about 3" not in text
    # What was measured differs from one look to the next: it is in the artefact alone.
    assert "evidence" not in text


def test_times_and_measurements_are_no_part_of_it():
    _, one = planned(findings=(finding(1),))
    _, other = planned(findings=(finding(1),), created_at=2000.0, expires_at=2060.0)
    assert one != other
    assert text_of(one) == text_of(other)
    assert essence(one) == essence(other)
    _, another = planned(settings={"zone.name": "3"})
    assert essence(another) != essence(one)
    assert text_of(another) != text_of(one)


@pytest.mark.parametrize("count", [0, 300, 5000])
def test_it_is_never_too_long(count):
    _, artefact = planned(9, findings=tuple(map(finding, range(count))))
    text = text_of(artefact)
    assert len(text) <= MAX_LENGTH
    shown = text.count("(doctor: warning)")
    left = re.findall(r"… (\d+) more in plan.json", text)
    assert shown + sum(map(int, left)) >= count
    assert (shown == count) == (not left)
    assert text.rstrip().endswith("</details>")
    # All 23 steps of nine servers are there with few findings.
    if not left:
        assert len(re.findall(r"\n\| \d+ \|", text)) == len(artefact.steps) == 23


def test_long_lists_are_folded_and_stay_text():
    changes = tuple(f"+ /etc/one/oned.conf: ``` <b> {n}" for n in range(12))
    packages = [PackageRow(f"lib{n}", "1~a", "") for n in range(700)]
    text = text_of(replace(planned()[1], changes=changes), packages=packages)
    unfolded = re.sub(r"(?s)<details>.*?</details>", "", text)
    assert "````diff\n" + "\n".join(changes[:10]) + "\n````\n" in unfolded
    assert (changes[-1] in text, changes[-1] in unfolded) == (True, False)
    assert "700 packages change" in unfolded
    assert "| lib0 | 1\\~a | removed |" in text
    assert len(unfolded.splitlines()) < 70


def test_names_show_as_they_are_and_call_nobody():
    nasty = "<b>*x*</b> | `y` @admins [l](http://e) --> # $z$ \\ _u_\n# head"
    line = markdown(nasty)
    assert "\n" not in line
    assert "@admins" not in line
    assert not re.search(r"(?<!\\)[*`|\[\]_$<>&]", line)
    assert as_read(line).replace("\u200b", "") == " ".join(nasty.split())
    assert markdown("# head").startswith("\\#")
    assert markdown("- item").startswith("\\-")
    assert markdown("1. one").startswith("1\\.")
    assert markdown("6.10.5") == "6.10.5"


def test_commands_cannot_end_their_block():
    assert fence("onebaton rollout") == "```"
    assert fence("a ``` b `````") == "``````"


def test_that_there_is_no_plan():
    error = RefusedError(
        "the zone 'z' is not changed", details=["a|b"] * 500, resolution="Mend it."
    )
    text = refusal_comment("z", error)
    assert text.startswith("<!-- onebaton-plan zone=z -->\n### There is no plan for zone z\n")
    assert "- a\\|b\n" in text
    assert "… 100 more in the output of `onebaton plan`" in text
    assert "Mend it." in text
