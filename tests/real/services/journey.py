"""Every planned leader change, as the clients of all services, a guest and the hooks see it."""

import contextlib
import itertools
import re
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from tests.e2e.running import wait_until
from tests.real.administrator import COMMAND_TIMEOUT_S, Administrator
from tests.real.day_two.repository import Repository
from tests.real.estate import HAND_BUILT
from tests.real.failover import crash_leader
from tests.real.in_use.site import SERVICE_RUNNING
from tests.real.on_files.checker import require_intact
from tests.real.on_files.patient import PatientSite
from tests.real.on_files.site import FileSite
from tests.real.on_files.users import held
from tests.real.on_files.using import adopt_as_hosts, spread_logs, wait_for_new_leader, working
from tests.real.packages import LATEST
from tests.real.services import hooks
from tests.real.services.clients import REQUESTS, Client
from tests.real.services.site import GatedService
from tests.real.writers import Writers
from tests.real.zone import Zone

#: With more, followers on two shared processors fall too far behind for a hand-over.
WRITES_HZ = 2.5
MORE_SWITCHOVERS = 9
#: Seconds and counts by name. Those that begin with "failed" or "extra" have to be 0.
Figures = dict[str, float]
#: These users need images that this cloud lacks.
_ABSENT = ("shared-persistent", "local-persistent")


