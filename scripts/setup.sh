#!/usr/bin/env bash
# Installs the prerequisites of the Makefile's targets. Exits with 69 if it cannot.
#
#   setup.sh python [EXTRA]         onebaton in $VENV, with an extra of pyproject.toml
#   setup.sh lock                   writes the newest versions of all Python packages to $LOCK
#   setup.sh operator CONFIG [bake] the tools for the configured platform, and for baking its images
#   setup.sh demo                   the tools for a zone of containers on this machine
#   setup.sh tests                  the tools for all tests
#   setup.sh runners                the local runners of GitHub and GitLab, and Ansible, for the longer tests
#   setup.sh mysql                  a MySQL 8 server, for the acceptance tests
#   setup.sh seaweedfs              an S3 server, for the acceptance tests
#   setup.sh clean                  destroys the zones of the demo and the tests
set -euo pipefail
cd "$(dirname "$0")/.."

: "${PYTHON:=python3}" "${VENV:=.venv}" "${TOOLS:=.cache/tools}" "${APT_DIRECTORY:=/etc/apt}"
PATH=$PATH:$(realpath --canonicalize-missing "$TOOLS/bin")

LOCK=requirements.lock

# Packages of Debian 12.
COMMON=(openssh-client zstd)
CONTAINERS=(podman runc iptables containernetworking-plugins)
LIBVIRT=(libvirt-clients mtools dosfstools)
DISKS=(dosfstools e2fsprogs fdisk mtools qemu-utils syslinux syslinux-common systemd-boot-efi)
DEMO=("${COMMON[@]}" "${CONTAINERS[@]}" packer mmdebstrap debian-archive-keyring)
# mariadb-server-core is the server without a service: the tests start it.
TESTS=("${DEMO[@]}" "${LIBVIRT[@]}" "${DISKS[@]}" busybox-static chromium curl dpkg-dev git jq
    libvirt-daemon mariadb-client mariadb-server-core nftables python3-mysqldb qemu-system-x86 restic rsync
    ruby-mysql2 ruby-nokogiri ruby-sqlite3 tcpdump apache2-utils docker-registry openssl)

log() { printf 'setup: %s\n' "$@" >&2; }
has() { command -v "$1" >/dev/null; }
can_use_apt() { has apt-get && [ "$(id -u)" -eq 0 ]; }

fail() {
    log "$@"
    exit 69
}

install_packages() {
    local missing=() name
    for name in $(printf '%s\n' "$@" | sort -u); do
        [[ $(dpkg-query -W -f '${Status}' "$name" 2>/dev/null) == *'ok installed'* ]] ||
            missing+=("$name")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    can_use_apt || fail "these Debian packages are missing: ${missing[*]}" \
        "Install them (as root, on Debian 12), then run the same command again."
    log "installing Debian packages: ${missing[*]}"
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" \
        >/dev/null
}

create_venv() {
    # Debian ships the part of venv that installs pip as a package of its own.
    if ! "$PYTHON" -c 'import ensurepip' 2>/dev/null; then
        can_use_apt || fail "$PYTHON is missing or cannot create virtual environments" \
            "Install the Debian package python3-venv, then run the same command again."
        install_packages python3-venv
    fi
    "$PYTHON" -c 'import sys; sys.exit(sys.version_info < (3, 11))' ||
        fail "Python 3.11 or newer is required; found $("$PYTHON" --version)" \
            "Select another interpreter: make PYTHON=python3.11"
    "$PYTHON" -m venv "$VENV"
}

is_installed() { [[ $VENV/.installed-$1 -nt pyproject.toml && $VENV/.installed-$1 -nt $LOCK ]]; }

install_python() {
    local extra=${1:-}
    # The extra dev includes all others.
    if is_installed "${extra:-base}" || is_installed dev; then
        return 0
    fi
    [ -x "$VENV/bin/pip" ] || create_venv
    log "installing onebaton${extra:+[$extra]} into $VENV"
    "$VENV/bin/python" -m pip install --quiet --disable-pip-version-check --use-pep517 \
        --constraint "$LOCK" --editable ".${extra:+[$extra]}"
    touch "$VENV/.installed-base" "$VENV/.installed-${extra:-base}"
}

write_lock() {
    # Debian 12's Python is the oldest that has to install these versions.
    PYTHON=/usr/bin/python3
    VENV=$(mktemp -d)
    trap 'rm -rf "$VENV"' EXIT
    create_venv
    "$VENV/bin/python" -m pip install --quiet --disable-pip-version-check --use-pep517 '.[dev]'
    {
        echo '# The versions that the make targets install. `make lock` updates them.'
        "$VENV/bin/python" -m pip list --format freeze --exclude={onebaton,pip,setuptools}
    } >"$VENV/lock"
    cp "$VENV/lock" "$LOCK"
}

# install_from_conda_forge PACKAGE EXECUTABLE [VERSION]. Needs no root, and uses no other channel.
install_from_conda_forge() {
    local conda prefix
    conda=$(type -P micromamba || type -P mamba || type -P conda) || return 1
    prefix=$(realpath --canonicalize-missing "$TOOLS/$1")
    log "installing $1 from conda-forge into $TOOLS"
    rm -rf "$prefix"
    "$conda" create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge \
        "$1${3:+=$3}" >&2 || return 1
    mkdir -p "$TOOLS/bin"
    ln -sf "../$1/bin/$2" "$TOOLS/bin/$2"
}

