"""Channels, revocations, and what a prune leaves alone."""

import json
from dataclasses import replace

import pytest
from tests.fakes.cluster_config import write_first
from tests.fakes.platform import FakePlatform
from tests.fakes.reporter import ListReporter
from tests.fakes.store import MemoryStore

from onebaton import main
from onebaton.context.context import Context
from onebaton.core.errors import RefusedError, Status, UnreadableError
from onebaton.core.model.image import Image, Schema
from onebaton.core.model.node import NodeSpec
from onebaton.core.options import Options
from onebaton.machines.image.catalogue import Catalogue, ImageRow, plan_pruning
from onebaton.upgrade.rollout.desired import Replacement
from onebaton.upgrade.rollout.progress import RolloutRecord
from onebaton.usecases import images


def image(number: int, version: str = "6.10.5") -> Image:
    schema = Schema("6.10.0", "6.10.0")
    built = f"2026-01-0{number}T00:00:00Z"
    name, digest = f"lab/i:{number}", f"sha256:{number}"
    return Image(name, digest, version, schema, "fake", "b", f"r{number}", built, "1.6")


A, B, C, D = (image(number) for number in (1, 2, 3, 4))


@pytest.fixture
def store() -> MemoryStore:
    return MemoryStore()


@pytest.fixture
def standing(store: MemoryStore) -> Catalogue:
    return Catalogue(store)


def test_a_channel_holds_the_image_promoted_last(standing: Catalogue):
    assert standing.channel("staging") is None
    standing.promote(A, "staging", 1.0)
    standing.promote(B, "staging", 2.0)
    standing.promote(A, "production", 3.0)
    assert [(c.name, c.image) for c in standing.channels()] == [
        ("production", A.name),
        ("staging", B.name),
    ]


def test_a_revoked_image_is_promoted_to_nothing(standing: Catalogue):
    standing.promote(A, "staging", 1.0)
    standing.revoke(A, "it has a hole", 2.0)
    # The same content under another name is no better.
    with pytest.raises(RefusedError) as refused:
        standing.promote(replace(A, name="other"), "production", 3.0)
    assert refused.value.details == ("it has a hole",)
    assert standing.channel("production") is None
    standing.reinstate(A)
    standing.promote(A, "production", 3.0)


@pytest.mark.parametrize("content", [b"{", b'{"format": 1}', b"[]"])
@pytest.mark.parametrize("key", ["channels/staging.json", "revoked/x.json"])
def test_an_entry_that_cannot_be_read_is_not_passed_over(store, standing, key, content):
    store.write(key, content)
    with pytest.raises(UnreadableError, match=key):
        standing.channels() if key.startswith("channels") else standing.revoked()


def test_a_later_format_is_not_guessed_at(store, standing):
    standing.revoke(A, "it has a hole", 2.0)
    (key,) = store.keys("revoked/")
    store.write(key, json.dumps(json.loads(store.read(key)) | {"format": 2}).encode())
    with pytest.raises(UnreadableError) as raised:
        standing.revoked()
    assert raised.value.details == ("format 2; this version reads 1",)


def sorted_out(*images: Image, keep: int = 0, **said):
    given = {"nodes": (), "channels": (), "revoked": (), "underway": {}} | said
    found = plan_pruning(images, keep=keep, **given)
    assert {i.name for i in images} == {
        *(i.name for i in found.going),
        *(i.name for i, _ in found.staying),
    }
    return [i.name for i in found.going], {i.name: why for i, why in found.staying}


def test_what_nothing_needs_goes():
    assert sorted_out(A, B) == ([A.name, B.name], {})


def test_the_newest_of_each_version_stay_but_revoked_ones_do_not_count():
    other = replace(D, version="7.0.2")
    going, staying = sorted_out(A, B, C, other, keep=1, revoked={C.digest})
    assert going == [A.name, C.name]
    assert staying == {
        B.name: "among the newest of 6.10.5",
        other.name: "among the newest of 7.0.2",
    }
    assert sorted_out(A, B, C, keep=2)[0] == [A.name]


def test_what_is_in_use_in_a_channel_or_underway_stays_revoked_or_not(standing: Catalogue):
    platform = FakePlatform({A.name: A.digest})
    platform.apply([NodeSpec("z-a1", "10.0.0.11", A.name, A.digest, "a")])
    platform.lose("z-a1")
    standing.promote(B, "production", 1.0)
    going, staying = sorted_out(
        A,
        B,
        C,
        D,
        nodes=platform.nodes(),
        channels=standing.channels(),
        revoked={A.digest, B.digest, C.digest},
        underway={C.digest: "the cut-over to it is not final"},
    )
    assert going == [D.name]
    assert staying == {
        A.name: "in use by z-a1",
        B.name: "in the channel production",
        C.name: "the cut-over to it is not final",
    }


@pytest.fixture
def asked() -> list[str]:
    return []


