# shellcheck shell=bash
# Print the port, the unit and the certificate (in base64) of each TLS service, separated by tabs.
source ../../machines/node/inspection/listening.sh

command -v openssl >/dev/null || exit 0
while IFS=$'\t' read -r number address unit; do
  [[ ! $unit =~ ^(opennebula(-flow|-gate|-guacd)?|sshd?|mariadb|onebaton-.*)\.(service|socket)$ ]] || continue
  [[ ! $address =~ ^(\*|0\.0\.0\.0|\[::\])$ ]] || address=127.0.0.1
  {
    pem=$(timeout $((3 * ${DEADLINE_FACTOR:-1})) openssl s_client -connect "${address%\%*}:$number" </dev/null 2>/dev/null |
      sed -n '/^-----BEGIN CERT/,/^-----END CERT/ p' | base64 -w 0) || true
    [ -z "$pem" ] || printf '%s\t%s\t%s\n' "$number" "$unit" "$pem"
  } &
done < <(listening | sort -u -n -k 1,1)
wait