@dataclass(frozen=True)
class Journey:
    """Each public method is one step, and starts from the result of the previous one."""

    administrator: Administrator
    zone: Zone

    @property
    def _site(self) -> PatientSite:
        return PatientSite(self.zone.estate)

    def adopt(self) -> Figures:
        adopt_as_hosts(self.administrator, LATEST)
        return {}

    def send_image(self) -> Figures:
        """The API's longest pause while the hosts get the image, which none of them has."""
        estate = self.zone.estate
        for host in estate.addresses(HAND_BUILT)[: estate.size]:
            estate.sh(host, "podman rmi --all --force; sync")
        command = self.administrator.running("rollout", "--until", "held", "--verbose")
        with command as running, Writers(estate, WRITES_HZ) as writers:
            running.wait_for_line("packing ", timeout_s=COMMAND_TIMEOUT_S)
            began = time.monotonic()
            running.wait_for_line(f"sent {LATEST}", timeout_s=COMMAND_TIMEOUT_S)
            ended = time.monotonic()
            time.sleep(10)
            times = [*writers.writes["vip"].successes]
            writers.stop()
            assert running.finish(timeout_s=COMMAND_TIMEOUT_S).status == 0
        gaps = [b - a for a, b in itertools.pairwise(times) if b > began and a < ended]
        self.administrator.onebaton("hypervisors", "upgrade")
        estate.own_address = ""  # the clients move
        return {"API": max(gaps), "duration": ended - began}

    def cut_over(self) -> Figures:
        return self._deploy_through(lambda: self.administrator.onebaton("rollout", "--verbose").out)

    def fetch(self) -> Figures:
        """The upgrade has moved settings to other files, which the repository now takes over."""
        assert "wrote" in self.administrator.onebaton("inventory", "--fetch").err
        figures = {"failed plans": int(self.administrator.run("plan").status != 0)}
        if not figures["failed plans"]:
            assert "nothing to do" in self.administrator.onebaton("rollout").out
        return figures

    def roll(self) -> Figures:
        """One setting changes."""
        repository = Repository(self.administrator, FileSite(self.zone.estate), self.zone)
        with repository.changing_setting():
            return self._deploy_through(
                lambda: self.administrator.onebaton("rollout", "--verbose").out
            )

    def switch_over(self) -> Figures:
        """While users work, and with an undeployment that is handed over."""
        site, estate = FileSite(self.zone.estate), self.zone.estate
        with self._measuring(GatedService.find(self._site)) as (figures, changes):
            with contextlib.ExitStack() as stack:
                with held(site, "undeploy") as (request,):
                    former = estate.leader()
                    stack.enter_context(working(site, absent=("undeploy", *_ABSENT)))
                    command = stack.enter_context(
                        self.administrator.running("switchover", "--verbose")
                    )
                    wait_for_new_leader(estate, former, command)
                outcome = command.finish(timeout_s=COMMAND_TIMEOUT_S)
                assert outcome.status == 0, outcome.err
            site.complete(request)
            changes["UNDEPLOYED", request.id] += 1
        return figures | _read_longest_pause(outcome.out)

    def switch_over_often(self) -> Figures:
        """While users work. To spare the processors, the probe is off, and clients write less."""
        service, site = GatedService.find(self._site), FileSite(self.zone.estate)
        measuring = self._measuring(service, failovers=MORE_SWITCHOVERS, writes_hz=1.0)
        with self.administrator.edit() as settings:
            settings.setdefault("rollout", {})["probe"] = {"enabled": False}
        with measuring as (figures, _), working(site, absent=_ABSENT):
            for _ in range(MORE_SWITCHOVERS):
                self.administrator.onebaton("switchover", "--verbose")
        with self.administrator.edit() as settings:
            del settings["rollout"]["probe"]
        return figures

    def crash(self) -> Figures:
        """The leader's oned is killed. Requests may fail, so only the pauses count."""
        estate = self.zone.estate
        spread_logs(self._site)
        with self._measuring(GatedService.find(self._site)) as (figures, _):
            crash_leader(estate)
        self.administrator.onebaton("recover")
        return {f"{name} after a crash": figures[name] for name in ("API", *REQUESTS)}

    def roll_back(self) -> Figures:
        with self._measuring(GatedService.find(self._site)) as (figures, _):
            said = self.administrator.onebaton("rollback", "--yes", "--verbose").out
        return figures | _read_longest_pause(said)

    def check_disks(self) -> Figures:
        require_intact(FileSite(self.zone.estate))
        return {}

    def abort(self) -> Figures:
        GatedService.delete_all(self._site)
        self.administrator.onebaton("abort", "--yes")
        return {}

    def _deploy_through(self, run: Callable[[], str]) -> Figures:
        """A service is DEPLOYING during the command, and its guest becomes ready afterwards."""
        service = GatedService.deploy(self._site)
        with self._measuring(service) as (figures, _):
            said = run()
        assert service.state != SERVICE_RUNNING
        service.make_ready()
        with contextlib.suppress(AssertionError):
            wait_until(
                "RUNNING", lambda: service.state == SERVICE_RUNNING, timeout_s=90, interval_s=1
            )
        figures["failed services"] = int(service.state != SERVICE_RUNNING)
        return figures | _read_longest_pause(said)

    @contextlib.contextmanager
    def _measuring(
        self, service: GatedService, failovers: int = 1, writes_hz: float = WRITES_HZ
    ) -> Iterator[tuple[Figures, hooks.Counts]]:
        """Yields the figures, which are complete afterwards, and the expected runs of hooks."""
        site, zone, figures = FileSite(self.zone.estate), self.zone, {}
        runs, failed_reports = hooks.read_runs(site), service.read_report("FAILED")
        with contextlib.ExitStack() as stack:
            login = service.read_guest_login()
            clients = {n: stack.enter_context(Client(zone.estate, n, login)) for n in REQUESTS}
            changes = stack.enter_context(hooks.changing_states(site))
            with zone.under_writes("leader change", vip_hz=writes_hz):
                yield figures, changes
        assert len(zone.leaderships) > failovers, zone.leaderships
        figures["extra elections"] = len(zone.leaderships) - failovers - 1
        zone.require_writes([zone.estate.leader()])
        service.wait_for_reports(2)
        figures["duration"], figures["API"] = (
            zone.figures[-1].duration_s,
            zone.figures[-1].downtime_s,
        )
        for name, client in clients.items():
            figures[name], failures = client.pause
            figures[f"failed {name} requests"] = len(failures)
            with self.administrator.transcript.open("a") as transcript:
                transcript.writelines(f"{name}: {failure}\n" for failure in failures[:3])
        figures["failed reports"] = service.read_report("FAILED") - failed_reports
        missing, repeated = hooks.count_differences(site, runs, changes)
        figures |= {"changes of state": changes.total(), "failed hooks": missing + repeated}


def _read_longest_pause(output: str) -> Figures:
    found = re.search(r"longest pause ([\d.]+) s", " ".join(output.split()))
    return {"reported pause": float(found[1])} if found else {}
