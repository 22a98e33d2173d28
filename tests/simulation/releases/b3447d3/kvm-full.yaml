# A zone and the machines it runs on. Relative paths start at this file's folder; in texts,
# ${NAME} stands for an environment variable. Secrets do not belong here: a password names a
# `file`, an `env` variable or a `command` (a list of words) whose first line it is, or a place
# in AWS (`ssm`, `secretsmanager`).
#
# Make the files that are named here, and keep them out of version control:
#   mkdir -m 700 secrets
#   (umask 077; openssl rand -hex 16 > secrets/oneadmin)
#   ssh-keygen -q -t ed25519 -N "" -f secrets/id_ed25519
#   curl -fsSo opennebula.asc https://downloads.opennebula.io/repo/repo2.key
# and look whether all is right: onebaton config check

# The OpenNebula zone.
zone:
  # The zone's name. It is part of the names of nodes and images.
  name: lab
  # The zone's id in OpenNebula.
  id: 0
  # Number of servers.
  size: 3
  # Port of oned's XML-RPC API.
  port: 2633
  # The zone's virtual IP, through which onebaton talks to it.
  vip:
    # The address with its prefix, e.g. 10.0.0.100/24.
    address: 192.0.2.100/24
    # The nodes' network interface that carries it.
    interface: eth0
  # Further virtual IPs of the leader, e.g. [{address: 10.1.0.100/24, interface: eth1}].
  more_vips: []
  # Your own program by which a leader takes the virtual IPs and a follower gives them up:
  # absolute or below /var/lib/one/remotes/hooks, then further arguments. It is called like
  # the vendor's raft/vip.sh, which is used if this is left out, and they follow what that
  # takes.
  hook: []
  # Address to which hypervisors send their monitoring. If left out, that of zone.vip.
  monitor_address: null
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

# What is baked.
image:
  # OpenNebula version, e.g. 6.10.0.
  version: 6.10.5
  # Use the image that was promoted to this channel. If left out, the newest one of the
  # version.
  channel: null
  # Where the OpenNebula packages come from.
  repository:
    # Web address or local folder of a Debian package repository.
    url: https://downloads.opennebula.io/repo/6.10/Debian/12
    # The suite, e.g. stable; ./ if the repository is flat.
    suite: stable
    # Components of the suite; none if the repository is flat.
    components: [opennebula]
    # The repository's public key; required unless the repository is a local folder.
    key: opennebula.asc
  # Packages to install. The services of opennebula-flow, -gate, -form, -ks, -fireedge and
  # -sunstone are enabled if their packages are listed here. opennebula-migration is always
  # installed if the repository has it.
  packages: ["opennebula"]
  # mmdebstrap:SUITE bootstraps a base from Debian's packages; anything else is the name of
  # a container image. On aws, use platform.source_ami instead.
  base: "mmdebstrap:bookworm"
  # Additional provisioning scripts, run in this order at the end of the bake.
  scripts: []

# Where nodes run.
platform:
  # The platform: podman, aws, kvm or module.
  kind: kvm
  # libvirt's addresses of the hosts, e.g. qemu:///system or qemu+ssh://root@kvm1/system.
  # The nodes of a generation are put on different ones.
  hosts: ["qemu+ssh://root@kvm1.example.org/system"]
  # Bridge of the hosts that the nodes are connected to.
  bridge: null
  # libvirt's network that they are connected to if there is no bridge.
  network: default
  # libvirt's storage pool for their disks: a folder.
  pool: default
  # Memory of a node, in MiB.
  memory_mib: 4096
  # Number of processors of a node.
  vcpus: 2
  # Size of a node's disk, in GiB.
  disk_gib: 40
  # Emulate the processor, which is slow: for trying it on hosts without KVM.
  emulated: false
  # Deadline of changes to the nodes, in seconds.
  apply_s: 1800.0

# Addresses of the nodes.
network:
  # The subnet of all nodes and of the virtual IP.
  subnet: 192.0.2.0/24
  # Gateway of nodes that are virtual machines. If left out, the first address of the
  # subnet.
  gateway: null
  # Name servers of nodes that are virtual machines.
  nameservers: []
  # Addresses for two generations: while one serves, the other is free for the next.
  generations:
    # Addresses of the nodes of generation a: at least one for each server.
    a: [192.0.2.11, 192.0.2.12, 192.0.2.13]
    # Addresses of generation b: while a serves, they are free for the next nodes.
    b: [192.0.2.21, 192.0.2.22, 192.0.2.23]

