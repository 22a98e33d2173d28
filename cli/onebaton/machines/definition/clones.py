"""The repository's configuration as a clone gets it. No I/O."""

import re
from collections.abc import Mapping
from dataclasses import replace

from onebaton.machines.node_files.overlay.model import SERVICES, Overlay, syntax_of
from onebaton.machines.node_files.settings.syntax import MINUS, REFERENCE, hide_minus


def fit_to_clone(overlay: Overlay, addresses: Mapping[str, str]) -> Overlay:
    """Leave out each setting that has a secret, and replace production's virtual IPs.

    :param addresses: the clone's address for each of those.
    """
    fitted = {}
    for name, entry in overlay.items():
        text = _remove_secrets(name, entry.text)
        text = re.sub(r"\d+(\.\d+){3}", lambda found: addresses.get(found[0], found[0]), text)
        if text.strip():
            fitted[name] = replace(entry, text=text)
    return fitted


def _remove_secrets(name: str, text: str) -> str:
    """A file that is not known to consist of settings is left out as a whole."""
    if not REFERENCE.search(text):
        return text
    syntax, text = syntax_of(name, is_shipped=name in SERVICES), hide_minus(text)
    for key, value in syntax.read(text).items():
        if REFERENCE.search(value):
            text = syntax.write(text, key, None)
    return text.replace(MINUS, "-")
