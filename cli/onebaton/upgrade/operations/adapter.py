"""The port ``Operations``: the API, and commands on the leader and, through it, on the hosts."""

import base64
import math
import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace

from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import OnebatonError
from onebaton.core.model.world import Member, World
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.oned.api import OneZone
from onebaton.upgrade.operations import inspection, objects
from onebaton.upgrade.operations.actions import Action, Call, Once, Program
from onebaton.upgrade.operations.model import (
    Inspection,
    Operation,
    Place,
    ServiceOperation,
    VmOperation,
)
from onebaton.upgrade.operations.ports import Operations
from onebaton.upgrade.operations.survey import Survey, term_of
from onebaton.upgrade.rollout.steps.step import leader_of

#: Of an inspection or a command; the removal of a large volume is the slowest.
TIMEOUT_S = 300.0
CONNECT_S = 10


@dataclass(frozen=True, slots=True)
class SshOperations(Operations):
    ssh: Ssh
    api: OneZone
    database: str

    def list_running(self, leader: Member) -> Sequence[Operation]:
        return self._look(leader).list_running()

    def survey(self, leader: Member) -> Sequence[Operation]:
        return self._look(leader).list_all()

    def read_vm(self, leader: Member, vm: int) -> VmOperation:
        return self._look(leader).read_vm(vm)

    def read(self, leader: Member, kind: str, number: int) -> Operation | None:
        if kind == "VM":
            return self.read_vm(leader, number)
        return self._look(leader).read_image(number) if kind == "image" else None

    def has_changed(self, leader: Member, service: ServiceOperation) -> bool:
        return self._look(leader).read_service_body(service.id) != service.body

    def inspect(self, world: World, operation: Operation, place: Place) -> Inspection:
        """Processes are listed first: what has ended by then shows in what follows."""
        leader, is_vm = leader_of(world), isinstance(operation, VmOperation)
        has_script = inspection.has_script(operation, self._list_scripts(world))
        others = (*(member.server for member in world.members), *world.kept_servers)
        addresses = {self.ssh.resolve(s.address) for s in others if s != leader.server}
        sessions = shell.script(
            "upgrade/operations/sessions.sh", front_ends=" ".join(sorted(addresses))
        )
        volumes = inspection.list_volumes(operation) if place.host or not is_vm else []
        script = shell.script(
            "upgrade/operations/inspect.sh",
            domain=f"one-{operation.id}" if is_vm and place.host else "",
            directory=place.directory,
            volumes="\n".join("\t".join((volume.name, *volume.login)) for volume in volumes),
        )
        what = f"inspecting {operation} on {place.host or 'the leader'}"
        output = self._run(leader, place.host, (sessions if place.host else "") + script, what)
        found = parse_or_raise(place.host, lambda: inspection.parse_inspection(operation, output))
        return replace(found, is_busy=found.is_busy or has_script)

    def _list_scripts(self, world: World) -> list[str]:
        """A deposed leader's drivers go on, and so do those of one that was elected again."""
        script = shell.script("upgrade/operations/drivers.sh")
        hosts = [member.host for member in world.members if member.facts is not None]
        answers = on_each(hosts, lambda host: self.ssh.run(host, script, what="listing drivers"))
        if isinstance(own := answers.get(leader_of(world).host), OnebatonError):
            raise own
        done = (answer for answer in answers.values() if not isinstance(answer, OnebatonError))
        return [line for answer in done for line in answer.stdout.splitlines()]

    def perform(self, leader: Member, operation: Operation, action: Action) -> None:
        match action:
            case Call(method, arguments):
                self.api.request(leader.server.endpoint, method, *arguments)
            case Once(words):
                script = shell.script(
                    "upgrade/operations/once.sh",
                    key=operation.key,
                    term=term_of(leader) or 0,
                    command=shlex.join(words),
                    timeout_s=self._scale(TIMEOUT_S / 2),
                )
                what = " ".join(words) or f"recording {operation}"
                self.ssh.run(leader.host, script, timeout_s=TIMEOUT_S, what=what)
            case Program():
                self._run_program(leader, action)

    def _run_program(self, leader: Member, program: Program) -> None:
        first, *arguments = program.words
        script, stdin = f"set -- {shlex.join(program.words)}\n", b""
        if "/" in first:
            # A driver need not have a variant of its script for each mode.
            paths = (shlex.quote(path) for path in (first, first.partition(".")[0]))
            script = 'path=$drivers/{}; [ -e "$path" ] || path=$drivers/{}\n'.format(*paths)
            script += f'set -- "$path" {shlex.join(arguments)}\n'
        script += '"$@" || true' if program.may_fail else '"$@"'
        if program.vm is not None:
            info = self._look(leader).read("vm.info", program.vm)
            stdin = base64.b64encode(objects.as_for_driver(info))
        what = f"running {first} on {program.host or 'the leader'}"
        self._run(leader, program.host, script, what, stdin)

    def pause(self, leader: Member, *, limit_s: float) -> None:
        script = shell.script(
            "upgrade/operations/pause.sh",
            limit_s=math.ceil(limit_s),
            resume=shell.text_of("upgrade/operations/resume.sh"),
        )
        self.ssh.run(leader.host, script, what="pausing the scheduler")

    def resume(self, leader: Member) -> None:
        script = shell.script("upgrade/operations/resume.sh")
        self.ssh.run(leader.host, script, what="resuming the scheduler")

    def _look(self, leader: Member) -> Survey:
        return Survey(self.ssh, self.api, self.database, leader)

    def _scale(self, seconds: float) -> int:
        return math.ceil(seconds * self.ssh.deadline_factor)

    def _run(self, leader: Member, host: str, text: str, what: str, stdin: bytes = b"") -> str:
        script = shell.script(
            "upgrade/operations/run.sh", host=host, script=text, connect_s=self._scale(CONNECT_S)
        )
        return self.ssh.run(leader.host, script, stdin=stdin, timeout_s=TIMEOUT_S, what=what).stdout
