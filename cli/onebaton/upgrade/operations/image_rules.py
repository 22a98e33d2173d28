"""Decides how to end an image's interrupted operation. No I/O.

No call takes an image out of the state LOCKED, so its row is changed as ``oned`` changes it after a
driver's error. Each statement does nothing if the row has changed since it was read.
"""
# ruff: noqa: S608 - constants and numbers

from collections.abc import Mapping

from onebaton.upgrade.operations import actions
from onebaton.upgrade.operations.actions import Action, Call, Verdict, Wait
from onebaton.upgrade.operations.model import CloneSource, ImageOperation, Inspection, Place

#: STATE of an image.
_READY, _ERROR = 1, 5
_LOCKED = {"LOCKED": 4, "LOCKED_USED": 9, "LOCKED_USED_PERS": 10}


def decide(image: ImageOperation, found: Mapping[Place, Inspection], now: float) -> Verdict | Wait:
    """Decide the result for a new image, which nothing has used yet."""
    ((place, seen),) = found.items()
    volume = image.volume
    if image.source is not None:
        return Wait("its source is being released", (_release(image.source, image.id),))
    removal: tuple[Action, ...] = ()
    if volume is not None and volume.name in seen.volumes:
        removal = (actions.run_rbd(place.host, volume, "rm", volume.name, removes_data=True),)
    old = f"<STATE>{_LOCKED[image.state]}</STATE><PREV_STATE>"
    changes = {old: f"<STATE>{_ERROR}</STATE><PREV_STATE>"}
    if image.cloned_from is not None:
        # Otherwise ``onedb fsck`` would count it as a running clone of that image.
        changes[f"<CLONING_ID>{image.cloned_from:d}<"] = "<CLONING_ID>-1<"
    rest = (
        actions.show_error("image", image.id, "the creation of this image", now),
        Call("image.unlock", (image.id,)),
        _replace(image.id, changes),
    )
    return Verdict("failed", "it may be incomplete", (*removal, *rest))


def advise(image: ImageOperation) -> str:
    """An image that was complete before the operation may be the only copy of its data."""
    if image.state == "DELETE":
        return f"run `oneimage delete --force {image.id}`, and check that its data is gone"
    if not image.is_new:
        return f"keep the image, which has data, and {actions.BY_HAND}"
    if image.saved_from is not None:
        return f"end the operation of VM {image.saved_from}, and save the disk again"
    return f"run `oneimage delete --force {image.id}`, and create the image again"


def _release(source: CloneSource, clone: int) -> Call:
    def counters(cloning_ops: int) -> str:
        return f"<RUNNING_VMS>{source.running_vms}</RUNNING_VMS><CLONING_OPS>{cloning_ops}<"

    def clones(ids: tuple[int, ...]) -> str:
        return f"<CLONES>{''.join(f'<ID>{number}</ID>' for number in ids)}</CLONES>"

    left = max(source.cloning_ops - 1, 0)
    state = source.state if left or source.running_vms else _READY
    others = tuple(number for number in source.clones if number != clone)
    return _replace(
        source.id,
        {
            counters(source.cloning_ops): counters(left),
            clones(source.clones): clones(others),
            f"<STATE>{source.state}</STATE><PREV_STATE>": f"<STATE>{state}</STATE><PREV_STATE>",
        },
    )


def _replace(image: int, changes: Mapping[str, str]) -> Call:
    """Change the image's row through Raft, for a state that no call can set."""
    body = "body"
    for old, new in changes.items():
        body = f"REPLACE({body}, '{old}', '{new}')"
    unchanged = "".join(f" AND INSTR(body, '{old}') > 0" for old in changes)
    statement = f"UPDATE image_pool SET body = {body} WHERE oid = {image:d}{unchanged}"
    return Call("system.sql", (statement, False))
