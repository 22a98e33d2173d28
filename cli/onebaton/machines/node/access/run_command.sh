# shellcheck shell=bash
# Run an operator's command as oneadmin, with the streams of this connection.
: "${words:?}"  # quoted for a shell
source oneadmin.sh

# Otherwise root owns what /dev/stdin refers to.
for stream in /proc/$$/fd/{0,1,2}; do [ ! -p "$stream" ] || chown oneadmin "$stream"; done
eval "as_driver --chdir /var/lib/one -- $words"
