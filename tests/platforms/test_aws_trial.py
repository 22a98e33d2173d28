"""The trial of a new AMI, with EC2 on loopback and a virtual clock."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from tests.contract.aws_lab import AwsLab, ec2_lab
from tests.contract.objectstore import for_ever
from tests.fakes.clock import VirtualClock
from tests.fakes.remote_shell import LocalShell
from tests.integration.ec2_lag import EMPTY, Lag

from onebaton.core.errors import DeadlineError, StepFailedError, UnavailableError
from onebaton.core.model.image import UNKNOWN_SCHEMA, Image
from onebaton.machines.platform.aws.changes import PROPAGATION_S
from onebaton.machines.platform.aws.images import AwsBuild

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def account(tmp_path_factory: pytest.TempPathFactory, aws_calls: Path) -> Iterator[AwsLab]:
    with ec2_lab(tmp_path_factory.mktemp("trial"), aws_calls / "images") as made:
        yield made


@pytest.fixture
def lab(account: AwsLab) -> AwsLab:
    account.clear()
    return account


@pytest.mark.parametrize(
    ("commands", "details"),
    [
        (
            "mountpoint() { false; }; journalctl() { echo data-disk: its reason; }",
            ("the data disk is not mounted at /var/lib/mysql", "data-disk: its reason"),
        ),
        (
            "ip() { echo '2: enp39s0: <UP> altname ens5'; }",
            ("there is no network interface ens5, only: enp39s0",),
        ),
    ],
)
def test_a_trial_fails_without_the_data_disk_or_the_interface(
    lab: AwsLab, commands: str, details: tuple[str, ...]
):
    platform = lab.new_platform(clock=VirtualClock(), shell=LocalShell(commands))
    with pytest.raises(StepFailedError) as raised, platform.boot_trial(lab.image()):
        pytest.fail("the trial went on")
    assert raised.value.details == details
    assert lab.leftovers() == []


def just_built(lab: AwsLab) -> Image:
    return replace(lab.image(), schema=UNKNOWN_SCHEMA)


def lag_behind(lab: AwsLab, **codes: list[str]) -> Lag:
    lag = Lag(**codes)
    lab.cloud.store.faults = for_ever(lag)
    return lag


def test_a_trial_waits_for_each_new_resource_and_leaves_none(lab: AwsLab):
    lag = lag_behind(
        lab,
        AuthorizeSecurityGroupIngress=["InvalidGroup.NotFound"] * 2,
        RunInstances=["InvalidGroup.NotFound", "InvalidAMIID.NotFound"],
        DescribeInstances=[EMPTY] * 3,
        DescribeSecurityGroups=[EMPTY] * 2,
        TerminateInstances=["InvalidInstanceID.NotFound"],
        DeleteSecurityGroup=["InvalidGroup.NotFound", "DependencyViolation"],
    )
    with lab.new_platform(clock=VirtualClock()).boot_trial(just_built(lab)):
        assert len(lab.machines()) == 1
        lag.left["DescribeInstances"] = [EMPTY] * 3
    assert lag.is_over
    assert lab.leftovers() == []


def test_a_group_that_never_appears_ends_the_trial(lab: AwsLab, monkeypatch: pytest.MonkeyPatch):
    lag_behind(lab, AuthorizeSecurityGroupIngress=["InvalidGroup.NotFound"] * 9)
    clock = VirtualClock()
    sleep = clock.sleep
    monkeypatch.setattr(clock, "sleep", lambda _seconds: sleep(PROPAGATION_S / 2))
    with pytest.raises(DeadlineError), lab.new_platform(clock=clock).boot_trial(just_built(lab)):
        pass
    assert lab.leftovers() == []


def test_a_wrong_subnet_is_not_waited_for(lab: AwsLab):
    lag_behind(lab, RunInstances=["InvalidSubnetID.NotFound"])
    trial = lab.new_platform(clock=VirtualClock()).boot_trial(just_built(lab))
    with pytest.raises(UnavailableError), trial:
        pass


def test_a_new_ami_is_found_and_labelled_although_ec2_lags(lab: AwsLab):
    lag = lag_behind(lab, DescribeImages=[EMPTY], CreateTags=["InvalidAMIID.NotFound"])
    build = AwsBuild(lab.settings(), cluster="lab", reporter=lab.reporter, clock=VirtualClock())
    artifact = f"{lab.settings().region}:{lab.ami}"
    assert build.built(artifact, "6.10.0-1") == (lab.image_name, lab.ami)
    lag.left["DescribeImages"] = [EMPTY]
    lab.new_platform(clock=VirtualClock()).label_image(lab.image())
    (found,) = lab.cloud.ec2.describe_images(ImageIds=[lab.ami])["Images"]
    assert {"Key": "onebaton:schema", "Value": "6.10.0"} in found["Tags"]


def test_a_failed_ami_goes_with_its_snapshot_although_ec2_lags(lab: AwsLab):
    ec2 = lab.cloud.ec2
    (found,) = ec2.describe_images(ImageIds=[lab.ami])["Images"]
    snapshot = found["BlockDeviceMappings"][0]["Ebs"]["SnapshotId"]
    lag = lag_behind(
        lab,
        DescribeImages=[EMPTY],
        DeregisterImage=["InvalidAMIID.NotFound"],
        DescribeSnapshots=[EMPTY],
        DeleteSnapshot=["InvalidSnapshot.InUse"],
    )
    lab.new_platform(clock=VirtualClock()).remove_image(just_built(lab))
    assert lag.is_over
    assert ec2.describe_images(Owners=["self"])["Images"] == []
    assert snapshot not in {one["SnapshotId"] for one in ec2.describe_snapshots()["Snapshots"]}
