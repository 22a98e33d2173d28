"""One protocol for each external system.

The adapters and the simulation implement them; one contract suite tests both. Every call has its
own deadline. A system that does not answer raises UnavailableError, never
a vendor's exception.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Protocol

from onebaton.core.model.cutover import Batch, OnedbRun, WritesSinceCut
from onebaton.core.model.facts import ConfigChange, FrontEndFacts, LogPosition, Unknown
from onebaton.core.model.hosts import Placement
from onebaton.core.model.image import Image
from onebaton.core.model.node import Node, NodeSpec, Preview, SshTarget, StateIdentity
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import (
    Hypervisor,
    OnedSettings,
    RaftStatus,
    Server,
    Transients,
    Vip,
    Zone,
)

#: A database's position in Raft's log, and the checksum of each of its tables there.
Checksums = tuple[LogPosition, dict[str, int]]


class Clock(Protocol):
    def now(self) -> float:
        """Seconds since the epoch, UTC."""

    def monotonic(self) -> float: ...

    def sleep(self, seconds: float) -> None:
        """Wait; raises if the operator interrupts the run a second time meanwhile."""


class Reporter(Protocol):
    def note(self, text: str) -> None: ...

    def detail(self, text: str) -> None:
        """A note that only ``--verbose`` shows."""

    def progress(self, text: str, waited_s: float | None = None) -> None:
        """Show what the run is waiting for; the next call replaces this line."""

    def warn(self, text: str) -> None: ...

    def has_printed(self, text: str) -> bool:
        """Whether this command has printed the text, as a note or a warning."""

    def expect(self, seconds: float | None) -> None:
        """Show the estimated remaining time; ``None`` if unknown."""


class Store(Protocol):
    """Keys and bytes, in a directory or an object store. Every write is atomic."""

    def read(self, key: str) -> bytes | None: ...

    def write(self, key: str, content: bytes) -> None:
        """Replace the content; durable when this returns."""

    def create(self, key: str, content: bytes) -> bool:
        """Write only if there is nothing under this key; return whether it was written."""

    def replace(self, key: str, expected: bytes, content: bytes) -> bool:
        """Write only if the content still is ``expected``; return whether it was written."""

    def delete(self, key: str) -> None:
        """Remove the key, if it exists."""

    def keys(self, prefix: str) -> Iterator[str]:
        """All keys that start with ``prefix``, sorted."""


class LockFiles(Protocol):
    """The zone's lock: one line of text on each machine, until that machine restarts."""

    def read(self, host: SshTarget) -> str:
        """Return the line; empty if there is none."""

    def replace(self, host: SshTarget, expected: str, content: str) -> str:
        """Write atomically if the line still is ``expected``; return what it is afterwards."""


# Machines and their images


