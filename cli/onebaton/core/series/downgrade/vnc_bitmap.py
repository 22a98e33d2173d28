"""The VNC ports that a cluster's VMs use, as its row in ``cluster_vnc_bitmap`` stores them. No I/O.

The column ``map`` has one binary digit for each port, the highest first, compressed and in Base64.
From 7.4 on, the leading zeros are left out. An older ``oned`` reads both forms, but an older
``onedb fsck`` accepts only the full one.
"""

import base64
import re
import zlib

TABLE, COLUMN = "cluster_vnc_bitmap", "map"
_PORTS = 65536


def pad(stored: bytes) -> bytes:
    """Return the bitmap with a digit for every port; ValueError if it is not a bitmap."""
    try:
        digits = zlib.decompress(base64.b64decode(stored))
    except (ValueError, zlib.error):
        digits = b""
    if not re.fullmatch(rb"[01]+", digits) or len(digits) > _PORTS:
        raise ValueError("its VNC ports cannot be read")
    return base64.b64encode(zlib.compress(digits.zfill(_PORTS)))
