#!/bin/sh
# What operators add to a front-end over the years. VIP is the zone's address, and SHARED the mount
# point of the shared storage, if there is any.
set -eu
: "${VIP:?}" "${SHARED?}"

# OpenNebula's own files. 7.4 has OneGate's setting under another name, and no sched.conf.
cd /etc/one
perl -0pi -e "s,^#ONEGATE_ENDPOINT.*,ONEGATE_ENDPOINT = \"http://$VIP:5030\",m;
    s/^MAC_PREFIX .*/MAC_PREFIX = \"02:4e\"/m; s/(DB_NAME = \"opennebula\") \]/\$1, CONNECTIONS = 30 ]/" oned.conf
printf 'VM_RESTRICTED_ATTR = "COST_CENTRE"\nHOSTNAME = "%s"\n' "$(uname -n)" >>oned.conf
sed -i 's/^:host: .*/:host: 0.0.0.0/' onegate-server.conf oneflow-server.conf
if [ -e /usr/bin/mm_sched ]; then
    sed -i -E 's/^MAX_DISPATCH *=.*/MAX_DISPATCH = 60/; s/^SCHED_INTERVAL *=.*/SCHED_INTERVAL = 5/' sched.conf
    perl -0pi -e 's/^(DEFAULT_SCHED = \[\s*policy\s*=) 1/$1 0/mi or die "no default policy\n"' sched.conf
fi
sed -i -E 's/^#? *CPU_MODEL *=.*/CPU_MODEL = [ MODEL = "qemu64" ]/' vmm_exec/vmm_exec_kvm.conf
cd /var/lib/one
sed -i -E 's/^#? *(export )?SHUTDOWN_TIMEOUT=.*/export SHUTDOWN_TIMEOUT=20/' remotes/etc/vmm/kvm/kvmrc

# A hook that needs a package.
cat >remotes/hooks/billing.sh <<'HOOK'
#!/bin/sh
echo '{}' | jq -c --arg event "$1" '.event = $event' >>/var/lib/one/billing.log
HOOK
chmod 0755 remotes/hooks/billing.sh
chown oneadmin: remotes/hooks/billing.sh

# The datastores of images and files are links into the shared storage, as one-deploy makes them.
install -d -o oneadmin -g oneadmin datastores
for id in ${SHARED:+1 2}; do
    install -d -o oneadmin -g oneadmin "$SHARED/$id"
    [ ! -d "datastores/$id" ] || rmdir "datastores/$id"
    ln -s "$SHARED/$id" "datastores/$id"
done

mkdir /etc/ceph
printf '[global]\nmon_host = 192.0.2.60\n' >/etc/ceph/ceph.conf
(umask 077; printf '[client.libvirt]\nkey = only-for-tests\n' >/etc/ceph/ceph.client.libvirt.keyring)
echo '17 3 * * 0 oneadmin onedb purge-done --end 2020/01/01' >/etc/cron.d/one-purge
cat >/etc/nginx/conf.d/one.conf <<'CONF'
server {
    listen 443 ssl;
    ssl_certificate /etc/ssl/certs/cloud.pem;
    ssl_certificate_key /etc/ssl/private/cloud.key;
    location / { proxy_pass http://127.0.0.1:2633; }
}
CONF
systemctl restart nginx.service