class Platform(Protocol):
    """Machines from images. Nodes are named; a node's image never changes in place."""

    @property
    def kind(self) -> str:
        """Its name in the configuration, e.g. ``podman``."""

    def check(self) -> None:
        """Raise ``UnavailableError`` if a tool, module or permission is missing."""

    def nodes(self) -> tuple[Node, ...]:
        """All nodes of this cluster, ordered by name: as they are now, not as recorded."""

    def pending(self, desired: Sequence[NodeSpec]) -> tuple[str, ...]:
        """What :meth:`apply` would do, a line for each change; empty if nothing."""

    def preview(self, desired: Sequence[NodeSpec]) -> Preview:
        """As :meth:`pending`, by Terraform resource; RefusedError if it could not be applied."""

    def place(self, desired: Sequence[NodeSpec]) -> Placement:
        """The hosts that these nodes have or would get, and what keeps a host from running them."""

    def recorded(self) -> StateIdentity | None:
        """The version of Terraform's state; ``None`` before the first node."""

    def isolate_new_nodes(self, archive: bytes) -> None:
        """Create containers without volumes, and with these files in place at their first boot."""

    def guard_removals(self, guard: Callable[[Sequence[Node]], None]) -> None:
        """Before it destroys or replaces nodes, :meth:`apply` calls ``guard``, which may refuse."""

    def apply(self, desired: Sequence[NodeSpec], recreate: Collection[str] = ()) -> None:
        """Make the cluster's nodes exactly ``desired``.

        Missing nodes are created, surplus ones destroyed, and vanished or changed ones replaced.
        The old machine is destroyed first, because the new one takes its address.

        :param recreate: names of further nodes to replace.
        """

    def host_key(self, machine: str) -> str:
        """A machine's public ssh host key as in ``known_hosts``, read without the network.

        :param machine: its ``Node.instance``.
        :returns: empty if the platform cannot read it; the key is then trusted on first use.
        :raises UnavailableError: if the key is not known, or not yet: the machine may still boot.
        """

    def image_present(self, image: Image) -> bool:
        """Whether nodes can be created from it. A pushed image is pulled if that is necessary.

        :raises UnavailableError: if the registry does not deliver it, for whatever reason.
        """

    def publish_image(self, image: Image) -> Image:
        """Push it to the configured registry, if that lacks it; return it with ``registry``."""

    def remove_image(self, image: Image) -> None:
        """Remove an image and its resources, if it exists; RefusedError if it is still in use.

        A registry keeps its copy.
        """

    def route_vip(self, vip: str, address: str, *, is_rollback: bool) -> bool:
        """Route a virtual IP to the front-end without Raft at ``address``. Idempotent.

        :param is_rollback: the front-end had it before, and the new nodes are stopped.
        :returns: ``False`` if the network finds the holder by ARP, so that nothing was done.
        :raises RefusedError: if it belongs to a foreign machine, or cannot be routed there.
        """

    def label_image(self, image: Image) -> None:
        """Label an image with the schema that its ``oned`` requires, if the platform can."""

    def boot_trial(self, image: Image) -> AbstractContextManager[TrialNode]:
        """Boot an isolated machine from an image; it is removed after the block.

        :raises RefusedError: if the image is not there.
        :raises DeadlineError: if its systemd does not come up in time.
        """


class TrialNode(Protocol):
    """A node booted to inspect its image."""

    def run(self, script: str, *, timeout_s: float) -> tuple[int, str]:
        """Run a shell script on it; its exit status, and standard output with standard error."""


# The zone and its servers


class ZoneApi(Protocol):
    """``oned``'s XML-RPC, one endpoint at a time.

    :raises UnavailableError: if the endpoint does not answer in time.
    :raises ZoneRefusal: if it answers with an error code.
    """

    def version(self, endpoint: str) -> str:
        """The leader's ``one.system.version``; a follower forwards it, or refuses without one."""

    def raft_status(self, endpoint: str) -> RaftStatus:
        """``one.zone.raftstatus`` of this server, leader or not."""

    def zone(self, endpoint: str) -> Zone:
        """``one.zone.info`` as this server has it."""

    def settings(self, endpoint: str) -> OnedSettings:
        """Settings of the leader, from ``one.system.config``."""

    def add_server(self, endpoint: str, name: str, server_endpoint: str) -> int:
        """Add a server through the leader, and return its id. Idempotent.

        :raises RefusedError: if this server does not lead, or another one has the name or the
            endpoint, which ``oned`` would accept.
        """

    def delete_server(self, endpoint: str, server_id: int) -> None:
        """``one.zone.delserver`` through the leader."""

    def reset_server(self, endpoint: str, server_id: int) -> None:
        """``one.zone.resetserver`` through the leader."""

    def heartbeat(self, endpoint: str, term: int) -> None:
        """Send one empty ``one.zone.replicate``, which ends the warm-up."""

    def create_document(self, endpoint: str, name: str) -> int:
        """Allocate a document for probes; its id."""

    def update_document(self, endpoint: str, document_id: int, content: str) -> None:
        """Replace the document's content: one harmless log record."""

    def delete_document(self, endpoint: str, document_id: int) -> None:
        """Remove the document, if it exists."""

    def documents(self, endpoint: str, prefix: str) -> dict[int, str]:
        """Ids and names of probes' documents whose name starts with ``prefix``."""

    def transients(self, endpoint: str, *, limit: int) -> Transients:
        """VMs and images in the middle of an operation; of each kind, ``limit`` are read."""


