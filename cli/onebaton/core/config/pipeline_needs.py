"""What the operator must change in the configuration and the repository before the jobs work."""

import os.path
from collections.abc import Iterator
from pathlib import Path

from onebaton.core.config.checkout import Checkout
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.config.types import secrets_in

#: The files that the jobs write and delete in the root of their checkout.
JOB_FILES = (
    *("plan.json", "plan.md", "plan.log", "plan.commit", "newer.txt", "proposal.md"),
    *("report.json", "report.md", "report.html", "report.body.md", "before.json", "rollout.log"),
    *("night.md", "night.log"),
)
#: How many files a need names.
_SHOWN_FILES = 5


def list_needs(cluster: ClusterConfig, config: Path, checkout: Checkout) -> Iterator[str]:
    """:param config: the cluster's file, relative to the repository."""
    if superproject := checkout.find_superproject():
        yield (
            f"{config} is in a submodule of {superproject}. The jobs run in the submodule's own "
            "project, so open pull requests and register the runners there."
        )
    present = [name for name in JOB_FILES if os.path.lexists(checkout.root / name)]
    if taken := sorted(set(present) - checkout.find_ignored(present).keys()):
        yield (
            f"Rename or remove {', '.join(taken)} in the repository's root: the jobs overwrite and "
            "delete such files in their checkout."
        )
    yield from _needs_files(cluster, config, checkout)
    yield from _needs_settings(cluster, config, checkout.root)
    yield from _needs_variables(cluster)


def _needs_files(cluster: ClusterConfig, config: Path, checkout: Checkout) -> Iterator[str]:
    """The jobs get the cluster's files only if a plain checkout has them."""
    named = set(_list_paths(cluster.model_dump())) - set(_secret_files(cluster).values())
    named |= {Path(one.directory) for one in (cluster.inventory, cluster.configuration) if one}
    root = checkout.root
    paths = {config, *(p.resolve().relative_to(root) for p in named if _is_inside(p, root))}
    for submodule in checkout.list_submodules():
        if inside := {path for path in paths if path.is_relative_to(submodule)}:
            paths -= inside
            yield (
                f"The jobs check out no submodules: move {', '.join(sorted(map(str, inside)))} out "
                f"of {submodule}."
            )
    # Terraform's own files in a module's directory are rightly ignored.
    files = [name for name in checkout.list_files(map(str, paths)) if "/.terraform" not in name]
    if ignored := checkout.find_ignored(files):
        yield f"The jobs need files that git ignores; use git add --force: {_some(ignored)}"
    if filtered := checkout.find_filtered(files):
        yield (
            "The jobs need files that git stores through a filter; give them the attribute "
            f"-filter in .gitattributes: {_some(filtered)}"
        )


def _is_inside(path: Path, root: Path) -> bool:
    return path.resolve().is_relative_to(root)


def _some(reasons: dict[str, str]) -> str:
    listed = [f"{name}, by {reason}" for name, reason in reasons.items()]
    more = len(listed) - _SHOWN_FILES
    return "; ".join(listed[:_SHOWN_FILES]) + (f"; and {more} more" if more > 0 else "")


def _list_paths(value: object) -> Iterator[Path]:
    if isinstance(value, Path):
        yield value
    elif isinstance(value, dict | tuple):
        for entry in value.values() if isinstance(value, dict) else value:
            yield from _list_paths(entry)


def _secret_files(cluster: ClusterConfig) -> dict[str, Path]:
    files = {f"{key}.file": s.file for key, s in secrets_in(cluster) if s.file is not None}
    return {"ssh.key": cluster.ssh.key, **files}


def _needs_variables(cluster: ClusterConfig) -> Iterator[str]:
    """The variables of the CI system that this configuration cannot do without."""
    sources = (source.model_dump(exclude_none=True) for _, source in secrets_in(cluster))
    has_aws_secret = any(source.keys() - {"env", "file", "command"} for source in sources)
    has_aws_state = "://" in cluster.state and cluster.s3.endpoint_url is None
    if cluster.platform.kind == "aws" or has_aws_state or has_aws_secret:
        yield (
            "The jobs reach AWS: set the variables ONEBATON_AWS_REGION, ONEBATON_AWS_PLAN_ROLE, "
            "ONEBATON_AWS_NIGHT_ROLE and ONEBATON_AWS_ROLLOUT_ROLE, unless the runner has a role "
            "of its own."
        )
    if cluster.plans.require_signature:
        yield "Plans must be signed: set the variable ONEBATON_SIGN_KEY to a key on the runner."


def _needs_settings(cluster: ClusterConfig, config: Path, root: Path) -> Iterator[str]:
    """What must change in this configuration before a pipeline can use it."""
    if "://" not in cluster.state and _is_inside(Path(cluster.state), root):
        yield (
            "`state` is inside the checkout, which every pipeline run empties: use "
            "s3://BUCKET/PREFIX, or an absolute path on the runner."
        )
    elif _is_inside(cluster.local_directory, root):
        yield ("`local` is inside the checkout, which every run empties: use a path on the runner.")
    repository = cluster.backup.repository if cluster.backup else ":"
    if ":" not in repository and _is_inside(root / config.parent / repository, root):
        yield (
            "`backup.repository` is inside the checkout, which every run empties: use an object "
            "store, or an absolute path on the runner."
        )
    inside = [key for key, path in _secret_files(cluster).items() if _is_inside(path, root)]
    if inside:
        yield (
            f"{' and '.join(inside)} {'name' if inside[1:] else 'names'} a file in the checkout, "
            f"which must hold no secret: use an absolute path on the runner, or a `command`."
        )
    for key, source in secrets_in(cluster):
        if source.env is not None:
            yield (
                f"{key} comes from the environment variable {source.env}: set it for the runner's "
                f"service, or fetch it with a `command` that uses the AWS role."
            )
