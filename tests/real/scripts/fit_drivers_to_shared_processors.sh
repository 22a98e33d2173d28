#!/bin/sh
# OpenNebula waits 0.1 s for the output of a driver's command that has ended, and then drops it: an
# image gets the source "-". With all machines of a cloud on two processors, that time is too short.
set -eu

perl -0pi -e 's/reader\.join\(0\.1\)/reader.join(5)/
    or die "$ARGV has no wait in the expected form\n"' /usr/lib/one/ruby/CommandManager.rb
