# A zone and the machines it runs on. Relative paths start at this file's directory.
# ${NAME} stands for an environment variable. Secrets stay outside: a password is the first line
# of a `file`, an `env` variable, the output of a `command` (a list of words), or a secret in AWS
# (`ssm`, `secretsmanager`).
#
# Create the files named here, and keep them out of version control:
#   mkdir -m 700 secrets
#   (umask 077; openssl rand -hex 16 > secrets/oneadmin)
#   ssh-keygen -q -t ed25519 -N "" -f secrets/id_ed25519
#   curl -fsSo opennebula.asc https://downloads.opennebula.io/repo/repo2.key
# Then validate this file: onebaton config check

# The OpenNebula zone.
zone:
  # The zone's name, used in node and image names.
  name: lab
  # The zone's id in OpenNebula.
  id: 0
  # Number of servers.
  size: 3
  # Port of oned's XML-RPC API.
  port: 2633
  # The zone's virtual IP, which onebaton connects to.
  vip:
    # The address with its prefix, e.g. 10.0.0.100/24.
    address: 192.0.2.100/24
    # The network interface that carries it on the nodes.
    interface: eth0
  # Further virtual IPs of the leader, e.g. [{address: 10.1.0.100/24, interface: eth1}].
  more_vips: []
  # Your own Raft hook that moves the virtual IPs (absolute, or below
  # /var/lib/one/remotes/hooks), and extra arguments to follow those of the vendor's
  # raft/vip.sh. Default: raft/vip.sh.
  hook: []
  # Address to which hypervisors send monitoring data. Default: zone.vip.
  monitor_address: null
  # Own address of an adopted single front-end, which runs without Raft and is in no server
  # list. Remove it after `onebaton finalize`.
  single_server: null
  # Only for a zone of a federation (docs/federation.md).
  # federation:
  #   role: slave
  #   master: http://192.0.2.200:2633/RPC2
  # How onebaton logs in to oned.
  credentials:
    # OpenNebula user that onebaton logs in as.
    user: oneadmin
    password:
      file: secrets/oneadmin
      # env: ONEADMIN_PASSWORD
      # command: [pass, show, oneadmin]
      # ssm: /cloud/oneadmin
      # secretsmanager: cloud/oneadmin#password

# The image to bake.
image:
  # OpenNebula version, e.g. 6.10.0.
  version: 7.4.0
  # Use the image promoted to this channel. Default: the newest image of the version.
  channel: null
  # Source of the OpenNebula packages.
  repository:
    # URL or local directory of a Debian package repository.
    url: https://downloads.opennebula.io/repo/7.4.0/Debian/13
    # The suite, e.g. stable; ./ if the repository is flat.
    suite: stable
    # Components of the suite; none if the repository is flat.
    components: [opennebula]
    # The repository's public key; required unless it is a local directory.
    key: opennebula.asc
    # Source of USER:PASSWORD for the Enterprise repository. Used by the bake; not in the
    # image.
    # login:
    #   file: secrets/repository
  # Packages to install. Listing opennebula-flow, -gate, -form, -ks, -fireedge or -sunstone
  # enables its service. opennebula-migration is always installed if available.
  packages: ["opennebula"]
  # The operating system: mmdebstrap:trixie (Debian 13), mmdebstrap:bookworm (Debian 12),
  # mmdebstrap:noble (Ubuntu 24.04, untested), or a container image. Default: the system
  # that the repository names (.../Debian/13), otherwise Debian 12. On aws, use
  # platform.source_ami.
  base: "mmdebstrap:trixie"
  # Additional provisioning scripts, run in this order at the end of the bake.
  scripts: []

