# shellcheck shell=bash disable=SC2154 # the variables are those of packages.sh
# Gives apt the host's whole configuration and OpenNebula's repository, without changing the former.

# without_own_addresses list|sources: apt refuses two keys for one address, so the host's entry for
# one of ours gives way.
without_own_addresses() {
  awk -v format="$1" '
    function bare(url) { sub(/^[a-z+]+:\/*([^\/]*@)?/, "", url); sub(/\/+$/, "", url); return url }
    function flush() { if (!is_void) printf "%s\n", entry; entry = ""; is_void = 0 }
    NR == FNR { own[bare($3)]; next }
    format == "list" { for (i = 2; i <= NF; i++) if (bare($i) in own) next; print; next }
    !NF { flush(); next }
    tolower($1) == "uris:" && NF > 1 {
      is_void = 1
      for (i = 2; i <= NF; i++) if (bare($i) in own) $i = ""; else is_void = 0
    }
    { entry = entry $0 "\n" }
    END { flush() }' "$work/source" -
}

apt_configure() {
  local file list parts logins pins lists
  eval "$(apt-config shell list Dir::Etc::SourceList/f parts Dir::Etc::SourceParts/d \
    logins Dir::Etc::netrcparts/d pins Dir::Etc::Preferences/f lists Dir::State::Lists/d)"
  install -d -m 0700 "$work/sources" "$work/logins"
  cp "$work/source" "$work/sources/00-onebaton.list"
  [ ! -f "$list" ] || without_own_addresses list < "$list" > "$work/sources/01-onebaton.list"
  for file in "$parts"*.{list,sources}; do
    [ ! -f "$file" ] || without_own_addresses "${file##*.}" < "$file" > "$work/sources/${file##*/}"
  done
  cp "$logins"* "$work/logins" 2>/dev/null || true
  mv "$work/login" "$work/logins/00-onebaton.conf"
  mkdir -p "$work/lists/partial" "$work/cache/archives/partial"
  find "$lists" -maxdepth 1 -type f -name '*_*' -exec cp -a -t "$work/lists" {} +
  # The first matching entry counts, so this one precedes a pin of the old release.
  printf 'Package: opennebula* %s\nPin: version %s-*\nPin-Priority: 999\n\n' "${own[*]}" "$release" > "$work/pins"
  cat "$pins" >> "$work/pins" 2>/dev/null || true
  options=(-q -o Dir::Etc::SourceList=/dev/null -o "Dir::Etc::SourceParts=$work/sources"
    -o "Dir::Etc::netrcparts=$work/logins" -o "Dir::Etc::Preferences=$work/pins"
    -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache" -o Acquire::Languages=none)
  # Another source may be broken. What counts is whether the packages can be installed.
  apt-get "${options[@]}" update 2>&1 | grep '^[EW]: .*\(fetch\|sign\|Release\|Malformed\)' || true
}
