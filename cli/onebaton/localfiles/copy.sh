# shellcheck shell=bash
# Copy the entries on standard input, a line each, into the spares of the same directory on another
# machine, or from there. Prints rsync's progress. rsync checks each file that it transfers by a
# checksum, resumes a partial one, and sends only differences.
: "${directory:?}" "${address:?}" "${peer:?}" "${peer_keys:?}"
: "${direction:?}"  # send or fetch
source ../node/cutover/ask_new_node.sh
source ../node/access/errors.sh

names=$(cat)
exec 9> /run/onebaton-images.lock
flock -w 150 9 || refuse images-busy "an earlier copy is still running" "Wait until it ends."
host_keys=$(mktemp)
trap 'rm -f "$host_keys"' EXIT
sed 's/^/new-node /' <<< "$peer_keys" > "$host_keys"
chmod 0644 "$host_keys"
cd /

from=$directory/ to=$directory/.onebaton/spare/
if [ "$direction" = send ]; then to=oneadmin@$address:$to; else from=oneadmin@$address:$from; fi
status=0
# "./" keeps a name from being read as a comment. Times are compared in nanoseconds.
sed 's,^,./,' <<< "$names" | runuser -u oneadmin -- rsync -rlptHSx --protect-args --modify-window=-1 \
  --files-from=- --ignore-missing-args --delete --force --copy-dest="$directory/" \
  --partial-dir=.onebaton-partial --timeout=$((120 * ${DEADLINE_FACTOR:-1})) \
  --no-inc-recursive --info=progress2 -e "ssh $(ssh_options)" "$from" "$to" || status=$?
# 24: a file vanished meanwhile.
case $status in 0 | 24) exit 0 ;; esac
ask <<< true ||
  refuse images-no-login "oneadmin on {host} cannot log in to $peer" \
    "Add oneadmin's public key to its own ~/.ssh/authorized_keys on all front-ends."
exit $status
