"""``init`` and ``config``: write and check ``cluster.yaml``. Each yields the lines to print."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from onebaton.context.local import SystemClock
from onebaton.core.config.base import check_base
from onebaton.core.config.checkout import Checkout
from onebaton.core.config.gitignore import ignore_private_files
from onebaton.core.config.load import load, schema
from onebaton.core.config.pinning import PACKAGES, REQUIREMENTS, is_operators_own
from onebaton.core.config.pipeline import fit_pipeline, write_pipeline
from onebaton.core.config.release_urls import is_series
from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.config.schema import ModuleConfig
from onebaton.core.config.starter import Choices, choose_repository, write_config, write_module
from onebaton.core.config.types import secrets_in
from onebaton.core.config.workflow_files import System
from onebaton.core.errors import UsageError
from onebaton.core.options import Options
from onebaton.core.state.secrets import withhold_secret_env
from onebaton.machines.image.releases import find_newest
from onebaton.machines.node_files.overlay.directory import read_overlay
from onebaton.machines.platform.factory import make_module_platform
from onebaton.output.report.console import open_reporter
from onebaton.usecases.shared.target.series import resolve_series

__all__ = ["Choices", "schema"]

#: What no configuration can provide.
_RUNNERS: dict[System, str] = {
    "github": "the jobs run on your self-hosted runner, so keep the repository private",
    "gitlab": "the jobs run on your runner with the tag onebaton, and reach the merge request with "
    "the token in the variable ONEBATON_GITLAB_TOKEN",
}


@dataclass(frozen=True, slots=True)
class PipelineChoices:
    system: System
    #: The default branch, if git is not to be asked.
    branch: str | None = None
    all_wheels: bool = False


def init(
    path: Path, choices: Choices, pipeline: PipelineChoices | None, *, force: bool
) -> Iterator[str]:
    if choices.hosts and choices.platform != "podman":
        raise UsageError(
            f"--host is for the platform podman, not {choices.platform}",
            resolution="Leave it out, and fill in `platform` in cluster.yaml.",
        )
    if pipeline is not None:
        Checkout.around(path)  # without a repository, not even cluster.yaml is written
    if pipeline is None or not path.exists():
        if is_series(choices.version):
            repository = RepositoryConfig.of_draft(choose_repository(choices))
            choices = replace(choices, version=find_newest(repository, choices.version))
        if choices.platform == "module":
            yield f"wrote {write_module(path.with_name('module'))}; define your machine in it"
        write_config(path, choices, force=force)
        yield f"wrote {path}; fill in your addresses, and run the commands in its first lines"
        yield from ignore_private_files(path)
        if choices.platform == "podman" and not choices.hosts:
            yield "nodes run on this machine, for a test; for production, set platform.hosts"
        yield f"then: onebaton config check --config {path}"
    if pipeline is not None:
        yield from _init_pipeline(pipeline, path, force=force)


def _init_pipeline(choices: PipelineChoices, path: Path, *, force: bool) -> Iterator[str]:
    pipeline = fit_pipeline(choices.system, path, branch=choices.branch)
    if pipeline.needs:
        yield "What the jobs need from you:"
        yield from (f"{number:2}. {need}" for number, need in enumerate(pipeline.needs, start=1))
        yield ""
    changes = write_pipeline(pipeline, all_wheels=choices.all_wheels, force=force)
    yield from (f"{change} {file}" for file, change in changes.items())
    if not changes:
        yield "the workflows are up to date"
    directory = pipeline.root / pipeline.directory
    if is_operators_own(directory):
        yield f"the jobs install your own {directory / REQUIREMENTS}"
    else:
        size_mib = sum(wheel.stat().st_size for wheel in (directory / PACKAGES).iterdir()) / 2**20
        rest = "" if choices.all_wheels else "; the jobs fetch its dependencies by hash"
        yield f"pinned this onebaton in {directory / PACKAGES} ({size_mib:.1f} MiB){rest}"
    if pipeline.branch:
        yield f"rollouts run from the branch {pipeline.branch}; for another, pass --default-branch"
    yield f"{_RUNNERS[choices.system]} (docs/pipelines.md)"


def list_sections(path: Path) -> list[str]:
    """The top-level settings to which a file gives a value."""
    config = load(path, files=False)
    return sorted(name for name in config.model_fields_set if getattr(config, name) is not None)


def check(options: Options, *, files: bool) -> Iterator[str]:
    with open_reporter(plain=True) as reporter:
        options = resolve_series(options, reporter)
        path, version, state = options.config, options.version, options.state
        config = load(path, version=version, state=state, files=files)
        read_overlay(config.configuration)
        system = check_base(config, reporter.warn)
        for release in sorted(config.accept_loss.keys() - {config.image.version}):
            reporter.warn(f"accept_loss.{release} has no effect: it is not for image.version")
        yield f"ok: {path}"
        zone = config.zone
        yield f"ok: zone {zone.name} of {zone.size}, virtual IP {zone.vip.address}"
        yield f"ok: OpenNebula {config.image.version} on {config.platform.kind}"
        yield f"ok: new images run {system.name}"
        if isinstance(config.platform, ModuleConfig) and files:
            withhold_secret_env(*dict(secrets_in(config)).values())
            make_module_platform(config, config.platform, reporter, SystemClock()).check_contract()
            yield f"ok: the module {config.platform.module} keeps the contract"
