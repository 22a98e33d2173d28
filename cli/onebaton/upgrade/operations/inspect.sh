# shellcheck shell=bash
# Print what this machine has of a VM or an image: a kind and its fields a line. It fails if it
# cannot tell, so that "absent" is never a guess.
: "${domain?}" "${directory?}"
# RBD images, a line each: the name, then the options of rbd, separated by tabs.
: "${volumes?}"
set -euo pipefail
export LC_ALL=C

if [ -n "$domain" ]; then
  ask_libvirt() { timeout 30 virsh --connect qemu:///system "$@" </dev/null; }
  if grep -q -x -F -e "$domain" <<< "$(ask_libvirt list --all --name --uuid | tr ' ' '\n')"; then
    state=$(ask_libvirt domstate "$domain")
    printf 'domain\t%s\n' "${state%%$'\n'*}"
    ask_libvirt domblklist "$domain" | awk 'NR > 2 && NF' | while read -r target file; do
      printf 'target\t%s\n' "$target"
      [[ $file != /* ]] || printf 'source\t%s\t%s\n' "$target" "$(readlink -m "$file")"
    done
    ask_libvirt snapshot-list "$domain" --name | awk 'NF { print "snapshot\t" $0 }'
    ask_libvirt domjobinfo "$domain" | awk '/^Job type:/ && $3 != "None" { print "job\t" $3 }'
  else
    ask_libvirt version >/dev/null
  fi
fi
if [ -n "$directory" ] && [ -d "$directory" ]; then
  echo directory
  find "$directory/" -mindepth 1 -maxdepth 1 -printf 'file\t%f\n'
  for disk in "$directory"/disk.*; do
    [[ ! $disk =~ /disk\.[0-9]+$ ]] || printf 'path\t%s\t%s\n' "${disk##*/}" "$(readlink -e "$disk")"
  done
fi
while IFS=$'\t' read -r -a words; do
  [ "${#words[@]}" != 0 ] || continue
  status=0
  snapshots=$(timeout 30 rbd "${words[@]:1}" snap ls --format json "${words[0]}" </dev/null) || status=$?
  # 2 is ENOENT, which a missing keyring causes too: the pool has to answer.
  if [ "$status" = 2 ]; then
    timeout 30 rbd "${words[@]:1}" pool stats "${words[0]%%/*}" </dev/null >/dev/null
  else
    [ "$status" = 0 ]
    printf 'volume\t%s\t%s\n' "${words[0]}" "$snapshots"
  fi
done <<< "$volumes"
