# shellcheck shell=bash
# Print "NAME PORT" of each installed service that has a port, such as "oneflow 2474".
list_service_ports() {
  grep -s -H -m 1 -E '^ *:?port: ' /etc/one/{oneflow,onegate,oneform,oneks,fireedge}-server.conf |
    sed -n -E 's/^.*\/([a-z]+)-server\.conf:[^0-9#]*([0-9]+).*/\1 \2/p' || true
}

# find_service_port NAME: print nothing if the service is not installed.
find_service_port() { list_service_ports | sed -n "s/^$1 //p"; }
