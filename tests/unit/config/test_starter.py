"""The file that a new user begins with: complete, right, and never behind the models."""

import dataclasses
from typing import get_args

import pytest
from ruamel.yaml import YAML

from onebaton.core.config.aws import AwsConfig
from onebaton.core.config.kvm import KvmConfig
from onebaton.core.config.load import load
from onebaton.core.config.podman import PodmanConfig
from onebaton.core.config.schema import (
    ClusterConfig,
    DatabaseConfig,
    Gates,
    ModuleConfig,
    NotifyConfig,
    OnedConfig,
    ProbeConfig,
    RolloutConfig,
    S3Config,
    SecretsConfig,
    SeedConfig,
    StagesConfig,
    Timeouts,
)
from onebaton.core.config.starter import PLATFORMS, Choices, render_config, write_config
from onebaton.core.config.types import SecretSource, Section, describe_settings, kind_of
from onebaton.core.errors import ConfigError, UsageError
from onebaton.main import main

CHOICES = Choices("podman", "lab", "6.10.5", None, full=True)


@pytest.fixture
def directory(tmp_path):
    """A directory with the files that a new cluster.yaml names."""
    (tmp_path / "secrets").mkdir()
    (tmp_path / "module").mkdir()
    for name in ("id_ed25519", "id_ed25519.pub", "oneadmin"):
        (tmp_path / "secrets" / name).write_text("")
    (tmp_path / "opennebula.asc").write_text("-----BEGIN PGP PUBLIC KEY BLOCK-----\n")
    return tmp_path


def begin(directory, choices=CHOICES):
    write_config(directory / "cluster.yaml", choices, force=False)
    return load(directory / "cluster.yaml", environ={"REPO": "/srv/packages"}, examples=True)


@pytest.mark.parametrize("repository", [None, "${REPO}", "/srv/packages", "https://example.org/r"])
def test_it_is_valid_once_its_files_exist(directory, repository):
    choices = dataclasses.replace(CHOICES, repository=repository, name="true", version="7.0.2")
    config = begin(directory, choices)
    assert (config.zone.name, config.image.version) == ("true", "7.0.2")
    expected = (
        "https://downloads.opennebula.io/repo/7.0.2/Debian/13" if repository is None else repository
    )
    assert config.image.repository.url == expected.replace("${REPO}", "/srv/packages")


def test_its_values_are_the_defaults(directory):
    config = begin(directory)
    assert config.rollout == RolloutConfig()
    assert config.rollout.timeouts == Timeouts()
    assert config.rollout.gates == Gates()
    assert config.rollout.probe == ProbeConfig()
    assert config.oned == OnedConfig()
    assert config.database == DatabaseConfig()
    assert config.platform == PodmanConfig()
    for section in (config.zone, config.zone.vip, config.ssh, config.image):
        for name, field in type(section).model_fields.items():
            if not field.is_required():
                assert getattr(section, name) == field.default, name
    state = ClusterConfig.model_fields["state"].default
    assert config.state == str(directory / state)
    assert config.local is None
    assert config.s3 == S3Config()
    assert config.stages == StagesConfig()
    assert config.notify == NotifyConfig()
    assert config.seed == SeedConfig()
    assert config.secrets == SecretsConfig()


def test_on_aws_too_its_values_are_the_defaults(directory):
    config = begin(directory, dataclasses.replace(CHOICES, platform="aws"))
    platform = config.platform
    assert isinstance(platform, AwsConfig)
    assert platform.clones is not None  # where the clones are that the file speaks of
    sections = (platform, platform.source_ami, platform.volumes, platform.address, platform.clones)
    for section in sections:
        for name, field in type(section).model_fields.items():
            if not field.is_required() and (section, name) != (platform, "clones"):
                assert getattr(section, name) == field.default, name


