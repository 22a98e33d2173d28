"""Reads the output of ``ssh -G``, and fails with ssh's message if the guard blocks that host."""

import sys

from sitecustomize import load_guard

settings = dict(line.strip().partition(" ")[::2] for line in sys.stdin)
host, port = settings.get("hostname"), settings.get("port")
if host and not load_guard().admit(host, port):
    sys.exit(f"ssh: connect to host {host} port {port}: No route to host")
