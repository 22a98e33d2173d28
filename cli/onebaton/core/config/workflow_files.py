"""Renders CI workflows. Each cluster has its own, named after its path; they share scripts."""

import hashlib
import json
import re
import sysconfig
from pathlib import Path
from typing import Literal, NamedTuple

from onebaton.core.config.yaml_file import read_tree
from onebaton.core.templates import part, render_template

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
#: The characters that have a meaning in a system's patterns for paths and branches.
_WILDCARDS: dict[System, str] = {"github": r"[\\*?+\[\]!]", "gitlab": r"[\\*?\[\]{}]"}


class Cluster(NamedTuple):
    """What tells a cluster's workflows apart. ``config`` is relative to the repository."""

    slug: str
    config: Path
    zone: str


def render_workflows(
    system: System, cluster: Cluster, *, branch: str, stages: tuple[str, str]
) -> dict[str, str]:
    """The text of each workflow, by its path in the repository.

    :param branch: the default branch. Only GitHub needs it.
    :param stages: of the jobs that check the zone, and of those that change it, on GitLab.
    """
    folder = "/".join(cluster.config.parent.parts)
    variables = {
        "slug": cluster.slug,
        "zone": cluster.zone,
        "config": cluster.config.as_posix(),
        "folder_pattern": re.sub(_WILDCARDS[system], r"\\\g<0>", folder),
        "branch_pattern": re.sub(_WILDCARDS[system], r"\\\g<0>", branch),
        "is_default_branch": "github.ref == 'refs/heads/{}'".format(branch.replace("'", "''")),
        "check_stage": stages[0],
        "change_stage": stages[1],
        "python": sysconfig.get_python_version(),
        # Jinja's tojson writes surrogate pairs, which YAML does not have.
        "quoted": lambda text: json.dumps(text, ensure_ascii=False),
    }
    return {
        name.format(slug=cluster.slug): render_template(f"pipelines/{template}", variables)
        for template, name in _WORKFLOWS[system].items()
    }


def read_shared_files(system: System) -> dict[str, str]:
    """The scripts, and the rules that make git store them and the wheels as they are."""
    templates = part("templates", "pipelines")
    sources = {
        file.name: file for one in ("scripts", system) for file in templates.glob(f"{one}/*.sh")
    }
    sources |= {f".{name}": templates / name for name in ("gitattributes", "gitignore")}
    return {f".{system}/onebaton/{name}": file.read_text("utf-8") for name, file in sources.items()}


def list_clusters(system: System, root: Path) -> list[Cluster]:
    """The clusters that have workflows in a repository, and whose configuration still exists."""
    before, after = next(iter(_WORKFLOWS[system].values())).split("{slug}")
    found = []
    for file in sorted(root.glob(f"{before}*{after}")):
        text = file.read_text("utf-8", "replace")
        lines = re.findall(r"^ +ONEBATON_(CONFIG|ZONE): (.+)$", text, re.MULTILINE)
        values = {key: str(read_tree(value)) for key, value in lines}
        if values.keys() == {"CONFIG", "ZONE"} and (root / values["CONFIG"]).is_file():
            slug = str(file.relative_to(root)).removeprefix(before).removesuffix(after)
            found.append(Cluster(slug, Path(values["CONFIG"]), values["ZONE"]))
    return found


def choose_slug(config: Path, known: list[Cluster]) -> str:
    """The name of a cluster's workflows: ``prod`` for ``prod/cluster.yaml``.

    A cluster keeps its name. It gets a suffix if another cluster has that name.
    """
    if own := [cluster.slug for cluster in known if cluster.config == config]:
        return own[0]
    words = config.parent.parts if config.stem == "cluster" else (*config.parent.parts, config.stem)
    slug = re.sub(r"[^a-z0-9]+", "-", "-".join(words).lower()).strip("-") or "cluster"
    if any(cluster.slug == slug for cluster in known):
        return f"{slug}-{hashlib.sha256(bytes(config)).hexdigest()[:6]}"
    return slug
