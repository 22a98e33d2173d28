#!/usr/bin/env bash
# Installs onebaton into a virtual environment: install.sh DIRECTORY
#
# requirements.txt beside this script lists the source and the hash of each package. Nothing else
# is installed, and nothing is built, as that would fetch more. Without the file the machine's own
# onebaton is used.
set -euo pipefail

requirements=$(dirname "$0")/requirements.txt
if [ -e "$requirements" ]; then
  python3 -m venv "$1"
  "$1/bin/pip" install --quiet --disable-pip-version-check \
    --require-hashes --only-binary :all: --requirement "$requirements"
  PATH="$1/bin:$PATH"
elif ! command -v onebaton > /dev/null; then
  printf 'onebaton is not on this machine, and there is no %s to install it from\n' \
    "$requirements" >&2
  printf 'docs/pipelines.md of onebaton shows how to generate that file.\n' >&2
  exit 69
fi
onebaton version
