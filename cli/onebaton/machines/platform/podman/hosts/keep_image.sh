# shellcheck shell=bash
# Name an image as the zone's previous one, which prune_images.sh spares. The latest one stays anyway,
# so the end of a rehearsal or of an aborted rollout does not displace the previous one.
: "${repository:?}" "${id:?}"

latest=$(podman image inspect --format '{{ .Id }}' "$repository:latest" 2>/dev/null) || latest=
if [[ $id != "$latest" ]] && podman image exists "$id"; then
  podman tag "$id" "$repository:previous"
fi
