"""A configuration with what has no default, for adapters that take a whole one."""

from collections.abc import Mapping
from pathlib import Path

from onebaton.core.config.schema import ClusterConfig
from onebaton.core.config.starter import Choices, render_config


def write_first(path: Path, version: str, repository: Path) -> None:
    """The file of ``onebaton init --full``, with addresses that an operator has put there."""
    choices = Choices("podman", "lab", version, str(repository), full=True)
    path.write_text(render_config(choices).replace("192.0.2.", "10.77.10."))


def cluster_config(
    *, vip: str = "10.0.0.100/24", also: Mapping[str, object] = {}, **sections: object
) -> ClusterConfig:
    """A zone named ``lab``; sections are given as in ``cluster.yaml``.

    :param also: further settings of the section ``zone``.
    """
    subnet = vip.rpartition(".")[0]
    generation = [f"{subnet}.{number}" for number in (11, 12, 13)]
    return ClusterConfig.model_validate(
        {
            "zone": {
                "name": "lab",
                "vip": {"address": vip},
                "credentials": {"password": {"env": "ONE_PASSWORD"}},
                **also,
            },
            "image": {"version": "6.10.0", "repository": {"url": "/srv/packages"}},
            "network": {"subnet": f"{subnet}.0/24", "generations": {"a": generation, "b": []}},
            "platform": {"kind": "podman"},
            "ssh": {"key": "/root/.ssh/id_ed25519"},
            **sections,
        }
    )
