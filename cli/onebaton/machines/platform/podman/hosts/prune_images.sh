# shellcheck shell=bash
# Remove the zone's images that no container uses. The one of the latest new node stays: a rollout
# needs it after a rehearsal or a rollback. So does the previous one, for a revert. An image that has
# another name too only loses this one.
: "${repository:?}" "${discarded?}"  # the id of an image that goes even if it is one of these, or *

kept=
for role in latest previous; do
  id=$(podman image inspect --format '{{ .Id }}' "$repository:$role" 2>/dev/null) || continue
  if [[ $id == "$discarded" || $discarded == '*' ]]; then
    podman image rm "$repository:$role" >/dev/null
  else
    kept+=" $id"
  fi
done
list_used() { podman ps --all --no-trunc --format '{{ .ImageID }}' "$@"; }
used=$(list_used)
used_by_zone=$(list_used --filter "label=onebaton.cluster=${repository##*/}")
podman images --format '{{ .Repository }} {{ .Tag }}' |
  awk -v own="$repository" '$1 == own && $2 != "latest" && $2 != "previous" { print $2 }' | while read -r tag; do
  [[ "$kept $used_by_zone" != *"$tag"* ]] || continue
  # A name that stayed for another zone's nodes would keep the image after those have gone.
  names=$(podman image inspect --format '{{ len .RepoTags }}' "$repository:$tag")
  [[ $used == *"$tag"* && $names == 1 ]] || podman image rm "$repository:$tag" >/dev/null
done
