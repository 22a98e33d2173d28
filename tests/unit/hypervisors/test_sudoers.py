import pytest

from onebaton.maintenance.hypervisors.sudoers import find_denied

RULE = "oneadmin ALL=(ALL:ALL) NOPASSWD:SETENV: ONE_NET, ONE_NFS\n"
ALIASES = "Cmnd_Alias ONE_NET = /sbin/ip link *, /sbin/nft\nCmnd_Alias ONE_NFS = /bin/mount\n"


@pytest.mark.parametrize(
    ("edited", "denied"),
    [
        (ALIASES.replace("nft", "nft, \\\n /sbin/tc"), ()),
        (ALIASES.replace(" link *", ""), ()),
        ("%oneadmin ALL=(ALL) NOPASSWD: ALL\n", ()),
        ("Cmnd_Alias ONE_NET = /sbin/ip link * #, /sbin/nft\n", ("/bin/mount", "/sbin/nft")),
        ("Cmnd_Alias ONE_NET = /sbin/*\nother ALL=(ALL) NOPASSWD: ALL\n", ("/bin/mount",)),
    ],
)
def test_only_what_the_new_package_grants_can_be_denied(edited, denied):
    packaged = f"{ALIASES}Cmnd_Alias ONE_LXC = /bin/lxc-start\n{RULE}"
    assert find_denied(packaged, edited + RULE) == denied