# How nodes are reached.
ssh:
  # User on the nodes.
  user: root
  # Port of sshd on the nodes.
  port: 22
  # Private key. Its public half is beside it (.pub).
  key: secrets/id_ed25519
  # Deadline of one attempt to connect, in seconds.
  connect_timeout_s: 5.0

# MariaDB on each node.
database:
  # Name of the database.
  name: opennebula
  # MariaDB user that oned logs in as.
  user: oneadmin
  # Where this user's password comes from. If left out, each node makes up its own.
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

# How a generation is replaced.
rollout:
  # surge: all new nodes at once. one-by-one: at most one node more than the zone has
  # servers. swap: each new node takes over its predecessor's address, name and server id;
  # meanwhile the zone has one healthy server less.
  strategy: surge
  # ELECTION_TIMEOUT_MS of the node that should lead next: at least twice
  # oned.broadcast_timeout_ms, and below oned.election_timeout_ms.
  steered_election_timeout_ms: 1000
  # How a change of the database schema is carried out. stand-by: the next release already
  # runs on a copy that was migrated ahead. plain: the database is migrated while no server
  # runs. auto: stand-by if the rehearsal proved it, else plain.
  cut: auto
  # Longest time without writes that a cut-over may take, in seconds. A cut-over whose
  # forecast is longer is refused. One that takes longer is undone, by the old servers
  # themselves if onebaton died.
  max_outage_s: 900.0
  # How old the rehearsal that a cut-over relies on may be, in days.
  rehearsal_max_age_days: 7.0
  # Deadlines of a rollout's steps, in seconds.
  timeouts:
    # From creating a node until it is ready.
    boot_s: 120.0
    # Copying the database to new nodes.
    seed_s: 1800.0
    # From starting oned to its first answer.
    start_s: 60.0
    # Until a new server is level with the leader.
    catch_up_s: 300.0
    # Stopping oned without killing it.
    stop_s: 240.0
    # Until another server leads.
    election_s: 60.0
  # What a rollout requires before it goes on.
  gates:
    # How many log records a healthy follower may be behind the leader.
    max_lag_records: 50
    # How many times in a row a new server must be seen level with the leader.
    caught_up_in_a_row: 3
    # Share of oned.log_retention that may be written while new nodes are seeded, at the rate
    # of writes that was observed.
    log_window_share: 0.5
  # Requests that measure, during a rollout, how long the zone does not answer.
  probe:
    # Send these requests.
    enabled: true
    # Reads per second through the virtual IP and each server, and writes through the virtual
    # IP.
    rate_hz: 10.0
    # Writes per second through each server. Each write is a log record on all servers.
    member_write_rate_hz: 1.0
    # Deadline of one request, in seconds.
    timeout_s: 2.0
  # OpenNebula's drivers on the hypervisors, which belong to its release.
  hypervisors:
    # Update them at the end of a rollout, as `onehost sync` does. A hypervisor that cannot be
    # updated is reported, and does not make the rollout fail.
    sync: false
    # How many hypervisors are updated at a time.
    wave: 15
    # Deadline of updating these, in seconds.
    timeout_s: 300.0

# Plans that are reviewed before they are carried out (`plan --out`, `rollout --plan`).
plans:
  # How long after a plan was made a rollout may begin with it, in hours.
  max_age_hours: 24.0
  # Ed25519 public keys (PEM files) of the people who may sign plans.
  public_keys: []
  # Carry out only plans that one of these keys signed: `rollout` then needs --plan.
  require_signature: false

