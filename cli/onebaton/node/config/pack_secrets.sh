# shellcheck shell=bash
# Print an archive of the secrets by which servers call each other and reach the hypervisors.
cd /var/lib/one || exit
[ -s .one/one_auth ] || { echo "there is no /var/lib/one/.one/one_auth" >&2; exit 1; }
folders=(.one)
for folder in .ssh .ssh-oneprovision; do [ ! -d $folder ] || folders+=("$folder"); done
tar -c -f - "${folders[@]}"
