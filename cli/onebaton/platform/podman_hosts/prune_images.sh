# shellcheck shell=bash
# Remove the zone's images that no container uses. The newest stays: a rollout needs it after a
# rehearsal or a rollback. An image that has another name too only loses this one.
: "${repository:?}"

used=$(podman ps --all --no-trunc --format '{{ .ImageID }}')
podman images --sort created --format '{{ .Repository }} {{ .Tag }}' |
  awk -v own="$repository" '$1 == own && seen++ { print $2 }' | while read -r tag; do
  [[ $used == *"$tag"* ]] || podman image rm "$repository:$tag" >/dev/null
done
