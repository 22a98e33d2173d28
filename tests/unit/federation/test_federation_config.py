"""The setting ``zone.federation``."""

import pytest
from tests.fakes.simulated.context import make_folder
from tests.unit.clone.test_clone import CLONE

from onebaton.core.config.load import load
from onebaton.core.errors import ConfigError
from onebaton.core.model.secret import Secret
from onebaton.machines.node import oned_conf
from onebaton.maintenance.clone.clone import derive_config

MASTER = "http://10.1.0.100:2633/RPC2"
SLAVE = f"role: slave, master: '{MASTER}'"


def configured(directory, zone_id: int, federation: str):
    file, lines = make_folder(directory), f"  id: {zone_id}\n  federation: {{{federation}}}\n"
    file.write_text(file.read_text().replace("zone:\n", f"zone:\n{lines}"))
    return load(file)


def test_new_servers_of_a_slave_know_their_master(tmp_path):
    config = configured(tmp_path, 100, SLAVE)
    text = oned_conf.render_managed(
        config, password=Secret("x"), server_id=3, election_timeout_ms=1
    )
    settings = oned_conf.settings(text, file="oned.conf")
    found = [settings[f"FEDERATION/{name}"] for name in ("MODE", "ZONE_ID", "MASTER_ONED")]
    assert found == ["SLAVE", "100", MASTER]


def test_the_clone_of_a_slave_does_not_know_the_master(tmp_path):
    zone = derive_config(configured(tmp_path, 100, SLAVE), CLONE, tmp_path)["zone"]
    assert (zone["id"], zone["federation"]) == (100, {"role": "master"})


@pytest.mark.parametrize(
    ("zone_id", "federation", "place"),
    [
        (0, SLAVE, "zone.id"),
        (100, "role: master", "zone.id"),
        (100, "role: slave", "zone.federation"),
        (100, "role: cache", "zone.federation.role"),
        (100, SLAVE.replace("http", "https"), "zone.federation.master"),
        (100, SLAVE.replace("RPC2", '"]'), "zone.federation.master"),
    ],
)
def test_a_wrong_setting_is_named(tmp_path, zone_id, federation, place):
    with pytest.raises(ConfigError) as error:
        configured(tmp_path, zone_id, federation)
    assert f"{place}:" in " ".join((error.value.message, *error.value.details))
