# A trial zone: three front-ends in containers on this machine. Run onebaton as root.
# Relative paths start at this file's directory. Omitted settings have defaults, which
# `onebaton init --full` lists. Create the files below, and keep secrets/ out of version control:
#   mkdir -m 700 secrets
#   (umask 077; openssl rand -hex 16 > secrets/oneadmin; openssl rand -hex 32 > secrets/backup)
#   ssh-keygen -q -t ed25519 -N "" -f secrets/id_ed25519
#   curl -fsSo opennebula.asc https://downloads.opennebula.io/repo/repo2.key

zone:
  name: lab
  size: 3  # an odd number of front-ends
  # The floating IP of the leader, and the nodes' interface that carries it.
  vip: {address: 10.77.0.100/24, interface: eth0}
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
  kind: podman
  memory_mib: 2048  # for each node

network:
  subnet: 10.77.0.0/24
  # One generation serves. A rollout creates the new nodes at the addresses of the other.
  generations:
    a: [10.77.0.11, 10.77.0.12, 10.77.0.13]
    b: [10.77.0.21, 10.77.0.22, 10.77.0.23]

ssh:
  key: secrets/id_ed25519

# The journal, the lock, the image catalogue and the reports.
state: .onebaton

backup:
  # A restic repository. Keep it, and a copy of its password, off the zone's machines.
  repository: /var/backups/onebaton-lab
  password: {file: secrets/backup}
  keep: {daily: 7, weekly: 4}

# Isolated copies of the zone, for `onebaton clone` and `onebaton drill`. Each takes one subnet.
clones:
  subnets: [10.77.1.0/28, 10.77.1.16/28]
