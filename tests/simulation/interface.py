"""Everything that scripts and files of users rely on, as a set of lines.

``releases/*/interface.txt`` has these lines for the last release. A class that is renamed or moved
changes only the imports here; the labels stay.
"""

import importlib
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import typer
from pydantic import TypeAdapter

from onebaton.checks.cloud.baseline import Baseline
from onebaton.checks.health.doctor import DoctorView
from onebaton.checks.health.drift import AREAS, DriftView
from onebaton.core.config.load import schema as settings_schema
from onebaton.core.errors import Status
from onebaton.core.model.cutover import CutoverRecord
from onebaton.core.model.image import Image
from onebaton.core.model.node import SshTarget
from onebaton.core.state.journal import Entry
from onebaton.core.state.lock import Owner
from onebaton.core.state.zone_lock import LockRecord
from onebaton.core.views import BackupRow, RehearsalView, ReportView, RollbackView
from onebaton.machines.definition.records import NodeRecord
from onebaton.machines.image.catalogue import Channel, ImageRow, ImageView, PackageRow, Revocation
from onebaton.machines.node_files.overlay.model import Applied
from onebaton.main import COMMANDS
from onebaton.maintenance.backup import backup
from onebaton.maintenance.backup.restore import RestoreRecord
from onebaton.maintenance.clone.clone import Clone
from onebaton.maintenance.clone.scrub import _Rules
from onebaton.maintenance.hypervisors.record import MaintenanceRecord
from onebaton.maintenance.hypervisors.status import HostsView
from onebaton.output.report.kept import KeptRow
from onebaton.output.report.status import ClonesView, CloneView, StatusView
from onebaton.output.review.artefact import Artefact, HostsArtefact
from onebaton.upgrade.operations.handover.model import KeptDrivers
from onebaton.upgrade.operations.record import RecoveryRecord
from onebaton.upgrade.planner import PlanView
from onebaton.upgrade.rollout.desired import Replacement
from onebaton.upgrade.rollout.notices import Notice
from onebaton.upgrade.rollout.progress import RolloutRecord, SwitchoverRecord
from onebaton.upgrade.rollout.stage_control.progress import Progress
from onebaton.zone.localfiles.model import Owner as FileOwner
from onebaton.zone.localfiles.model import SetAside

ROOT = Path(__file__).parents[2]
#: What onebaton only writes.
OUTPUTS = {
    "json:status": StatusView,
    "json:plan": PlanView,
    "json:doctor": DoctorView,
    "json:drift": DriftView,
    "json:rollback-check": RollbackView,
    "json:images-list": ImageRow,
    "json:images-show": ImageView,
    "json:rebake": PackageRow,
    "json:clone": CloneView,
    "json:clone-list": ClonesView,
    "json:report-list": KeptRow,
    "json:backup-list": BackupRow,
    "json:webhook": Notice,
    "json:hypervisors": HostsView,
}
#: What it reads too.
INPUTS = {
    "scrub-rule": _Rules,
    "file:plan": Artefact,
    "file:report": ReportView,
    "file:rehearsal": RehearsalView,
    "file:image": Image,
    "file:channel": Channel,
    "file:revocation": Revocation,
    "file:rollout": RolloutRecord,
    "file:stages": Progress,
    "file:cutover": CutoverRecord,
    "file:replace": Replacement,
    "file:clone": Clone,
    "file:lock": Owner,
    "file:zone-lock": LockRecord,
    "file:journal": Entry,
    "file:backup": backup.LatestBackup,
    "file:restore": RestoreRecord,
    "file:switchover": SwitchoverRecord,
    "file:cloud": Baseline,
    "file:hypervisors": MaintenanceRecord,
    "file:hypervisors-plan": HostsArtefact,
    "file:recovery": RecoveryRecord,
    "file:kept-drivers": KeptDrivers,
    "file:definitions": NodeRecord,
    "file:overlay": Applied,
    "file:local-files": FileOwner,
    "file:set-aside": SetAside,
    "file:machines": SshTarget,
}
#: Marks a key or an option that cannot be left out.
REQUIRED = " required"


