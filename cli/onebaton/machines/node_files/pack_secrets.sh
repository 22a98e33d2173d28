# shellcheck shell=bash
# Print an archive of the secrets by which servers call each other and reach the hypervisors.
cd /var/lib/one || exit
[ -s .one/one_auth ] || { echo "there is no /var/lib/one/.one/one_auth" >&2; exit 1; }
folders=(.one)
for folder in .ssh .ssh-oneprovision; do [ ! -d $folder ] || folders+=("$folder"); done
# The link to the relay of kept drivers is of use only on this machine, and may vanish.
excluded=(--exclude=.one/one_endpoint)
[[ ! -e .one/one_endpoint || .one/one_endpoint -ef /run/onebaton-relay/endpoint ]] || excluded=()
tar -c -f - ${excluded[@]+"${excluded[@]}"} "${folders[@]}"
