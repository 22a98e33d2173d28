# shellcheck shell=bash
# Load the image archive on standard input. podman derives an image's id from its content, and checks
# each layer against it.
: "${id:?}" "${name:?}"
source ../../../node/access/errors.sh

# A server of the zone runs on this host.
nice ionice -c 2 -n 7 podman load --quiet >/dev/null
podman image exists "$id" ||
  fail image-digest "the image that arrived on {host} is not sha256:$id" "Run the same command again."
podman tag "$id" "$name" "${name%:*}:latest"
