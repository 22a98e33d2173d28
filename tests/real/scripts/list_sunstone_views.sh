#!/bin/sh
# Prints the views that the Ruby Sunstone's own code gives the user of SESSION, whose group is GROUP.
set -eu

ruby -I /usr/lib/one/ruby -r opennebula <<'RUBY'
ETC_LOCATION = '/etc/one'
SUNSTONE_ROOT_DIR = '/usr/lib/one/sunstone'
require "#{SUNSTONE_ROOT_DIR}/models/SunstoneViews"
$cloud_auth = Class.new { def client(_name) = OpenNebula::Client.new(ENV['SESSION']) }.new
puts SunstoneViews.new('mixed').available_views(ENV['SESSION'].split(':').first, ENV['GROUP'])
RUBY
