"""Fits a cluster's CI workflows to its git repository, and then writes them."""

import os.path
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from onebaton.core.config.checkout import Checkout
from onebaton.core.config.gitlab_entry import ENTRY, read_entry
from onebaton.core.config.load import load
from onebaton.core.config.pinning import PACKAGES, is_operators_own, pin_installation
from onebaton.core.config.pipeline_needs import list_needs
from onebaton.core.config.workflow_files import (
    Cluster,
    System,
    choose_slug,
    list_clusters,
    read_shared_files,
    render_workflows,
)
from onebaton.core.errors import UsageError, writing


@dataclass(frozen=True, slots=True)
class Pipeline:
    """A cluster's workflows before they are written. Paths are relative to ``root``."""

    root: Path
    #: Of the scripts and the wheels, which all clusters share.
    directory: str
    files: dict[str, str]
    #: The default branch; empty on GitLab, which tells it to the jobs.
    branch: str
    #: What the operator must change before the jobs work.
    needs: tuple[str, ...]


def fit_pipeline(system: System, path: Path, *, branch: str | None = None) -> Pipeline:
    """Render the workflows for the repository of a configuration. Nothing is written.

    :raises UsageError: if the repository cannot hold them.
    """
    checkout = Checkout.around(path)
    root, path = checkout.root, path.parent.resolve() / path.name
    settings, config = load(path, files=False, examples=True), path.relative_to(root)
    branch = (branch or checkout.find_default_branch()) if system == "github" else ""
    _require_plain_names(checkout, config, branch)

    known, entry = list_clusters(system, root), read_entry(root)
    cluster = Cluster(choose_slug(config, known), config, settings.zone.name)
    files = render_workflows(system, cluster, branch=branch, stages=entry.choose_stages())
    needs: list[str] = []
    if system == "gitlab":
        (jobs,) = files
        if os.path.lexists(root / ENTRY):
            needs += entry.list_needs(jobs)
        else:
            files[ENTRY] = f"include:\n  - local: {jobs}\n"
    directory = f".{system}/onebaton"
    # Without its lock file, a commit would not name its image. A channel has none.
    locks = [] if settings.image.channel else [config.with_suffix(".lock").as_posix()]
    _require_committable(checkout, [*files, *locks], directory)

    needs += [
        f"The zone of {other.config} is also named {other.zone}, so the jobs of both would share "
        "their queue and their comments: move one of them to another repository, or rename a new "
        "zone."
        for other in known
        if other.zone == cluster.zone and other.config != config
    ]
    needs += list_needs(settings, config, checkout)
    return Pipeline(root, directory, files | read_shared_files(system), branch, tuple(needs))


def write_pipeline(pipeline: Pipeline, *, all_wheels: bool, force: bool) -> dict[Path, str]:
    """Write the workflows, and pin onebaton. Returns "wrote" or "removed" for each changed file.

    Without ``force``, nothing is written if an existing file would change.
    """
    root, directory = pipeline.root, pipeline.root / pipeline.directory
    files = {root / name: text.encode() for name, text in pipeline.files.items()}
    unneeded: list[Path] = []
    if not is_operators_own(directory):
        pinned = pin_installation(pipeline.directory, all_wheels=all_wheels)
        files |= {root / name: content for name, content in pinned.items()}
        unneeded = sorted(set((directory / PACKAGES).glob("*.whl")) - files.keys())
    new = sorted(path for path in files if not path.is_file() or path.read_bytes() != files[path])
    if not force and (existing := [*filter(Path.exists, new), *unneeded]):
        raise UsageError(
            "pipeline files already exist with different content",
            details=[str(path.relative_to(root)) for path in existing],
            resolution="Review them, then pass --force to overwrite them.",
        )
    for path in new:
        with writing(path):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(files[path])
    for path in unneeded:
        with writing(path):
            path.unlink()
    return dict.fromkeys(new, "wrote") | dict.fromkeys(unneeded, "removed")


def _require_plain_names(checkout: Checkout, config: Path, branch: str) -> None:
    """Refuse the names that GitHub or GitLab would expand, however they are quoted."""
    if "$" in str(config) or not str(config).isprintable():
        raise UsageError(
            f"a workflow cannot name the file {str(config)!r}",
            resolution="Rename it, so that its path has no $ and no control character.",
        )
    if branch and ("${{" in branch or not checkout.is_branch_name(branch)):
        raise UsageError(
            f"a workflow cannot name the branch {branch!r}",
            resolution="Pass another name as --default-branch.",
        )


def _require_committable(checkout: Checkout, files: Sequence[str], directory: str) -> None:
    """Refuse to write what a commit would leave out, or would store in another form.

    Inside of ``directory``, onebaton's own .gitignore and .gitattributes take precedence.
    """
    if linked := [
        name
        for name in (*files, directory)
        if (checkout.root / name).resolve() != checkout.root / name
    ]:
        raise UsageError(
            "the pipeline's files would be behind a symbolic link",
            details=linked,
            resolution="Replace the link with a copy, then run the same command again.",
        )
    ignored = checkout.find_ignored([*files, f"{directory}/.gitignore"])
    filtered = checkout.find_filtered(files)
    if ignored or filtered:
        raise UsageError(
            "git would not commit the pipeline's files as they are, so none was written",
            details=[
                *(f"{name} is ignored by the rule {rule}" for name, rule in ignored.items()),
                *(f"{name} has filter={kind} in .gitattributes" for name, kind in filtered.items()),
            ],
            resolution="Exempt these paths from those rules, then run the same command again.",
        )
