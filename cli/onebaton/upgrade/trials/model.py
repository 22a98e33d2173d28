"""The objects that are tried, and the port through which a trial acts on one release."""

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Any, Protocol
from xml.etree.ElementTree import Element


@dataclass(frozen=True, slots=True)
class Pool:
    """A class of objects.

    :param kind: its name in the API's methods, or in OneFlow's paths.
    :param rows: the SQL condition for those rows of ``table`` that can be tried.
    """

    noun: str
    kind: str
    table: str
    rows: str = "TRUE"

    @property
    def is_flow(self) -> bool:
        return self.table == "document_pool"


VM = Pool("VM", "vm", "vm_pool", "state <> 6")
VM_TEMPLATE = Pool("VM template", "template", "template_pool")
NETWORK_TEMPLATE = Pool("network template", "vntemplate", "vn_template_pool")
SERVICE_TEMPLATE = Pool("service template", "service_template", "document_pool", "type = 101")
#: The state 5 is DONE.
_STATE = "JSON_VALUE(EXTRACTVALUE(body, '/DOCUMENT/TEMPLATE/BODY'), '$.state')"
SERVICE = Pool("service", "service", "document_pool", f"type = 100 AND {_STATE} <> 5")
#: A service's own user, such as serveradmin, can act only for others.
USER = Pool("user", "user", "user_pool", r"body NOT REGEXP '<AUTH_DRIVER>(<!.CDATA.)?server_'")
POOLS = (
    *(VM, VM_TEMPLATE, NETWORK_TEMPLATE, SERVICE_TEMPLATE, SERVICE, USER),
    Pool("backup job", "backupjob", "backupjob_pool"),
    Pool("cluster", "cluster", "cluster_pool"),
    Pool("datastore", "datastore", "datastore_pool"),
    Pool("group", "group", "group_pool"),
    Pool("hook", "hook", "hook_pool"),
    Pool("host", "host", "host_pool"),
    Pool("image", "image", "image_pool"),
    Pool("marketplace", "market", "marketplace_pool"),
    Pool("network", "vn", "network_pool"),
    Pool("security group", "secgroup", "secgroup_pool"),
    Pool("VDC", "vdc", "vdc_pool"),
    Pool("virtual router", "vrouter", "vrouter_pool"),
    Pool("VM group", "vmgroup", "vmgroup_pool"),
)


@dataclass(frozen=True, slots=True)
class Sample:
    """One object that stands for ``count`` of them, which differ only in names, addresses or sizes.

    :param names: of the first few.
    :param digest: of what they have in common.
    """

    pool: Pool
    id: int
    owner: str
    count: int
    names: tuple[str, ...]
    digest: str


class TrialError(Exception):
    """OpenNebula has refused an action, or has not completed it. That is a trial's result."""

    def __init__(self, text: str, code: int | None = None) -> None:
        super().__init__(text)
        self.code = code


#: A table, and the values of a row's primary key.
RowKey = tuple[str, str]


@dataclass(frozen=True, slots=True)
class Change:
    """The XML of a row before and after a trial; empty where the row does not exist."""

    before: str
    after: str


class Journal(Protocol):
    """The changes of a sandbox's database since the last ``keep``."""

    @property
    def table_names(self) -> set[str]: ...

    def read(self) -> Mapping[RowKey, Change]: ...

    def undo(self) -> None: ...

    def keep(self) -> None:
        """Make the present rows those to which ``undo`` returns."""

    def find_first(self, table: str, condition: str) -> int | None:
        """The lowest id of the rows that meet an SQL condition."""


class Cloud(Protocol):
    """One release in its sandbox. Without a ``user``, oneadmin acts.

    :ivar scheduler_problem: why its scheduler cannot be tried; empty if it has none.
    """

    deadline_factor: float
    journal: Journal
    scheduler_problem: str | None

    def is_running(self) -> bool: ...

    def start(self) -> None:
        """Start its programs, or start them again."""

    def call(self, method: str, *arguments: object, user: str = "") -> Any:  # noqa: ANN401 - by method
        """Call ``one.METHOD``; raises TrialError if that fails."""

    def list_methods(self) -> set[str]:
        """The methods that ``oned`` offers, without ``one.``."""

    def scheduling(self) -> AbstractContextManager[None]:
        """Run the scheduler during a block."""

    def read(self, kind: str, *arguments: object) -> Element:
        """The answer of ``one.KIND.info``."""

    def list_hosts(self) -> Sequence[Element]:
        """List the hosts as they were at the first call."""

    def call_flow(self, request: str, body: Mapping[str, object], *, user: str) -> Any:  # noqa: ANN401 - JSON
        """Send OneFlow a request such as ``PUT /service/7``; raises TrialError if that fails."""

    def read_file(self, path: str) -> str:
        """Read a file of the sandbox; empty if there is none."""
