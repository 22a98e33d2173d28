"""Shared data types: immutable values, no I/O.

Times are seconds since the epoch unless a name says otherwise; log indexes and terms are Raft's.
"""

from onebaton.model.cutover import (
    Batch,
    CutoverPhase,
    CutoverRecord,
    OnedbRun,
    WritesSinceCut,
    is_table,
)
from onebaton.model.facts import (
    CORRUPTION_REMEDY,
    HOOKS,
    VENDOR_HOOK,
    ConfigChange,
    Examination,
    FrontEndFacts,
    LogPosition,
    PremigratedCopy,
    PremigrationStage,
    RaftHook,
    Undecided,
    Unknown,
    WaitingState,
    describe_bound,
    is_same_charset,
)
from onebaton.model.image import UNKNOWN_SCHEMA, Image, Schema, short_name
from onebaton.model.node import (
    ClonePhase,
    Node,
    NodeSpec,
    NodeState,
    Preview,
    RecordedChange,
    SshTarget,
    StateIdentity,
    machine_of,
    node_at,
)
from onebaton.model.references import Reference, read_references
from onebaton.model.secret import Secret
from onebaton.model.world import Health, Member, World
from onebaton.model.zone import (
    EMPTY_LOG_INDEX,
    GRPC_PORT,
    OLDEST_RELEASE,
    SOLO_ID,
    Hypervisor,
    OnedSettings,
    Quorum,
    RaftState,
    RaftStatus,
    Server,
    Transient,
    Transients,
    Vip,
    VirtualMachine,
    Zone,
    grpc_endpoint,
    majority,
    supports_grpc,
    version_key,
    xmlrpc_endpoint,
)
