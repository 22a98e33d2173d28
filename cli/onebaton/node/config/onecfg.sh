# shellcheck shell=bash
# Migrate copies of an older release's configuration with this machine's onecfg. Reads an archive
# with the directories stock/ and edited/, and prints it again. Nothing else on the machine changes.
#
# If onecfg fails, the archive has the file "failed" with its messages.
: "${old:?}" "${new:?}"  # releases
umask 022
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch" || exit
tar -x -p -f -

migrate() {
  local state=$scratch/state-$1
  mkdir -p "$state" "$1/etc/one" "$1/var/lib/one/remotes/etc"
  LC_ALL=C.UTF-8 ONECFG_ETC_DIR=$state ONECFG_BACKUP_DIR=$state \
    onecfg upgrade --prefix "$scratch/$1" --from "$old" --to "$new" </dev/null &> "$state.log" ||
    cp "$state.log" failed
}
migrate stock &
migrate edited
wait
if [ -e failed ]; then tar -c -f - failed; else tar -c -f - stock edited; fi
