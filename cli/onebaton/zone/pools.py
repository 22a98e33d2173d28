"""Reads the objects of a pool one at a time, so that a large cloud needs little memory."""

import itertools
from collections.abc import Iterator
from xml.etree.ElementTree import Element

from onebaton.model.survey import Pool
from onebaton.zone.answer_xml import stream_objects
from onebaton.zone.api import PAGE, OneZone

_ALL_USERS, _NOT_DONE, _SERVICE_TYPE = -2, -1, 100


def read_pool(api: OneZone, endpoint: str, pool: Pool) -> Iterator[Element]:
    """Yield all objects of a pool, without terminated VMs. Each is valid only until the next."""
    match pool:
        case "host":
            return _read_whole(api, endpoint, "hostpool.info", "HOST")
        case "datastore":
            return _read_whole(api, endpoint, "datastorepool.info", "DATASTORE")
        case "user":
            return _read_whole(api, endpoint, "userpool.info", "USER")
        case "group":
            return _read_whole(api, endpoint, "grouppool.info", "GROUP")
        case "service":
            return _read_pages(api, endpoint, "documentpool.info", "DOCUMENT", _SERVICE_TYPE)
        case "network":
            return _read_pages(api, endpoint, "vnpool.info", "VNET")
        case "VM":
            return _read_pages(api, endpoint, "vmpool.infoextended", "VM", _NOT_DONE)


def _read_whole(api: OneZone, endpoint: str, method: str, tag: str) -> Iterator[Element]:
    return stream_objects(api.request(endpoint, method), method, tag)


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
