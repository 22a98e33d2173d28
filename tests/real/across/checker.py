"""The check of contents, with what only this cloud has: Ceph's volumes, and the marketplace."""

from tests.real.across.site import WEB
from tests.real.hand_built import SHARED
from tests.real.in_use.checker import compare_volumes
from tests.real.on_files.checker import require_intact
from tests.real.on_files.ledger import checksum_of
from tests.real.on_files.site import FileSite


def require_all_intact(site: FileSite) -> None:
    require_intact(site)
    vms = [site.read("vm", int(vm.findtext("ID"))) for vm in site.list("vm", -1)]
    found = [*compare_volumes(site, vms, [*site.list("image")])]
    for name, content in site.read_ledger().apps.items():
        url = site.read("marketapp", site.find("marketapp", name)).findtext("SOURCE")
        path = url.replace(site.estate.web_url, f"{SHARED}/{WEB}")
        if site.read_checksum(site.estate.hypervisor, path) != checksum_of(content):
            found.append(f"app {name} lacks its data in {path}")
    assert not found, "\n".join(found)
