"""Runs the generated pipelines in ``act`` and ``gitlab-ci-local``.

Only the forge's API and GitHub's actions are stand-ins. Jobs run on this machine, and have only the
onebaton that ``init --pipeline`` has pinned.
"""

import contextlib
import io
import json
import os
import re
import shutil
import subprocess
import sys
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from tests.e2e.lab import Lab
from tests.e2e.running import run
from tests.tools.pipelines.runner import git
from tests.tools.pipelines.service import REPOSITORY, Service, serving

TOKEN, AUTHOR = "only-for-tests", "github-actions[bot]"
TIMEOUT_S = 2400
#: The command in place of each action; act has its own checkout.
ACTIONS = {
    "actions/setup-python": "true",
    "actions/upload-artifact": '[ ! -e plan.json ] || cp plan.json "$ARTIFACTS"',
    "aws-actions/configure-aws-credentials": "false",
}


@dataclass
class Forge:
    """A repository with one pull request at a time. Each method returns whether all jobs passed.

    :ivar log: of the latest pipeline.
    """

    directory: Path
    service: Service
    zone: str
    log: str = ""

    @property
    def checkout(self) -> Path:
        return self.service.origin

    @property
    def head(self) -> str:
        return git(self.checkout, "rev-parse", "HEAD")

    def comment(self, kind: str = "plan") -> str:
        (text,) = (text for text in self.service.by(AUTHOR) if f"<!-- onebaton-{kind} " in text)
        return text

    def push(self, old: str = "", new: str = "", *, is_fork: bool = False) -> bool:
        """Replace a text of cluster.yaml, or append one, in the pull request."""
        file = self.checkout / "cluster.yaml"
        text = file.read_text()
        assert old in text
        git(self.checkout, "checkout", "-B", "change")
        file.write_text(text.replace(old, new) if old else text + new)
        git(self.checkout, "commit", "--all", "--allow-empty", "--message", "Change the zone")
        return self._on_pull_request(is_fork)

    def revert(self) -> bool:
        git(self.checkout, "checkout", "-B", "change")
        git(self.checkout, "revert", "--no-edit", "--mainline", "1", "HEAD")
        return self._on_pull_request(False)

    def merge(self, *, adding: str = "") -> bool:
        """``adding`` is a text of cluster.yaml that nobody has reviewed."""
        reviewed = self.head
        git(self.checkout, "checkout", "main")
        git(self.checkout, "merge", "--no-ff", "--no-commit", "change")
        with (self.checkout / "cluster.yaml").open("a") as file:
            file.write(adding)
        git(self.checkout, "commit", "--all", "--allow-empty", "--message", "Merge")
        pull = {"number": 7, "base": "main", "head_sha": reviewed, "merged_at": "now"}
        pull |= {"iid": 7, "target_branch": "main", "sha": reviewed, "state": "merged"}
        self.service.pulls.append(pull | {"merge_commit_sha": self.head})
        return self._on_merge()

    def _run(self, *argv: str) -> bool:
        own = str(Path(sys.executable).parent)
        path = [entry for entry in os.environ["PATH"].split(":") if entry != own]
        env = {k: v for k, v in os.environ.items() if not k.startswith(("PYTHON", "ONEBATON_"))}
        env |= {"PATH": ":".join(path), "ACT_DISABLE_VERSION_CHECK": "1"}
        with (self.directory / "pipelines.log").open("a+") as log:
            start, streams = log.tell(), {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            status = subprocess.call(argv, cwd=self.checkout, env=env, timeout=TIMEOUT_S, **streams)
            log.seek(start)
            self.log = log.read()
        return status == 0


class GitHub(Forge):
    program = "act"

    def start(self, command: str) -> bool:
        return self._act("workflow_dispatch", "rollout", {"inputs": {"command": command}})

    def _on_merge(self) -> bool:
        return self._act("push", "rollout", {"after": self.head})

    def _on_pull_request(self, is_fork: bool) -> bool:
        source, service = "other/zones" if is_fork else REPOSITORY, self.service
        pull = {"number": 7, "base": {"ref": "main"}, "head": {"repo": {"full_name": source}}}
        (plan := self.directory / "plan.json").unlink(missing_ok=True)
        has_passed = self._act("pull_request", "plan", {"number": 7, "pull_request": pull})
        number = len(service.runs) + 1
        entry = {"id": number, "run_number": number, "head_sha": self.head, "from": source}
        entry |= {"workflow": "onebaton-cluster-plan.yml", "event": "pull_request"}
        service.runs.append(entry | {"conclusion": "success" if has_passed else "failure"})
        if plan.exists():
            with zipfile.ZipFile(packed := io.BytesIO(), "w") as archive:
                archive.write(plan, plan.name)
            service.files[number], name = packed.getvalue(), f"onebaton-plan-{self.zone}"
            service.artifacts.append({"id": number, "run": number, "name": name})
        return has_passed

    def _act(self, event: str, name: str, payload: dict) -> bool:
        workflow = self.checkout / f".github/workflows/onebaton-cluster-{name}.yml"
        file = self.directory / "event.json"
        file.write_text(json.dumps({"ref": "refs/heads/main"} | payload))
        return self._run(
            *("act", event, f"--workflows={workflow}", f"--eventpath={file}", "--no-cache-server"),
            *(f"--platform={label}=-self-hosted" for label in ("ubuntu-24.04", "self-hosted")),
            *(f"--action-cache-path={self.directory / 'act'}", "--container-daemon-socket=-"),
            *(f"--secret=GITHUB_TOKEN={TOKEN}", f"--env=GITHUB_API_URL={self.service.url}"),
            *(f"--env=GITHUB_REPOSITORY={REPOSITORY}", f"--env=ARTIFACTS={self.directory}"),
            *self._replace_actions(workflow.read_text()),
        )

    def _replace_actions(self, workflow: str) -> Iterator[str]:
        for name, version in re.findall(r"uses: (?!actions/checkout)(\S+)@(\S+)", workflow):
            (place := self.directory / name).mkdir(parents=True, exist_ok=True)
            runs = {"using": "composite", "steps": [{"shell": "bash", "run": ACTIONS[name]}]}
            (place / "action.yml").write_text(json.dumps({"name": name, "runs": runs}))
            yield f"--local-repository={name}@{version}={place}"


class GitLab(Forge):
    program = "gitlab-ci-local"

    def start(self, command: str) -> bool:
        """A manual job may fail without failing its pipeline."""
        return self._pipeline("push", f"onebaton-cluster-{command}") and " PASS " in self.log

    def _on_merge(self) -> bool:
        return self._pipeline("push")

    def _on_pull_request(self, is_fork: bool) -> bool:
        has_passed = self._pipeline("merge_request_event", source=43 if is_fork else 42)
        for file in self.checkout.glob(".gitlab-ci-local/artifacts/*/plan.*"):
            key = ("refs/merge-requests/7/head", file.parent.name, file.name)
            self.service.files[key] = file.read_bytes()
        return has_passed

    def _pipeline(self, event: str, *jobs: str, source: int = 42) -> bool:
        # Its --shell-isolation deletes a job's files before after_script, artifacts included.
        git(self.checkout, "clean", "-d", "-x", "--force", "--force")
        variables = {
            "CI_PIPELINE_SOURCE": event,
            "CI_API_V4_URL": self.service.url,
            "CI_DEFAULT_BRANCH": "main",
            "CI_PROJECT_ID": 42,
            "CI_MERGE_REQUEST_IID": 7,
            "CI_MERGE_REQUEST_SOURCE_PROJECT_ID": source,
            "ONEBATON_GITLAB_TOKEN": TOKEN,
        }
        return self._run(
            *("gitlab-ci-local", *jobs, "--force-shell-executor"),
            *("--no-artifacts-to-source", "--no-color", f"--home={self.directory}"),
            *(f"--variable={name}={value}" for name, value in variables.items()),
        )


FORGES = {"github": GitHub, "gitlab": GitLab}


@contextlib.contextmanager
def open_forge(system: str, lab: Lab, directory: Path) -> Iterator[Forge]:
    """A repository with the lab's configuration. Its state and secrets stay in the lab."""
    if shutil.which(FORGES[system].program) is None:
        pytest.skip(f"{FORGES[system].program} is not on PATH")
    (checkout := directory / "zones").mkdir()
    own = r": (state|backups|ssh_key|\w+_password)\b"
    text = re.sub(own, rf": {lab.folder}/\1", (lab.folder / "cluster.yaml").read_text())
    (config := checkout / "cluster.yaml").write_text(text)
    for name in ("files", "opennebula"):
        if (lab.folder / name).exists():
            shutil.copytree(lab.folder / name, checkout / name)
    git(checkout, "init", "--initial-branch=main")
    git(checkout, "remote", "add", "origin", f"http://127.0.0.1/{REPOSITORY}.git")
    written = run([lab.command()[0], "init", str(config), "--pipeline", system, "--all-wheels"])
    assert (written.status, "need from you" in written.out) == (0, False), written
    git(checkout, "add", "--all")
    git(checkout, "commit", "--message", "Describe the zone")
    tokens = {("Authorization", f"Bearer {TOKEN}"): AUTHOR, ("PRIVATE-TOKEN", TOKEN): AUTHOR}
    with serving(Service(checkout, tokens)) as service:
        yield FORGES[system](directory, service, lab.name)
