"""The step that renews certificates and secrets on running nodes, and what it has to write."""

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace

from onebaton.core.errors import RefusedError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import World
from onebaton.core.util.lists import name_some
from onebaton.machines.node.files import File, Files
from onebaton.machines.node_files.overlay.model import STATEMENTS, Overlay, syntax_of
from onebaton.machines.node_files.settings.syntax import REFERENCE, Reveal
from onebaton.maintenance.renewal import certificates
from onebaton.upgrade.rollout.steps.step import Step, StepContext

STEP_ID = "renew:secrets"
NAMED = 6


@dataclass(frozen=True, slots=True)
class Renew(Step):
    """``files`` has the leader last. ``replaced`` has the serial numbers of former certificates."""

    files: Mapping[SshTarget, Files] = field(compare=False, repr=False)
    replaced: Collection[int] = field(compare=False)
    install: Callable[[SshTarget, Files, Collection[int]], None] = field(compare=False)

    @property
    def id(self) -> str:
        return STEP_ID

    def __str__(self) -> str:
        paths = sorted({f"/{name}" for files in self.files.values() for name in files})
        hosts = sorted(host.name for host, files in self.files.items() if files)
        return f"renew {name_some(paths, NAMED)} on {', '.join(hosts)}"

    def apply(self, ctx: StepContext, world: World) -> None:  # noqa: ARG002 - planned whole
        """A node that has the files already may not have reloaded them."""
        for host, files in self.files.items():
            ctx.reporter.progress(f"renewing secrets on {host.name}")
            self.install(host, files, self.replaced)


def list_referring(overlay: Overlay, secrets: Collection[str]) -> Overlay:
    """``oned`` cannot reload its own files, so their secrets change only with the nodes."""
    return {
        name: entry
        for name, entry in overlay.items()
        if set() < {*REFERENCE.findall(entry.text)} <= {*secrets} and not STATEMENTS.fullmatch(name)
    }


def insert_secrets(
    files: Files, overlay: Overlay, image: Files, reveal: Reveal
) -> Iterator[tuple[str, bytes]]:
    """Only the secrets change: a setting that was edited by hand stays."""
    for name in overlay.keys() & files.keys():
        syntax, text = syntax_of(name, is_shipped=name in image), files[name].text
        present = syntax.read(text)
        for key, value in syntax.read_changes(overlay[name].text, {}).items():
            if value and syntax.matches(value, present.get(key)):
                new = syntax.insert_secrets(value, reveal)
                text = text if new == present[key] else syntax.write(text, key, new)
        yield name, files[name].with_text(text).content


def choose_files(
    host: SshTarget, present: Mapping[SshTarget, Files], given: Mapping[str, bytes], now: float
) -> Files:
    """What a node lacks; the ``given`` contents count more than those on any node."""
    own = present[host]
    files = certificates.find_renewed(own, [*present.values()], now)
    for name, content in given.items():
        former = own.get(name, File(b""))
        if former.link:
            raise RefusedError(
                f"/{name} is a link on {host.name}",
                resolution="Name its target in configuration.secrets.",
            )
        files[name] = replace(former, content=content)
    if invalid := [*certificates.describe_invalid(own, {**own, **files}, now)]:
        raise RefusedError(
            f"a certificate on {host.name} would be replaced by one that is not valid now",
            details=invalid,
            resolution="Put the current certificate and its key at their sources in "
            "configuration.secrets; this checkout may be outdated. No certificate was changed.",
        )
    if broken := certificates.list_broken(own, {**own, **files}):
        raise RefusedError(
            f"the renewed /{broken[0]} is no certificate, or does not match its private key",
            resolution="Renew the certificate and its key together. No node was changed.",
        )
    return {name: file for name, file in files.items() if file != own.get(name)}
