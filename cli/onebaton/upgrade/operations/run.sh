# shellcheck shell=bash
# Run a script as oneadmin, as a driver does: on the host $host, or here if that is empty. The script
# gets standard input, and the directory of the drivers there as $drivers.
: "${host?}" "${script:?}" "${connect_s:?}"
source ../../machines/node/drivers/agents.sh
source ../../machines/node/access/oneadmin.sh

if [ -z "$host" ]; then
  as_driver drivers=/var/lib/one/remotes bash -c "$script"
else
  # The login shell there only has to understand plain words and single quotes.
  text=$(printf 'drivers=%q\n%s' "$drivers" "$script" | base64 -w 0)
  as_driver ssh -T -o BatchMode=yes -o ControlPath=none -o LogLevel=ERROR \
    -o "ConnectTimeout=$connect_s" -- "$host" "bash -c 'eval \"\$(echo $text | base64 -d)\"'"
fi
