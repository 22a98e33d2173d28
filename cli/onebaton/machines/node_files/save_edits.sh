# shellcheck shell=bash
# Unpack the archive on standard input, whose files are all below this directory.
: "${directory:?}"
install -d -m 0700 "$directory"
tar -x -m --no-same-owner --no-same-permissions -C / -f -
find "$directory" ! -type l -exec sync -- {} +
