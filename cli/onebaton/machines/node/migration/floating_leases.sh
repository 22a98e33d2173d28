# shellcheck shell=bash

# write_fsck_correction FILE: for `RUBYOPT=-rFILE onedb fsck`, which runs as oneadmin.
write_fsck_correction() {
  (umask 022; set -C; cat > "$1") <<'RUBY'
source known_encodings.rb
source floating_leases.rb
RUBY
}
