"""Entry point: runs the command that the first word names.

Exceptions become a message and an exit status only here. The text of ``onebaton --help`` is a table
in this module, so that it imports nothing slow. Other libraries are imported where they are used.
"""

import gc
import importlib
import os
import sys
from collections.abc import Sequence
from typing import NoReturn

from onebaton import __version__
from onebaton.core.errors import OnebatonError, Status, UsageError, explaining_disk_errors
from onebaton.core.util.output import independent_of_readers
from onebaton.core.util.signals import handling_signals

#: By task, the first word of each command: its module in ``onebaton.commands``, and its help.
GROUPS = {
    "Upgrade a zone, in this order": {
        "assess": ("zone", "report what a release would do to your VMs; only reads the zone"),
        "adopt": ("zone", "write the cluster.yaml of an existing zone"),
        "bake": ("images", "bake an image of a front-end, and test it"),
        "rehearse": ("cutover", "try the upgrade on a copy of the zone's database"),
        "doctor": ("health", "examine the zone for anything that blocks a rollout"),
        "plan": ("rollout", "show what a rollout would do, and why"),
        "rollout": ("rollout", "upgrade the zone to the configured image, step by step"),
        "finalize": ("cutover", "make a cut-over final: there is no rollback after that"),
    },
    "Resume or undo an upgrade": {
        "continue": ("rollout", "approve the next stage of a waiting rollout, and resume it"),
        "abort": ("rollout", "abort an unfinished rollout, and return to the old generation"),
        "rollback": ("cutover", "roll back the last cut-over: the old generation serves again"),
    },
    "Inspect the zone": {
        "status": ("health", "show the zone, its servers and their nodes"),
        "verify": ("health", "check that the cloud works: hypervisors, datastores, ports, a VM"),
        "drift": ("health", "show where the zone differs from its configuration"),
        "logs": ("health", "show oned's logs of all servers, merged by time"),
        "report": ("health", "show who has changed the zone, or the report of one run"),
    },
    "Maintain and repair": {
        "hypervisors": ("hypervisors", "show and upgrade the hypervisors' packages and drivers"),
        "switchover": ("servers", "move the leadership to a follower, for maintenance"),
        "park": ("servers", "take a server out of service; its id is kept"),
        "unpark": ("servers", "return a parked server to service"),
        "replace": ("servers", "replace a failed or suspect node by a new one from the same image"),
        "recover": ("servers", "repair the zone after a fault: servers, data and operations"),
        "password": ("servers", "change oneadmin's or serveradmin's password on all servers"),
        "fsck": ("health", "check the database of the running zone, and repair its counters"),
        "exec": ("health", "run a command on the leader, such as onevm list"),
    },
    "Back up and clone": {
        "backup": ("backups", "back up the zone: its database, secrets and changed configuration"),
        "restore": ("backups", "restore a lost zone from a backup, on new machines"),
        "drill": ("backups", "test the newest backup: restore it into a clone, and compare"),
        "clone": ("clones", "create and destroy isolated copies of the zone, for staging"),
    },
    "Configuration and images": {
        "config": ("zone", "check a cluster.yaml, or print its JSON Schema"),
        "inventory": ("zone", "list the front-ends' additions, and what happens to each"),
        "images": ("images", "list, show, promote, revoke and prune the baked images"),
        "rebake": ("images", "bake again if packages have changed, and show them"),
    },
    "Create or destroy a zone": {
        "init": ("zone", "write the cluster.yaml of a new zone"),
        "bootstrap": ("zone", "create a new zone from an image"),
        "destroy": ("zone", "destroy all nodes of the cluster"),
    },
    "About onebaton": {
        "support": ("health", "pack what a bug report needs into one archive, without secrets"),
        "completion": ("completion", "print the completion script for your shell"),
        "version": ("zone", "print the version"),
    },
}
COMMANDS = {name: entry for group in GROUPS.values() for name, entry in group.items()}
ADMINISTRATION_TOOLS = ("/usr/local/sbin", "/usr/sbin", "/sbin")