@pytest.fixture
def there(tmp_path, monkeypatch, asked):
    """A cluster on the platform in memory: four images, one node."""
    (tmp_path / "secrets").mkdir()
    (tmp_path / "packages").mkdir()
    for name in ("id_ed25519", "id_ed25519.pub", "oneadmin"):
        (tmp_path / "secrets" / name).write_text("secret\n")
    path = tmp_path / "cluster.yaml"
    write_first(path, "6.10.5", tmp_path / "packages")
    platform = FakePlatform({i.name: i.digest for i in (A, B, C, D)})
    platform.apply([NodeSpec("lab-a1", "10.77.10.11", A.name, A.digest, "a")])
    monkeypatch.setattr(Context, "platform", platform)
    with Context(
        Options(path), ListReporter(), lambda question, _: asked.append(question)
    ) as context:
        for one in (A, B, C, D):
            context.catalogue.add(one)
        yield context


def test_the_life_of_an_image(there, asked):
    images.promote_image(there, B.name, "production")
    images.revoke_image(there, A.name, "it has a hole", undo=False)
    rows = {row.name: row for row in images.list_images(there)}
    assert rows[B.name].channels == ("production",)
    assert rows[A.name].revoked == "it has a hole"
    assert rows[C.name] == ImageRow(**{f: getattr(C, f) for f in C.__slots__})
    shown = images.show_image(there, A.name)
    assert (shown.present, shown.nodes, shown.image.revoked) == (True, ("lab-a1",), "it has a hole")

    there.reporter.notes.clear()
    there.notes.rollout.save(RolloutRecord(C.name, C.digest, C.version, 1.0))
    assert images.prune_images(there, 1).endswith("there is nothing to remove")
    there.notes.rollout.forget()
    there.notes.replacement.save(Replacement("lab-a2", "10.77.10.12", "i2", C.digest))
    assert images.prune_images(there, 1).endswith("there is nothing to remove")
    there.notes.replacement.forget()
    assert images.prune_images(there, 1) == f"removed {C.name}"
    assert asked == [f"remove {C.name}"]
    staying = [note.partition(": stays")[0] for note in there.reporter.notes[:-1]]
    assert staying == [A.name, B.name, D.name]
    assert C.name not in there.platform.images
    assert [row.name for row in images.list_images(there)] == [A.name, B.name, D.name]

    assert images.revoke_image(there, A.name, None, undo=True).image.revoked is None
    # No longer used: it goes, although nobody revoked it.
    there.platform.apply([])
    assert images.prune_images(there, keep=1) == f"removed {A.name}"


def test_an_image_that_a_stranger_uses_stays_in_the_catalogue(there, monkeypatch):
    def refuse(image: Image) -> None:
        raise RefusedError(f"the image {image.name} is still in use on this machine")

    monkeypatch.setattr(there.platform, "remove_image", refuse)
    with pytest.raises(RefusedError, match="still in use"):
        images.prune_images(there, keep=0)
    assert len(images.list_images(there)) == 4


# The command line


def test_the_catalogue_by_its_commands(there, capsys):
    file = str(there.options.config)
    for argv, shown in (
        (["show", A.name], "run by: lab-a1"),
        (["promote", B.name, "production"], f"production holds {B.name}\n"),
        (["revoke", A.name, "--reason", "bad"], "bad"),
        (["revoke", A.name, "--undo"], A.name),
        (["prune", "--yes", "--keep", "3"], "there is nothing to remove"),
        (["prune", "--yes"], f"removed {C.name}\n"),
        (["--json"], f'"name": "{D.name}"'),
        (["list"], D.name),
    ):
        assert main.main(["images", *argv, "-c", file]) == Status.OK
        assert shown in capsys.readouterr().out
    assert main.main(["images", "show", "nothing", "-c", file]) == Status.USAGE
    assert main.main(["images", "revoke", "nothing", "--undo", "-c", file]) == Status.USAGE
    assert capsys.readouterr().err.count("no image 'nothing'") == 2


@pytest.mark.parametrize(
    ("argv", "message"),
    [
        (["images", "--state", "x", "show", "i"], "unexpected extra argument"),
        (["images", "revoke", "i"], "give either --reason or --undo"),
        (["images", "revoke", "i", "--undo", "--reason", "x"], "give either --reason or --undo"),
        (["images", "promote", "i", "../x"], "CHANNEL: must be up to 40 lower-case letters"),
    ],
)
def test_what_cannot_be_meant_is_told(argv, message, capsys):
    assert main.main(argv) == Status.USAGE
    assert message in capsys.readouterr().err


def test_nothing_is_pruned_unasked(there, capsys):
    assert main.main(["images", "prune", "-c", str(there.options.config)]) == Status.USAGE
    assert f"this would remove {B.name}, {C.name}, and" in capsys.readouterr().err
    assert C.name in there.platform.images
