"""Finds out who runs a command, from which commit, and in which CI job."""

import contextlib
import getpass
import os
import socket
from pathlib import Path

from onebaton.core.config.checkout import Checkout
from onebaton.core.config.overlay import OverlayConfig
from onebaton.core.errors import OnebatonError, hide_url_passwords
from onebaton.core.views import Initiator
from onebaton.machines.image.lock import locate_lock

#: The variables of GitHub Actions, GitLab CI and Jenkins. The first one that is set counts.
_ACTORS = ("GITHUB_TRIGGERING_ACTOR", "GITHUB_ACTOR", "GITLAB_USER_LOGIN", "BUILD_USER_ID")
_COMMITS = ("GITHUB_SHA", "CI_COMMIT_SHA", "GIT_COMMIT")
_JOBS = ("CI_JOB_URL", "BUILD_URL")
_GITHUB_JOB = "{GITHUB_SERVER_URL}/{GITHUB_REPOSITORY}/actions/runs/{GITHUB_RUN_ID}"


def find_initiator(config: Path, section: OverlayConfig | None) -> Initiator:
    commit, is_modified, job = _read_first(*_COMMITS), False, _read_first(*_JOBS)
    # A zone need not be kept in git.
    with contextlib.suppress(OnebatonError):
        checkout = Checkout.around(config)
        paths = [config, locate_lock(config), *([Path(section.directory)] if section else [])]
        commit, is_modified = checkout.read_commit(), checkout.has_changes(paths)
    with contextlib.suppress(KeyError):
        job = _GITHUB_JOB.format_map(os.environ)
    return Initiator(_name_actor(), commit, is_modified, hide_url_passwords(job))


def _name_actor() -> str:
    if actor := _read_first(*_ACTORS):
        return actor
    return f"{_read_first('SUDO_USER') or getpass.getuser()}@{socket.gethostname()}"


def _read_first(*names: str) -> str:
    return next(filter(None, map(os.environ.get, names)), "")
