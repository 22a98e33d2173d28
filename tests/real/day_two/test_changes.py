"""Changes of the repository reach a zone of three, and bad ones do not reach its leader.

Each test starts from the result of the previous one.
"""

import pytest
from tests.real.across.adoption import move_to_nodes
from tests.real.administrator import CHANGES, FAILED, REFUSED, Administrator
from tests.real.day_two.repository import HOOK, ONED, Repository, read_procedure
from tests.real.estate import HAND_BUILT
from tests.real.hand_built import SHARED
from tests.real.on_files.checker import require_intact
from tests.real.on_files.site import FileSite
from tests.real.on_files.using import adopt_as_hosts
from tests.real.packages import LATEST

pytestmark = pytest.mark.timeout(2400)

VOLUME = f"{SHARED}/second:/mnt/second"


def test_settings_of_6_10_are_in_effect_after_the_cut(
    repository: Repository, administrator: Administrator
):
    adopt_as_hosts(administrator, LATEST)
    assert 'MAC_PREFIX = "02:4e"' in repository.locate(ONED).read_text()
    assert repository.locate("var/lib/one/remotes/hooks/billing.sh").stat().st_mode & 0o100
    repository.append(ONED, "DEFAULT_UMASK = 137\n")
    move_to_nodes(administrator)
    assert [*map(repository.read_setting, ("MAC_PREFIX", "DEFAULT_UMASK"))] == ["02:4e", "137"]
    administrator.onebaton("drift")


def test_fetch_moves_settings_to_their_new_files(
    repository: Repository, administrator: Administrator
):
    administrator.onebaton("inventory", "--fetch")
    assert not repository.locate("etc/one/sched.conf").exists()
    assert 'POLICY = "0"' in repository.locate("etc/one/schedulers/rank.conf").read_text()


def test_a_setting_a_hook_and_a_volume(
    repository: Repository, administrator: Administrator, site: FileSite
):
    estate = site.estate
    for heading in ("Changing a setting of OpenNebula", "Adding a hook"):
        repository.sh(read_procedure(heading))
    for service in ("flow", "gate"):
        repository.append(
            f"etc/one/one{service}-server.conf", ":log:\n  :level: 3\n  :system: file\n"
        )
    estate.sh(estate.addresses(HAND_BUILT)[0], f"install -d -o oneadmin {SHARED}/second")
    number = site.add_local_datastore("second")
    with administrator.edit() as settings:
        settings["platform"]["volumes"].append(VOLUME)
        link = {"path": f"/var/lib/one/datastores/{number}", "target": "/mnt/second"}
        settings["inventory"]["declared"]["links"].append(link)
    expected = {f"+ platform.volumes: {VOLUME}", f"+ /{ONED}: SESSION_EXPIRATION_TIME = 600"}
    assert expected <= {*repository.list_changes()}
    assert VOLUME in administrator.onebaton("drift", "--json", status=CHANGES).out
    repository.roll_out("a setting, a hook and a volume")
    assert repository.read_setting("SESSION_EXPIRATION_TIME") == "600"
    repository.require_hook_runs()
    site.upload_image("on-second", number)
    assert [*(estate.folder / "storage/second").iterdir()]


@pytest.mark.parametrize(
    ("name", "text", "status", "message"),
    [
        (ONED, 'TM_MAD = [ EXECUTABLE = "missing" ]\n', FAILED, "oned"),
        ("etc/one/oneflow-server.conf", ":core_auth: x509\n", REFUSED, "opennebula-flow"),
    ],
    ids=["oned", "oneflow"],
)
def test_a_service_that_does_not_start_does_not_join(
    repository: Repository, name, text, status, message
):
    with repository.trying(name, text), repository.in_use("a bad change", failovers=0):
        assert (
            message
            in repository.administrator.onebaton("rollout", status=status).err.split("error: ")[1]
        )


def test_a_syntax_error_has_its_line(repository: Repository, administrator: Administrator):
    line = repository.locate(ONED).read_text().count("\n") + 1
    with repository.trying(ONED, 'LOG = [ SYSTEM = "file" DEBUG_LEVEL = 3 ]\n'):
        assert f"oned.conf:{line}:" in "".join(administrator.run("rollout").err.split())


def test_a_revert_waits_for_a_conflicting_edit(
    repository: Repository, administrator: Administrator, site: FileSite
):
    file, edit = repository.locate(ONED), "sed -i '/^SESSION_EXP/ s/600/700/' /etc/one/oned.conf"
    file.write_text(file.read_text().replace("SESSION_EXPIRATION_TIME = 600\n", ""))
    repository.locate(HOOK).unlink()
    repository.sh(f"onebaton exec --root -- {edit}")
    assert "SESSION_EXPIRATION_TIME" in administrator.onebaton("rollout", status=REFUSED).err
    repository.sh(f"onebaton exec --root -- {edit.replace('600/700', '700/600')}")
    repository.roll_out("a revert")
    assert repository.read_setting("SESSION_EXPIRATION_TIME") == "900"
    repository.sh(f"onebaton exec -- test -e /{HOOK}", status=1)
    administrator.onebaton("drift")
    require_intact(site)
