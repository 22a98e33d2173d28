#!/bin/sh
# Gives a front-end jobs that run every minute, proxies, and ufw. Each job appends its name, the
# minute and the machine to RUNS on the hypervisor kvm1. SUBNET is the zone's.
set -eu
: "${RUNS:?}" "${SUBNET:?}"
export DEBIAN_FRONTEND=noninteractive

cat >/usr/local/bin/report-run <<JOB
#!/bin/sh
echo "\$1 \$((\$(date +%s) / 60)) \$(uname -n)" | tee -a $RUNS | ssh kvm1 'cat >>$RUNS'
JOB
chmod 0755 /usr/local/bin/report-run
echo '* * * * * /usr/local/bin/report-run crontab' | crontab -u oneadmin -
for job in baked host; do echo "* * * * * oneadmin /usr/local/bin/report-run $job" >/etc/cron.d/$job; done
cd /etc/systemd/system
printf '[Service]\nUser=oneadmin\nExecStart=/usr/local/bin/report-run timer\n' >report.service
printf '[Timer]\nOnCalendar=minutely\nAccuracySec=1s\nPersistent=yes\n[Install]\nWantedBy=timers.target\n' >report.timer
systemctl enable --quiet --now report.timer

# One proxy is for the Ruby Sunstone, and one for a program that was started by hand.
for port in 9869 8123; do
    systemd-run --quiet ruby -rsocket -e \
        "Socket.tcp_server_loop('127.0.0.1', $port) { |s| s.gets(\"\r\n\r\n\"); s.write(\"HTTP/1.0 200 OK\r\n\r\n\"); s.close }"
done
install -m 0600 /dev/stdin /etc/nginx/conf.d/portal.conf <<'CONF'
server {
    server_name portal.test;
    listen 443 ssl;
    ssl_certificate /etc/ssl/certs/cloud.pem;
    ssl_certificate_key /etc/ssl/private/cloud.key;
    root /var/www/html;
    index index.nginx-debian.html;
    location /sunstone/ { proxy_pass http://127.0.0.1:9869; }
    location /billing/ { proxy_pass http://127.0.0.1:8123; }
}
CONF
systemctl reload nginx.service

apt-get install -q -y --no-install-recommends ufw </dev/null
# The kernel belongs to the machine of the tests.
sed -i 's/^IPT_SYSCTL=/#&/; s/^IPV6=.*/IPV6=no/; s/^DEFAULT_FORWARD_POLICY=.*/DEFAULT_FORWARD_POLICY="ACCEPT"/' /etc/default/ufw
ufw logging off
ufw allow 443/tcp
ufw allow from "$SUBNET" to any port 22,2633 proto tcp
ufw allow from "$SUBNET" to any port 4124
ufw --force enable
