# shellcheck shell=bash disable=SC2154 # the variables are those of packages.sh
# Chooses what the package manager does, and reports what else that changes. apt.sh and dnf.sh have:
#
#   MANAGER_list_offers                prints name, release, and the argument that installs it
#   MANAGER_list_dependents NAME…      prints what would be removed with these packages
#   MANAGER_simulate                   turns $selected and $removed into $request, and writes action,
#                                      name and new version of each package to $work/changes
#   MANAGER_list_configuration NAME    prints the fate of an edit, a digest's program, digest and path
#   MANAGER_unpack NAME VERSION        puts the files of a new package into $work/new

is_among() { [[ " ${*:2} " == *" $1 "* ]]; }
is_required() { [[ $1 =~ ^opennebula-(node-.*|common|rubygems)$ ]]; }
# Of a front-end's packages, a hypervisor has use only for its exporter and what that needs.
is_retired() {
  is_among opennebula "${own[@]}" && is_among "$1" "${own[@]}" && ! is_required "$1" &&
    [[ ! $1 =~ ^opennebula-(libs|common-.*|prometheus-kvm)$ ]]
}

select_packages() {
  local name offer others
  selected=()
  for name in "${own[@]}"; do
    ! is_among "$name" "${removed[@]}" || continue
    offer=$(awk -v wanted="$name $release" '$1 " " $2 == wanted { print $3; exit }' "$work/offers")
    if [ -n "$offer" ]; then
      selected+=("$offer")
    elif is_required "$name"; then
      others=$(awk -v name="$name" '$1 == name && !seen[$2]++ { printf " %s", $2 }' "$work/offers")
      fail package-missing "there is no $name $release for this host; releases:${others:- none}" ""
    fi
  done
}

# try_without NAME…: simulate the upgrade with these packages removed.
try_without() {
  local action name
  removed=()
  [ $# = 0 ] || mapfile -t removed < <("${manager}_list_dependents" "$@")
  select_packages
  mark checking dependencies
  "${manager}_simulate" || return
  while read -r action name _; do
    if [ "$action" = remove ] && { is_required "$name" || ! is_among "$name" "${own[@]}" "${removed[@]}"; }; then
      echo "$manager would remove $name"
      return 1
    fi
  done < "$work/changes"
}

# A retired front-end's packages are upgraded if they can be. Otherwise its web interface goes, which
# has the most dependencies, and then all of it.
choose_transaction() {
  local name web=() retired=()
  for name in "${own[@]}"; do
    is_retired "$name" || continue
    retired+=("$name")
    [[ ! $name =~ -(fireedge|guacd|sunstone)$ ]] || web+=("$name")
  done
  "${manager}_list_offers" > "$work/offers"
  try_without ||
    { [ ${#web[@]} != 0 ] && try_without "${web[@]}"; } ||
    { [ ${#retired[@]} != 0 ] && try_without "${retired[@]}"; } ||
    exit 1
}

report_changes() {
  local action name version
  while read -r action name version; do
    [ -z "$version" ] || mark package "$name"
    if [ "$action" != upgrade ] || ! is_among "$name" "${own[@]}"; then
      mark change "$action $name${version:+ $version}"
    fi
  done < "$work/changes"
}

digest_of() { { "$1" < "$2"; } 2>/dev/null | cut -d ' ' -f 1 || true; }
unpack_once() {
  [ -e "$work/unpacked-$1" ] || { "${manager}_unpack" "$@" </dev/null &>/dev/null && : > "$work/unpacked-$1"; }
}

# Mark each edited or deleted configuration file that its package changes too.
report_edited_files() {
  local action name version fate program packaged path present new kept=()
  install -d -m 0700 "$work/new"
  while read -r action name version; do
    if [ "$action" != upgrade ] || is_retired "$name"; then continue; fi
    while read -r fate program packaged path; do
      present=$(digest_of "$program" "$path")
      [ "$present" != "$packaged" ] || continue
      unpack_once "$name" "$version" || { mark edited "unknown $path"; continue; }
      new=$(digest_of "$program" "$work/new$path")
      [[ -n $new && $new != "$packaged" && $new != "$present" ]] || continue
      mark edited "$fate $path"
      [[ $fate != kept || $path != /etc/sudoers.d/* ]] || kept+=("$path")
    done < <("${manager}_list_configuration" "$name")
  done < "$work/changes"
  [ ${#kept[@]} = 0 ] || report_sudoers "${kept[@]}"
}

# report_sudoers KEPT…: the host's rules after the upgrade: without its edits, and with them.
report_sudoers() {
  local name version file
  while read -r _ name version; do
    ! is_required "$name" || unpack_once "$name" "$version" || true
  done < "$work/changes"
  for file in "$work"/new/etc/sudoers.d/*; do
    mark packaged-rules "$(base64 -w 0 "$file")"
    is_among "${file#"$work/new"}" "$@" || mark future-rules "$(base64 -w 0 "$file")"
  done
  for file in /etc/sudoers /etc/sudoers.d/*; do
    [[ -f $file && ${file##*/} != *[.~]* ]] || continue
    [ -e "$work/new$file" ] || mark packaged-rules "$(base64 -w 0 "$file")"
    if [ ! -e "$work/new$file" ] || is_among "$file" "$@"; then mark future-rules "$(base64 -w 0 "$file")"; fi
  done
}
