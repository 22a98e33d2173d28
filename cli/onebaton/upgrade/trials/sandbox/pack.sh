# shellcheck shell=bash
# Print an archive of all that this machine's oned, scheduler and OneFlow need to run below
# another root directory: programs, libraries, configuration and keys. It only reads.
#
# Links are followed, so the archive is complete whatever they point at.
cd / || exit
renice -n 19 $$ >/dev/null

list_trees() {
  printf '%s\n' /usr/bin/oned /usr/bin/ruby /etc/one /etc/ld.so.cache /var/lib/one/.one /var/lib/one/remotes/VERSION
  printf '%s\n' /usr/bin/mm_sched /var/lib/one/remotes/scheduler/rank/place
  # These are large, and neither program loads them.
  find /usr/lib/one/ /usr/share/one/ -mindepth 1 -maxdepth 1 -regextype posix-extended \
    ! -regex '.*/(fireedge|sunstone|prometheus|alertmanager|.*_exporter|python|context|websockify)' 2>/dev/null || true
  [ ! -x /usr/bin/ruby ] || /usr/bin/ruby -e 'puts $:, Gem.path'
  # They are loaded by name, so ldd does not list them.
  ldconfig -p | awk '$1 ~ /^lib(zmq|nss_files|gcc_s)\.so/ { print $NF }'
}

list_libraries() {
  { find -L "$@" -type f \( -name '*.so' -o -name '*.so.*' \) -print0 2>/dev/null || true
    find -L "$@" -maxdepth 0 -type f -perm -u+x -print0
  } | { xargs -0 -r ldd 2>/dev/null || true; } | awk '$2 == "=>" && $3 ~ /^\// { print $3 } /^\t\// { print $1 }'
}

trees=()
while IFS= read -r path; do
  [ ! -e "$path" ] || trees+=("$path")
done < <(list_trees)
# tar's status is 1 if a file has changed while it was read.
{ printf '%s\n' "${trees[@]}"; list_libraries "${trees[@]}"; } | cut -c 2- | sort -u |
  tar -c -f - --dereference --ignore-failed-read --warning=none --verbatim-files-from -T - ||
  [ "${PIPESTATUS[*]}" = '0 0 0 1' ]
