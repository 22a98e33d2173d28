#!/usr/bin/env bash
# Installs onebaton into a virtual environment: install.sh DIRECTORY
#
# requirements.txt beside this script lists the hash of each package: a wheel in the repository, or
# one from pip's index. Nothing else is installed, and nothing is built, as that would fetch more.
# Without the file the machine's own onebaton is used.
set -euo pipefail

here=$(realpath "$(dirname "$0")") venv=$(realpath --canonicalize-missing "$1")
requirements=$here/requirements.txt
# The paths in that file start at the repository's root.
cd "$here/../.."
if [ -e "$requirements" ]; then
  python=python$(sed -n 's/^# Python \([0-9.]*\) .*/\1/p' "$requirements")
  [ "$python" != python ] || python=python3
  if ! "$python" -m venv --clear "$venv" ||
    ! "$venv/bin/pip" install --quiet --disable-pip-version-check --no-compile \
      --require-hashes --only-binary :all: --requirement "$requirements"; then
    printf 'This machine cannot install %s. It needs %s with venv.\n' "$requirements" "$python" >&2
    printf 'For another Python or architecture, run onebaton init --pipeline with that one.\n' >&2
    printf 'If this machine reaches no package index, add --all-wheels --force.\n' >&2
    exit 1
  fi
  PATH="$venv/bin:$PATH"
elif ! command -v onebaton > /dev/null; then
  printf 'onebaton is not on this machine, and there is no %s to install it from\n' \
    "$requirements" >&2
  printf 'onebaton init --pipeline writes that file.\n' >&2
  exit 69
fi
onebaton version
