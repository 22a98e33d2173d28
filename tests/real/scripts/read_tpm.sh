#!/bin/sh
# Starts a TPM on a copy of the file STATE. Prints the name of its primary key, which follows from its
# secret seed, and the number of its boots.
set -eu
: "${STATE:?}"

cd "$(mktemp -d)"
cp "$STATE" tpm2-00.permall
swtpm socket --tpm2 --tpmstate dir=. --flags not-need-init,startup-clear --pid file="$PWD/pid" \
    --server type=tcp,port=2321 --ctrl type=tcp,port=2322 >log 2>&1 &
trap 'kill $!; wait; rm -r "$PWD"' EXIT
export TPM2TOOLS_TCTI=swtpm:port=2321
for _ in 1 2 3 4 5 6 7 8 9 10; do tpm2_readclock >clock 2>&1 && break; sleep 0.5; done
tpm2_createprimary --quiet --hierarchy o --key-algorithm ecc --key-context key
tpm2_readpublic --object-context key | awk '$1 == "name:" { print $2 }'
awk '$1 == "reset_count:" { print $2 }' clock
