# shellcheck shell=bash
# Print a front-end's configuration as "kind<TAB>name<TAB>value" lines: the statements of oned.conf
# that onebaton sets, without the password, and digests of everything else.
: "${managed:?}"  # names of those statements
source read_conf.sh

conf=/etc/one/oned.conf
printf 'decided\t\t%s\n' "$(statements "$conf" 1 | decided 1 "$managed" | cut -f 2- | base64 -w 0)"
statements "$conf" 0 | decided 0 "$managed" | digests 'statement\t%s\t%s\n'
statements "$conf.onebaton-dist" 0 | decided 0 "$managed" | digests 'packaged\t%s\t%s\n'
printf 'network\t\t%s\n' "$(section /etc/one/monitord.conf NETWORK | base64 -w 0)"
for folder in /etc/one /var/lib/one/remotes; do
  cd "$folder" 2>/dev/null || continue
  # monitord.conf is compared without its address, which is printed above. `onehost sync` touches
  # .update on the leader. Each server's Prometheus has targets of its own.
  find -H . -mindepth 1 -type f ! -path './oned.conf*' ! -path ./monitord.conf ! -name '*.pyc' \
    ! -path ./.update ! -path ./prometheus/prometheus.yml \
    -print0 | sort -z | xargs -0 -r sha256sum | while IFS= read -r line; do
      path=${line#*  ./}
      printf '%s\t%s\n' "$folder/${path%%/*}" "$line"
    done
  if [ -e monitord.conf ]; then
    printf '%s\t%s\n' "$folder/monitord.conf" \
      "$(grep -vi MONITOR_ADDRESS monitord.conf | sha256sum)"
  fi
done | digests 'file\t%s\t%s\n'
echo end
