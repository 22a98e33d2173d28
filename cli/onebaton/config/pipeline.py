"""Writes CI workflows. Each cluster has its own, named after its path; they share scripts."""

import re
import sysconfig
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from onebaton.config.load import load
from onebaton.config.schema import ClusterConfig
from onebaton.config.types import (
    secrets_in,
)
from onebaton.errors import UsageError, writing
from onebaton.templates import part, render_template

System = Literal["github", "gitlab"]

#: Names of templates below ``pipelines/``, and of the files rendered from them.
_WORKFLOWS: dict[System, dict[str, str]] = {
    "github": {
        "github/plan.yml.j2": ".github/workflows/onebaton-{slug}-plan.yml",
        "github/rollout.yml.j2": ".github/workflows/onebaton-{slug}-rollout.yml",
        "github/night.yml.j2": ".github/workflows/onebaton-{slug}-night.yml",
        "github/rebake.yml.j2": ".github/workflows/onebaton-{slug}-rebake.yml",
    },
    "gitlab": {"gitlab/pipeline.yml.j2": ".gitlab/onebaton-{slug}.gitlab-ci.yml"},
}
#: What no configuration can provide.
RUNNERS: dict[System, str] = {
    "github": "the jobs run on your self-hosted runner, so keep the repository private",
    "gitlab": "the jobs run on your runner with the tag onebaton, and reach the merge request with "
    "the token in the variable ONEBATON_GITLAB_TOKEN",
}
#: The only file that GitLab reads by default. An existing one is never changed.
_GITLAB_ENTRY = ".gitlab-ci.yml"


@dataclass(frozen=True, slots=True)
class Pipeline:
    """The files written, what the configuration still lacks, and the scripts' directory."""

    written: tuple[Path, ...]
    needs: tuple[str, ...]
    directory: Path


def write_pipeline(system: System, config: Path, *, force: bool) -> Pipeline:
    """Write a cluster's workflows into its git repository; ``force`` replaces changed files."""
    cluster = load(config, files=False, examples=True)
    root = _repository(config)
    files = render_pipeline(system, config.absolute().relative_to(root), cluster.zone.name)
    has_entry = system == "gitlab" and (root / _GITLAB_ENTRY).exists()
    if has_entry:
        del files[_GITLAB_ENTRY]
    new = {root / name: text for name, text in files.items() if _differs(root / name, text)}
    existing = [str(path.relative_to(root)) for path in new if path.exists()]
    if existing and not force:
        raise UsageError(
            "pipeline files already exist with different content",
            details=existing,
            resolution="Review them, then pass --force to overwrite them.",
        )
    for path, text in new.items():
        with writing(path):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text, encoding="utf-8")
    needs = [*_needs_of(cluster, root), *_needs_variables(cluster)]
    included = next(name for name in files if name.endswith(".yml"))
    if has_entry and included not in (root / _GITLAB_ENTRY).read_text("utf-8", "replace"):
        entry = f"Add to {_GITLAB_ENTRY}, which was not changed: include: [{{local: {included}}}]"
        needs.insert(0, entry)
    return Pipeline(tuple(sorted(new)), tuple(needs), root / f".{system}/onebaton")


def render_pipeline(system: System, config: Path, zone: str) -> dict[str, str]:
    """The text of each file. All paths, ``config`` too, are relative to the repository."""
    slug = _slug(config)
    variables = {
        "slug": slug,
        "folder": config.parent.as_posix().removeprefix("."),
        "config": config.as_posix(),
        "zone": zone,
        "python": sysconfig.get_python_version(),
    }
    files = {
        name.format(slug=slug): render_template(f"pipelines/{template}", variables)
        for template, name in _WORKFLOWS[system].items()
    }
    for directory in ("scripts", system):
        for script in part("templates", "pipelines", directory).glob("*.sh"):
            files[f".{system}/onebaton/{script.name}"] = script.read_text(encoding="utf-8")
    if system == "gitlab":
        files[_GITLAB_ENTRY] = f"include:\n  - local: .gitlab/onebaton-{slug}.gitlab-ci.yml\n"
    return files


def _slug(config: Path) -> str:
    """The name of this cluster's workflows: ``prod`` for ``prod/cluster.yaml``."""
    words = config.parent.parts if config.stem == "cluster" else (*config.parent.parts, config.stem)
    return re.sub(r"[^a-z0-9]+", "-", "-".join(words).lower()).strip("-") or "cluster"


def _repository(config: Path) -> Path:
    for directory in config.absolute().parents:
        if (directory / ".git").exists():
            return directory
    raise UsageError(
        f"{config} is not in a git repository",
        resolution="Move it into the repository for the workflows, or run git init.",
    )


def _differs(path: Path, text: str) -> bool:
    return not path.is_file() or path.read_text(encoding="utf-8", errors="replace") != text


def _needs_variables(cluster: ClusterConfig) -> Iterator[str]:
    """The variables of the CI system that this configuration cannot do without."""
    sources = (source.model_dump(exclude_none=True) for _, source in secrets_in(cluster))
    has_aws_secret = any(source.keys() - {"env", "file", "command"} for source in sources)
    has_aws_state = "://" in cluster.state and cluster.s3.endpoint_url is None
    if cluster.platform.kind == "aws" or has_aws_state or has_aws_secret:
        yield (
            "The jobs reach AWS: set the variables ONEBATON_AWS_REGION, ONEBATON_AWS_PLAN_ROLE and "
            "ONEBATON_AWS_ROLLOUT_ROLE, unless the runner has a role of its own."
        )
    if cluster.plans.require_signature:
        yield "Plans must be signed: set the variable ONEBATON_SIGN_KEY to a key on the runner."


def _needs_of(cluster: ClusterConfig, root: Path) -> Iterator[str]:
    """What must change in this configuration before a pipeline can use it."""
    if "://" not in cluster.state and Path(cluster.state).is_relative_to(root):
        yield (
            "`state` is inside the checkout, which every pipeline run empties: use "
            "s3://BUCKET/PREFIX, or an absolute path on the runner."
        )
    elif cluster.local_directory.is_relative_to(root):
        yield ("`local` is inside the checkout, which every run empties: use a path on the runner.")
    sources = dict(secrets_in(cluster))
    files = {"ssh.key": cluster.ssh.key}
    files |= {f"{key}.file": s.file for key, s in sources.items() if s.file is not None}
    inside = [key for key, path in files.items() if path.is_relative_to(root)]
    if inside:
        yield (
            f"{' and '.join(inside)} {'name' if inside[1:] else 'names'} a file in the checkout, "
            f"which must hold no secret: use an absolute path on the runner, or a `command`."
        )
    for key, source in sources.items():
        if source.env is not None:
            yield (
                f"{key} comes from the environment variable {source.env}: set it for the runner's "
                f"service, or fetch it with a `command` that uses the AWS role."
            )