# Where a rollout waits, and for what. Stages of a roll: provisioned, joined, handed-over,
# retired. Stages of a cut-over: provisioned, prepared, held, cut, joined.
stages:
  # Stages that need an approval: before each of them a rollout ends with status 3, and
  # `onebaton continue` approves the stage and goes on. The joins after a cut need none.
  approve: []
  # How long the zone is watched after a stage, in seconds, e.g. {joined: 600}. If it is
  # unhealthy once, the rollout stops.
  soak_s: {}
  # When the leader may change, e.g. ["Sat 02:00-05:00 Europe/Berlin", "Mon-Fri 22:00-01:00
  # UTC"]; at any time if there is none.
  windows: []
  # A change of the leader kills running operations on virtual machines and images (copies,
  # migrations), so a rollout waits until none runs. After this many seconds it goes on
  # anyway. If left out, it waits for 10 minutes, then ends with status 3 until `onebaton
  # continue`.
  interrupt_after_s: null
  # Programs that are run between stages, without a shell. If one ends with another status
  # than 0, the rollout stops there.
  hooks:
    # Program with its arguments to run before a stage, e.g. {cut: [/usr/local/bin/page,
    # begin]}. Its environment has ONEBATON_STAGE, ONEBATON_ZONE and more.
    before: {}
    # Program with its arguments to run after a stage.
    after: {}
    # Deadline of one program, in seconds.
    timeout_s: 300.0

# A webhook that is told how a rollout goes.
notify:
  # Where the webhook's address comes from. JSON is posted to it.
  # url:
  #   file: secrets/webhook
  # Events that are sent.
  events: ["begun", "stage", "waiting", "finished", "failed"]
  # Deadline of one attempt, in seconds.
  timeout_s: 5.0
  # How many attempts are made to send an event.
  attempts: 3

# Program that makes and destroys nodes: terraform, or one that speaks its language, such
# as tofu.
terraform: terraform
# Where the journal, the lock, the image catalogue, rehearsals, reports and the record of
# a cut-over are kept: a folder, or s3://BUCKET/PREFIX if several machines share it.
state: ".onebaton"
# Folder for what stays on this machine: known ssh host keys, and work folders of podman,
# Terraform and the bake. If left out, the folder of the state; .onebaton if the state is
# in S3.
local: null

# The object store, if `state` or `seed.bucket` is in one. Its bucket should be versioned.
s3:
  # Address of an S3-compatible service (MinIO, Ceph, ...). If left out, AWS. Keys come from
  # the usual AWS places: environment, profile, the machine's role.
  endpoint_url: null
  # The bucket's region. If left out, that of the AWS settings.
  region: null
  # Server-side encryption of each write; bucket: as the bucket itself is configured.
  encryption: "AES256"
  # Key for aws:kms. If left out, the account's default key.
  kms_key_id: null
  # Deadline of one read or write with all its retries, in seconds.
  timeout_s: 30.0

# Fenced copies of the zone, to try things on (`onebaton clone NAME`).
clones:
  # Subnets for clones: each clone takes the first that is free. A /28 is enough for a clone
  # of three servers.
  subnets: [10.77.11.0/28, 10.77.11.16/28]
  # Number of servers of a clone.
  size: 1
  # How long a clone is kept (90m, 12h, 3d, 1w): after that, `onebaton clone destroy
  # --expired` destroys it.
  ttl: "3d"
  # File with rules that remove user data from a clone (names, e-mails, contexts).
  scrub: null
  # How fast production's database is read, in MiB per second at most, so that clients do
  # not notice.
  copy_mib_s: 8.0
  # platform: the platform gives each clone a network without a way out. own: you keep the
  # subnets apart yourself. Both are tested before a clone starts.
  fence: own

# Backups of the zone (`onebaton backup`), in a repository of restic.
# backup:
#   repository: /srv/backups
#   password: {file: secrets/backup}
#   keep: {daily: 7, weekly: 4}

# How the database gets from one node to others.
seed:
  # ssh: through this machine. s3: in encrypted parts through an object store, for large
  # databases and distant nodes; the parts are removed afterwards.
  via: ssh
  # s3://BUCKET/PREFIX for the parts, used by this cluster only. If left out, that of the
  # state.
  bucket: null

# How secrets are read from AWS (`ssm` and `secretsmanager`).
secrets:
  # Region of the secrets. If left out, that of the AWS settings.
  region: null
  # Address of another service that has the same API. If left out, AWS.
  endpoint_url: null
  # Deadline of reading one secret with all retries, in seconds.
  timeout_s: 20.0