CHANGES = {
    "stages": (
        "approve: []",
        "approve: [joind]",
        "stages.approve[0]: must be 'provisioned', 'prepared', 'held', 'cut', 'joined', "
        "'handed-over' or 'retired'",
    ),
    # The zone is one server then: nobody may wait.
    "a soak after the cut": (
        "soak_s: {}",
        "soak_s: {cut: 60}",
        "stages.soak_s.cut: must be 'provisioned', 'prepared', 'held', 'joined', 'handed-over' "
        "or 'retired'",
    ),
    "a soak of no time": (
        "soak_s: {}",
        "soak_s: {joined: 0}",
        "stages.soak_s.joined: must be more than 0.0",
    ),
    "windows": (
        "windows: []",
        "windows: [Sat 02:00-05:00 UTC, sometimes]",
        'stages.windows[1]: must be days, times and a time zone, such as "Sat 02:00-05:00 '
        'Europe/Berlin"',
    ),
    "hooks": (
        "before: {}",
        "before: {cut: page}",
        "stages.hooks.before.cut: must be a list",
    ),
    "hooks without a word": (
        "after: {}",
        "after: {cut: []}",
        "stages.hooks.after.cut: must not be empty",
    ),
    "the webhook's address": (
        "  # url:",
        "  url: https://example.org/t0psecret\n  # url:",
        "notify.url: must not be the secret itself: name its source with one of file, "
        "env, command, ssm, secretsmanager",
    ),
}


@pytest.mark.parametrize(("old", "new", "message"), CHANGES.values(), ids=CHANGES)
def test_errors_in_stages_are_reported(directory, old, new, message):
    begin(directory)
    file = directory / "cluster.yaml"
    text = file.read_text()
    assert old in text
    file.write_text(text.replace(old, new))
    with pytest.raises(ConfigError) as error:
        load(file, examples=True)
    assert [detail.partition(": ")[2] for detail in error.value.details] == [message]
    assert "t0psecret" not in str(error.value.details)


def test_valid_stages_load(directory):
    begin(directory)
    file = directory / "cluster.yaml"
    text = file.read_text()
    for old, new in (
        ("approve: []", "approve: [cut, handed-over]"),
        ("soak_s: {}", "soak_s: {joined: 600}"),
        ("windows: []", "windows: [Sat 02:00-05:00 UTC]"),
        ("before: {}", "before: {cut: [/bin/page, begin]}"),
        ("  # url:", "  url: {env: HOOK}\n  # url:"),
        ('events: ["begun", "stage", "waiting", "finished", "failed"]', "events: [failed]"),
    ):
        assert old in text
        text = text.replace(old, new)
    file.write_text(text)
    config = load(file, examples=True)
    assert config.stages.approve == ("cut", "handed-over")
    assert config.stages.soak_s == {"joined": 600.0}
    assert [window.text for window in config.stages.opened] == ["Sat 02:00-05:00 UTC"]
    assert config.stages.hooks.before == {"cut": ("/bin/page", "begin")}
    assert config.notify.url is not None
    assert (config.notify.url.env, config.notify.events) == ("HOOK", ("failed",))


