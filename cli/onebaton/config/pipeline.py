"""Writes the workflows of a CI system."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from onebaton.config.load import load
from onebaton.config.schema import ClusterConfig
from onebaton.config.types import (
    secrets_in,
)
from onebaton.errors import UsageError
from onebaton.templates import part, render_template

System = Literal["github", "gitlab"]

#: Names of templates below ``pipelines/``, and of the files made from them.
_WORKFLOWS: dict[System, dict[str, str]] = {
    "github": {
        "github/plan.yml.j2": ".github/workflows/onebaton-{slug}-plan.yml",
        "github/rollout.yml.j2": ".github/workflows/onebaton-{slug}-rollout.yml",
        "github/night.yml.j2": ".github/workflows/onebaton-{slug}-night.yml",
        "github/rebake.yml.j2": ".github/workflows/onebaton-{slug}-rebake.yml",
    },
    "gitlab": {"gitlab/pipeline.yml.j2": ".gitlab/onebaton-{slug}.gitlab-ci.yml"},
}
#: The only file that GitLab reads by itself. If it exists already, it is left as it is.
_GITLAB_ENTRY = ".gitlab-ci.yml"


@dataclass(frozen=True, slots=True)
class Made:
    """Files that were written, and what the operator has to do, a sentence each."""

    written: tuple[Path, ...]
    needs: tuple[str, ...]


def write_pipeline(system: System, config: Path, *, force: bool) -> Made:
    """Write a cluster's workflows into the git repository that its configuration is in.

    :param config: the cluster's ``cluster.yaml``; files that it names may be on another machine.
    :param force: replace files that are there and differ.
    """
    cluster = load(config, files=False, examples=True)
    root = _repository(config)
    files = render_pipeline(system, config.absolute().relative_to(root), cluster.zone.name)
    has_entry = system == "gitlab" and (root / _GITLAB_ENTRY).exists()
    if has_entry:
        del files[_GITLAB_ENTRY]
    new = {root / name: text for name, text in files.items() if _differs(root / name, text)}
    there = [str(path.relative_to(root)) for path in new if path.exists()]
    if there and not force:
        raise UsageError(
            "files of the pipeline exist already, and differ from what would be written",
            details=there,
            resolution="Look at what would be lost, then say --force.",
        )
    for path, text in new.items():
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text, encoding="utf-8")
        except OSError as error:
            raise UsageError(
                f"{path} cannot be written: {error.strerror}",
                resolution="Make it writable, then run the same command again.",
            ) from None
    needs = [*_needs_of(cluster, root), *_needs_of_system(system, cluster.platform.kind)]
    if has_entry:
        included = next(name for name in files if name.endswith(".yml"))
        entry = f"Add to {_GITLAB_ENTRY}, which is left as it is: include: [{{local: {included}}}]"
        needs.insert(0, entry)
    return Made(tuple(sorted(new)), tuple(needs))


def render_pipeline(system: System, config: Path, zone: str) -> dict[str, str]:
    """The files' texts by path. Paths, that of ``config`` too, start at the repository's root."""
    slug = _slug(config)
    variables = {
        "slug": slug,
        "folder": config.parent.as_posix().removeprefix("."),
        "config": config.as_posix(),
        "zone": zone,
    }
    files = {
        name.format(slug=slug): render_template(f"pipelines/{template}", variables)
        for template, name in _WORKFLOWS[system].items()
    }
    for folder in ("scripts", system):
        for script in part("templates", "pipelines", folder).glob("*.sh"):
            files[f".{system}/onebaton/{script.name}"] = script.read_text(encoding="utf-8")
    if system == "gitlab":
        files[_GITLAB_ENTRY] = f"include:\n  - local: .gitlab/onebaton-{slug}.gitlab-ci.yml\n"
    return files


def _slug(config: Path) -> str:
    """The name of this cluster's workflows: ``prod`` for ``prod/cluster.yaml``."""
    words = config.parent.parts if config.stem == "cluster" else (*config.parent.parts, config.stem)
    return re.sub(r"[^a-z0-9]+", "-", "-".join(words).lower()).strip("-") or "cluster"


def _repository(config: Path) -> Path:
    """Root of the git repository that a file is in; UsageError if it is in none."""
    for folder in config.absolute().parents:
        if (folder / ".git").exists():
            return folder
    raise UsageError(
        f"{config} is in no git repository",
        resolution="Put it into the repository that should hold the workflows: git init.",
    )


def _differs(path: Path, text: str) -> bool:
    return not path.is_file() or path.read_text(encoding="utf-8", errors="replace") != text


def _needs_of_system(system: System, platform: str) -> list[str]:
    """What the CI system has to have, for any cluster on this platform."""
    variables = {"system": system, "podman": platform == "podman"}
    text = render_template("pipelines/needs.txt.j2", variables)
    return [" ".join(paragraph.split()) for paragraph in text.strip().split("\n\n")]


def _needs_of(cluster: ClusterConfig, root: Path) -> Iterator[str]:
    """What has to change in this configuration before a pipeline can work with it."""
    if "://" not in cluster.state and Path(cluster.state).is_relative_to(root):
        yield (
            "`state` is a folder of the checkout, which every run of a pipeline begins with "
            "emptying: name s3://BUCKET/PREFIX, or a folder of the runner by its whole path."
        )
    elif cluster.local_directory.is_relative_to(root):
        yield (
            "`local` is a folder of the checkout, which every run of a pipeline begins with "
            "emptying: name a folder of the runner by its whole path."
        )
    sources = dict(secrets_in(cluster))
    files = {"ssh.key": cluster.ssh.key}
    files |= {f"{key}.file": s.file for key, s in sources.items() if s.file is not None}
    inside = [key for key, path in files.items() if path.is_relative_to(root)]
    if inside:
        yield (
            f"{' and '.join(inside)} {'name' if inside[1:] else 'names'} a file of the checkout, "
            "where no secret may be: name a file of the runner by its whole path, or let a "
            "`command` fetch it."
        )
    for key, source in sources.items():
        if source.env is not None:
            yield (
                f"{key} comes from the environment variable {source.env}: set it for the "
                "runner's own service, or let a `command` fetch it with the role of AWS."
            )
