"""A YAML file beyond a limit is refused with its place and the remedy, before it is expanded."""

from pathlib import Path

import pytest

from onebaton.core.config.yaml_file import YamlFile
from onebaton.core.errors import ConfigError


def read(directory: Path, text: str) -> dict[str, object]:
    path = directory / "cluster.yaml"
    path.write_bytes(text.encode())
    return YamlFile(path, None, "Correct it.").read()


def aliases(levels: int, entry: str, *, times: int = 10) -> str:
    """Each line refers several times to the line before."""
    lines = (f"a{n}: &a{n} " + entry.format(f"*a{n - 1}, " * times) for n in range(1, levels))
    return "\n".join(["a0: &a0 {x: 1}", *lines])


VALUES = "the file has more than 5,000 keys and values, with aliases expanded; use fewer"
DEPTH = "is nested deeper than 32 levels; use fewer levels"
REFUSED = {
    "aliases": (aliases(10, "[{}]"), f"5: a4: {VALUES}"),
    "merges": (aliases(10, "{{<<: [{}]}}"), f"5: a4.<<: {VALUES}"),
    "a long list": (
        "a: 1\nb: [" + "1," * 100_000 + "]",
        "2: b: has more than 256 entries; use fewer",
    ),
    "many keys": ("".join(f"k{n}: 1\n" for n in range(9000)), f"2500: k2499: {VALUES}"),
    "brackets": ("a: 1\nb: " + "[" * 5000 + "]" * 5000, f"2: b: {DEPTH}"),
    "brackets as a key": ("? " + "[" * 50, f"1: {DEPTH}"),
    "dashes": ("a:\n" + "- " * 5000, f"2: a: {DEPTH}"),
    "nesting by aliases": (aliases(40, "[{}]", times=1), f"31: a30: {DEPTH}"),
    "aliases of a long text": (
        f"a: &a {'x' * 10_000}\nb: [{'*a, ' * 100}]",
        "2: b: the file has more than 256 KiB of text, with aliases expanded; use fewer aliases",
    ),
    "a long key": (
        f"a:\n  {'x' * 257}: 1",
        "2: a: has a key of more than 256 characters; shorten it",
    ),
    "a merge of itself": ("a: &a {<<: *a}", "1: a.<<: refers to itself"),
}


@pytest.mark.parametrize("name", REFUSED)
def test_a_file_beyond_a_limit_gets_one_error(tmp_path: Path, name: str):
    text, expected = REFUSED[name]
    with pytest.raises(ConfigError) as caught:
        read(tmp_path, text)
    assert [*caught.value.details] == [f"{tmp_path}/cluster.yaml:{expected}"]


def test_a_file_that_is_too_large_is_not_parsed(tmp_path: Path):
    with pytest.raises(ConfigError, match="is larger than 256 KiB") as caught:
        read(tmp_path, "#" * (256 * 1024) + "\n")
    assert "Shorten it" in str(caught.value.resolution)


def test_a_file_at_the_limits_is_read(tmp_path: Path):
    entries = ["&a [" + "1," * 256 + "]", *["*a"] * 18, "[" + "1," * 113 + "]"]
    assert sum(map(len, read(tmp_path, f"a: [{', '.join(entries)}]")["a"])) == 5000 - 23
    assert "a" in read(tmp_path, "a: " + "[" * 31 + "]" * 31)
    assert read(tmp_path, "a: 1\n".ljust(256 * 1024, "#")) == {"a": 1}


@pytest.mark.filterwarnings("error")
def test_aliases_work_and_an_anchor_may_be_used_again(tmp_path: Path):
    found = read(tmp_path, "a: &x [1]\nb: *x\nc: &x 2\nd: *x")
    assert found == {"a": (1,), "b": (1,), "c": 2, "d": 2}


def test_a_file_saved_on_windows_is_read(tmp_path: Path):
    assert read(tmp_path, "\ufeffa: 1\r\nb: |\r\n  x\r\n  y\r\n") == {"a": 1, "b": "x\ny\n"}
