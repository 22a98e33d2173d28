# shellcheck shell=bash
# Copy the paths on standard input, each ended by a null, from a place of a directory into the
# incoming copies on another machine. Prints the progress. manifest.py chooses the TOOL.
: "${directory:?}" "${place:?}" "${tool:?}" "${address:?}" "${peer:?}" "${peer_keys:?}"
: "${direction:?}"  # send or fetch
: "${bases?}"  # directories on the target that may have earlier versions, a line each
source ../../machines/node/access/ask_new_node.sh
source ../../machines/node/access/errors.sh

host_keys=$(mktemp) paths=$(mktemp)
trap 'rm -f "$host_keys" "$paths"' EXIT
cat > "$paths"
sed 's/^/new-node /' <<< "$peer_keys" > "$host_keys"
chmod 0644 "$host_keys"
exec 9> /run/onebaton-images.lock
flock -w 150 9 || refuse images-busy "an earlier copy is still running" "Wait until it ends."
cd /
from=$directory/$place to=$directory/.onebaton/incoming

here() { runuser -u oneadmin -- "$@"; }
# shellcheck disable=SC2046 # several words
there() { here ssh $(ssh_options) "oneadmin@$address" "$(printf '%q ' "$@")"; }

# A file that changes or vanishes meanwhile is no error: its entry is incomplete, and is left out.
copy_by_tar() {
  local on_source=here on_target=there
  [ "$direction" = send ] || on_source=there on_target=here
  {
    { $on_source tar -C "$from" -c -b 256 --format=posix --sparse --ignore-failed-read \
      --no-recursion --null -T - || [ $? = 1 ]; } |
      dd bs=128K status=progress 2>&3 | $on_target tar -C "$to" -x -p -b 256 --warning=no-timestamp
  } 3>&1
}

copy_by_rsync() {
  local base options=()
  while IFS= read -r base; do options+=(${base:+"--copy-dest=$base"}); done <<< "$bases"
  if [ "$direction" = send ]; then to=oneadmin@$address:$to; else from=oneadmin@$address:$from; fi
  here rsync -ptHS --protect-args --modify-window=-1 --from0 --files-from=- --ignore-missing-args \
    ${options[@]+"${options[@]}"} --partial --timeout=$((120 * ${DEADLINE_FACTOR:-1})) \
    --info=progress2 -e "ssh $(ssh_options)" "$from/" "$to/" || [ $? = 24 ]
}

if "copy_by_$tool" < "$paths"; then exit 0; fi
ask <<< true ||
  refuse images-no-login "oneadmin on {host} cannot log in to $peer" \
    "Check that the front-ends reach each other, and that ~oneadmin/.ssh/authorized_keys has oneadmin's own public key on all of them."
exit 1