def run() -> NoReturn:
    """Entry point of the installed command."""
    # Plain `su` keeps the PATH of an ordinary user, but podman and mmdebstrap need root's tools.
    path = os.environ.get("PATH", os.defpath).split(os.pathsep)
    os.environ["PATH"] = os.pathsep.join(dict.fromkeys([*path, *ADMINISTRATION_TOOLS]))
    # Nearly all objects of a short command are made by imports, and stay to its end. Collecting
    # garbage among them, during the run and at exit, took a sixth of its time.
    gc.set_threshold(100_000)
    with independent_of_readers():
        status = main(sys.argv[1:])
    gc.freeze()
    sys.exit(status)


def main(argv: Sequence[str]) -> int:
    """Carry out a command line, without the program's own name; returns the exit status."""
    try:
        with handling_signals(), explaining_disk_errors():
            return _carry_out(argv)
    except OnebatonError as error:
        from onebaton.output.report.console import show_error

        show_error(error)
        return error.status
    except KeyboardInterrupt:
        return _interrupted()
    except Exception as error:  # noqa: BLE001 - the last place that can report it
        return _bug(error)


def _carry_out(argv: Sequence[str]) -> int:
    match argv:
        case []:
            sys.stderr.write(_help())
            return Status.USAGE
        case ["--help" | "-h", *_] | ["help"]:
            sys.stdout.write(_help())
            return Status.OK
        case ["help", *words]:
            argv = [*words, "--help"]
        case ["--version", *_]:
            argv = ["version"]
        case ["__complete", shell, *words] if words:  # what that script calls
            from onebaton.commands.completion import complete

            sys.stdout.write(complete(shell, words, COMMANDS))
            return Status.OK
    if argv[0] not in COMMANDS:
        raise _unknown(argv[0])
    module, _ = COMMANDS[argv[0]]
    from onebaton.commands.framework import parse_and_run

    status = parse_and_run(importlib.import_module(f"onebaton.commands.{module}").app, argv)
    return _interrupted() if status == Status.INTERRUPTED else status


def _help() -> str:
    width = max(map(len, COMMANDS))
    lines = []
    for task, group in GROUPS.items():
        lines += ["", f"{task}:"]
        lines += [f"  {name:<{width}}  {what}" for name, (_, what) in group.items()]
    return "\n".join(
        [
            f"onebaton {__version__}: near-zero-downtime upgrades of OpenNebula front-ends.",
            "",
            "Usage: onebaton COMMAND [OPTIONS]",
            *lines,
            "",
            "For details: onebaton help COMMAND",
            "",
        ]
    )


def _unknown(name: str) -> UsageError:
    import difflib

    close = difflib.get_close_matches(name, COMMANDS, n=1)
    return UsageError(
        f"there is no command {name!r}",
        resolution=f"Did you mean {close[0]!r}?" if close else "See: onebaton --help",
    )


def _interrupted() -> int:
    sys.stderr.write("interrupted\n")
    return Status.INTERRUPTED


def _bug(error: Exception) -> int:
    """Print one line, and write the rest to a file that only its owner may read.

    Neither shows the values of variables, and the line does not even show the exception's text:
    both might be secrets.
    """
    import tempfile
    import traceback

    try:
        with tempfile.NamedTemporaryFile(
            "w", prefix="onebaton-", suffix=".traceback", encoding="utf-8", delete=False
        ) as file:
            file.writelines(traceback.format_exception(error))
        where = f"a traceback was written to {file.name}"
    except OSError as problem:
        where = f"a traceback could not be written: {problem.strerror}"
    sys.stderr.write(f"error: onebaton has a bug ({type(error).__name__}); {where}\n")
    return Status.BUG


if __name__ == "__main__":
    run()
