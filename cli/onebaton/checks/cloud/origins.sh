# shellcheck shell=bash
# Print where the listening ports of a node come from. Reads "unit NAME", "package NAME" and
# "file PATH DIGEST" a line, with tabs. Of a file, only the numbers are printed that ports have.
source ../../machines/node/inspection/listening.sh

born=/var/lib/onebaton/first-boot.done
ports=$(listening)
sed '/^$/ d; s/^/port\t/' <<< "$ports"
units=$(cut -f 3 <<< "$ports") packages=()
while IFS=$'\t' read -r kind name digest; do
  case $kind in
    unit) units+=$'\n'$name ;;
    package) packages+=("$name") ;;
    file)
      [[ -f $name && $(sha256sum < "$name") == "$digest"* ]] || continue
      printf 'numbers\t%s\t%s\n' "$name" "$(grep -I '' -- "$name" | sed 's/#.*//' |
        grep -o -w -E '[0-9][0-9.]*' | grep -x -F -f <(cut -f 1 <<< "$ports") | sort -u | xargs || true)" ;;
  esac
done

if [ ${#packages[@]} != 0 ]; then
  printf 'needed\t%s\n' "${packages[@]}"
  apt-cache depends --recurse --installed --no-{suggests,conflicts,breaks,replaces,enhances} \
    -- "${packages[@]}" 2>/dev/null | sed -n -E 's/^([a-z0-9][^:]*).*/needed\t\1/p' || true
fi

show() { sed -n "s/^$1=//p" <<< "$shown"; }
mapfile -t names < <(grep -v -x -e - -e '' <<< "$units" | sort -u)
for unit in "${names[@]}"; do
  shown=$(systemctl show -p SourcePath,FragmentPath,UnitFileState,ActiveState -- "$unit")
  path=$(show SourcePath) package='' origin=added
  path=${path:-$(show FragmentPath)}
  if [ -n "$path" ]; then
    # A package may list its files with or without /usr.
    package=$(dpkg-query -S "${path#/usr}" "/usr${path#/usr}" 2>/dev/null | sed -n '1 s/[:,].*//p' || true)
    if [ -n "$(find "$path" -maxdepth 0 ! -cnewer $born 2>/dev/null)" ] &&
      [ -z "$(find /etc/systemd/system -name "$unit" -cnewer $born)" ]; then origin=baked; fi
  fi
  printf 'unit\t%s\t%s\t%s\t%s\t%s\t%s\n' "$unit" "$path" "$package" $origin \
    "$(show UnitFileState)" "$(show ActiveState)"
done