class FrontEnds(Protocol):
    """Front-end machines over ssh: database, unit, configuration, addresses.

    Works on any node with OpenNebula's own layout, baked by us or not. Every change can be retried
    after a crash.
    """

    @property
    def service(self) -> FrontEndService: ...

    @property
    def raft(self) -> FrontEndRaft: ...

    @property
    def database(self) -> FrontEndDatabase: ...

    @property
    def secrets(self) -> FrontEndSecrets: ...

    @property
    def configuration(self) -> FrontEndConfiguration: ...

    def facts(self, host: SshTarget) -> FrontEndFacts:
        """All that a plan needs to know of a node, in one read-only round trip."""

    def facts_of(self, hosts: Sequence[SshTarget]) -> dict[str, FrontEndFacts | Unknown]:
        """Facts of several nodes, read concurrently, by name."""

    def wait_ready(self, host: SshTarget, *, timeout_s: float) -> None:
        """Wait for ssh, the end of the boot and MariaDB; RefusedError for a wrong host key."""

    def unreached(
        self, source: SshTarget, target: SshTarget, ports: Sequence[int]
    ) -> tuple[int, ...]:
        """Ports of the target that do not answer the source; a refused connection is an answer.

        The source announces its own address first, because its neighbours may still send to a
        machine that had this address before.
        """


class FrontEndService(Protocol):
    """Starts and stops ``oned``."""

    def start(self, host: SshTarget, *, timeout_s: float) -> None:
        """Unmask, enable and start ``opennebula.service``, and wait until its API listens.

        :raises StepFailedError: if ``oned`` exits instead, with its output.
        """

    def start_waiting(
        self, host: SshTarget, server: Server, *, term: int, future: Sequence[Server] = ()
    ) -> None:
        """Begin to start a *waiting server*, which cannot disturb the zone however long it takes.

        The server neither requests nor grants votes, and hears no leader until :meth:`admit`. A
        leader's first call makes it an ordinary follower. A running ``oned`` is stopped first.

        :param term: from 1 to the leader's term. A member keeps its own term if that is higher.
        :param future: for an unlisted server, the zone's servers after all joins. ``oned`` keeps
            this list in memory; its database gets another list, without voting peers.
        """

    def start_held(self, host: SshTarget, *, leads: bool, serving: Sequence[str]) -> None:
        """Begin to start a waiting server of a zone that is stopped; it never admits itself.

        :param leads: it stands for election as soon as ``AutoRestart.decide`` releases it.
        :param serving: the other generation's addresses, which its machine can still call.
        """

    def start_held_solo(self, host: SshTarget) -> None:
        """As :meth:`start_held` of a leader, for a server without Raft: it is suspended instead."""

    def wait_admissible(
        self, host: SshTarget, *, timeout_s: float, meanwhile: Callable[[], object] = lambda: None
    ) -> None:
        """Wait until a waiting server has started. If it does not, it is stopped and masked.

        :param meanwhile: called every few seconds while it starts.
        :raises StepFailedError: if ``oned`` exits instead, with its output.
        :raises DeadlineError: on timeout.
        """

    def admit(self, host: SshTarget, *, term: int) -> None:
        """Let other servers, and this tool, call a waiting server.

        :param term: the leader's; its future servers count as predicted in this term.
        :raises StepFailedError: if it is not ready, or follows a leader already.
        """

    def restart_alone(self, host: SshTarget, server: Server) -> None:
        """Kill a leader, make it the only server of its list, and start it, without waiting.

        It keeps every record of its log, and applies them when it leads again.
        """

    def stop(self, host: SshTarget, *, mask: bool, timeout_s: float) -> None:
        """Stop ``oned``, and remove its virtual IP and lock file.

        :param mask: mask the unit, and kill ``oned`` once it has answered the requests in progress,
            which takes a second. A graceful stop takes several.
        :raises StepFailedError: if ``oned`` or the virtual IP remains.
        """

    def note_parked(self, host: SshTarget, at: float | None) -> None:
        """Record on the node when its server was parked; ``None`` if it is in service again."""

    def prepare_services(self, host: SshTarget) -> None:
        """Let OneGate, OneFlow and the hook manager stand by on the machine that is to lead.

        They serve as soon as it leads, and are stopped if it does not within minutes.
        """

    def cut_off_leader(self, host: SshTarget, *, drain_s: float) -> None:
        """Stop a leader immediately and permanently (``machines/node/service/cut_off.sh``).

        New requests wait, and reach the next leader.

        :param drain_s: time for requests in progress to be answered and to reach the followers.
        :raises StepFailedError: if ``oned`` or the virtual IP remains.
        """

    def freeze(self, leader: SshTarget, others: Sequence[SshTarget], *, drain_s: float) -> None:
        """Stop a whole zone at once, so that nothing is acknowledged afterwards.

        The leader is stopped as by :meth:`cut_off_leader`. The others are masked at the same time,
        and killed only after it, so that requests in progress can still be committed. Some
        of the servers may be stopped already. systemd is not waited for: for some seconds, facts
        may still show a unit as active.

        :raises StepFailedError: if ``oned`` or the virtual IP remains on one of them.
        :raises UnavailableError: if one of them cannot be reached; the others are stopped anyway.
        """


