"""What needs no machine of the zone: configuration, secrets, state, and the operator's systems."""

import contextlib
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import Any, Self

from onebaton.context.notes import Notes, open_notes
from onebaton.core.config.load import load
from onebaton.core.config.schema import BackupConfig, ClusterConfig
from onebaton.core.config.types import SecretSource, secrets_in
from onebaton.core.errors import OnebatonError, RefusedError, UsageError
from onebaton.core.model.former_formats import migrate_clone_settings
from onebaton.core.model.losses import AcceptedLosses
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import xmlrpc_endpoint
from onebaton.core.options import Options
from onebaton.core.ports import Reporter, Store
from onebaton.core.state.lock import Lock, held
from onebaton.core.state.secrets import resolve, withhold_secret_env
from onebaton.core.state.store import DirectoryStore
from onebaton.core.views import Initiator
from onebaton.machines.definition.records import Definitions
from onebaton.machines.image.catalogue import Catalogue
from onebaton.machines.oned.api import session_of
from onebaton.machines.platform.terraform import ClusterLock
from onebaton.maintenance.backup.restic import Restic, locate
from onebaton.maintenance.clone.clone import CONFIG_FILE
from onebaton.upgrade.rollout.notices import Notify, Webhook
from onebaton.upgrade.rollout.stage_control.hooks import run_program

#: Asks the operator whether to do something, in words that follow "this would"; the second text is
#: a word to type instead of "y". Raises an error unless the answer is yes.
Confirm = Callable[[str, str], None]


class SystemClock:
    now = staticmethod(time.time)
    monotonic = staticmethod(time.monotonic)
    sleep = staticmethod(time.sleep)


class Local(contextlib.ExitStack):
    clock = SystemClock()

    def __init__(self, options: Options, reporter: Reporter, confirm: Confirm) -> None:
        super().__init__()
        self.options, self.reporter, self.confirm = options, reporter, confirm
        self._lock = ClusterLock(may_break=options.break_lock)

    def derive(self, **options: Any) -> Self:  # noqa: ANN401 - fields of Options
        """A new context with other options, for instance of a clone."""
        return type(self)(replace(self.options, **options), self.reporter, self.confirm)

    # Configuration

    @cached_property
    def config(self) -> ClusterConfig:
        given = self.options
        config = load(given.config, version=given.version, state=given.state)
        if given.clone is not None:
            own = config.clones_directory / given.clone / CONFIG_FILE
            if not own.is_file():
                raise UsageError(
                    f"there is no clone {given.clone!r} here",
                    resolution="List the clones: onebaton clone list",
                )
            section = config.configuration and config.configuration.without_secret_files()
            config = load(own, version=given.version, migrate=migrate_clone_settings)
            config = config.model_copy(update={"configuration": section})
        withhold_secret_env(*dict(secrets_in(config)).values())
        return config

    @cached_property
    def accepted(self) -> AcceptedLosses:
        config = self.config
        reviewed = config.accept_loss.get(config.image.version, ())
        return AcceptedLosses.parse((*self.options.accepted, *reviewed))

    def read_secret(self, source: SecretSource, key: str, whole: bool = False) -> Secret:
        config = self.config
        user = config.zone.credentials.user if key == "zone.credentials.password" else None
        return resolve(
            source, key=key, reporter=self.reporter, aws=config.secrets, whole=whole, user=user
        )

    @cached_property
    def password(self) -> Secret:
        return self.read_secret(self.config.zone.credentials.password, "zone.credentials.password")

    def session(self) -> Secret:
        return session_of(self.config.zone.credentials.user, self.password)

    def endpoint(self, address: str) -> str:
        return xmlrpc_endpoint(address, self.config.zone.port)

    @property
    def vip_endpoint(self) -> str:
        return self.endpoint(self.config.zone.vips[0].address)

    # State

    @cached_property
    def store(self) -> Store:
        return self._open_store(self.config.state)

    @cached_property
    def catalogue(self) -> Catalogue:
        """A clone uses the images of its zone."""
        clone = self.config.clone
        return Catalogue(self.store if clone is None else self._open_store(clone.images))

    def _open_store(self, location: str) -> Store:
        if "://" not in location:
            return DirectoryStore(Path(location))
        from onebaton.core.state.s3 import S3Store

        return S3Store(location, self.config.s3)

    @cached_property
    def notes(self) -> Notes:
        return open_notes(self.store, DirectoryStore(self.config.local_directory))

    @cached_property
    def definitions(self) -> Definitions:
        return Definitions(self.store, self.config, self.read_secret)

    @contextlib.contextmanager
    def hold_lock(self, command: str) -> Iterator[Lock]:
        """Lock the state; other runs are shown ``command``, the words without options."""
        line = self.options.command_line(command)
        with held(
            self.store, self.clock, self.reporter, line, break_lock=self.options.break_lock
        ) as lock:
            self._lock.is_held = True
            try:
                yield lock
            finally:
                self._lock.is_held = False

    @property
    def backup_settings(self) -> BackupConfig:
        if self.config.backup is None:
            raise RefusedError(
                "no repository for backups is configured",
                resolution=f"Add the section `backup` to {self.options.config} (docs/backups.md).",
            )
        return self.config.backup

    @cached_property
    def backups(self) -> Restic:
        settings = self.backup_settings
        return Restic(
            locate(settings.repository, self.options.config.absolute().parent),
            self.read_secret(settings.password, "backup.password"),
            zone=self.config.zone.name,
            cache=self.config.local_directory / "restic",
            reporter=self.reporter,
        )

    # The operator's own systems

    @cached_property
    def initiator(self) -> Initiator:
        from onebaton.output.report.initiator import find_initiator

        return find_initiator(self.options.config, self.config.configuration)

    def run_hook(
        self, command: Sequence[str], variables: Mapping[str, str], timeout_s: float, what: str
    ) -> int:
        return run_program(self.reporter, command, variables, timeout_s, what)

    @contextlib.contextmanager
    def open_webhook(self) -> Iterator[Notify]:
        """A change does not fail because its notices cannot be sent."""
        settings, url = self.config.notify, None
        if settings.url is not None:
            try:
                url = self.read_secret(settings.url, "notify.url")
            except OnebatonError as error:
                self.reporter.warn(f"no notices of this run are sent: {error.message}")
        if url is None:
            yield lambda _notice: None
            return
        with Webhook(
            url,
            self.reporter,
            events=settings.events,
            timeout_s=settings.timeout_s,
            attempts=settings.attempts,
        ) as webhook:
            yield webhook.send
