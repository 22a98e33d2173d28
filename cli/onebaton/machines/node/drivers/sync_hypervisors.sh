# shellcheck shell=bash
# Copy this front-end's drivers to hosts, whatever release theirs are of.
#
# Prints "failed" unless all took them. `onehost sync` refuses root, and records on each host what it
# has now.
: "${ids:?}" "${port:?}" "${timeout_s:?}"
: "${hosts:?}"  # the same ones, as `for_each_host` reads them
source agents.sh

cd /var/lib/one || exit
# It rewrites the hosts' templates, which may hold any letters.
runuser -u oneadmin -- timeout -k 5 "$timeout_s" \
  env HOME=/var/lib/one LC_ALL=C.UTF-8 ONE_XMLRPC="http://localhost:$port/RPC2" \
  onehost sync --force "$ids" </dev/null >&2 || echo failed
remove() { remove_newer_rules 20 "$3" >&2 || true; }
for_each_host remove <<< "$hosts"
