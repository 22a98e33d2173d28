"""The federation under test: clients of both zones, and what must hold between the zones."""

import contextlib
import http.client
import itertools
import shutil
import threading
import xmlrpc.client
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from xml.etree import ElementTree as ET

from tests.e2e.running import wait_until
from tests.e2e.traffic import DeadlineTransport
from tests.real.administrator import REFUSED, Administrator
from tests.real.estate import Estate
from tests.real.hand_built import SHARED
from tests.real.lab import CATALOGUE, DIRECTORY, Build, Place, built_estate
from tests.real.packages import LATEST, Packages
from tests.real.zone import Zone

EARLY_USER, PASSWORD = "early", "only-for-tests"
TABLES = "acl, group_pool, marketplace_pool, marketplaceapp_pool, user_pool, vdc_pool, zone_pool"
USER_INTERVAL_S = 1.0
IMAGES = DIRECTORY.with_name("real-federated-images")

_NUMBERS = itertools.count(1)


@dataclass(frozen=True)
class Site:
    zone: Zone
    administrator: Administrator

    @property
    def estate(self) -> Estate:
        return self.zone.estate

    def call(self, method: str, *arguments):
        return self.estate.call(self.estate.vip, f"one.{method}", *arguments)

    def onebaton(self, *words: str, status: int = 0):
        return self.administrator.onebaton(*words, status=status)

    def looking_on(self) -> contextlib.AbstractContextManager[None]:
        """Write while another zone changes; more would starve that one of this machine's cores."""
        return self.zone.under_writes(f"  meanwhile in {self.estate.name}", vip_hz=1.5)

    def user_names(self) -> set[str]:
        return {name.text for name in ET.fromstring(self.call("userpool.info")).findall("*/NAME")}

    def checksums(self) -> set[str]:
        """Of the shared tables, in the databases of all its servers."""
        estate, script = self.estate, f"mariadb -N opennebula -e 'CHECKSUM TABLE {TABLES}'"
        found = {estate.sh(address, script) for address in estate.running() if estate.raft(address)}
        assert found
        return found

    def refusal(self, *words: str) -> str:
        return " ".join(self.onebaton(*words, status=REFUSED).err.split())

    def bake(self) -> None:
        """These zones have the same recipes, so they share their images."""
        state = self.estate.folder / "state"
        _copy_catalogue(IMAGES, state)
        self.onebaton("bake")
        _copy_catalogue(state, IMAGES)

    def adopt(self) -> None:
        """Without hypervisors there is no canary VM."""
        assert "not taken over" not in self.administrator.adopt().out
        self.administrator.accept_proposals()
        with self.administrator.edit() as settings:
            del settings["verify"]


def _copy_catalogue(source: Path, target: Path) -> None:
    for name in CATALOGUE:
        if (source / name).is_dir():
            shutil.copytree(source / name, target / name, dirs_exist_ok=True)


@contextlib.contextmanager
def built_site(
    packages: Packages, logs: Path, figures: list, *, build: Build, kind: type[Estate], place: Place
) -> Iterator[Site]:
    with built_estate(build, packages, logs / place.name, kind, place) as estate:
        transcript = logs / place.name / "commands.log"
        yield Site(Zone(estate, None, figures), Administrator(estate, packages, transcript))


@dataclass
class Federation:
    """:ivar users: all whose creation was acknowledged."""

    master: Site
    slave: Site
    users: set[str] = field(default_factory=set)

    @contextlib.contextmanager
    def under_writes(self, site: Site, operation: str) -> Iterator[None]:
        """Write in both zones, and create users through both. The other zone must not notice."""
        other = self.slave if site is self.master else self.master
        with (
            other.looking_on(),
            site.zone.under_writes(f"{site.estate.name}: {operation}"),
            self.creating_users(),
        ):
            yield
        assert (other.zone.figures[-1].failed_calls, len(other.zone.leaderships)) == (0, 1)
        self.require_in_sync()

    @contextlib.contextmanager
    def creating_users(self) -> Iterator[None]:
        def create() -> None:
            for site in itertools.cycle((self.master, self.slave)):
                if stop.wait(USER_INTERVAL_S):
                    return
                with contextlib.suppress(OSError, AssertionError, http.client.HTTPException):
                    self.create_user(site)

        stop, before = threading.Event(), len(self.users)
        thread = threading.Thread(target=create)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()
        assert len(self.users) > before

    def create_user(self, site: Site, name: str = "") -> int:
        name = name or f"user-{next(_NUMBERS)}"
        number = site.call("user.allocate", name, PASSWORD, "core", [])
        self.users.add(name)
        return number

    def add_labels(self) -> None:
        """The zones get different objects with a user's label: their migrators would disagree."""
        early = self.create_user(self.master, EARLY_USER)
        self.master.call("user.update", early, "LABELS = web", 1)
        for number, site in enumerate((self.master, self.slave, self.slave)):
            site.call("template.allocate", f"NAME = labelled-{number}\nLABELS = web")

    def write_every_kind(self) -> None:
        """Create an object of each shared table through each zone."""
        for site in (self.master, self.slave):
            name = f"object-{next(_NUMBERS)}"
            user, group = self.create_user(site), site.call("group.allocate", name)
            site.call("user.addgroup", user, group)
            site.call("user.update", user, 'NOTE = "Zürich\'s 100 %"', 1)
            site.call("vdc.addgroup", site.call("vdc.allocate", f"NAME = {name}", -1), group)
            site.call("acl.addrule", f"{0x100000000 | user:x}", f"{0x1400000000:x}", "1")
            site.call("zone.update", site.estate.zone_id, f"NOTE = {name}", 1)
            # A master of 7.4.0 rejects a slave's call for that.
            if site is self.master or self.master.call("system.version") != LATEST:
                self._create_marketplace(site, name)
        self.require_in_sync()

    def _create_marketplace(self, site: Site, name: str) -> None:
        place = f'BASE_URL = "http://127.0.0.1/"\nPUBLIC_DIR = "{SHARED}"'
        market = site.call("market.allocate", f"NAME = {name}\nMARKET_MAD = http\n{place}")
        self.require_in_sync()
        app = f'NAME = {name}\nTYPE = VMTEMPLATE\nORIGIN_ID = -1\nAPPTEMPLATE64 = "Q1BVPTE="'
        # A slave may look for the new app before the master has sent it, and report an error.
        with contextlib.suppress(AssertionError):
            site.call("marketapp.allocate", app, market)
        apps = ET.fromstring(self.master.call("marketapppool.info", -2, -1, -1))
        assert apps.find(f"*[NAME='{name}']") is not None

    def require_in_sync(self) -> None:
        """Without a further write: onebaton must have made replication resume."""
        sites = (self.master, self.slave)
        wait_until(
            "equal shared tables on all servers of both zones",
            lambda: len(self.master.checksums() | self.slave.checksums()) == 1,
            timeout_s=60,
            interval_s=1,
        )
        for site in sites:
            assert not self.users - site.user_names()
            proxy = xmlrpc.client.ServerProxy(site.estate.vip, transport=DeadlineTransport(30))
            assert proxy.one.user.info(f"{EARLY_USER}:{PASSWORD}", -1)[0]
