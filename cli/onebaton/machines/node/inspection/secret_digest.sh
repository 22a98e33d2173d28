# shellcheck shell=bash

# Print the SHA-256 and the name of each secret in /var/lib/one/.one that OpenNebula reads and that
# all servers must share (docs/opennebula.md, "Secrets"). Backups of them do not count, nor does the
# key that FireEdge creates wherever it runs.
secret_files() (
  cd /var/lib/one/.one 2>/dev/null || exit 0
  LC_ALL=C
  shopt -s nullglob
  files=()
  for file in *; do
    if [[ -f $file && ($file == *_auth || $file == one_key) ]]; then files+=("./$file"); fi
  done
  [ ${#files[@]} -eq 0 ] || sha256sum "${files[@]}"
)

# One SHA-256 over all of them, to compare nodes.
secret_digest() {
  local listed digest
  listed=$(secret_files)
  [ -n "$listed" ] || return 0
  digest=$(sha256sum <<< "$listed")
  echo "${digest%% *}"
}
