"""Every kind of operation, on every storage, with the driver's command at which it can be held."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from tests.real.across.site import (
    ACME_BASE,
    ACME_SYSTEM,
    BRIDGED,
    BRIDGED_BASE,
    CEPH_BASE,
    CEPH_IMAGES,
    CEPH_SYSTEM,
    LOCAL,
    MARKETPLACE,
    SECOND_SSH_SYSTEM,
    WEB,
)
from tests.real.hand_built import SHARED
from tests.real.in_use import interruptions, operations
from tests.real.in_use.operations import (
    COMPLETED,
    FAILED,
    IMAGE_ERROR,
    POWEROFF,
    Request,
    judge_image,
    new_name,
)
from tests.real.in_use.site import READY, SYSTEM
from tests.real.on_files.ledger import BLOCK_BYTES, DISK_MIB, Content, data_of
from tests.real.on_files.site import BASES, SSH_SYSTEM, FileSite
from tests.real.on_files.users import HABITS, Habit, prepare

APP_ERROR = "3"


@dataclass(frozen=True)
class Task:
    """A prepared operation.

    :param gate: matches one command of its driver, and none of another task.
    :param record: enters the effect into the ledger, once the operation has completed.
    """

    gate: str
    begin: Callable[[], Request]
    record: Callable[[Request], None]


class Deletion(Request):
    """Of an image. It is judged by the pool."""

    def poll(self, site: FileSite) -> str:
        self.outcome = self.outcome or self.judge(site.list("image"))
        return self.outcome


def follow(habit: Habit, site: FileSite, name: str) -> Task:
    vm = prepare(site, name, habit)
    site.call("vm.update", vm, 'ERROR = ""', 1)
    gate = habit.gate.format(id=vm, uuid=site.read("vm", vm).findtext("DEPLOY_ID"))
    return Task(gate, partial(habit.operation, site, vm), site.complete)


def deploy(
    datastore: int, image: str, gate: str, site: FileSite, name: str, *, attributes: str = ""
) -> Task:
    vm = site.allocate_vm(new_name(name), datastore, image, attributes)
    return Task(gate.format(id=vm), partial(operations.place, site, vm, datastore), site.complete)


def resume_directly(site: FileSite, vm: int) -> Request:
    """From 7.0 on, the scheduler would wait for the other deployments."""
    return replace(operations.place(site, vm, SECOND_SSH_SYSTEM), kind="resume")


def save_disk(datastore: int, base: str, gate: str, site: FileSite, name: str) -> Task:
    """The driver qemu needs the VM powered off."""
    image = new_name(name)

    def begin(_site: FileSite, vm: int) -> Request:
        site.call_as_user("vm.disksaveas", vm, 0, image, "", -1)
        return Request(
            name, "vm", vm, lambda now: COMPLETED * (operations.state_of(now) == POWEROFF)
        )

    def record(_request: Request) -> None:
        site.wait_for_image(site.find("image", image))
        with site.recording() as ledger:
            ledger.images[image] = ledger.disks[name]

    task = follow(Habit(begin, datastore, gate, image=base, state=POWEROFF), site, name)
    return replace(task, record=record)


def _add_image(site: FileSite, gate: str, content: Content, method: str, *arguments) -> Task:
    def begin() -> Request:
        return Request(method, "image", site.call(method, *arguments), judge_image)

    def record(request: Request) -> None:
        name = site.read("image", request.id).findtext("NAME")
        with site.recording() as ledger:
            ledger.images[name] = content

    return Task(gate, begin, record)


def create_image(datastore: int, gate: str, site: FileSite, name: str) -> Task:
    template = f"NAME = {new_name(name)}\nTYPE = DATABLOCK\nSIZE = {DISK_MIB}"
    return _add_image(site, gate, [], "image.allocate", template, datastore, False)


def clone_image(source: str, gate: str, site: FileSite, name: str) -> Task:
    content, number = site.read_ledger().images[source], site.find("image", source)
    return _add_image(site, gate, content, "image.clone", number, new_name(name), -1)


def download(datastore: int, site: FileSite, name: str) -> Task:
    """Both halves have data."""
    name, content = new_name(name), [*range(1, (DISK_MIB << 20) // BLOCK_BYTES + 1)]
    (site.estate.folder / "storage" / WEB / name).write_bytes(data_of(content))
    template = f'NAME = {name}\nPATH = "{site.estate.web_url}/{name}"'
    return _add_image(
        site, f"^download /{name}", content, "image.allocate", template, datastore, False
    )


def delete_image(site: FileSite, name: str) -> Task:
    """On Ceph, where the checker would find its volume."""
    template = f"NAME = {new_name(name)}\nTYPE = DATABLOCK\nSIZE = {DISK_MIB}"
    image = site.create_image(template, CEPH_IMAGES)
    begin = partial(begin_deletion, site, image)
    return Task(f"^rbd .* rm one/one-{image}$", begin, lambda _request: None)


def begin_deletion(site: FileSite, image: int) -> Request:
    def judge(pool) -> str:
        state = pool.findtext(f"IMAGE[ID='{image}']/STATE")
        return {None: COMPLETED, IMAGE_ERROR: FAILED}.get(state, "")

    site.call("image.delete", image)
    return Deletion("delete image", "image", image, judge)


def import_app(site: FileSite, name: str) -> Task:
    name = new_name(name)
    template = f"NAME = {name}\nTYPE = IMAGE\nORIGIN_ID = {site.find('image', BRIDGED_BASE)}"

    def judge(app) -> str:
        return {READY: COMPLETED, APP_ERROR: FAILED}.get(app.findtext("STATE"), "")

    def begin() -> Request:
        app = site.call("marketapp.allocate", template, MARKETPLACE)
        return Request("import", "marketapp", app, judge)

    def record(_request: Request) -> None:
        with site.recording() as ledger:
            ledger.apps[name] = ledger.images[BRIDGED_BASE]

    return Task(f"^dd of={SHARED}/{WEB}/", begin, record)


def _on_ceph(operation: Callable, gate: str, preparation: Callable | None) -> Habit:
    return Habit(operation, CEPH_SYSTEM, gate, image=CEPH_BASE, preparation=preparation)


#: Its held command fails.
FAILING = "failing-resize"
_GATES = {name: kind.pattern for name, kind in interruptions.KINDS.items()}
_RESIZE, _UNPACK = "blockresize {uuid}", "^tar -xSf .*/{id}$"
ALL_HABITS = {
    **HABITS,
    **{
        f"ceph-{name}": _on_ceph(kind.operation, kind.pattern, kind.preparation)
        for name, kind in interruptions.KINDS.items()
        if kind.needs_vm
    },
    "ceph-delete-snapshot": _on_ceph(
        operations.delete_snapshot, "snap rm one/one-[0-9]+-{id}-0@", operations.snapshot
    ),
    "ceph-resize": _on_ceph(operations.resize, _RESIZE, None),
    "delete-system-snapshot": Habit(
        operations.delete_system_snapshot,
        SYSTEM,
        "snapshot-delete {uuid}",
        preparation=operations.snapshot_system,
    ),
    "attach": Habit(operations.attach, SSH_SYSTEM, _GATES["attach"]),
    "detach": Habit(operations.detach, SYSTEM, _GATES["detach"], preparation=operations.attach),
    "snapshot": Habit(operations.snapshot, SYSTEM, "snapshot-create {uuid}"),
    "resize": Habit(operations.resize, SYSTEM, _RESIZE),
    FAILING: Habit(operations.resize, SYSTEM, _RESIZE),
    "undeploy-transfer": Habit(operations.undeploy, SSH_SYSTEM, "^tar .* -cf - {id}$"),
    # The command names only the datastore, so this VM has its own.
    "resume-undeployed": Habit(
        resume_directly,
        SECOND_SSH_SYSTEM,
        f"^tar -C [^ ]*/{SECOND_SSH_SYSTEM} --sparse -xf",
        image=BASES[SSH_SYSTEM],
        preparation=operations.undeploy,
    ),
}
#: Each prepares a task, given the site and its own name.
TASKS: dict[str, Callable[[FileSite, str], Task]] = {
    **{name: partial(follow, habit) for name, habit in ALL_HABITS.items()},
    "ceph-prolog": partial(deploy, CEPH_SYSTEM, CEPH_BASE, " clone .*-{id}-0$"),
    "ceph-boot": partial(deploy, CEPH_SYSTEM, CEPH_BASE, "create .*/{id}/deployment.0"),
    "ceph-create-image": partial(create_image, CEPH_IMAGES, _GATES["create-image"]),
    "ceph-clone-image": partial(clone_image, CEPH_BASE, " copy one/one-[0-9]+ "),
    "ceph-delete-image": delete_image,
    "prolog": partial(deploy, SSH_SYSTEM, "", _UNPACK),
    "create-image": partial(create_image, BRIDGED, f"^qemu-img create .*/datastores/{BRIDGED}/"),
    "clone-image": partial(
        clone_image, BRIDGED_BASE, f"^qemu-img convert -O .*/datastores/{BRIDGED}/"
    ),
    "save-disk": partial(save_disk, SYSTEM, "", "^qemu-img convert [^ ]*/{id}/disk"),
    "ceph-save-disk": partial(save_disk, CEPH_SYSTEM, CEPH_BASE, " copy one/one-[0-9]+-{id}-0 "),
    "download": partial(download, LOCAL),
    "ceph-download": partial(download, CEPH_IMAGES),
    "import-app": import_app,
    "acme": partial(deploy, ACME_SYSTEM, ACME_BASE, _UNPACK),
    "acme-watching": partial(
        deploy, ACME_SYSTEM, ACME_BASE, _UNPACK, attributes="ACME_WATCH = YES"
    ),
}