def read_interface() -> set[str]:
    """The lines of the code that is imported."""
    lines = {*_commands(), *_make(), *_module_contract(), *_backup_names()}
    lines |= {f"status {status.value}" for status in Status}
    lines |= {f"json:drift rows.area={area}" for area in AREAS}
    schemas = {label: TypeAdapter(kind).json_schema() for label, kind in (OUTPUTS | INPUTS).items()}
    for label, schema in {**schemas, "setting": settings_schema()}.items():
        keys = _keys(schema, schema.get("$defs", {}), f"{label} ")
        lines |= {key for key in keys if label not in OUTPUTS or not key.endswith(REQUIRED)}
    return lines


def _commands() -> Iterator[str]:
    modules = {module for module, _ in COMMANDS.values()}
    apps = {name: importlib.import_module(f"onebaton.commands.{name}").app for name in modules}
    groups = {name: typer.main.get_command(app) for name, app in apps.items()}
    for name, (module, _) in COMMANDS.items():
        yield from _command(groups[module].commands[name], f"command {name}")


def _command(command: Any, path: str) -> Iterator[str]:  # noqa: ANN401 - differs between releases of typer
    yield path
    arguments = [one for one in command.params if one.param_type_name == "argument"]
    for one in command.params:
        is_argument = one in arguments
        names = [f"#{arguments.index(one) + 1}"] if is_argument else one.opts + one.secondary_opts
        for name in names:
            yield f"{path} {name}"
            choices = one.shell_complete(typer.Context(command), "")
            yield from (f"{path} {name}={choice.value}" for choice in choices if choice.value)
            if one.required:
                yield f"{path} {name}{REQUIRED}"
        if one.envvar:
            yield f"{path} ${one.envvar}"
    for name, inner in getattr(command, "commands", {}).items():
        yield from _command(inner, f"{path} {name}")
        if name == getattr(command, "default_command", None):
            yield from _command(inner, path)


def _keys(schema: Mapping[str, Any], kinds: Mapping[str, Any], path: str) -> Iterator[str]:
    """The dotted keys of a JSON Schema, and the values of those that have few."""
    if "$ref" in schema:
        schema = kinds[schema["$ref"].rpartition("/")[2]]
    for value in schema.get("enum", [schema["const"]] if "const" in schema else ()):
        yield f"{path}={value}"
    for one in (*schema.get("anyOf", ()), *schema.get("prefixItems", ())):
        yield from _keys(one, kinds, path)
    for kind, reference in schema.get("discriminator", {}).get("mapping", {}).items():
        yield f"{path}({kind})"
        yield from _keys({"$ref": reference}, kinds, f"{path}({kind})")
    for part in ("items", "additionalProperties", "propertyNames"):
        if isinstance(schema.get(part), dict):
            yield from _keys(schema[part], kinds, path)
    for name, one in schema.get("properties", {}).items():
        key = f"{path}{name}" if path.endswith(" ") else f"{path}.{name}"
        yield key
        if name in schema.get("required", ()):
            yield f"{key}{REQUIRED}"
        yield from _keys(one, kinds, key)


def _make() -> Iterator[str]:
    text = (ROOT / "Makefile").read_text()
    yield from (f"make {name}" for name in re.findall(r"^([a-z-]+):.*## ", text, re.MULTILINE))
    yield from (f"make {name}=" for name in re.findall(r"^(\w+) \?=", text, re.MULTILINE))


def _module_contract() -> Iterator[str]:
    """Variables, outputs and fields of a node, as the module of `onebaton init` has them."""
    text = (ROOT / "templates" / "module.tf").read_text()
    for kind, name in re.findall(r'^(variable|output) "(\w+)"', text, re.MULTILINE):
        yield f"module {kind} {name}"
    for name, kind in re.findall(r"^ +(\w+) += (string|number)\b", text, re.MULTILINE):
        if name != "type":
            yield f"module node {name}={kind}"


def _backup_names() -> Iterator[str]:
    """Names by which a backup is found in its repository."""
    yield from (f"backup path {path}" for path in (backup.DATABASE, backup.FILES, backup.LOG))
    for tag in (backup.NAME, backup.SCHEMA, backup.VERSION, backup.TERM):
        yield f"backup tag {tag}"
    for name in (
        *(backup.SECRETS_FILE, backup.CONFIGURATION_FILE, backup.CLUSTER_FILE),
        *(backup.SERVERS_FILE, backup.PLACE_FILE),
    ):
        yield f"backup file {name}"
