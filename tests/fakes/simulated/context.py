"""The production context, with a simulated cluster behind its ports."""

from dataclasses import replace
from functools import cached_property
from pathlib import Path
from types import SimpleNamespace

from tests.fakes.cloud import FakeCloud
from tests.fakes.desired import ELSEWHERE, SLOTS
from tests.fakes.examiner import FakeExaminer, sound
from tests.fakes.hypervisors import FakeHypervisors
from tests.fakes.simulated.cluster import PASSWORD, SOLO, VIP, SimulatedCluster
from tests.fakes.simulated.lock_files import SimulatedLockFiles
from tests.fakes.simulated.upkeep import NoSecretFiles, SimulatedJobs, SimulatedStateCopies
from tests.fakes.store import MemoryStore

from onebaton.context.context import Context
from onebaton.context.notes import Notes, open_notes
from onebaton.core.ports import CutoverPorts
from onebaton.core.views import Initiator, WorkloadsView
from onebaton.machines.definition.records import Definition
from onebaton.machines.definition.settings import list_settings
from onebaton.machines.node_files.changes import Edited
from onebaton.upgrade.adoption.inventory import Inventory

CONFIG = """\
zone:
  name: z
  size: {size}
  vip:
    address: {vip}/24
  credentials:
    password:
      file: secrets/oneadmin
image:
  version: 6.10.5
  repository:
    url: packages
platform:
  kind: podman
network:
  subnet: 10.0.0.0/24
  generations:
    a: [{a}]
    b: [{b}]
ssh:
  key: secrets/key
rollout:
  strategy: {strategy}
  probe:
    enabled: false
"""
MACHINES = (
    SOLO,
    *(f"z-{slot}{number}" for slot in "ab" for number in range(1, 10)),
    *(f"one-{number}" for number in range(1, len(ELSEWHERE) + 1)),
)


def make_folder(folder: Path, *, size: int = 3, strategy: str = "surge", more: str = "") -> Path:
    """A folder with a configuration and what it names; the configuration's path.

    :param more: further sections.
    """
    (folder / "secrets").mkdir(parents=True)
    (folder / "packages").mkdir()
    (folder / "secrets" / "oneadmin").write_text(f"{PASSWORD}\n")
    (folder / "secrets" / "oneadmin").chmod(0o600)
    for name in ("key", "key.pub"):
        (folder / "secrets" / name).write_text("secret-of-ssh\n")
    file = folder / "cluster.yaml"
    slots = {name: ", ".join(SLOTS[name]) for name in ("a", "b")}
    file.write_text(CONFIG.format(size=size, strategy=strategy, vip=VIP, **slots) + more)
    return file


def context_class(
    cluster: SimulatedCluster, *, added=(), edits=(), **ports: object
) -> type[Context]:
    """A context whose ports lead to the cluster; ``ports`` replace or add to them.

    :param added: the items of the machines' inventory.
    :param edits: the findings about edits that the old servers lack.
    """
    ports = {
        "clock": cluster.clock,
        "api": cluster.api,
        "open_api": lambda *_, **__: cluster.api,
        "frontends": cluster.frontends,
        "databases": cluster.databases,
        "execute_sql": cluster.databases.execute,
        "_open_platform": lambda: cluster.platform,
        "disks": cluster.disks,
        "examiner": FakeExaminer(dict.fromkeys(MACHINES, sound())),
        "cutover": CutoverPorts(
            copies=cluster.standby,
            standby=cluster.standby,
            single=cluster.standby,
            auto_restart=cluster.standby,
            databases=cluster.standby,
            dumps=cluster.reversal,
        ),
        **dict.fromkeys(("federation_api", "federated_nodes"), cluster.other_zone),
        "reversal": cluster.reversal,
        "hypervisors": FakeHypervisors(),
        "cloud": FakeCloud(),
        "operations": cluster.cloud,
        "drivers": cluster.drivers,
        "state_copies": SimulatedStateCopies(cluster),
        "lock_files": SimulatedLockFiles(cluster),
        "jobs": SimulatedJobs(),
        "isolation": SimpleNamespace(isolate=lambda _host, _outside: None),
        "try_workloads": lambda _server, _node, _replica, _known: WorkloadsView(),
        "secret_files": NoSecretFiles(),
        **ports,
    }

    class Simulated(Context):
        initiator = Initiator("ada")

        def __init__(self, *given: object) -> None:
            super().__init__(*given)
            self.__dict__.update(ports)

        @cached_property
        def inspector(self) -> SimpleNamespace:
            return SimpleNamespace(
                take_inventory=lambda _hosts: Inventory((*added,), {}),
                find_edits=lambda *_: edits,
                read_inherited=lambda *_: "",
                find_references=lambda _hosts: (),
                read_edited=lambda _host: Edited({}, {}, {}),
                observe_definition=lambda _host: Definition(list_settings(self.config), {}),
            )

        @cached_property
        def notes(self) -> Notes:
            in_memory = "config" in ports
            notes = open_notes(self.store, MemoryStore()) if in_memory else super().notes
            return replace(notes, cutover=cluster.cutover_note)

    return Simulated
