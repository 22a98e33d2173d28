# shellcheck shell=bash
# refuse PROBLEM REMEDY: exit with the status that new_nodes.py turns into a refusal.
refuse() { printf '%s\n' "$1" "$2" >&2; exit 80; }
