"""A CI runner for the pipeline scripts: a checkout, an environment and a fake ``onebaton``."""

import json
import os
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from ruamel.yaml import YAML

EXAMPLE = Path(__file__).parents[3] / "examples" / "podman" / "cluster.yaml"
#: Generous, because a busy machine is slow.
TIMEOUT_S = 180
#: Keeps pip from this machine's settings and from the network.
NO_INDEX = {"PIP_CONFIG_FILE": os.devnull, "PIP_NO_INDEX": "1", "PIP_FIND_LINKS": ""}

#: Logs its arguments, then answers as ``responses.json`` specifies.
FAKE_ONEBATON = """\
import json, os, sys


def run():
    argv, directory = sys.argv[1:], os.environ["FAKE_DIRECTORY"]
    with open(f"{directory}/calls", "a") as calls:
        print(*argv, file=calls)
    with open(f"{directory}/responses.json") as file:
        responses = json.load(file)
    response = responses[argv[0]]
    for option, text in response.get("writes", {}).items():
        if option in argv:
            with open(argv[argv.index(option) + 1], "w") as file:
                file.write(text)
    for path, text in response.get("files", {}).items():
        with open(path, "w") as file:
            file.write(text)
    with open(f"{directory}/responses.json", "w") as file:
        json.dump(responses | response.get("then", {}), file)
    print(response.get("out", ""))
    sys.exit(response.get("status", 0))
"""
LOGGING_CURL = """\
#!/bin/sh
printf '%s\\n' "$@" >> "$FAKE_DIRECTORY/curl-arguments"
exec {curl} "$@"
"""


@dataclass(frozen=True)
class Result:
    status: int
    stdout: str
    output: str


class Runner:
    """Runs shell code in a checkout.

    :ivar env: the variables of the CI system.
    """

    def __init__(self, directory: Path, checkout: Path, system: str, env: dict[str, str]) -> None:
        self.directory, self.checkout, self.system, self.env = directory, checkout, system, env
        self.bin = directory / "bin"
        self.bin.mkdir(parents=True)
        (directory / "curl-arguments").touch()
        self.add_tool("curl", LOGGING_CURL.format(curl=shutil.which("curl")))
        self.add_tool("onebaton", f"#!{sys.executable} -IS\n{FAKE_ONEBATON}\nrun()\n")
        self.respond()

    def add_tool(self, name: str, script: str) -> None:
        (self.bin / name).write_text(script)
        (self.bin / name).chmod(0o755)

    def respond(self, **responses: dict) -> None:
        """Set each response: ``status``, ``out``, ``writes``, ``files``, and ``then`` for later."""
        (self.directory / "responses.json").write_text(json.dumps(responses))
        (self.directory / "calls").write_text("")

    @property
    def calls(self) -> list[str]:
        """The command lines of ``onebaton`` since the last ``respond``."""
        return (self.directory / "calls").read_text().splitlines()

    @property
    def curl_arguments(self) -> str:
        return (self.directory / "curl-arguments").read_text()

    def read(self, name: str) -> str | None:
        path = self.checkout / name
        return path.read_text() if path.exists() else None

    def script(self, name: str, *arguments: str, **env: str) -> Result:
        """Run one of the scripts that ``onebaton init`` wrote."""
        return self.shell(f'bash .{self.system}/onebaton/{name} "$@"', *arguments, **env)

    def shell(self, code: str, *arguments: str, **env: str) -> Result:
        done = subprocess.run(
            ["bash", "-eo", "pipefail", "-c", code, "bash", *arguments],
            cwd=self.checkout,
            env={
                "PATH": f"{self.bin}:/usr/bin:/bin",
                "HOME": str(self.directory),
                "LANG": "C.UTF-8",
                **NO_INDEX,
                "FAKE_DIRECTORY": str(self.directory),
                "ONEBATON_POLL_S": "0",
                "ONEBATON_CONFIG": "cluster.yaml",
                "ONEBATON_ZONE": "lab",
                **self.env,
                **env,
            },
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
        )
        return Result(done.returncode, done.stdout, done.stdout + done.stderr)


def init(repository: Path, *arguments: str, status: int = 0, **env: str) -> str:
    """Run the real ``onebaton init``, and return its output. pip has only what ``env`` names."""
    done = subprocess.run(
        [Path(sys.executable).parent / "onebaton", "init", *arguments],
        cwd=repository,
        env={**os.environ, **NO_INDEX, **env},
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def create_repository(directory: Path, *configs: str) -> Path:
    """Create a git repository with these configurations and their pipelines for both systems."""
    git(directory, "init", "--quiet", "--initial-branch", "main")
    for system in ("github", "gitlab"):
        # With the operator's own list, nothing is pinned; test_pinning.py tests that.
        (directory / f".{system}/onebaton").mkdir(parents=True)
        (directory / f".{system}/onebaton/requirements.txt").touch()
    for config in configs:
        (directory / config).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(EXAMPLE, directory / config)
        for system in ("github", "gitlab"):
            init(directory, config, "--pipeline", system)
    git(directory, "add", "--all")
    git(directory, "commit", "--quiet", "--message", "Add the zone")
    return directory


def read_yaml(path: Path) -> dict:
    """Read a workflow. GitLab's ``!reference`` becomes a tuple."""
    yaml = YAML(typ="safe", pure=True)
    yaml.constructor.add_constructor(
        "!reference", lambda loader, node: tuple(loader.construct_sequence(node))
    )
    return yaml.load(path)


def git(directory: Path, *arguments: str, index: str | None = None) -> str:
    """Run git, and return its output.

    :param index: an index file to use instead of the checkout's.
    """
    identity = ("user.name=Op", "user.email=op@example.org", "commit.gpgsign=false")
    done = subprocess.run(
        ["git", *(word for setting in identity for word in ("-c", setting)), *arguments],
        cwd=directory,
        env={**os.environ, "GIT_INDEX_FILE": index} if index else None,
        check=True,
        capture_output=True,
        text=True,
        timeout=60,
    )
    return done.stdout.strip()
