# shellcheck shell=bash

# choose_kernel TREE: print the newest kernel that the operator installed, or else the default one.
choose_kernel() {
    local all added
    all=$(find "$1/boot" -name 'vmlinuz-*' -printf '%f\n' | sort -V)
    added=$(grep -vxF -f "$1/usr/share/onebaton/default-kernel" <<<"$all" || true)
    echo "$1/boot/$(tail -n 1 <<<"${added:-$all}")"
}
