"""The cloud on file storage, plus Ceph, a third party's driver, a web server and a marketplace."""

from concurrent.futures import ThreadPoolExecutor

from tests.kvm.hosts import WITH_TAP_DEVICES
from tests.real.estate import FRONT_ENDS, HAND_BUILT
from tests.real.hand_built import SHARED, start_machines
from tests.real.images import CEPH_HYPERVISOR, STORAGE
from tests.real.in_use.site import IMAGES, PUBLIC, SYSTEM, CephEstate, start_ceph
from tests.real.on_files.site import FileEstate, FileSite, configure_file_zone
from tests.real.on_files.users import LOCAL_DATA, SHARED_DATA
from tests.real.packages import Packages

#: Further datastores. A hypervisor writes the images of BRIDGED, so that gates can hold that.
#: Those of LOCAL are on the leader's own disk.
CEPH_IMAGES, CEPH_SYSTEM, ACME_IMAGES, ACME_SYSTEM, BRIDGED, LOCAL = range(103, 109)
CEPH_BASE, ACME_BASE, BRIDGED_BASE = "ceph-base", "acme-base", "bridged-base"
SECOND_SSH_SYSTEM, MARKETPLACE = 109, 100
#: The web server's directory in the shared storage, and its port on the second hypervisor.
WEB, WEB_PORT = "web", 8080


class FullEstate(FileEstate, CephEstate):
    @property
    def web_url(self) -> str:
        return f"http://{self.hypervisors[1]}:{WEB_PORT}"


def build_full_site(estate: FullEstate, packages: Packages) -> None:
    roles = {"storage": STORAGE} | dict.fromkeys(estate.hypervisor_names, CEPH_HYPERVISOR)
    start_machines(estate, packages, (*FRONT_ENDS, *roles), *WITH_TAP_DEVICES, roles=roles)
    start_ceph(estate)
    for address in estate.addresses(HAND_BUILT):
        estate.run_script(address, "install_third_party.sh")
    configure_file_zone(estate, IMAGES, SYSTEM, ACME_IMAGES, BRIDGED)
    server = {"ADDRESS": estate.hypervisors[1], "PORT": WEB_PORT, "DIRECTORY": f"{SHARED}/{WEB}"}
    estate.run_script(server["ADDRESS"], "serve_downloads.sh", **server)
    site = FileSite(estate)
    site.set_up()
    _register_storage(site)
    _upload_images(site)


def _register_storage(site: FileSite) -> None:
    ceph = site.estate.ceph_attributes
    bridged = "DS_MAD = fs\nTM_MAD = qcow2\nDRIVER = qcow2\nBRIDGE_LIST = kvm2"
    for number, template in (
        (CEPH_IMAGES, f"NAME = ceph-images\nDS_MAD = ceph\n{ceph}"),
        (CEPH_SYSTEM, f"NAME = ceph-system\nTYPE = SYSTEM_DS\n{ceph}"),
        (ACME_IMAGES, "NAME = acme-images\nDS_MAD = acme\nTM_MAD = acme"),
        (ACME_SYSTEM, "NAME = acme-system\nTYPE = SYSTEM_DS\nTM_MAD = acme"),
        (BRIDGED, f"NAME = bridged\n{bridged}"),
    ):
        assert site.call("datastore.allocate", f"{template}\nSAFE_DIRS = {SHARED}", -1) == number
    assert site.add_local_datastore("local") == LOCAL
    second = "NAME = second-system\nTYPE = SYSTEM_DS\nTM_MAD = ssh"
    assert site.call("datastore.allocate", second, -1) == SECOND_SSH_SYSTEM
    market = f"""NAME = own\nMARKET_MAD = http\nBRIDGE_LIST = kvm2
        BASE_URL = "{site.estate.web_url}"\nPUBLIC_DIR = {SHARED}/{WEB}"""
    assert site.call("market.allocate", market) == MARKETPLACE
    site.wait_for_capacity(CEPH_IMAGES, CEPH_SYSTEM, ACME_IMAGES, BRIDGED)


def _upload_images(site: FileSite) -> None:
    bases = {CEPH_BASE: CEPH_IMAGES, ACME_BASE: ACME_IMAGES, BRIDGED_BASE: BRIDGED}
    with ThreadPoolExecutor() as pool:
        list(pool.map(site.upload_image, bases, bases.values()))
    for image in site.list("image"):
        site.call("image.chmod", int(image.findtext("ID")), *PUBLIC)
    site.upload_image(SHARED_DATA, IMAGES, is_persistent=True)
    site.upload_image(LOCAL_DATA, LOCAL, is_persistent=True)
