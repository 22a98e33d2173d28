"""Reads the objects of a pool one at a time, so that a large cloud needs little memory."""

import itertools
from collections.abc import Iterator
from xml.etree.ElementTree import Element

from onebaton.core.series.faults import Pool
from onebaton.machines.oned.answer_xml import stream_objects
from onebaton.machines.oned.api import PAGE, OneZone

_ALL_USERS, _NOT_DONE = -2, -1
#: The type of the documents that are OneFlow's services.
SERVICE_TYPE = 100
#: The method that lists each pool, and the tag of its objects; then the method's last parameters.
_UNPAGED = {
    "host": ("hostpool.info", "HOST"),
    "datastore": ("datastorepool.info", "DATASTORE"),
    "user": ("userpool.info", "USER"),
    "group": ("grouppool.info", "GROUP"),
}
_PAGED = {
    "network": ("vnpool.info", "VNET", ()),
    "image": ("imagepool.info", "IMAGE", ()),
    "VM template": ("templatepool.info", "VMTEMPLATE", ()),
    "VM": ("vmpool.infoextended", "VM", (_NOT_DONE,)),
    "service": ("documentpool.info", "DOCUMENT", (SERVICE_TYPE,)),
}


def read_pool(api: OneZone, endpoint: str, pool: Pool) -> Iterator[Element]:
    """Yield all objects of a pool, without terminated VMs. Each is valid only until the next."""
    if pool in _UNPAGED:
        method, tag = _UNPAGED[pool]
        return stream_objects(api.request(endpoint, method), method, tag)
    method, tag, filters = _PAGED[pool]
    return _read_pages(api, endpoint, method, tag, *filters)


def _read_pages(
    api: OneZone, endpoint: str, method: str, tag: str, *filters: int
) -> Iterator[Element]:
    for start in itertools.count(0, PAGE):
        # A negative end is the size of a page.
        parameters = (_ALL_USERS, start, -PAGE, *filters)
        count = 0
        for element in stream_objects(api.request(endpoint, method, *parameters), method, tag):
            count += 1
            yield element
        if count < PAGE:
            return
