#!/bin/sh
# Serves DIRECTORY over HTTP at ADDRESS and PORT, on a host with gates.
# Half-way through a file, it runs the command "download /NAME", which a gate can hold.
set -eu
: "${ADDRESS:?}" "${PORT:?}" "${DIRECTORY:?}"

install -d -o oneadmin -g oneadmin "$DIRECTORY"
ln -s true /usr/bin/download.direct
ln -s /usr/local/bin/gate /usr/bin/download
cat >/usr/local/lib/downloads.py <<'PYTHON'
import http.server, select, subprocess, sys

measured = set()

class Handler(http.server.SimpleHTTPRequestHandler):
    def do_HEAD(self):
        measured.add(self.path)
        super().do_HEAD()

    def copyfile(self, source, target):
        data = source.read()
        target.write(data[: len(data) // 2])
        # OpenNebula measures a file before its download. Requests for its header soon hang up.
        if self.path in measured and not select.select([self.connection], [], [], 4)[0]:
            subprocess.run(["download", self.path], check=True)
        target.write(data[len(data) // 2 :])

http.server.ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
PYTHON
systemd-run --quiet --unit downloads --working-directory "$DIRECTORY" \
    python3 /usr/local/lib/downloads.py "$ADDRESS" "$PORT"
