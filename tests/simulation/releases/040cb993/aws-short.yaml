# A zone and the machines it runs on.
# Relative paths start at this file's directory. Secrets stay outside: a password comes from a
# `file`, an environment variable (`env`), a `command` that prints it, `ssm` or `secretsmanager`.
# Omitted settings have defaults: `onebaton init --full` writes a file with all of them.
#
# Create the files named here, and keep them out of version control:
#   mkdir -m 700 secrets
#   (umask 077; openssl rand -hex 16 > secrets/oneadmin)
#   ssh-keygen -q -t ed25519 -N "" -f secrets/id_ed25519
#   curl -fsSo opennebula.asc https://downloads.opennebula.io/repo/repo2.key

zone:
  name: lab
  size: 3
  # The leader's address, and the interface of the nodes that carries it.
  vip: {address: 192.0.2.100/24, interface: ens5}
  credentials: {password: {file: secrets/oneadmin}}
image:
  version: 7.4.0
  repository:
    url: https://downloads.opennebula.io/repo/7.4.0/Debian/13
    suite: stable
    components: [opennebula]
    key: opennebula.asc
  packages: [opennebula]
platform:
  kind: aws
  region: eu-central-1
  vpc_id: vpc-00000000000000000
  subnets: [{id: subnet-00000000000000000, cidr: 192.0.2.0/24}]
  access: {operators: [192.0.2.0/24]}
# These addresses are examples: replace them.
network:
  subnet: 192.0.2.0/24
  # One generation serves; the addresses of the other stay free for its replacement.
  generations:
    a: [192.0.2.11, 192.0.2.12, 192.0.2.13]
    b: [192.0.2.21, 192.0.2.22, 192.0.2.23]
ssh:
  key: secrets/id_ed25519
# Each rollout upgrades the hypervisors in place. That needs root on them, by ssh.
hypervisors:
  upgrade: true
