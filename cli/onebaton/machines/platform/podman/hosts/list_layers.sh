# shellcheck shell=bash
# Print the digests of each image's layers on a line. An image that is removed meanwhile is left out.
podman images --quiet --no-trunc | sort -u |
  xargs -r podman image inspect --format '{{ range .RootFS.Layers }}{{ . }} {{ end }}{{ println }}' || true
