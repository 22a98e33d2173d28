#!/bin/sh
# Makes the key and the certificate of the TLS proxy.
set -eu

openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=cloud.example \
    -keyout /etc/ssl/private/cloud.key -out /etc/ssl/certs/cloud.pem 2>/dev/null
