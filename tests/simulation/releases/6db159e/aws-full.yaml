# A zone and the machines it runs on. Relative paths start at this file's folder; in texts,
# ${NAME} stands for an environment variable. Secrets do not stand here: a password names a
# `file`, an `env` variable or a `command` (a list of words) whose first line it is, or a place
# in AWS (`ssm`, `secretsmanager`).
#
# Make the files that are named here, and keep them out of version control:
#   mkdir -m 700 secrets
#   (umask 077; openssl rand -hex 16 > secrets/oneadmin)
#   ssh-keygen -q -t ed25519 -N "" -f secrets/id_ed25519
#   curl -fsSo opennebula.asc https://downloads.opennebula.io/repo/repo2.key
# and look whether all is right: onebaton config check

zone:
  # The zone's name; nodes and images carry it too.
  name: lab
  # The zone's id in OpenNebula.
  id: 0
  # Number of servers.
  size: 3
  # Port of oned's API.
  port: 2633
  # The address that clients use; the leader holds it.
  vip:
    # The address with its prefix, e.g. 10.0.0.100/24.
    address: 10.77.10.100/24
    # Network interface of the nodes that carries it.
    interface: ens5
  credentials:
    # OpenNebula user.
    user: oneadmin
    password:
      file: secrets/oneadmin
      # env: ONEADMIN_PASSWORD
      # command: [pass, show, oneadmin]
      # ssm: /cloud/oneadmin
      # secretsmanager: cloud/oneadmin#password

image:
  # OpenNebula version, e.g. 6.10.0.
  version: 6.10.5
  # Take the image that was promoted to this channel; the newest one of the version if left
  # out.
  channel: null
  repository:
    # Web address or local folder of a Debian package repository.
    url: https://downloads.opennebula.io/repo/6.10/Debian/12
    # The suite, e.g. stable; ./ if it is flat.
    suite: stable
    # Components of the suite; none if it is flat.
    components: [opennebula]
    # The repository's public key; required unless it is a local folder.
    key: opennebula.asc
  # Packages to install. The services of opennebula-flow, -gate, -fireedge and -sunstone are
  # enabled where they are named here.
  packages: ["opennebula"]
  # Further provisioning scripts, run in this order at the end of the bake.
  scripts: []

platform:
  # Which platform.
  kind: aws
  # The VPC's region, e.g. eu-central-1.
  region: eu-central-1
  # Address of another service with the API of AWS, for EC2, IAM and STS; AWS if left out.
  endpoint_url: null
  # The VPC, e.g. vpc-0a1b2c3d.
  vpc_id: vpc-00000000000000000
  # Subnets of the VPC within network.subnet, in one availability zone or more. A node is
  # placed where its address belongs.
  subnets:
    # Its id, e.g. subnet-0a1b2c3d; its zone comes with it.
    # Its range: nodes with addresses in it are placed there.
    - id: subnet-00000000000000000
      cidr: 10.77.10.0/24
  # Type of new nodes, of the source AMI's architecture.
  instance_type: "m6i.large"
  # EC2 key pair of new nodes; none is needed, as ssh.key can log in anyway.
  key_pair: null
  # What images are baked on: the newest AMI that fits.
  source_ami:
    # Account that publishes it: its number, self or amazon; Debian's own is 136693071363.
    owner: "136693071363"
    # Pattern of its name, * for anything.
    name: "debian-12-amd64-*"
    # Its user that may use sudo; Debian's is admin.
    user: admin
  # Disks of a new node: gp3, always encrypted.
  volumes:
    # The system's, in GiB.
    root_gib: 16
    # The one MariaDB keeps its data on, in GiB.
    data_gib: 50
    # ARN of the key they are encrypted with; the account's own for EBS if left out.
    kms_key_id: null
  # Ranges that may reach the nodes.
  access:
    # Machines that run onebaton: ssh and the API of each node.
    operators: [10.77.0.0/24]
    # Clients of the zone: the API (XML-RPC and gRPC), and the services in image.packages.
    clients: []
    # Hypervisors: monitoring reaches the nodes from them.
    hypervisors: []
  # How zone.vip.address comes to the node that leads.
  address:
    # secondary-private-ip: a private address of the nodes' one subnet; elastic-ip: an Elastic
    # IP (zone.vip.address is it, with /32), for nodes in several subnets. The leader takes it
    # by its Raft hook.
    via: secondary-private-ip
    # Of the Elastic IP, e.g. eipalloc-0a1b2c3d.
    allocation_id: null
  # Instance profile of the nodes, which lets the leader take the zone's address; made, with
  # just that right, if left out.
  instance_profile: null
  # Where clones of the zone are (`clones`).
  clones:
    # Their VPC: another one than the zone's, without peering or any other route to it.
    vpc_id: vpc-11111111111111111
    # Its subnets, one for each of clones.subnets.
    subnets:
      - id: subnet-11111111111111111
        cidr: 10.77.11.0/28
      - id: subnet-22222222222222222
        cidr: 10.77.11.16/28
    # Ranges of the VPC's endpoints, EC2's at least: all that a clone's machines may reach
    # besides each other, on port 443.
    endpoints: [10.77.11.32/28]
    # Instance profile of clones' nodes; made for each if left out. Never the zone's own,
    # which may move the zone's address.
    instance_profile: null
  # Further tags of everything that is made.
  tags: {}
  # Deadlines, in seconds.
  timeouts:
    # One question with all its retries.
    call_s: 30.0
    # Terraform's work on the nodes.
    apply_s: 900.0
    # Until an image booted for a trial.
    trial_s: 300.0