class FrontEndRaft(Protocol):
    """Raft's log and server list, as a node has them."""

    def log_position(self, host: SshTarget) -> LogPosition: ...

    def ship_log(
        self,
        source: SshTarget,
        target: SshTarget,
        *,
        up_to: int | None = None,
        keep_list: bool = False,
    ) -> int:
        """Replay on the target the records that only the source has applied; return their count.

        No ``oned`` may run on the target, except a waiting server that is not admitted yet: that
        reads its log again when it hears its first leader.

        A source without Raft has no log, and its index never changes. Rows are compared instead,
        and count as records; ``up_to`` then means that it has stopped. The same holds for
        :meth:`Copies.follow`.

        :param up_to: last record to ship; by default, the last applied one.
        :param keep_list: leave the target's server list as it is.
        :raises RefusedError: if another ``oned`` runs on the target, or the source has purged the
            records.
        """

    def stored_zone(self, host: SshTarget) -> Zone:
        """The zone as the node's database has it, whether or not its ``oned`` answers."""

    def table_checksums(self, host: SshTarget) -> Checksums:
        """Checksums of the tables that must be equal at this log position, in one snapshot."""

    def checksums_at_equal_index(
        self, one: SshTarget, other: SshTarget
    ) -> tuple[Checksums, Checksums]:
        """Checksums of two nodes under write load; retry if the positions differ."""

    def note_known(self, host: SshTarget, servers: Sequence[Server]) -> None:
        """Record on a node which future servers its ``oned`` has known since its start.

        As long as its own server is not among them, it counts as knowing none.

        :param servers: predicted in the current term: an ``oned`` that stands for election forgets
            the servers that the zone does not list yet.
        """


class FrontEndDatabase(Protocol):
    """Gives a node its database."""

    def create_database(self, host: SshTarget) -> None:
        """Create a zone's first database, empty; RefusedError if there is one with tables in it."""

    def seed(self, source: SshTarget, targets: Sequence[SshTarget], *, timeout_s: float) -> None:
        """Dump the source's database once, without locks, into every target at the same time."""


class FrontEndSecrets(Protocol):
    """oneadmin's passwords and ssh keys."""

    def secret_digest(self, host: SshTarget) -> str | None:
        """``FrontEndFacts.secret_digest``, at a fraction of the cost of all facts."""

    def copy_secrets(self, source: SshTarget, targets: Sequence[SshTarget]) -> None:
        """Give the targets the source's ``/var/lib/one/.one`` and ``/var/lib/one/.ssh``."""

    def set_password(self, host: SshTarget, user: str, password: Secret) -> None:
        """Write ``one_auth`` before the first start of a zone's first server.

        If oneadmin has no ssh key, it gets one: the zone needs it for its hypervisors.
        """


