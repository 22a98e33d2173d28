"""What the trials have shown about the scripts and tools that call this cloud."""

from collections.abc import Iterator, Sequence

from onebaton.core.util.lists import name_some
from onebaton.upgrade.trials import services
from onebaton.upgrade.trials.effects import count_samples, name_samples
from onebaton.upgrade.trials.model import SERVICE_TEMPLATE, Cloud, Sample, TrialError

LISTED_METHODS = 12


def describe_removed(methods: Sequence[str]) -> Iterator[str]:
    if methods:
        listed = name_some([f"one.{method}" for method in methods], LISTED_METHODS)
        yield f"the new release lacks these methods, so clients must not call them: {listed}"


def describe_old_formats(old: Cloud, new: Cloud, samples: Sequence[Sample]) -> Iterator[str]:
    """Send each service template to the new release as the old one has it, like Terraform would."""
    converted, damaged = [], []
    for sample in (one for one in samples if one.pool == SERVICE_TEMPLATE):
        source, migrated = (services.read_body(cloud, sample.id) for cloud in (old, new))
        if source["roles"] == migrated["roles"]:
            continue
        converted.append(sample)
        try:
            services.save_template(new, sample, source)
            if not services.have_same_vms(services.read_body(new, sample.id), migrated):
                damaged.append(sample)
        except TrialError:
            damaged.append(sample)
    if converted:
        yield (
            f"the upgrade converts {count_samples(converted)} to a new format: "
            f"{name_samples(converted)}. If Terraform or a script keeps their sources, replace "
            "those after the upgrade by the BODY that `oneflow-template show --json` prints"
        )
    if damaged:
        yield (
            f"{count_samples(damaged)} would be damaged or refused if the old source is sent "
            f"again: {name_samples(damaged)}. Rewrite these sources before the next "
            "`terraform apply`"
        )
