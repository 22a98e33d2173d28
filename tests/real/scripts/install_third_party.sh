#!/bin/sh
# Installs the package of a third party's storage driver "acme" on a front-end.
# Its scripts need a library, and then run those of OpenNebula's own drivers.
set -eu
umask 022

mkdir -p /tmp/acme/DEBIAN /tmp/acme/usr/lib/one/ruby
cd /tmp/acme
printf 'Package: opennebula-addon-acme\nVersion: 1.0\nArchitecture: all\nMaintainer: -\nDescription: -\n' >DEBIAN/control
cat >usr/lib/one/ruby/acme_driver.rb <<'RUBY'
exec(*ARGV) unless ARGV[0].end_with?('/tm/ssh/clone')

# A clone needs the API at its end, and all the time if the VM has ACME_WATCH. No call may fail.
Gem.use_paths(File.realpath('/usr/share/one/gems')) if File.directory?('/usr/share/one/gems')
$LOAD_PATH << '/usr/lib/one/ruby'
require 'opennebula'

copy = Process.detach(spawn(*ARGV))
until copy.join(0.25)
  vm = OpenNebula::Client.new.call('vm.info', ARGV[3].to_i)
  abort("acme cannot read its VM: #{vm.message}") if OpenNebula.is_error?(vm)
  break unless vm.include?('ACME_WATCH')
end
exit(copy.value.success? && system('onevm', 'show', ARGV[3], out: File::NULL))
RUBY
for script in /var/lib/one/remotes/tm/ssh/* /var/lib/one/remotes/datastore/fs/*; do
    printf '#!/bin/sh\nexec ruby /usr/lib/one/ruby/acme_driver.rb %s "$@"\n' "$script" |
        install -D /dev/stdin ".${script%/*/*}/acme/${script##*/}"
done
dpkg-deb --build . ../acme.deb
dpkg --install ../acme.deb

sed -i -E '/^ *ARGUMENTS/ s/(-d dummy,[^ "]*)/\1,acme/' /etc/one/oned.conf
cat >>/etc/one/oned.conf <<'CONF'
TM_MAD_CONF = [ NAME = "acme", LN_TARGET = "SYSTEM", CLONE_TARGET = "SYSTEM", SHARED = "NO" ]
DS_MAD_CONF = [ NAME = "acme", REQUIRED_ATTRS = "", PERSISTENT_ONLY = "NO" ]
CONF