network:
  # The subnet of all nodes and of the virtual IP.
  subnet: 10.77.10.0/24
  # Two lists of addresses, each at least as long as the zone is large.
  # While one generation serves, the addresses of the other are free for the next.
  generations:
    a: [10.77.10.11, 10.77.10.12, 10.77.10.13]
    b: [10.77.10.21, 10.77.10.22, 10.77.10.23]

ssh:
  # User on the nodes.
  user: root
  # Port of sshd on the nodes.
  port: 22
  # Private key; its public half is beside it (.pub).
  key: secrets/id_ed25519
  # Deadline of one attempt to connect, in seconds.
  connect_timeout_s: 5.0

# MariaDB on each node.
database:
  # The database.
  name: opennebula
  # Its user.
  user: oneadmin
  # Where its password comes from; made anew on each node if left out.
  # password:
  #   file: secrets/database

# The part of oned.conf that a zone decides about.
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

rollout:
  # surge: all new nodes at once; one-by-one: one surplus node at most; swap: each new node
  # takes its predecessor's address, name and server id, with one healthy server less
  # meanwhile.
  strategy: surge
  # ELECTION_TIMEOUT_MS of the node that is to lead: at least twice
  # oned.broadcast_timeout_ms and below oned.election_timeout_ms.
  steered_election_timeout_ms: 1000
  # How a change of the database schema is carried out. stand-by: the next release runs on a
  # copy migrated ahead; plain: migrated while nobody serves; auto: stand-by where the
  # rehearsal proved it.
  cut: auto
  # Longest time without writes that a cut-over may take, in seconds: a forecast above it is
  # refused, an overrun is rolled back.
  max_outage_s: null
  # How old the rehearsal that a cut-over is planned on may be, in days.
  rehearsal_max_age_days: 7.0
  # Deadlines of the waits, in seconds.
  timeouts:
    # From creating a node to its readiness.
    boot_s: 120.0
    # Copying the database to new nodes.
    seed_s: 1800.0
    # From starting oned to its first answer.
    start_s: 60.0
    # Until a new server is level.
    catch_up_s: 300.0
    # Stopping oned kindly.
    stop_s: 240.0
    # Until another server leads.
    election_s: 60.0
  # What must be seen before a rollout goes on.
  gates:
    # Records a healthy follower may be behind the leader.
    max_lag_records: 50
    # How often in a row a server must be seen level.
    caught_up_in_a_row: 3
    # Share of oned.log_retention that seeding may use up at the observed writes.
    log_window_share: 0.5
    # How long dumping and restoring the database takes, about.
    expected_seed_s: 120.0
  # Reads and writes that go on meanwhile; the longest gaps end up in the report.
  probe:
    # Probe at all.
    enabled: true
    # Reads a second through the VIP and each member; writes through the VIP.
    rate_hz: 10.0
    # Writes a second through each member; each costs all members a log record.
    member_write_rate_hz: 1.0
    # Deadline of one request, in seconds.
    timeout_s: 2.0