@pytest.mark.parametrize("platform", [PodmanConfig, AwsConfig, KvmConfig, ModuleConfig])
def test_it_holds_every_option_with_a_comment(platform):
    text = render_config(dataclasses.replace(CHOICES, platform=kind_of(platform)))
    data = YAML(typ="safe", pure=True).load(text)
    # Only in comments: there is one way to give a secret at a time.
    password = "zone.credentials.password"
    others = [name for name in SecretSource.model_fields if name != "file"]
    commented = {*(f"{password}.{name}" for name in others), "database.password", "notify.url"}
    commented |= {
        "backup",
        "monitoring",
        "inventory",
        "configuration",
        "image.repository.login",
        "zone.federation",
    }
    commented |= {"clones.router", "image.registry"}
    # On aws platform.source_ami says it.
    absent = {"image.base"} if platform is AwsConfig else set()
    if platform is not PodmanConfig:
        absent.add("image.registry")

    def keys(section: type[Section], values: dict, prefix: str):
        for name, field in section.model_fields.items():
            key = f"{prefix}{name}"
            # A clone's own file alone says that it is one, and no person writes it.
            if key == "clone":
                continue
            if key in commented - absent:
                assert f"# {name}:" in text
                continue
            if key in absent:
                assert name not in values
                continue
            assert name in values, key
            if values[name] in ([], {}):
                continue
            kinds = (field.annotation, *get_args(field.annotation))
            inner = next((k for k in kinds if isinstance(k, type) and issubclass(k, Section)), None)
            inner = platform if key == "platform" else inner
            if inner is not None and isinstance(values[name], dict):
                keys(inner, values[name], f"{key}.")
            elif key != f"{password}.file":
                first_line = describe_settings(section).get(name, "?")[:60]
                assert f"# {first_line}" in text, key

    keys(ClusterConfig, data, "")


@pytest.mark.parametrize("platform", PLATFORMS)
def test_a_short_file_needs_real_addresses(directory, platform):
    path = directory / "cluster.yaml"
    write_config(path, dataclasses.replace(CHOICES, platform=platform, full=False), force=False)
    assert len(path.read_text().splitlines()) <= 45
    with pytest.raises(ConfigError) as caught:
        load(path)
    assert [detail.partition(": ")[2] for detail in caught.value.details] == [
        "zone.vip.address: 192.0.2.100/24 is an example: set the real address",
        "network.subnet: 192.0.2.0/24 is an example: set the nodes' subnet",
    ]
    assert load(path, examples=True).platform.kind == platform


def test_only_force_overwrites(tmp_path):
    path = tmp_path / "cluster.yaml"
    path.write_text("mine")
    with pytest.raises(UsageError, match="already exists"):
        write_config(path, CHOICES, force=False)
    assert path.read_text() == "mine"
    write_config(path, CHOICES, force=True)
    assert path.read_text() == render_config(CHOICES)


def test_the_directory_is_missing(tmp_path):
    with pytest.raises(UsageError, match="No such file or directory"):
        write_config(tmp_path / "none" / "cluster.yaml", CHOICES, force=False)


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"name": "My Zone"}, "--name: must be up to 40"),
        ({"version": "6.10"}, "--version: must be a full"),
    ],
)
def test_invalid_choices_write_nothing(tmp_path, change, message):
    path = tmp_path / "cluster.yaml"
    with pytest.raises(UsageError, match=message):
        write_config(path, dataclasses.replace(CHOICES, **change), force=False)
    assert not path.exists()


@pytest.mark.parametrize("form", [[], ["--full"]])
@pytest.mark.parametrize(("hosts", "memory_mib"), [((), 1024), (("fe1", "10.0.0.6", "7"), 4096)])
def test_init_offers_podman_hosts(directory, form, hosts, memory_mib):
    file = directory / "cluster.yaml"
    assert main(["init", str(file), *form, *(f"--host={host}" for host in hosts)]) == 0
    platform = load(file, examples=True).platform
    assert (platform.hosts, platform.memory_mib) == (hosts, memory_mib)
    assert "hosts" in platform.model_fields_set


@pytest.mark.parametrize("words", [["--host=root@fe1"], ["--host=fe1", "--platform=module"]])
def test_init_refuses_a_wrong_host_and_writes_nothing(tmp_path, words):
    assert main(["init", str(tmp_path / "cluster.yaml"), *words]) == 2
    assert [*tmp_path.iterdir()] == []


@pytest.mark.parametrize("platform", PLATFORMS)
def test_init_names_the_newest_known_release(directory, platform):
    file = directory / "cluster.yaml"
    assert main(["init", str(file), "--platform", platform]) == 0
    assert load(file, examples=True).image.version == "7.4.0", "a beta is no default"
