"""Carried files get their places on Debian."""

from onebaton.machines.node.files import File, pack_files, read_files
from onebaton.machines.node_files.carried import merge

ANCHOR, ON_DEBIAN = (
    "etc/pki/ca-trust/source/anchors/corp.pem",
    "usr/local/share/ca-certificates/corp.pem.crt",
)
LINK = File(f"/{ON_DEBIAN}".encode(), link=True)


def carry(files: dict) -> dict:
    merged = read_files(merge([pack_files(files)], lambda path: path == f"/{ON_DEBIAN}"))
    return {name: (file.content, file.link) for name, file in merged.items()}


def test_a_moved_certificate_stays_readable_at_its_path_in_each_generation():
    expected = {ON_DEBIAN: (b"CA", False), ANCHOR: (LINK.content, True)}
    assert carry({ANCHOR: File(b"CA")}) == expected
    assert carry({ANCHOR: LINK, ON_DEBIAN: File(b"CA")}) == expected


def test_the_link_goes_with_its_certificate():
    assert carry({ANCHOR: LINK}) == {}
