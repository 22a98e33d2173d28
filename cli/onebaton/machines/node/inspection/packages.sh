# shellcheck shell=bash
# Functions that ask the machine's package manager, dpkg or rpm, about OpenNebula's packages.
source origin.sh

# Slow answers of the package manager are kept in memory, because a rollout asks several times.
answers=/run/onebaton-packages

# keep_answer NAME FILE
keep_answer() {
  { install -d -m 700 $answers && cp -p "$2" "$answers/$1.$$" && mv "$answers/$1.$$" "$answers/$1"; } 2>/dev/null || true
}

has_dpkg() { dpkg-query -W opennebula >/dev/null 2>&1; }
# The tool that computes the package manager's file digests.
digest_program() { if has_dpkg; then echo md5sum; else echo sha256sum; fi; }

opennebula_packages() { if has_dpkg; then vendor_packages apt; else vendor_packages dnf; fi; }

# Print "DIGEST  /PATH" for each regular file of these packages, as it was packaged.
packaged_digests() {
  local name
  if has_dpkg; then
    dpkg-query -W -f='${Conffiles}\n' "$@" | awk 'NF == 2 { print $2 "  " $1 }'
    for name; do sed 's,  ,  /,' "/var/lib/dpkg/info/$name.md5sums" 2>/dev/null || true; done
  else
    rpm -q --qf '[%{FILEDIGESTS}  %{FILENAMES}\n]' "$@" | sed -n '/^[0-9a-f]/ p'
  fi
}

packaged_paths() { if has_dpkg; then dpkg-query -L "$@"; else rpm -ql "$@"; fi; }

package_of() {
  if has_dpkg; then dpkg -S "$1" | sed 's/[:,].*//; q'; else rpm -qf --qf '%{NAME}\n' "$1" | sed q; fi
}

# find_package NAME DIRECTORY...: print the path of the file of an installed package, if it is there.
find_package() {
  local file
  if has_dpkg; then
    file=$(dpkg-query -W -f='${Package}_${Version}_*.deb' "$1")
  else
    file=$(rpm -q --qf '%{NAME}-%{VERSION}-%{RELEASE}.*rpm' "$1")
  fi
  find "${@:2}" -name "${file//:/%3a}" -print -quit 2>/dev/null || true
}

# Download the file of an installed package into the working directory, within 20 s.
download_package() {
  if has_dpkg; then
    timeout $((20 * ${DEADLINE_FACTOR:-1})) apt-get -q download "$1=$(dpkg-query -W -f='${Version}' "$1")"
  else
    timeout $((20 * ${DEADLINE_FACTOR:-1})) dnf -q download "$(rpm -q "$1")"
  fi
}

# Print the content of a package's file as a tar archive.
package_archive() {
  if has_dpkg; then dpkg-deb --fsys-tarfile "$1"; else rpm2archive - < "$1" | gzip -d -c -f; fi
}
