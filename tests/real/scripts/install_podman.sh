#!/bin/sh
# Installs podman as an operator would, with the packages that it recommends.
set -eu
export DEBIAN_FRONTEND=noninteractive
apt-get update -q </dev/null
apt-get install -q -y -o Dpkg::Options::=--force-unsafe-io podman runc </dev/null
