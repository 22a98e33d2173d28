# shellcheck shell=bash
# Print who uses this single front-end's own address now.
source ../../machines/node/inspection/solo_references.sh

list_solo_references