class FrontEndConfiguration(Protocol):
    """OpenNebula's configuration files, and the items of the inventory."""

    def configure(
        self,
        host: SshTarget,
        *,
        server_id: int,
        election_timeout_ms: int,
        servers: Sequence[Server] = (),
    ) -> None:
        """Set server id, VIP hooks, timeouts and database access in ``oned.conf``; the rest stays.

        :param servers: the zone's servers, which ``oned`` reads at its next start.
        """

    def check_syntax(self, host: SshTarget) -> None:
        """StepFailedError if an edit would keep its ``oned`` from starting again."""

    def changed_configuration(self, host: SshTarget, image: bytes) -> tuple[ConfigChange, ...]:
        """An operator's configuration changes, checked against an archive of an image's files."""

    def inherit_configuration(
        self, source: SshTarget, targets: Sequence[SshTarget], *, accepted: Collection[str]
    ) -> None:
        """Apply the operator's changes in the source's configuration files to the targets.

        :param accepted: files, or directories, whose changes may be lost.
        :raises RefusedError: if a change of another file does not fit the targets' image.
        """

    def save_edits(
        self,
        nodes: Sequence[SshTarget],
        keepers: Sequence[SshTarget],
        *,
        added: Collection[str],
        accepted: Collection[str],
    ) -> Sequence[str]:
        """Store the nodes' edits on all keepers; returns warnings of those that the first lacks.

        :param added: edited paths besides OpenNebula's configuration.
        :raises RefusedError: if they cannot be read or stored, and their loss is not accepted.
        """

    def apply_inventory(self, sources: Sequence[SshTarget], targets: Sequence[SshTarget]) -> None:
        """Install the declared items, and each carried file from the first source that has it.

        Then start the baked services that are not known to be harmless, except in a rehearsal.
        """


class Hypervisors(Protocol):
    """The zone's hypervisors, reached from its leader."""

    def outdated(self, leader: SshTarget, *, every: bool = False) -> tuple[Hypervisor, ...]:
        """Hypervisors whose drivers are not of the leader's release, by id.

        Hosts that an operator took offline are left out.

        :param every: all of them, because the database does not know which drivers they have.
        """

    def update(self, leader: SshTarget, chosen: Sequence[Hypervisor], *, timeout_s: float) -> bool:
        """Copy the leader's drivers to these; return whether all were updated."""

    def find_lacking(self, leader: SshTarget, hosts: Sequence[Hypervisor]) -> Mapping[int, str]:
        """Log in to these; the reason for each that does not have the leader's drivers, by id."""


# A cut-over. Every call can be retried after a crash.


