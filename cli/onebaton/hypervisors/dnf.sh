# shellcheck shell=bash disable=SC2154 # the variables are those of packages.sh
# The part of packages.sh for RHEL and AlmaLinux.

dnf_select() {
  local name offered
  install -D -m 0600 "$work/source" "$work/sources/onebaton.repo"
  # Another repository may be broken. What counts is whether the packages can be installed.
  options=("--setopt=reposdir=/etc/yum.repos.d,$work/sources" "--setopt=cachedir=$work/cache"
    --setopt=skip_if_unavailable=1)
  offered=$(dnf "${options[@]}" --quiet --repo 'onebaton-*' repoquery --queryformat '%{name}-%{version}\n')
  selected=()
  for name in $(rpm -qa --queryformat '%{NAME}\n' 'opennebula*'); do
    if grep -q -x -F -- "$name-$release" <<< "$offered"; then
      selected+=("$name-$release")
    else
      require_optional "$name"
    fi
  done
}

dnf_simulate() {
  # A transaction that dnf could run ends with status 1 too, when it is declined.
  dnf "${options[@]}" --assumeno install "${selected[@]}" 2>&1 | tee "$work/simulation" ||
    grep -q '^Operation aborted' "$work/simulation"
}

# If a package's last script fails, dnf exits with 0 and the package counts as installed. So its output
# is judged, and a repeated attempt runs the scripts again.
dnf_install() {
  local action=install
  if rpm --quiet -q "${selected[@]}"; then action=reinstall; fi
  dnf "${options[@]}" --assumeyes $action "${selected[@]}" 2>&1 | tee "$work/installation"
  ! grep -E -B 3 'scriptlet failed|^Error in \w+ scriptlet' "$work/installation" || exit 1
}
