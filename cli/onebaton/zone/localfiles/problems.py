"""The errors and findings for files that the leader lacks, or may lack."""

from collections.abc import Iterator, Mapping, Sequence

from onebaton.core.errors import OnebatonError, RefusedError, StepFailedError
from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.model.losses import offer_losses
from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import name_some
from onebaton.zone.localfiles.model import NAMED, Owner, SetAside
from onebaton.zone.localfiles.rules import Survey


def list_findings(survey: Survey, set_aside: Sequence[SetAside]) -> Iterator[Finding]:
    """The warnings of ``doctor``, with one for each version that is set aside."""
    if survey.missing:
        yield Finding(
            "files-missing",
            "the leader lacks the current files of VMs or images",
            name_some([*survey.missing.values()], NAMED),
            "Run `onebaton recover`.",
            Verdict.WARNING,
        )
    for host, error in survey.unread.items() if survey.own else ():
        yield Finding(
            "files-unlisted",
            f"the disks and images on {host.name} could not be listed",
            error.message,
            "Run `onebaton recover` when it answers again.",
            Verdict.WARNING,
        )
    for version in set_aside:
        yield Finding(
            "copy-set-aside",
            f"a version of {version.owner} is set aside",
            str(version),
            "Check whether it has data that you need. Then give its name to `onebaton recover` "
            "with --use-copy or --discard-copy (docs/recovery.md).",
            Verdict.WARNING,
        )


def explain_missing(
    survey: Survey, leader: SshTarget, owners: Sequence[Owner], backed_up: Sequence[str]
) -> StepFailedError:
    unread = " or ".join(sorted(host.name for host in survey.unread))
    details = [f"{host.name} was not read: {why.message}" for host, why in survey.unread.items()]
    copies = (copy for owner in owners[:NAMED] for copy in survey.unused.get(owner.path, ()))
    others = {version.id: version for version in map(survey.describe, copies)}
    details += [f"not known to be current: {version}" for version in others.values()]
    details += backed_up
    losses = [owner.id for owner in owners]
    remedies = [f"Start or repair {unread}, then run `onebaton recover`."] if unread else []
    if others or backed_up:
        remedies.append(
            "To use one of these versions, without any later writes: `onebaton recover --use-copy "
            "NAME`."
        )
    remedies.append(f"To go on without these files, add: {offer_losses(losses[:NAMED])}")
    where = f"only {unread} can have them" if unread else "no front-end has them"
    return StepFailedError(
        f"{leader.name} leads without the current files of {name_some(owners, NAMED)}: {where}",
        details=details,
        resolution=" ".join(remedies),
    )


def explain_unlisted(host: SshTarget, cause: OnebatonError) -> RefusedError:
    losses = [f"files:{host.name}"]
    return RefusedError(
        f"it is not known which disks, images and edits {host.name} has",
        details=[cause.message, *cause.details],
        resolution="Check its file systems, such as a hung NFS mount, then run the same command "
        f"again. To go on without knowing, add: {offer_losses(losses)}",
        losses=losses,
    )


def explain_outside(
    source: SshTarget, target: SshTarget, files: Mapping[Owner, str]
) -> RefusedError:
    losses = [image.id for image in files]
    return RefusedError(
        f"{target.name} lacks the file of {name_some([*files], NAMED)}, which {source.name} has "
        "outside of the datastore",
        details=[f"{image}: {path}" for image, path in files.items()],
        resolution=f"Copy the file to the same path on {target.name} with `rsync -aS`, or put it "
        f"on storage that both mount. To go on without it, add: {offer_losses(losses)}",
        losses=losses,
    )
