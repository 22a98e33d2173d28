# shellcheck shell=bash
# Give the password on standard input to the services that log in as this user, and restart them.
# On the leader, it is changed in OpenNebula first.
: "${user:?}" "${is_leader:?}"
source ../../machines/node/access/oneadmin.sh
source replace_file.sh

IFS= read -r password
# A lost connection must not leave a service with the former password.
trap '' HUP PIPE
if [ "$is_leader" = 1 ]; then
  # Only the owner of a pipe can open it as /dev/stdin.
  as_driver LC_ALL=C.UTF-8 sh -c 'cat | oneuser passwd 1 /dev/stdin --read-file --sha256' \
    <<< "$password" >&2
fi
for file in /var/lib/one/.one/*_auth; do
  [[ $(< "$file") != "$user":* ]] || replace_file "$file" "$user:$password"
done
systemctl try-restart 'opennebula-'{gate,flow,form,ks,fireedge,sunstone}'.servic[e]'
