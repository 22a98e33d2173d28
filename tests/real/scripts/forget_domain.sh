#!/bin/sh
# The monitoring agent can report a domain as running for three periods after its end, and oned then
# takes the VM for started. With the lab's long period, tests would have to wait minutes.
set -eu
: "${VM:?}"

find /var/tmp/one* -name 'status*.db' -exec runuser -u oneadmin -- python3 -c '
import sqlite3, sys
with sqlite3.connect(sys.argv[1], timeout=60) as database:
    database.execute("DELETE FROM states WHERE id = ?", [int(sys.argv[2])])
' {} "$VM" \;
