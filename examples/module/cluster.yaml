# Three front-ends that your own Terraform module creates.
# Relative paths start at this file's directory. Omitted settings have defaults, which
# `onebaton init --full` lists. Create the files below, and keep secrets/ out of version control:
#   mkdir -m 700 secrets
#   (umask 077; openssl rand -hex 16 > secrets/oneadmin; openssl rand -hex 32 > secrets/backup)
#   ssh-keygen -q -t ed25519 -N "" -f secrets/id_ed25519
#   curl -fsSo opennebula.asc https://downloads.opennebula.io/repo/repo2.key

zone:
  name: cloud
  size: 3  # an odd number of front-ends
  # The floating IP of the leader, and the nodes' interface that carries it.
  vip: {address: 10.0.0.100/24, interface: eth0}
  # Other sources of a secret: env, command, ssm, secretsmanager.
  credentials: {password: {file: secrets/oneadmin}}

# To upgrade, change the version, then run `onebaton bake`, `onebaton rehearse` for another series,
# and `onebaton rollout`. The URL can stay: onebaton finds the directory of that release.
image:
  version: 7.4.0
  repository:
    # Its end selects the system of the nodes. OpenNebula 6.10 needs Debian/12.
    url: https://downloads.opennebula.io/repo/7.4.0/Debian/13
    suite: stable
    components: [opennebula]
    key: opennebula.asc
  packages: [opennebula, opennebula-flow, opennebula-gate]

platform:
  kind: module
  module: module  # the directory; docs/platforms.md has the contract
  # The module's variable `settings`. It is readable in Terraform's state, so put no secrets here.
  settings:
    hosts: [host1, host2, host3]

network:
  subnet: 10.0.0.0/24
  gateway: 10.0.0.1
  nameservers: [10.0.0.2]
  # One generation serves. A rollout creates the new nodes at the addresses of the other.
  generations:
    a: [10.0.0.11, 10.0.0.12, 10.0.0.13]
    b: [10.0.0.21, 10.0.0.22, 10.0.0.23]

ssh:
  key: secrets/id_ed25519

stages:
  # Watch the new nodes for ten minutes after they join.
  soak_s: {joined: 600}
  # Wait for `onebaton continue` before destroying the old nodes.
  approve: [retired]
  # The maintenance window for the leader change.
  windows: ["Sat 02:00-05:00 Europe/Berlin"]

# The journal, the lock, the image catalogue and the reports.
state: /var/lib/onebaton/cloud

backup:
  # A restic repository. Keep it, and a copy of its password, off the zone's machines.
  repository: sftp:backup@backup.example.org:/srv/onebaton
  password: {file: secrets/backup}
  keep: {daily: 7, weekly: 4}

hypervisors:
  # Each rollout upgrades their packages and drivers in place. That needs root on them, by ssh.
  upgrade: true