# Where nodes run.
platform:
  # The platform: podman, aws, kvm or module.
  kind: podman
  # Names or addresses of the machines that run the nodes, e.g. the old front-ends. A
  # generation is spread over them. Default: this machine, on a private network.
  hosts: []
  # Linux or Open vSwitch bridge of the hosts that the nodes' eth0 is connected to. Default:
  # each host's interface in network.subnet, as a bridge or by macvlan.
  bridge: null
  # Interface of the hosts that eth0 is connected to by macvlan, e.g. bond0.100.
  macvlan: null
  # VLAN tag of the nodes' ports on the bridge.
  vlan: null
  # MTU of the nodes' eth0. Default: that of the host's interface.
  mtu: null
  # Further interfaces on hosts, which become eth1, eth2 and so on, e.g. [{macvlan: bond1,
  # addresses: {a: [10.1.0.11/24], b: [10.1.0.21/24]}}]. Clones do not get them.
  interfaces: null
  # Root access to the hosts, where it differs from the section `ssh`.
  ssh:
    # root, or a user with sudo without a password.
    user: null
    # Port of sshd on the hosts.
    port: null
    # Private key.
    key: null
  # Memory limit of a node, in MiB. With `hosts`, the default is 4096.
  memory_mib: 1024
  # Directories of the hosts that all nodes share, as DIRECTORY:MOUNT_POINT, because
  # containers cannot mount network file systems. Append :ro for a read-only one. Clones and
  # a rehearsal's node do not get them.
  volumes: []

# Addresses of the nodes.
network:
  # The subnet of all nodes and of the virtual IP.
  subnet: 192.0.2.0/24
  # Gateway of nodes on hosts or of a module. Default: the subnet's first address.
  gateway: null
  # Name servers of nodes on hosts or of a module. Default on podman: those of the host.
  nameservers: []
  # Addresses for two generations: while one serves, the other is free for the next.
  generations:
    # Addresses of generation a: at least one for each server.
    a: [192.0.2.11, 192.0.2.12, 192.0.2.13]
    # Addresses of generation b: at least one for each server.
    b: [192.0.2.21, 192.0.2.22, 192.0.2.23]

# ssh access to the nodes.
ssh:
  # User on your own machines, and on those of a module: root, or one with sudo.
  user: root
  # Port of sshd on the nodes.
  port: 22
  # Private key. Its public key is read from the .pub file beside it, or else derived.
  key: secrets/id_ed25519
  # Timeout of one connection attempt, in seconds.
  connect_timeout_s: 5.0

# MariaDB on each node.
database:
  # Name of the database.
  name: opennebula
  # MariaDB user that oned logs in as.
  user: oneadmin
  # Source of this user's password. Default: each node generates its own.
  # password:
  #   file: secrets/database

# Settings of oned.conf that servers of a zone share (times in milliseconds).
oned:
  # ELECTION_TIMEOUT_MS
  election_timeout_ms: 5000
  # BROADCAST_TIMEOUT_MS
  broadcast_timeout_ms: 500
  # XMLRPC_TIMEOUT_MS
  xmlrpc_timeout_ms: 1000
  # LOG_RETENTION, in records
  log_retention: 250000
  # LIMIT_PURGE, in records
  limit_purge: 100000

# The fate of each item that the front-ends have and a fresh image lacks.
# inventory:
#   baked: [package:jq, /etc/cron.d/one-purge]
#   carried: [/etc/ceph]
#   declared:
#     hosts: ["192.0.2.31 kvm1"]
#     mounts: [{source: "nas.example.org:/export/one", path: /mnt, type: nfs}]
#     links: [{path: /var/lib/one/datastores/1, target: /mnt/1}]
#   dropped: [package:vim]

# Your changes of OpenNebula's configuration, your hooks, and their secrets.
# configuration:
#   directory: opennebula
#   secrets: {ldap: {env: LDAP_PASSWORD}}

# Cloud checks after a rollout or a restore, and in `onebaton verify`.
verify:
  # A small VM template for the canary VM, which is deployed, undeployed, resumed and
  # terminated. Default: no canary.
  template: null
  # Timeout in seconds of each wait: for ports, host monitoring and each canary state.
  timeout_s: 300.0