class Copies(Protocol):
    """Copies of the zone on new nodes, premigrated. Sources are only read.

    A new node has two databases. The *replica* has the zone's own schema and is kept current by
    shipping the log; the *migrated* one has the configured name, and the next ``oned`` serves it.
    """

    def begin(self, *hosts: SshTarget, timeout_s: float) -> OnedbRun:
        """Set the seeded database aside as the replica, copy it, and migrate the whole copy.

        Of nodes with equal seeds, one runs the migrator, and the others load its result. An
        interrupted call starts over.

        :raises RefusedError: if ``oned`` runs there, there is no complete seed, or the node was
            released and may hold writes of its own.
        :raises StepFailedError: if the migrator fails, or drops rows that were not accepted, or
            this pair of releases cannot be pre-migrated.
        """

    def follow(
        self, source: SshTarget, host: SshTarget, *, up_to: int | None = None, timeout_s: float
    ) -> Batch:
        """Ship the log into the replica, and apply the changes to the migrated one.

        Works beside a held ``oned``; its own rows (Raft's state, its server list) stay as they are.

        :param up_to: last record to ship; by default, the last applied one.
        :raises RefusedError: if the source has purged the records.
        :raises StepFailedError: if the migrator fails, or drops rows that were not accepted, or a
            record cannot be replayed.
        """

    def keeping_in_sync(
        self, source: SshTarget, hosts: Sequence[SshTarget], *, timeout_s: float
    ) -> AbstractContextManager[None]:
        """:meth:`follow` now and then during the block. An error ends that, with a warning."""

    def prime(
        self, source: SshTarget, host: SshTarget, *, timeout_s: float
    ) -> AbstractContextManager[None]:
        """Start the next :meth:`follow`'s migrator and ship the log; the timeout is the block's."""

    def differing_rows(self, source: SshTarget, host: SshTarget) -> tuple[str, ...]:
        """Tables whose rows from the last :meth:`follow` differ between the two machines.

        Used after the old servers stopped. All other rows were compared before, so the time does
        not grow with the database.
        """

    def replica_checksums(self, host: SshTarget) -> Checksums:
        """The checksums of the replica, as ``FrontEndRaft.table_checksums``."""

    def mark_complete(self, host: SshTarget) -> None:
        """Mark the migrated copy as complete, so that the node counts as seeded."""

    def settle(self, host: SshTarget) -> None:
        """Remove the cut-over's temporary databases and markers; refused while ``oned`` is held."""

    def discard(self, host: SshTarget) -> None:
        """Stop and mask ``oned``, and remove fence, copies, markers and its database.

        :raises StepFailedError: if ``oned`` or the virtual IP remains.
        """


class StandBy(Protocol):
    """The next release's ``oned``, from its start until it may lead."""

    def hold(
        self,
        host: SshTarget,
        *,
        server: Server,
        election_timeout_ms: int,
        outside: Sequence[str],
        timeout_s: float,
    ) -> bool:
        """Start ``oned`` on the migrated database, fenced, and unable to win an election.

        A held ``oned`` is restarted only if its configuration changed, or something that it reads
        only at start-up: the default quotas, the key of encrypted attributes.

        :param server: id, name and endpoint that it will have in the zone.
        :param outside: addresses of production that must not be reached from there.
        :returns: whether it was started now.
        :raises RefusedError: if there is no migrated copy, or it was released already.
        :raises DeadlineError: if its API does not listen in time; nothing runs then.
        :raises StepFailedError: if its fence leaks, or ``oned`` exits instead.
        """

    def suspended(self, host: SshTarget, *, outside: Sequence[str]) -> AbstractContextManager[None]:
        """During the block the held ``oned`` is suspended, and its node has no fence."""

    def held_status(self, host: SshTarget, *, must_answer: bool = False) -> RaftStatus | None:
        """Raft's status of the held ``oned``, asked on its node; ``None`` if it does not answer.

        :raises UnavailableError: if the node itself is not reached; with ``must_answer``, also
            instead of ``None``.
        """

    def heartbeat(self, host: SshTarget, term: int) -> None:
        """Send the held ``oned`` one empty heartbeat.

        :raises UnavailableError: if it does not answer.
        :raises ZoneRefusal: if its own term is newer.
        """

    def pause_election(self, host: SshTarget, *, server: Server) -> None:
        """For some seconds, make all readers of its server list wait for :meth:`promote`."""

    def unfence(self, host: SshTarget, *, server: Server) -> None:
        """Remove the fence, and restore the hooks, while the last batch is applied.

        The old servers are stopped by then. With its present server list, this one still cannot
        win an election.

        :raises StepFailedError: if the held ``oned`` is not the one that runs there.
        """

    def promote(self, host: SshTarget, *, server: Server) -> None:
        """Do what :meth:`unfence` does, enable the unit, and list this server alone.

        The server can then win its next election, even if this run dies.

        :raises RefusedError: if the old servers were allowed to restart.
        :raises StepFailedError: if the held ``oned`` is not the one that runs there.
        """

    def start(self, host: SshTarget) -> None:
        """Start ``oned`` on its own database, which lists it alone, without waiting for it.

        Used by an offline migration, and for a released server that has stopped.

        :raises RefusedError: if the old servers were allowed to restart.
        """


