# shellcheck shell=bash
# Write one_auth from standard input, and create oneadmin's ssh key if there is none.
#
# By this key the drivers reach the hypervisors. The packages create it, but images do not contain
# it, so that a new zone needs its own. ssh's configuration is needed too: it accepts the keys of
# hypervisors, because the drivers cannot answer ssh's question.
umask 077
cd /var/lib/one || exit
install -d -m 0700 -o oneadmin -g oneadmin .one .ssh
cat > .one/.one_auth.new
chown oneadmin:oneadmin .one/.one_auth.new
mv -f .one/.one_auth.new .one/one_auth
cd .ssh || exit
if [ -z "$(find . -maxdepth 1 -name 'id_*' -print -quit)" ]; then
  rm -f .new .new.pub
  ssh-keygen -q -t rsa -b 3072 -N '' -C oneadmin -f .new
  cat .new.pub >> authorized_keys
  mv .new.pub id_rsa.pub
  mv .new id_rsa
fi
[ -e config ] || [ ! -e /usr/share/one/ssh/config ] || cp /usr/share/one/ssh/config config
chown -R -h oneadmin:oneadmin .
systemctl --no-block try-reload-or-restart opennebula-ssh-agent.service 2>/dev/null || true
