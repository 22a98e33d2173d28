"""Labs that run side by side share images: the end of one must not take them from another."""

import itertools

import pytest
from tests.e2e import conftest as labs

PLACES = ("baked/images", "first/state/images", "second/withdrawn")


@pytest.mark.parametrize("order", [*itertools.permutations(PLACES)])
def test_only_the_last_catalogue_removes_an_image(tmp_path, monkeypatch, order):
    commands = []
    monkeypatch.setattr(labs, "run", commands.append)
    entries = [tmp_path / place / "one.json" for place in order]
    for entry in entries:
        entry.parent.mkdir(parents=True)
        entry.write_text('{"name": "localhost/one"}')

    for entry in entries:
        assert commands == []
        labs.forget_image(entry, tmp_path)

    assert commands == [["podman", "image", "rm", "localhost/one"]]
    assert not list(tmp_path.rglob("*.json"))