# How a generation is replaced.
rollout:
  # surge: all new nodes at once. one-by-one: at most one extra node. swap: each new node
  # takes its predecessor's address, name and server id, with one healthy server less
  # meanwhile.
  strategy: surge
  # ELECTION_TIMEOUT_MS of the node that should lead next: at least twice
  # oned.broadcast_timeout_ms, and below oned.election_timeout_ms.
  steered_election_timeout_ms: 1000
  # How the database schema is migrated. stand-by: ahead, on a copy that runs the next
  # release. offline (or plain): while no server runs. auto: stand-by if the rehearsal has
  # proved it.
  cut: auto
  # Maximum write downtime of a cut-over, in seconds. A longer estimate is refused. A cut-
  # over that takes longer is rolled back, by the old servers themselves if onebaton died.
  max_outage_s: 900.0
  # For a single front-end with SQLite: add triggers to its database shortly before the cut,
  # so that the downtime does not include reading all rows. They are removed afterwards.
  track_changes: false
  # Maximum age of the rehearsal that a cut-over relies on, in days.
  rehearsal_max_age_days: 7.0
  # Timeouts of a rollout's steps, in seconds.
  timeouts:
    # From creating a node until it is ready.
    boot_s: 120.0
    # Copying the database to new nodes.
    seed_s: 1800.0
    # From starting oned to its first answer.
    start_s: 300.0
    # Until a new server has caught up with the leader.
    catch_up_s: 300.0
    # Stopping oned without killing it.
    stop_s: 240.0
    # Until another server leads.
    election_s: 60.0
  # Conditions for a rollout to continue.
  gates:
    # How many log records a healthy follower may be behind the leader.
    max_lag_records: 50
    # How many consecutive checks must find a new server in sync with the leader.
    caught_up_in_a_row: 3
    # Share of oned.log_retention that may be written during a seed, at the observed write
    # rate.
    log_window_share: 0.5
  # Requests that measure downtime during a rollout.
  probe:
    # Send these requests.
    enabled: true
    # Reads per second through the virtual IP and each server, and writes through the virtual
    # IP. Outside the hand-over and the cut, a fifth is sent while all succeed.
    rate_hz: 10.0
    # Writes per second through each server. Each write is a log record on all servers.
    member_write_rate_hz: 1.0
    # Timeout of one request, in seconds. Set it to that of your clients.
    timeout_s: 2.0
  # OpenNebula's drivers on the hypervisors, unless hypervisors.upgrade is set.
  hypervisors:
    # Run `onehost sync` after a rollout. A failure is reported, but does not fail the
    # rollout.
    sync: false
    # How many hypervisors are updated at a time.
    wave: 15
    # Timeout of one wave, in seconds.
    timeout_s: 300.0

# The upgrade of the hypervisors' packages and drivers, in place.
hypervisors:
  # Upgrade the hypervisors in each rollout: the packages before the leader changes, and the
  # drivers after it. This replaces rollout.hypervisors.
  upgrade: true
  # How many hosts the upgrade disables at a time, failed ones included. Default: 10, or 1
  # when draining.
  max_unavailable: null
  # How many hosts may fail before the run stops. A failed canary always stops it.
  max_failures: 0
  # Live-migrate a host's VMs to other hosts before its packages are upgraded.
  drain: false
  # Names of hosts that are left as they are.
  skip: []
  # Your own package step, run here for each host without a shell, e.g. [ansible-playbook,
  # node.yml, --limit, "{host}"]. {host}, {address} and {version} are replaced.
  command: []
  # Repositories by operating system, each like image.repository, e.g. {rocky-9: {url: ...,
  # key: ...}}. Default: image.repository, at its address for the host's system.
  repositories: {}
  # VM templates of the canary VMs by cluster name. Default: verify.template.
  templates: {}
  # Timeout in seconds of each wait: for running operations, one migration, the package step
  # and a reboot.
  timeout_s: 1800.0
  # Root access to the hosts, where it differs from the section `ssh`.
  ssh:
    # root, or a user with sudo without a password.
    user: null
    # Port of sshd on the hosts.
    port: null
    # Private key.
    key: null

# Plans that are reviewed before they are applied (`plan --out`, `rollout --plan`).
plans:
  # Maximum age of a plan when its rollout starts, in hours.
  max_age_hours: 24.0
  # Ed25519 public keys (PEM files) of the people who may sign plans.
  public_keys: []
  # Apply only plans signed by one of these keys; `rollout` then needs --plan.
  require_signature: false

# Where a rollout pauses. Stages of a rolling replacement: provisioned, joined, handed-
# over, retired. Stages of a cut-over: provisioned, prepared, held, cut, joined.
stages:
  # Stages that need approval: the rollout exits with status 3 before each, and `onebaton
  # continue` approves it and resumes. The joins after a cut need none.
  approve: []
  # Seconds to watch the zone after a stage, e.g. {joined: 600}. One failure stops the
  # rollout.
  soak_s: {}
  # Maintenance windows for leader changes, e.g. ["Sat 02:00-05:00 Europe/Berlin", "Mon-Fri
  # 22:00-01:00 UTC"]. Default: any time.
  windows: []
  # Seconds to wait for operations that cannot be handed over to the next leader before any
  # command aborts them, which can pause a guest or damage a disk. Default: wait 10 minutes;
  # then a rollout exits with status 3 until `onebaton continue`, and other commands with
  # status 4.
  interrupt_after_s: null
  # Commands that run between stages, without a shell. A non-zero status stops the rollout.
  hooks:
    # Command to run before a stage, e.g. {cut: [/usr/local/bin/page, begin]}. Its environment
    # has ONEBATON_STAGE, ONEBATON_ZONE and more.
    before: {}
    # Command to run after a stage.
    after: {}
    # Timeout of one command, in seconds.
    timeout_s: 300.0