# The steps of https://opentofu.org/docs/intro/install/deb
install_opentofu_from_apt() {
    local keys=$APT_DIRECTORY/keyrings repository=https://packages.opentofu.org/opentofu/tofu
    local list=$APT_DIRECTORY/sources.list.d/opentofu.list
    local download=(curl --proto '=https' --tlsv1.2 --fail --silent --show-error --location)
    install_packages ca-certificates curl gnupg
    log "adding OpenTofu's signed repository as $list"
    install -d -m 0755 "$keys"
    {
        "${download[@]}" https://get.opentofu.org/opentofu.gpg >"$keys/opentofu.gpg" &&
            "${download[@]}" "$repository/gpgkey" |
            gpg --no-tty --batch --dearmor >"$keys/opentofu-repo.gpg"
    } || fail "OpenTofu's signing keys could not be downloaded" \
        "Put 'terraform' or 'tofu' on PATH, then run the same command again."
    echo "deb [signed-by=$keys/opentofu.gpg,$keys/opentofu-repo.gpg] $repository/any/ any main" \
        >"$list"
    chmod a+r "$keys/opentofu.gpg" "$keys/opentofu-repo.gpg" "$list"
    install_packages tofu
}

# Debian 12 has neither Terraform nor OpenTofu.
install_terraform() {
    if has terraform || has tofu || install_from_conda_forge opentofu tofu; then
        return 0
    fi
    can_use_apt || fail "neither Terraform nor OpenTofu is on PATH" \
        "Install one of them or micromamba, or run the same command as root."
    install_opentofu_from_apt
}

install_for_operator() {
    local config=$1 purpose=${2:-} settings platform terraform restic packages=("${COMMON[@]}")
    # The command itself reports an invalid configuration.
    settings=$("$VENV/bin/python" - "$config" <<'PYTHON'
import contextlib, pathlib, sys
from onebaton.core.config.load import load
from onebaton.core.errors import ConfigError
with contextlib.suppress(ConfigError):
    config = load(pathlib.Path(sys.argv[1]), files=False, examples=True)
    print(config.platform.kind, config.backup is not None, config.terraform)
PYTHON
    ) || fail "onebaton does not start from $VENV" "Remove $VENV, then run the same command again."
    [ -n "$settings" ] || return 0
    read -r platform restic terraform <<<"$settings"
    case $platform in
        podman) packages+=("${CONTAINERS[@]}") ;;
        kvm) packages+=("${LIBVIRT[@]}") ;;
    esac
    case $purpose:$platform in
        bake:aws) packages+=(packer) ;;
        bake:podman) packages+=(packer mmdebstrap debian-archive-keyring) ;;
        bake:*) packages+=(packer mmdebstrap debian-archive-keyring
            "${CONTAINERS[@]}" "${DISKS[@]}" qemu-system-x86) ;;
    esac
    [ "$restic" = False ] || packages+=(restic)
    # The tools may come from elsewhere, and onebaton names each one that it misses.
    if can_use_apt; then
        install_packages "${packages[@]}"
    fi
    has "$terraform" || install_terraform
}

# Debian's package is only unpacked, because its installation would start a server.
install_prometheus() {
    local prefix=$TOOLS/prometheus
    log "unpacking Debian's prometheus into $TOOLS"
    rm -rf "$prefix"
    mkdir -p "$prefix" "$TOOLS/bin"
    ! can_use_apt || apt-get update -qq
    (cd "$prefix" && apt-get download -qq -o APT::Sandbox::User=root prometheus && dpkg -x ./*.deb .)
    ln -sf ../prometheus/usr/bin/{prometheus,promtool} "$TOOLS/bin"
}

install_for_tests() {
    install_packages "${TESTS[@]}"
    install_terraform
    has promtool || install_prometheus
    # Neither Debian 12 nor a wheel on PyPI contains actionlint.
    has actionlint || install_from_conda_forge actionlint actionlint ||
        log "actionlint is not on PATH: its test will be skipped"
}

# The programs that run the generated pipelines and the playbooks in `make test-faults`.
install_runners() {
    install_packages ansible-core
    has act || install_from_conda_forge act act || log "act is not on PATH: its tests will be skipped"
    has gitlab-ci-local && return 0
    if has npm; then
        install_packages rsync
        npm install --loglevel error --ignore-scripts --global --prefix "$TOOLS" \
            gitlab-ci-local@4.63.0
    else
        log "gitlab-ci-local needs npm and Node.js 20: its tests will be skipped"
    fi
}

destroy_zones() {
    local config
    [ -x "$VENV/bin/onebaton" ] || return 0
    for config in .cache/*/cluster.yaml; do
        [ -e "$config" ] || continue
        "$VENV/bin/onebaton" destroy --yes --config "$config"
    done
}

case ${1:-} in
    python) install_python "${@:2}" ;;
    lock) write_lock ;;
    operator) install_for_operator "${@:2}" ;;
    demo)
        install_packages "${DEMO[@]}"
        install_terraform
        ;;
    tests) install_for_tests ;;
    runners) install_runners ;;
    mysql)
        [ -d "$TOOLS/mysql-server" ] || install_from_conda_forge mysql-server mysqld 8 ||
            log "MySQL 8 needs micromamba: its tests will fail"
        ;;
    seaweedfs)
        has weed || install_from_conda_forge seaweedfs weed ||
            log "SeaweedFS needs micromamba: its tests will fail"
        ;;
    clean) destroy_zones ;;
    *)
        log "usage: setup.sh python [EXTRA] | lock | operator CONFIG [bake] | demo | tests | runners | mysql | seaweedfs | clean"
        exit 2
        ;;
esac
