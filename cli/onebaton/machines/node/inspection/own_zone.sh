# shellcheck shell=bash
source read_conf.sh

# Print this front-end's ZONE_ID if it is federated. Its database has all zones' marketplaces then.
federated_zone_id() {
  section /etc/one/oned.conf FEDERATION | tr -d ' "\n' |
    sed -n -E '/MODE=(MASTER|SLAVE)/I s/.*ZONE_ID=([0-9]+).*/\1/Ip'
}