# A webhook that receives a rollout's events.
notify:
  # Source of the webhook's URL, to which JSON is posted.
  # url:
  #   file: secrets/webhook
  # Events that are sent.
  events: ["begun", "stage", "waiting", "finished", "failed"]
  # Timeout of one attempt, in seconds.
  timeout_s: 5.0
  # Attempts to send an event.
  attempts: 3

# Values of --accept-loss by target release, e.g. {7.4.0: [vm_import]}. Only those of
# image.version apply, and none lets a rollback discard writes.
accept_loss: {}

# Multiplies the timeouts for machines and servers, for a slow site. Those that this file
# changes from their defaults stay as written. Default: 1; at least 5 with
# platform.emulated.
timeout_factor: null

# Program that makes and destroys nodes: terraform, or one that speaks its language, such
# as tofu.
terraform: terraform
# Location of the journal, lock, image catalogue, rehearsals, reports and cut-over record:
# a directory, or s3://BUCKET/PREFIX to share it between machines.
state: ".onebaton"
# Directory for known ssh host keys and the working files of podman, Terraform and the
# bake. Default: the state directory, or .onebaton if the state is in S3.
local: null

# The object store, if `state` or `seed.bucket` is in one. Its bucket should be versioned.
s3:
  # URL of an S3-compatible service (MinIO, Ceph). Default: AWS. Credentials come from the
  # standard AWS chain: environment, profile, instance role.
  endpoint_url: null
  # The bucket's region. Default: from the AWS configuration.
  region: null
  # Server-side encryption of each write; bucket: use the bucket's own setting.
  encryption: "AES256"
  # Key for aws:kms. Default: the account's default key.
  kms_key_id: null
  # Timeout of one read or write including retries, in seconds.
  timeout_s: 30.0

# Isolated copies of the zone, for tests (`onebaton clone NAME`).
clones:
  # Subnets for clones; each clone takes the first free one. A /28 fits three servers.
  subnets: [10.77.11.0/28, 10.77.11.16/28]
  # Number of servers of a clone.
  size: 1
  # Lifetime of a clone (90m, 12h, 3d, 1w), for `onebaton clone destroy --expired`.
  ttl: "3d"
  # File with rules that remove user data from a clone (names, e-mails, contexts).
  scrub: null
  # Limit on reading production's database, in MiB/s, so that clients are not slowed.
  copy_mib_s: 8.0
  # platform: the platform gives each clone a network without egress. own: you isolate the
  # subnets yourself. Both are tested before a clone starts.
  fence: platform
  # Users who can log in to a clone, each with the source of a password that production does
  # not use, e.g. {tester: {env: STAGING_PASSWORD}}.
  users: null
  # Names of the hooks that run in a clone. Their commands are copied from production.
  hooks: []
  # Runs clones on a podman host, behind a router that fences them. Default: on this
  # machine.
  # router: {address: 192.0.2.90, clients: [192.0.2.9/32], host: fe1.example.org}

# Backups of the zone (`onebaton backup`), in a restic repository.
# backup:
#   repository: /srv/backups
#   password: {file: secrets/backup}
#   keep: {daily: 7, weekly: 4}

# How the database is copied between nodes.
seed:
  # ssh: through this machine. s3: in encrypted parts through an object store, for large
  # databases and distant nodes; the parts are removed afterwards.
  via: ssh
  # s3://BUCKET/PREFIX for the parts, used by this cluster only. Default: that of the state.
  bucket: null

# How secrets are read from AWS (`ssm` and `secretsmanager`).
secrets:
  # Region of the secrets. Default: from the AWS configuration.
  region: null
  # URL of another service with the same API. Default: AWS.
  endpoint_url: null
  # Timeout of reading one secret including retries, in seconds.
  timeout_s: 20.0
