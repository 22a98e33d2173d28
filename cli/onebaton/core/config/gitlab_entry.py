"""Reads the repository's own ``.gitlab-ci.yml``, with which onebaton's jobs share a pipeline."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path

from onebaton.core.config.yaml_file import Pairs, Tree, read_tree

#: The only file that GitLab reads by default. An existing one is never changed.
ENTRY = ".gitlab-ci.yml"

_ON_DEFAULT_BRANCH = ("$CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH", "$CI_COMMIT_BRANCH")
#: For each kind of pipeline that the jobs need, the conditions that are known to admit it.
_CONDITIONS = (
    (
        '$CI_PIPELINE_SOURCE == "merge_request_event"',
        "$CI_MERGE_REQUEST_IID",
        "$CI_MERGE_REQUEST_ID",
    ),
    (*_ON_DEFAULT_BRANCH, '$CI_PIPELINE_SOURCE == "push"'),
    ('$CI_PIPELINE_SOURCE == "schedule"', *_ON_DEFAULT_BRANCH),
)


@dataclass(slots=True)
class Entry:
    """The entry, merged with the files of the repository that it includes."""

    settings: dict[str, Tree] = field(default_factory=dict)
    #: The included files of the repository, as patterns.
    includes: list[str] = field(default_factory=list)
    #: The files that are elsewhere, or are not valid YAML.
    unread: list[str] = field(default_factory=list)

    def choose_stages(self) -> tuple[str, str]:
        """The stage of the jobs that check the zone, and that of the jobs that change it."""
        # GitLab starts no pipeline that has jobs only in these two.
        own = [s for s in _texts(self.settings.get("stages", [])) if s not in (".pre", ".post")]
        stages = own or ["test", "deploy"]
        return (
            "test" if "test" in stages else stages[0],
            "deploy" if "deploy" in stages else stages[-1],
        )

    def list_needs(self, jobs: str) -> Iterator[str]:
        """What must change in the entry, so that the jobs in the file ``jobs`` run."""
        if not any(fnmatchcase(jobs, pattern) for pattern in self.includes):
            yield f"Add to the list `include` of {ENTRY}, which is left as it is: - local: {jobs}"
        if self.unread and "stages" not in self.settings:
            yield (
                f"If {' or '.join(self.unread)} sets `stages`, copy that list into {ENTRY}, and "
                "run this command again with --force."
            )
        workflow = _mapping(self.settings.get("workflow"))
        if (rules := workflow.get("rules")) is not None and (
            missing := [known[0] for known in _CONDITIONS if not _admits(rules, known)]
        ):
            yield (
                f"`workflow: rules` of {ENTRY} may keep the jobs from running. Begin that list "
                f"with: {'; '.join(f'- if: {condition}' for condition in missing)}"
            )
        if _mapping(workflow.get("auto_cancel")).get("on_job_failure") == "all":
            yield (
                f"Remove `on_job_failure: all` from {ENTRY}: another job's failure would cancel "
                "a rollout."
            )
        if _mapping(self.settings.get("variables")).get("GIT_STRATEGY") in ("none", "empty"):
            yield f"Move GIT_STRATEGY into your own jobs in {ENTRY}: these jobs need the checkout."


def read_entry(root: Path) -> Entry:
    entry = Entry()
    if (root / ENTRY).is_file():
        _merge(entry, root, root / ENTRY, set())
    return entry


def _merge(entry: Entry, root: Path, file: Path, seen: set[Path]) -> None:
    seen.add(file)
    # A header with `spec` may come first, as a document of its own.
    tree = read_tree(file.read_text("utf-8", "replace").rpartition("\n---")[2])
    if tree is None:
        entry.unread.append(str(file.relative_to(root)))
    settings = _mapping(tree)
    listed = settings.get("include", [])
    for include in listed if isinstance(listed, list) else [listed]:
        place = _mapping(include).get("local", include)
        if not isinstance(place, str) or "://" in place:
            kind = min(_mapping(include).keys() - {"file", "inputs", "ref"}, default="remote")
            entry.unread.append(f"the included {kind} file")
            continue
        entry.includes.append(pattern := place.removeprefix("./").lstrip("/"))
        for other in sorted(root.rglob("*.y*ml") if "*" in pattern else [root / pattern]):
            is_meant = fnmatchcase(str(other.relative_to(root)), pattern)
            if is_meant and other.is_file() and other not in seen:
                _merge(entry, root, other, seen)
    for key, value in settings.items():
        before = entry.settings.get(key)
        if isinstance(before, Pairs) and isinstance(value, Pairs):
            entry.settings[key] = Pairs((*before, *value))
        else:
            entry.settings[key] = value


def _admits(rules: Tree, conditions: tuple[str, ...]) -> bool:
    """Whether a rule with one of the conditions comes before every rule that forbids a pipeline."""
    for rule in map(_mapping, rules if isinstance(rules, list) else []):
        if rule.get("when") == "never":
            return False
        condition = " ".join(str(rule.get("if", conditions[0])).replace("'", '"').split())
        if rule and condition in conditions and not rule.keys() & {"changes", "exists"}:
            return True
    return False


def _mapping(tree: Tree | None) -> dict[str, Tree]:
    return dict(tree) if isinstance(tree, Pairs) else {}


def _texts(tree: Tree) -> list[str]:
    """The texts of a list, which may contain lists."""
    if isinstance(tree, list):
        return [text for item in tree for text in _texts(item)]
    return [tree] if isinstance(tree, str) else []
