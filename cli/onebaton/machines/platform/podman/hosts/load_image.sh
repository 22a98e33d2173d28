# shellcheck shell=bash
# Load the image archive on standard input. podman derives an image's id from its content, and checks
# each layer against it.
: "${id:?}" "${name:?}"
source ../../../node/access/errors.sh

# A server of the zone runs on this host. podman writes the image three times, and the kernel would
# collect gigabytes of that, and then write them at once: a commit of the database would wait behind
# them for seconds. So they are written as they come. OpenNebula's drivers have the lowest priority,
# and oned keeps a connection for each login that waits for one, so podman gets no higher one.
renice -n 19 $$ >/dev/null
storage=$(podman info --format '{{.Store.GraphRoot}}')
while sleep 0.1 && kill -0 $$; do sync --file-system "${TMPDIR:-/var/tmp}" "$storage"; done </dev/null &>/dev/null &
flusher=$!
ionice -c 2 -n 7 podman load --quiet >/dev/null
kill "$flusher" 2>/dev/null || true
podman image exists "$id" ||
  fail image-digest "the image that arrived on {host} is not sha256:$id" "Run the same command again."
podman tag "$id" "$name" "${name%:*}:latest"
