#!/bin/sh
# Lets a server that start_server.sh has started take part in elections.
set -eu

nft delete table inet first_start
