"""A drafted ``cluster.yaml``, with its guesses and losses."""

from dataclasses import dataclass, field

from onebaton.core.config.distributions import Distribution, baseline
from onebaton.core.config.starter import render_short
from onebaton.upgrade.adoption import proposal


@dataclass(slots=True)
class Draft:
    """The contents of a ``cluster.yaml``.

    :ivar remarks: comments to write above settings, by their dotted keys.
    :ivar losses: what cannot be carried over.
    :ivar notes: what else the operator has to know.
    :ivar missing: commands that create the files that it names.
    :ivar key: of the repository: a path on the machine, or the key itself; empty if none was found.
    :ivar version: the drafted release; new nodes run it on ``system``.
    """

    title: str
    settings: dict[str, dict[str, object]]
    remarks: dict[str, str] = field(default_factory=dict)
    losses: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)
    key: str = ""
    version: str = ""
    system: Distribution = field(default_factory=baseline)
    proposals: list[proposal.Proposal] = field(default_factory=list)

    @property
    def text(self) -> str:
        settings = render_short(self.title, self.settings, self.remarks, self.missing)
        return settings + proposal.render(self.proposals)

    def guess(self, key: str, text: str) -> None:
        self.remarks[key] = f"GUESS: {text}"
