"""What an operator attaches to a rollout: programs around its stages, and the webhook."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from onebaton.core import process
from onebaton.core.config.schema import Event, Stage, StagesConfig
from onebaton.core.environment import EVERYTHING
from onebaton.core.errors import RefusedError
from onebaton.core.ports import Reporter
from onebaton.upgrade.rollout.desired import DesiredState


@dataclass(slots=True)
class StageHooks:
    """Runs the operator's hooks around the stages, and notifies the webhook.

    :param run: the name of the run.
    :param notify: takes the event, the end of its sentence, its details, and the stage.
    """

    run: str
    desired: DesiredState
    settings: StagesConfig
    resume_command: str
    run_program: Callable[[Sequence[str], Mapping[str, str], float, str], int]
    notify: Callable[[Event, str, Sequence[str], str], None]

    def run_hook(self, moment: str, stage: Stage) -> None:
        hooks = self.settings.hooks
        command = (hooks.before if moment == "before" else hooks.after).get(stage)
        if command is None:
            return
        variables = {
            "ONEBATON_MOMENT": moment,
            "ONEBATON_STAGE": stage,
            "ONEBATON_ZONE": self.desired.zone,
            "ONEBATON_RUN": self.run,
            "ONEBATON_VERSION": self.desired.image.version,
        }
        what = f"the hook {moment} the stage {stage}"
        status = self.run_program(command, variables, hooks.timeout_s, what)
        if status != 0:
            raise RefusedError(
                f"the hook {moment} the stage {stage} exited with status {status}: nothing more "
                "was done",
                details=[f"stages.hooks.{moment}.{stage}: {command[0]}"],
                resolution=f"Fix the cause. To retry the hook: {self.resume_command}",
            )


def run_program(
    reporter: Reporter,
    command: Sequence[str],
    variables: Mapping[str, str],
    timeout_s: float,
    what: str,
) -> int:
    """Run an operator's hook, show its output, and return its exit status.

    The hook inherits this process's environment, without onebaton's secrets and with ``variables``.

    :raises DeadlineError: on timeout; the hook is killed.
    :raises UnavailableError: if the hook cannot be started.
    """
    reporter.progress(f"{what}: {command[0]}")
    done = process.run(
        command,
        timeout_s=timeout_s,
        env=variables,
        needs=EVERYTHING,
        check=False,
        what=what,
        on_line=lambda line: reporter.note(f"{what}: {line}"),
    )
    for line in done.stderr.splitlines():
        reporter.note(f"{what}: {line}")
    return done.status
