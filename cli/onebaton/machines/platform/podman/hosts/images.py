"""Sends images to podman hosts, and removes them there."""

import contextlib
import shlex
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from onebaton.core import process, shell
from onebaton.core.concurrency.parallel import has_ended, in_background, on_all, on_each
from onebaton.core.errors import OnebatonError
from onebaton.core.model.image import short_name
from onebaton.core.model.node import SshTarget
from onebaton.core.ports import Reporter
from onebaton.core.util.scratch import nameless_file
from onebaton.machines.node.access.script_errors import explain_failure
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.platform.podman.hosts.layers import Delta
from onebaton.machines.platform.podman.hosts.survey import target_of
from onebaton.machines.platform.podman.images import IMPORT_TIMEOUT_S, TRANSFER_TIMEOUT_S, Podman

#: While an image is packed, the disk is flushed this often.
FLUSH_S = 0.1
#: /tmp may be in memory.
_SCRATCH = "/var/tmp"  # noqa: S108 - only for files without a name


@dataclass(frozen=True, slots=True)
class HostImages:
    """A zone's images have its own repository on each host, so that zones can share one."""

    ssh: Ssh
    podman: Podman
    reporter: Reporter
    cluster: str

    @property
    def _repository(self) -> str:
        return f"localhost/onebaton-zone/{self.cluster}"

    def _name(self, digest: str) -> str:
        return f"{self._repository}:{digest.removeprefix('sha256:')[:12]}"

    def find_holder(self, digest: str, hosts: Iterable[str]) -> SshTarget | None:
        script = shlex.join(["podman", "image", "exists", digest])
        ask = partial(self.ssh.run, script=script, what="looking for the image")
        answers = on_each([*map(target_of, hosts)], ask).items()
        return next((host for host, done in answers if not isinstance(done, OnebatonError)), None)

    def send(self, name: str, digest: str, hosts: Iterable[str], holder: SshTarget | None) -> None:
        """Send each host the layers of an image that it lacks; ``digest`` is its id.

        :param holder: the host to take it from, if this machine lacks it.
        """
        tag = shlex.join(
            ["podman", "tag", digest, self._name(digest), f"{self._repository}:latest"]
        )
        ask = partial(self.ssh.run, script=tag, what="looking for the image", check=False)
        answers = on_all([*map(target_of, sorted({*hosts}))], ask)
        sent = {host: 0 for host, answer in answers.items() if answer.status}
        if not sent:
            return
        self.reporter.progress(f"packing {short_name(name)}")
        with nameless_file(_SCRATCH) as archive:
            save = partial(self._save, digest.removeprefix("sha256:"), holder, archive)
            with in_background(save) as saving:
                # This machine may be a host too; see load_image.sh.
                while not has_ended(saving, timeout_s=FLUSH_S):
                    process.run(["sync", "--file-system", _SCRATCH], timeout_s=600, check=False)
            saving.result()
            deltas = on_all([*sent], partial(self._find_delta, archive))
            sizes = {host: delta.size for host, delta in deltas.items()}
            size = max(sizes.values())
            load = partial(self._load, deltas, digest, sent.__setitem__)
            with in_background(partial(on_all, [*sent], load)) as running:
                while not has_ended(running, timeout_s=1):
                    states = ", ".join(
                        f"{host.name} "
                        + (f"{done / sizes[host]:.0%}" if done < sizes[host] else "unpacking")
                        for host, done in sent.items()
                    )
                    self.reporter.progress(f"sending the image ({size >> 20} MiB): {states}")
            running.result()
        self.reporter.note(f"sent {short_name(name)} to {', '.join(host.name for host in sent)}")

    def fetch(self, name: str, digest: str, holder: SshTarget) -> None:
        """Copy an image from a host to this machine."""
        with nameless_file(_SCRATCH) as archive:
            self._save(digest.removeprefix("sha256:"), holder, archive)
            self.reporter.progress(f"unpacking {short_name(name)}")
            self.podman.run(
                ["load", "--quiet", "--input", str(archive)],
                timeout_s=IMPORT_TIMEOUT_S * self.ssh.deadline_factor,
            )
        self.podman.run(["tag", digest, name])

    def _find_delta(self, archive: Path, host: SshTarget) -> Delta:
        script = shell.script("machines/platform/podman/hosts/list_layers.sh")
        lines = self.ssh.run(host, script, what="listing the images' layers").stdout.splitlines()
        return Delta.of(archive, map(str.split, lines))

    def _save(self, image: str, holder: SshTarget | None, archive: Path) -> None:
        timeout_s = TRANSFER_TIMEOUT_S * self.ssh.deadline_factor
        if holder is None:
            self.podman.run(
                ["save", "--quiet", "--output", str(archive), image], timeout_s=timeout_s
            )
            return
        script, what = (
            shlex.join(["podman", "save", "--quiet", image]),
            f"fetching the image from {holder.name}",
        )
        with self.ssh.pipe(holder, script, stdin=False, timeout_s=timeout_s) as pipe:
            with archive.open("wb") as file:
                while chunk := pipe.stdout.read(32 << 20):
                    file.write(chunk)
                    self.reporter.progress(f"{what}: {file.tell() >> 20} MiB")
            pipe.finish(timeout_s=timeout_s, what=what)

    def _load(
        self,
        deltas: Mapping[SshTarget, Delta],
        digest: str,
        report: Callable[[SshTarget, int], None],
        host: SshTarget,
    ) -> None:
        script = shell.script(
            "machines/platform/podman/hosts/load_image.sh",
            id=digest.removeprefix("sha256:"),
            name=self._name(digest),
        )
        what, timeout_s = "loading the image", TRANSFER_TIMEOUT_S * self.ssh.deadline_factor
        with self.ssh.pipe(host, script, stdin=True, timeout_s=timeout_s) as pipe:
            done = 0
            with contextlib.suppress(BrokenPipeError):
                for chunk in deltas[host].read(self._name(digest)):
                    pipe.stdin.write(chunk)
                    report(host, done := done + len(chunk))
            try:
                pipe.finish(timeout_s=timeout_s, what=f"{what} on {host.name}")
            except process.ProgramError as error:
                raise explain_failure(error.completed, host, what) from None

    def keep_previous(self, digest: str, hosts: Iterable[str]) -> None:
        """Keep the image whose last nodes are about to go, in place of the one before it."""
        script = shell.script(
            "machines/platform/podman/hosts/keep_image.sh",
            repository=self._repository,
            id=digest.removeprefix("sha256:"),
        )
        run = partial(self.ssh.run, script=script, what="keeping the previous image")
        for host, answer in on_each([*map(target_of, hosts)], run).items():
            if isinstance(answer, OnebatonError):
                self.reporter.warn(f"{host.name} may not keep the previous image: {answer.message}")

    def prune(self, hosts: Iterable[str], discarded: str) -> None:
        """Remove unused images from the hosts.

        ``discarded`` is the digest of an image that no future node needs; ``*`` for all.
        """
        script = shell.script(
            "machines/platform/podman/hosts/prune_images.sh",
            repository=self._repository,
            discarded=discarded.removeprefix("sha256:"),
        )
        what = "removing unused images"
        self.reporter.progress(what)
        run = partial(self.ssh.run, script=script, timeout_s=IMPORT_TIMEOUT_S, what=what)
        for host, answer in on_each([*map(target_of, hosts)], run).items():
            if isinstance(answer, OnebatonError):
                self.reporter.warn(f"unused images stay on {host.name}: {answer.message}")
