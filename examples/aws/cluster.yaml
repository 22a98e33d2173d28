# Three front-ends on EC2. AWS credentials come from the environment, a profile or a role.
# Relative paths start at this file's directory. Omitted settings have defaults, which
# `onebaton init --full` lists. Create the files below, and keep secrets/ out of version control:
#   mkdir -m 700 secrets
#   (umask 077; openssl rand -hex 16 > secrets/oneadmin; openssl rand -hex 32 > secrets/backup)
#   ssh-keygen -q -t ed25519 -N "" -f secrets/id_ed25519
#   curl -fsSo opennebula.asc https://downloads.opennebula.io/repo/repo2.key

zone:
  name: cloud
  size: 3  # an odd number of front-ends
  # The floating IP of the leader, and the nodes' interface: ens5 on every instance type.
  vip: {address: 10.0.1.100/24, interface: ens5}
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
  kind: aws
  region: eu-central-1
  vpc_id: vpc-0a1b2c3d4e5f67890
  # In one subnet, the floating IP is a secondary private address of the leader.
  subnets:
    - {id: subnet-0a1b2c3d4e5f67890, cidr: 10.0.1.0/24}
  instance_type: m6i.large
  volumes: {root_gib: 16, data_gib: 50}
  # docs/aws-policy.json allows creating the nodes' role only with a boundary.
  permissions_boundary: arn:aws:iam::123456789012:policy/onebaton-nodes
  # The address ranges that the security group admits.
  access:
    operators: [10.0.0.0/24]    # ssh, and the API of each node
    clients: [10.0.0.0/16]      # the API, and the services in image.packages
    hypervisors: [10.0.8.0/21]  # monitoring data and ssh

network:
  subnet: 10.0.1.0/24
  # One generation serves. A rollout creates the new nodes at the addresses of the other.
  generations:
    a: [10.0.1.11, 10.0.1.12, 10.0.1.13]
    b: [10.0.1.21, 10.0.1.22, 10.0.1.23]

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
# In a versioned bucket, so that operators and pipelines share them.
state: s3://example-bucket/zones/cloud

backup:
  # A restic repository. Keep it, and a copy of its password, off the zone's machines.
  repository: s3:https://s3.eu-central-1.amazonaws.com/example-backups/cloud
  password: {file: secrets/backup}
  keep: {daily: 7, weekly: 4}

hypervisors:
  # Each rollout upgrades their packages and drivers in place. That needs root on them, by ssh.
  upgrade: true
