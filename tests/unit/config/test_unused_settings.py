"""A setting that a platform would ignore is refused."""

from pathlib import Path

import pytest

from onebaton.core.config.load import load
from onebaton.core.errors import ConfigError

RELEASE = Path(__file__).parents[2] / "simulation/releases/040cb993"


@pytest.mark.parametrize("platform", ["aws", "podman"])
def test_name_servers_that_no_node_would_get(tmp_path, platform):
    text, path = (RELEASE / f"{platform}-full.yaml").read_text(), tmp_path / "cluster.yaml"
    path.write_text(text.replace("\n  nameservers: []", "\n  nameservers: [10.0.0.2]"))
    with pytest.raises(ConfigError) as refusal:
        load(path, files=False, examples=True)
    (detail,) = refusal.value.details
    assert "inventory.declared.nameservers" in detail
