#!/bin/sh
# Serves DIRECTORY over HTTP at ADDRESS and PORT, on a host with gates.
# Half-way through a file, it runs the command "download /NAME", which a gate can hold.
set -eu
: "${ADDRESS:?}" "${PORT:?}" "${DIRECTORY:?}"

install -d -o oneadmin -g oneadmin "$DIRECTORY"
ln -s true /usr/bin/download.direct
ln -s /usr/local/bin/gate /usr/bin/download
cat >/usr/local/lib/downloads.py <<'PYTHON'
import http.server, subprocess, sys

seen = set()

class Handler(http.server.SimpleHTTPRequestHandler):
    def copyfile(self, source, target):
        # OpenNebula's first request is only for the file's header.
        if self.path not in seen:
            seen.add(self.path)
            return super().copyfile(source, target)
        data = source.read()
        target.write(data[: len(data) // 2])
        subprocess.run(["download", self.path], check=True)
        target.write(data[len(data) // 2 :])

http.server.ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
PYTHON
systemd-run --quiet --unit downloads --working-directory "$DIRECTORY" \
    python3 /usr/local/lib/downloads.py "$ADDRESS" "$PORT"
