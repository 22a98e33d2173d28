"""What the shell offers at a press of the tab key, from the files that other commands left."""

from dataclasses import replace

import pytest
from tests.fakes.desired import desired, image
from tests.fakes.simulated.commands import Commands, commands
from tests.fakes.simulated.tool import running_zone

from onebaton.core.model.image import short_name
from onebaton.core.state.store import DirectoryStore
from onebaton.core.views import ReportView
from onebaton.machines.image.catalogue import Catalogue
from onebaton.main import main
from onebaton.output.report.kept import keep

RUN = "20261122T160000-rollout"
BAKED = "localhost/onebaton:6.10.5-20261122150000-0123456789ab-9f3a"


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys) -> Commands:
    """A folder in which commands were run, on a zone that does not answer any more."""
    made = commands(tmp_path, running_zone(desired(3)), monkeypatch, capsys)
    monkeypatch.chdir(tmp_path)
    assert made.run("status") == 0
    store = DirectoryStore(tmp_path / ".onebaton")
    Catalogue(store).add(replace(image("6.10.5"), name=BAKED))
    keep(store, ReportView("rolled", (), run=RUN))
    (tmp_path / ".onebaton" / "clones" / "try").mkdir(parents=True)
    made.cluster.raft.oneds.clear()
    return made


@pytest.mark.parametrize(
    ("typed", "offered"),
    [
        (["sta"], {"status"}),
        (["status", "--c"], {"--config", "--clone"}),
        (["images", ""], {"list", "show", "add", "lock", "promote", "revoke", "prune"}),
        (["images", "--js"], {"--json"}),
        (["images", "promote", ""], {short_name(BAKED)}),
        (["park", ""], {"z-a1", "z-a2", "z-a3"}),
        (["park", "--config", "cluster.yaml", "z-a3"], {"z-a3"}),
        (["park", "z-a1", ""], set()),
        (["report", ""], {"list", "show", RUN, "last"}),
        (["report", "show", ""], {RUN, "last"}),
        (["clone", ""], {"create", "refresh", "list", "check", "destroy"}),
        (["continue", "--as", ""], set()),
        (["clone", "destroy", ""], {"try"}),
        (["status", "--clone", ""], {"try"}),
        (["plan", "--cut", "=", "o"], {"offline"}),
        (["config", "check", "--config", ""], set()),
        (["help", "rep"], {"report", "replace"}),
        (["nothing", ""], set()),
    ],
)
def test_what_is_offered(zone, capsys, typed, offered):
    assert main(["__complete", "bash", *typed]) == 0
    assert set(capsys.readouterr().out.split()) == offered


def test_the_state_is_where_the_configuration_has_it(zone, capsys, monkeypatch):
    (zone.folder / ".onebaton").rename(zone.folder / "kept")
    zone.config.write_text(zone.config.read_text() + 'state: "${PLACE}"  # of this zone\n')
    monkeypatch.setenv("PLACE", "kept")
    monkeypatch.chdir("/")
    assert main(["__complete", "bash", "park", "--config", str(zone.config), ""]) == 0
    assert capsys.readouterr().out.split() == ["z-a1", "z-a2", "z-a3"]


def test_other_shells_are_told_what_it_means(capsys):
    assert main(["__complete", "fish", "plan", "--cut=st"]) == 0
    assert capsys.readouterr().out == "--cut=stand-by\t"
    assert main(["__complete", "zsh", "sta"]) == 0
    assert capsys.readouterr().out == "status:show the zone, its servers and their nodes"
