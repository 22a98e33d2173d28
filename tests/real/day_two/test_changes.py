"""Changes of the repository reach a zone of three, and are reverted.

Each test starts from the result of the previous one.
"""

import pytest
from tests.e2e.forge import open_forge
from tests.real.administrator import CHANGES, REFUSED, Administrator
from tests.real.day_two.repository import HOOK, ONED, Repository, read_procedure
from tests.real.estate import HAND_BUILT
from tests.real.hand_built import SHARED
from tests.real.on_files.checker import require_intact
from tests.real.on_files.site import FileSite

pytestmark = [pytest.mark.timeout(2400), pytest.mark.usefixtures("on_nodes")]

SETTING = "SESSION_EXPIRATION_TIME = 600"
VOLUME = f"{SHARED}/second:/mnt/second"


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
    # A rollback needs the datastore on the old servers too.
    for address in estate.addresses(HAND_BUILT):
        estate.sh(address, f"ln -sT {SHARED}/second {link['path']}")
    expected = {f"+ platform.volumes: {VOLUME}", f"+ /{ONED}: {SETTING}"}
    assert expected <= {*repository.list_changes()}
    assert VOLUME in administrator.onebaton("drift", "--json", status=CHANGES).out
    repository.roll_out("a setting, a hook and a volume")
    assert repository.read_setting("SESSION_EXPIRATION_TIME") == "600"
    repository.require_hook_runs()
    site.upload_image("on-second", number)
    assert [*(estate.folder / "storage/second").iterdir()]


def test_a_conflicting_edit_is_refused(repository: Repository, administrator: Administrator):
    edit = "onebaton exec --root -- sed -i '/^SESSION_EXP/ s/600/700/' /etc/one/oned.conf"
    repository.sh(edit)
    with repository.trying(ONED, "MAX_CONN = 20\n"):
        assert "SESSION_EXPIRATION_TIME" in administrator.onebaton("rollout", status=REFUSED).err
    repository.sh(edit.replace("600/700", "700/600"))


def test_a_pull_request_reverts_the_setting_and_the_hook(
    repository: Repository, administrator: Administrator, site: FileSite, tmp_path
):
    with open_forge("github", site.estate, tmp_path) as forge:
        for root in (forge.checkout / "opennebula", repository.locate("")):
            (root / ONED).write_text((root / ONED).read_text().replace(f"{SETTING}\n", ""))
            (root / HOOK).unlink()
        assert forge.push(), forge.log
        assert SETTING in forge.comment().replace("\\", "")
        with repository.in_use("a revert by pull request", failovers=1):
            assert forge.merge(), forge.log
    assert repository.read_setting("SESSION_EXPIRATION_TIME") == "900"
    repository.sh(f"onebaton exec -- test -e /{HOOK}", status=1)
    administrator.onebaton("drift")
    require_intact(site)