class SingleFrontEnd(Protocol):
    def assign_vips(self, old: SshTarget, vips: Sequence[Vip], *, is_routed: bool = False) -> None:
        """Give the virtual IPs to a front-end without Raft, now and at each start of its ``oned``.

        :param is_routed: the platform has routed them there (``Platform.route_vip``).
        :raises RefusedError: if another machine has one of them; nothing is changed then.
        """

    def keep_hypervisor(self, old: SshTarget, objects: Sequence[str]) -> None:
        """Write the machine's address into its ``FrontEndFacts.bound_objects``.

        :raises RefusedError: if oneadmin cannot log in at that address; nothing is changed then.
        """

    def track_changes(self, old: SshTarget, *, is_on: bool) -> None:
        """Add or remove triggers that log changed rows in SQLite; another database gets none."""

    def move_monitoring(self, old: SshTarget) -> tuple[str, ...]:
        """Make its hypervisors report to the zone's address; returns those on which that failed."""


class AutoRestart(Protocol):
    """If the run of a cut-over or a rollback dies, one generation resumes service automatically.

    The next leader's machine decides which: by its release, or by a server that asks before that.
    """

    def open_decision(self, host: SshTarget) -> str:
        """Forget earlier decisions on the next leader's machine; returns its ssh host keys."""

    def arm_auto_restart(
        self,
        host: SshTarget,
        successor: SshTarget,
        *,
        host_keys: str,
        after_s: float,
        is_incoming: bool = False,
    ) -> bool:
        """Schedule a server's start, unless the successor was released by then.

        :param is_incoming: it is of the successor's generation, and starts only after a release.
        :returns: whether it can ask the successor; if not, it will not start.
        """

    def postponing(self, hosts: Sequence[SshTarget]) -> AbstractContextManager[None]:
        """Tell these machines during the block that this run is alive.

        An armed machine that no longer hears of it does not wait for the rest of ``after_s``.
        """

    def cancel_auto_restart(self, host: SshTarget) -> None:
        """Undo :meth:`arm_auto_restart`: this server will not start by itself."""

    def decide(self, host: SshTarget, *, release: bool) -> bool:
        """Release this successor, or give it up. The first decision counts, and is returned."""

    def abort_cut(self, host: SshTarget) -> None:
        """Allow the old servers to restart: this node's server is stopped permanently."""

    def is_abandoned(self, host: SshTarget) -> bool:
        """Whether the old servers were allowed to restart, in place of this node's server."""


class Databases(Protocol):
    """A node's own database: the one with the configured name, migrated or not."""

    def list_alone(self, host: SshTarget, *, server: Server) -> None:
        """Write a server list with this server alone, and the zone's state as enabled."""

    def upgrade(
        self, host: SshTarget, *, source: SshTarget | None = None, timeout_s: float
    ) -> OnedbRun:
        """Run ``onedb upgrade`` as an offline migration.

        :param source: a stopped server's machine with the same records: no table may have fewer
            rows than there, unless that was accepted.
        :raises RefusedError: if ``oned`` runs there, or after a failed migration, which cannot be
            resumed.
        :raises StepFailedError: if it fails, or loses rows.
        """

    def written_since(self, host: SshTarget, index: int) -> WritesSinceCut: ...


class Dumps(Protocol):
    """Dumps of databases that were rolled back, on the zone's servers."""

    def keep_dump(self, source: SshTarget, targets: Sequence[SshTarget], name: str) -> str:
        """Store a dump of the source's database on each target; returns its path there."""

    def copy_dumps(self, source: SshTarget, targets: Sequence[SshTarget]) -> None: ...

    def remove_dumps(self, host: SshTarget) -> None: ...


@dataclass(frozen=True, slots=True)
class CutoverPorts:
    """The ports that only a cut-over and its rollback use."""

    copies: Copies
    standby: StandBy
    single: SingleFrontEnd
    auto_restart: AutoRestart
    databases: Databases
    dumps: Dumps
