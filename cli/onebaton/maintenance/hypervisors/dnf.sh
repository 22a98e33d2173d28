# shellcheck shell=bash disable=SC2154 # the variables are those of packages.sh
# The part of packages.sh for RHEL and AlmaLinux.

dnf_configure() {
  local directories
  install -D -m 0600 "$work/source" "$work/sources/onebaton.repo"
  directories=$(sed -n -E 's/^reposdir[[:blank:]]*=[[:blank:]]*//p' /etc/dnf/dnf.conf | tail -n 1) || true
  directories=${directories:-/etc/yum.repos.d,/etc/yum/repos.d,/etc/distro.repos.d}
  # Another repository may be broken. What counts is whether the packages can be installed.
  options=("--setopt=reposdir=$directories,$work/sources" "--setopt=cachedir=$work/cache"
    '--setopt=*.skip_if_unavailable=1' --setopt=clean_requirements_on_remove=0 --color=never)
}

dnf_list_offers() {
  dnf "${options[@]}" '--disablerepo=*' '--enablerepo=onebaton-*' repoquery \
    --queryformat '%{name} %{version} %{name}-%{version}\n'
}

# Read dnf's table. A name that is too long for its column has a line of its own.
dnf_read_changes() {
  awk '
    /^[^ ]/ { action = /^Installing/ ? "install" : /^(Up|Down)grading/ ? "upgrade" : /^Removing/ ? "remove" : ""; next }
    action == "" { next }
    $1 == "replacing" { sub(/\.[^.]*$/, "", $2); print "replace", $2; next }
    /^ [^ ]/ {
      while (NF < 3 && (getline rest) > 0) $0 = $0 " " rest
      print action, $1, (action == "remove" ? "" : $3)
    }'
}

dnf_list_dependents() {
  { dnf "${options[@]}" --assumeno remove "$@" || true; } | dnf_read_changes | cut -d ' ' -f 2
}

dnf_simulate() {
  request=("${selected[@]}")
  [ ${#removed[@]} = 0 ] || request+=(--allowerasing "--setopt=onebaton-*.excludepkgs=$(IFS=,; echo "${removed[*]}")")
  # A transaction that dnf could run ends with status 1 too, when it is declined.
  dnf "${options[@]}" --assumeno install "${request[@]}" 2>&1 | tee "$work/simulation" ||
    grep -q '^Operation aborted' "$work/simulation" || return
  dnf_read_changes < "$work/simulation" > "$work/changes"
}

dnf_list_configuration() {
  rpm -q --queryformat '[%{FILEFLAGS:fflags}\t%{FILEDIGESTS}\t%{FILENAMES}\n]' "$1" |
    awk -F '\t' '$1 ~ /c/ && $1 !~ /g/ && $2 != "" { print ($1 ~ /n/ ? "kept" : "replaced"), "sha256sum", $2, $3 }'
}

# The files are only read. Checking their signatures would import the key.
dnf_unpack() {
  local file
  [ -d "$work/rpms" ] ||
    dnf "${options[@]}" --assumeyes --nogpgcheck --downloadonly --destdir "$work/rpms" install "${request[@]}"
  for file in "$work/rpms/$1-${2#*:}".*.rpm; do
    rpm2archive - < "$file" | gzip -d -c -f | tar -x -C "$work/new" || return
  done
}

# If a package's last script fails, dnf exits with 0 and the package counts as installed. So its output
# is judged, and a repeated attempt runs the scripts again.
dnf_install() {
  local action=install
  if rpm --quiet -q "${selected[@]}"; then action=reinstall; fi
  dnf "${options[@]}" --assumeyes $action "${request[@]}" 2>&1 | tee "$work/installation"
  ! grep -E -B 3 'scriptlet failed|^Error in \w+ scriptlet' "$work/installation" || exit 1
}
