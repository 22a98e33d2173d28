# shellcheck shell=bash
# Send the call on standard input to this node's oned, and print the response.
: "${port:?}" "${before:?}"  # the command runs once oned has accepted the connection
source ../access/xmlrpc.sh

IFS= read -r -d '' request
open_api 127.0.0.1 "$port"
eval "$before"
post_call "$request"
cat <&"$api"
