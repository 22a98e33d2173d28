# shellcheck shell=bash
# Migrate copies of an older release's configuration with this machine's onecfg. Reads an archive
# with the directories stock/ and edited/, and prints it again.
#
# The result for the same input is kept in memory, because a rollout asks several times.
# If onecfg fails, the archive has the file "failed" with its messages.
: "${old:?}" "${new:?}"  # releases
umask 022
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch" || exit
cat > input
results=/run/onebaton-onecfg
result=$results/$old-$new-$(sha256sum < input | cut -c 1-64)
if [ -e "$result" ]; then cat "$result"; exit; fi
tar -x -p -f input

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
if [ -e failed ]; then tar -c -f - failed; exit; fi
rm -rf $results
install -d -m 700 $results
tar -c -z -f "$result.new" stock edited
mv "$result.new" "$result"
cat "$result"
