"""Asks git about the operator's repository. All paths are relative to its root."""

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from onebaton.core import process
from onebaton.core.environment import Needs
from onebaton.core.errors import UsageError

#: git's configuration and its safe directories. Not GIT_DIR, which selects another repository.
_GIT = Needs(("GIT_CONFIG*", "GIT_CEILING_DIRECTORIES", "SUDO_UID"))
#: The usual names of a default branch.
_USUAL_BRANCHES = {"main", "master", "trunk"}


@dataclass(frozen=True, slots=True)
class Checkout:
    """A working tree of git: that of a clone, of a linked worktree or of a submodule."""

    root: Path

    @classmethod
    def around(cls, file: Path) -> "Checkout":
        """The checkout of a file, which need not exist yet."""
        process.require_program("git", package="git")
        directory = next(filter(Path.is_dir, (file.parent.resolve() / file.name).parents))
        found = cls(directory)._run("rev-parse", "--show-toplevel")
        if found.status != 0:
            raise UsageError(
                f"git finds no usable repository for {file}",
                details=found.stderr.splitlines(),
                resolution="Correct what git reports. For a new repository, run git init.",
            )
        return cls(Path(found.stdout.removesuffix("\n")))

    def find_default_branch(self) -> str:
        """The remote's default branch if git knows it; else the only one, or the only usual one."""
        remotes = self._ask("remote").split()
        prefix = f"refs/remotes/{remotes[0] if len(remotes) == 1 else 'origin'}/"
        if head := self._ask("for-each-ref", "--format=%(symref)", f"{prefix}HEAD").strip():
            return head.removeprefix(prefix)
        remote = self._list_branches(prefix)
        # The current branch has no ref before its first commit.
        current = self._ask("branch", "--show-current").split()
        known = {*remote, *self._list_branches("refs/heads/"), *current}
        for candidates in (known, remote & _USUAL_BRANCHES, known & _USUAL_BRANCHES):
            if len(candidates) == 1:
                return candidates.pop()
        raise UsageError(
            f"git does not know the default branch of {self.root}",
            details=[f"its branches: {', '.join(sorted(known)) or 'none'}"],
            resolution="Pass --default-branch NAME.",
        )

    def read_commit(self) -> str:
        return self._ask("rev-parse", "--verify", "HEAD").strip()

    def has_changes(self, files: Iterable[Path]) -> bool:
        """Whether git would commit something at or below these files, which may be anywhere."""
        inside = (path for path in map(Path.resolve, files) if path.is_relative_to(self.root))
        status = ("--no-optional-locks", "status", "--porcelain", "--untracked-files=all", "--")
        return bool(self._ask(*status, *(f":(literal){path}" for path in inside)))

    def is_branch_name(self, name: str) -> bool:
        return self._run("check-ref-format", f"refs/heads/{name}").status == 0

    def find_superproject(self) -> str:
        """The root of the repository that has this one as a submodule, if any."""
        return self._ask("rev-parse", "--show-superproject-working-tree").strip()

    def list_submodules(self) -> list[str]:
        entries = self._ask("ls-files", "-z", "--stage").split("\0")
        return [entry.partition("\t")[2] for entry in entries if entry.startswith("160000 ")]

    def list_files(self, paths: Iterable[str]) -> list[str]:
        """The files at or below these paths, whether they are tracked, new or ignored."""
        literal = [f":(literal){path}" for path in paths]
        return self._ask("ls-files", "-z", "--cached", "--others", "--", *literal).split("\0")[:-1]

    def find_ignored(self, paths: Iterable[str]) -> dict[str, str]:
        """The paths that `git add` would leave out, each with the rule and its place."""
        found = self._run("check-ignore", "-z", "--verbose", "--stdin", paths=paths)
        if found.status > 1:  # 1: none is ignored
            raise process.ProgramError(found, what="git check-ignore")
        return {
            path: f"{rule} ({file}, line {line})"
            for file, line, rule, path in _split_records(found.stdout, 4)
            if not rule.startswith("!")
        }

    def find_filtered(self, paths: Iterable[str]) -> dict[str, str]:
        """The paths that git stores through a filter such as Git LFS, each with its name."""
        found = self._ask("check-attr", "-z", "--stdin", "filter", paths=paths)
        records = _split_records(found, 3)
        return {path: name for path, _, name in records if name not in ("unspecified", "unset")}

    def _list_branches(self, prefix: str) -> set[str]:
        refs = self._ask("for-each-ref", "--format=%(refname)", prefix).split()
        return {ref.removeprefix(prefix) for ref in refs} - {"HEAD"}

    def _ask(self, *arguments: str, paths: Iterable[str] = ()) -> str:
        done = self._run(*arguments, paths=paths)
        if done.status != 0:
            raise process.ProgramError(done, what=f"git {arguments[0]}")
        return done.stdout

    def _run(self, *arguments: str, paths: Iterable[str] = ()) -> process.Completed:
        return process.run(
            ["git", *arguments],
            timeout_s=60,
            stdin="".join(f"{path}\0" for path in paths),
            needs=_GIT,
            cwd=self.root,
            check=False,
        )


def _split_records(output: str, size: int) -> list[list[str]]:
    """Split the output of ``git -z`` into records of ``size`` fields."""
    fields = output.split("\0")[:-1]
    return [fields[start : start + size] for start in range(0, len(fields), size)]
