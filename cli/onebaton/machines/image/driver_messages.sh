# shellcheck shell=sh
# Print the messages of the installed drivers on one line, from their tables ACTION.
list_driver_messages() {
  cat /usr/lib/one/ruby/VirtualMachineDriver.rb /usr/lib/one/mads/one_datastore.rb /usr/lib/one/mads/one_market.rb 2>/dev/null |
    sed -n -E "s/^ *:[a-z_]+ *=> *['\"]([A-Z_]+)['\"],? *\$/\1/p" | xargs || true
}
