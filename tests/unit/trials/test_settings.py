"""The configuration of a sandbox."""

from onebaton.machines.node import oned_conf
from onebaton.machines.node.files import File
from onebaton.upgrade.trials.sandbox.settings import (
    NEW,
    ONED_CONF,
    Login,
    digest_settings,
    make_files,
)

CONF = """DB = [ BACKEND = "mysql", PASSWD = "of-production", COMPARE_BINARY = "yes" ]
FEDERATION = [ MODE = "SLAVE", ZONE_ID = 100, SERVER_ID = 2, MASTER_ONED = "http://master/RPC2" ]
RAFT_LEADER_HOOK = [ COMMAND = "raft/vip.sh", ARGUMENTS = "leader eth0 10.0.0.100/24" ]
DEFAULT_UMASK = 117
VM_MAD = [ NAME = "acme", EXECUTABLE = "/opt/acme/driver", TYPE = "kvm", DEFAULT = "acme.conf" ]
FUTURE_MAD = [ EXECUTABLE = "one_future", ARGUMENTS = "--connect production" ]
"""


def files_of(text: str) -> dict[str, File]:
    return {ONED_CONF: File(text.encode())}


def test_it_keeps_the_clouds_settings_and_nothing_that_leads_to_production():
    login = Login("copy", "oneadmin", "made-up", zone_id=100, is_federated=True)
    files = make_files(files_of(CONF), NEW, login)
    text = files[ONED_CONF].text
    settings = oned_conf.settings(text, file="oned.conf")
    kept = ("DEFAULT_UMASK", "VM_MAD/TYPE", "VM_MAD/DEFAULT", "DB/COMPARE_BINARY")
    assert [settings[name] for name in kept] == ["117", "kvm", "acme.conf", "yes"]
    federation = [settings[f"FEDERATION/{name}"] for name in ("MODE", "ZONE_ID", "SERVER_ID")]
    assert federation == ["MASTER", "100", "-1"]
    assert not [word for word in ("production", "master/", "vip.sh", "/opt") if word in text]
    for driver in ("VM_MAD", "FUTURE_MAD"):
        assert files[settings[f"{driver}/EXECUTABLE"].removeprefix("/")].mode == 0o755


def test_the_digest_is_that_of_all_servers_until_a_setting_changes():
    other_server = CONF.replace("SERVER_ID = 2", "SERVER_ID = 0") + '\nHOSTNAME = "fe1"\n'
    changed = CONF.replace("117", "177")
    first, second, third = (digest_settings(files_of(t)) for t in (CONF, other_server, changed))
    assert first == second != third
