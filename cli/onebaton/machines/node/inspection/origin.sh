# shellcheck shell=bash

# vendor_packages apt|dnf: print the installed packages of OpenNebula itself. Add-ons have its name
# too, so the origin counts: the source package of its main packages, or their maintainer and release.
vendor_packages() {
  if [ "$1" = apt ]; then
    dpkg-query -W -f '${db:Status-Status}\t${Package}\t${source:Package}\t${source:Upstream-Version} ${Maintainer}\n'
  else
    rpm -qa --queryformat 'installed\t%{NAME}\t%{SOURCERPM}\t%{VERSION} %{VENDOR} %{PACKAGER}\n'
  fi | awk -F '\t' '
    $1 ~ /^(not-installed|config-files)$/ { next }
    { names[NR] = $2; sources[NR] = $3; builds[NR] = $4 }
    $2 ~ /^opennebula(-common|-rubygems|-node-(kvm|lxc))?$/ { own[$3]; own[$4] }
    END { for (n = 1; n <= NR; n++) if (n in names && (sources[n] in own || builds[n] in own)) print names[n] }'
}
