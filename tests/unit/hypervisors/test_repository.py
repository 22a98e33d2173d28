import pytest
from tests.fakes.cluster_config import cluster_config
from tests.fakes.hypervisors import software

from onebaton.core.config.hypervisors import HostUpgradeConfig
from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.errors import ConfigError
from onebaton.maintenance.hypervisors.repository import choose_repository

ROOT = "https://packages.example/repo/7.4"


def choose(url: str, system: str, manager: str) -> str:
    config, own = cluster_config(), RepositoryConfig.model_construct(url=f"{ROOT}/own")
    repository = RepositoryConfig.model_construct(url=url)
    changes = {
        "image": config.image.model_copy(update={"repository": repository}),
        "hypervisors": HostUpgradeConfig.model_construct(repositories={"rocky-9": own}),
    }
    return choose_repository(
        config.model_copy(update=changes), software(system, manager=manager)
    ).url


@pytest.mark.parametrize(
    ("system", "manager", "ending"),
    [
        ("debian 12", "apt", "Debian/12"),
        ("ubuntu 24.04", "apt", "Ubuntu/24.04"),
        ("rhel 9.4", "dnf", "RedHat/9/$basearch"),
        ("rocky 10.0", "dnf", "AlmaLinux/10/$basearch"),
        ("rocky 9.4", "dnf", "own"),
    ],
)
def test_each_system_gets_its_own_packages(system, manager, ending):
    assert choose(f"{ROOT}/Debian/13", system, manager) == f"{ROOT}/{ending}"


@pytest.mark.parametrize(
    ("url", "system", "manager"),
    [
        (ROOT, "ubuntu 24.04", "apt"),
        (f"{ROOT}/Debian/13", "ol 9.4", "dnf"),
        (f"{ROOT}/Debian/13", "sles 15.7", "zypper"),
        ("/srv/Debian/13", "almalinux 9.4", "dnf"),
    ],
)
def test_no_host_gets_the_packages_of_another_system(url, system, manager):
    with pytest.raises(ConfigError):
        choose(url, system, manager)