# Plans that are reviewed before they are carried out (`plan --out`, `rollout --plan`).
plans:
  # How long after it was made a rollout may begin with a plan, in hours.
  max_age_hours: 24.0
  # Ed25519 public keys (PEM files) of those who may sign a plan.
  public_keys: []
  # Carry out only plans that one of these keys signed: `rollout` needs --plan.
  require_signature: false
# Where a rollout waits, and for whom. Stages of a roll: provisioned, joined, handed-over,
# retired; of a cut-over: provisioned, prepared, held, cut, joined.
stages:
  # Stages before which a rollout ends with status 3, until `onebaton continue` approves: of
  # provisioned, prepared, held, cut, joined, handed-over, retired. The joins after a cut
  # wait for nobody.
  approve: []
  # How long the zone is watched after a stage, in seconds, e.g. {joined: 600}; one
  # unhealthy sighting stops the rollout.
  soak_s: {}
  # When leadership may be handed over or cut over, e.g. ["Sat 02:00-05:00 Europe/Berlin",
  # "Mon-Fri 22:00-01:00 UTC"]; always, if there is none.
  windows: []
  # Programs that are run between stages, without a shell.
  hooks:
    # Program and its arguments, by the stage that it is run before, e.g. {cut:
    # [/usr/local/bin/page, begin]}; it is told ONEBATON_STAGE, ONEBATON_ZONE and more.
    before: {}
    # The same, by the stage that it is run after.
    after: {}
    # Deadline of one of them, in seconds.
    timeout_s: 300.0

# Who is told of a rollout.
notify:
  # Where the address of a webhook comes from, to which JSON is posted.
  # url:
  #   file: secrets/webhook
  # What is told.
  events: ["begun", "stage", "waiting", "finished", "failed"]
  # Deadline of one attempt, in seconds.
  timeout_s: 5.0
  # How often it is tried.
  attempts: 3

# Where journal, lock, image catalogue, rehearsals, reports and the record of a cut-over
# are: a folder, or s3://BUCKET/PREFIX for several machines to share.
state: ".onebaton"
# Folder of what stays on this machine: known ssh host keys, work folders of podman,
# Terraform and the bake. If left out, the state's own, or .onebaton beside S3.
local: null

# The object store, if `state` or `seed.bucket` is in one: s3://BUCKET/PREFIX. A versioned
# bucket is advised.
s3:
  # Address of the S3-compatible service (MinIO, Ceph, ...); AWS if left out. Keys come from
  # the usual AWS places: environment, profile, the machine's role.
  endpoint_url: null
  # The bucket's region; the AWS settings' own if left out.
  region: null
  # Server-side encryption of each write; bucket: what the bucket does by itself.
  encryption: "AES256"
  # Key for aws:kms; the account's own if left out.
  kms_key_id: null
  # Deadline of one read or write with all its retries, in seconds.
  timeout_s: 30.0

# Fenced copies of the zone, to try things on: onebaton clone NAME.
clones:
  # Subnets for clones, one each; the first that is free is taken. A /28 holds a clone of
  # three servers.
  subnets: [10.77.11.0/28, 10.77.11.16/28]
  # Number of servers of a clone.
  size: 1
  # How long a clone is meant to be there (90m, 12h, 3d, 1w); `onebaton clone destroy
  # --expired` takes away what is past it.
  ttl: "3d"
  # File with rules for taking user data out of a clone (names, e-mails, contexts).
  scrub: null
  # MiB a second that are read from production's database at most: its clients are not to
  # notice.
  copy_mib_s: 8.0
  # platform: the platform makes each clone a network without a way out; own: the subnets
  # are kept apart by somebody else. It is proved before a start either way.
  fence: platform

# The way that databases take to new nodes.
seed:
  # ssh: through this machine. s3: in encrypted parts through an object store, for large
  # databases and nodes far from here; each is removed afterwards.
  via: ssh
  # s3://BUCKET/PREFIX that seeds pass through, of this cluster alone; if left out, the
  # state's own.
  bucket: null

# How AWS is asked for secrets: those named by `ssm` or `secretsmanager`.
secrets:
  # Their region; the AWS settings' own if left out.
  region: null
  # Address of a service in place of AWS's own.
  endpoint_url: null
  # Deadline of one secret with all its retries, in seconds.
  timeout_s: 20.0
