#!/bin/bash
# list.sh ZONE: prints a line for each machine of the zone.
set -euo pipefail
podman ps --all --filter "label=onebaton.cluster=$1" --format json |
    jq --raw-output '.[] | [.Names[0], .Labels.instance,
        if .State == "running" then "running" else "stopped" end] | join(" ")'
