"""Seeds in parts: what is sent to the machines."""

import shlex
import time
from contextlib import ExitStack
from urllib.parse import parse_qs, urlsplit

import pytest
from tests.fakes.reporter import ListReporter

from onebaton.core import process, shell
from onebaton.core.config.schema import S3Config
from onebaton.core.model.secret import Secret
from onebaton.core.process import ProgramError
from onebaton.core.state.aws_session import S3Service
from onebaton.machines.node.seeding import seed
from onebaton.machines.node.seeding.seed import SeedFacts
from onebaton.machines.node.seeding.seed_s3 import PartLoader, S3Staging, SeedInParts, SignedRequest

LOOKED = SeedFacts("utf8mb4", "utf8mb4_general_ci", 0, {"n1": (), "n2": ()})


@pytest.fixture
def keys(monkeypatch, tmp_path):
    """Dummy credentials: signing a link needs no network."""
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "AKIAONLYFORTESTS0000")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "s3cret-only-for-tests")
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "none"))
    monkeypatch.delenv("AWS_SESSION_TOKEN", raising=False)


def test_a_request_is_written_in_curls_config_format():
    request = SignedRequest(Secret("https://s3.example.org/a?b=%22"), ('x-amz-a: "b\\c"',))
    assert request.for_curl().decode().split("\n") == [
        'url = "https://s3.example.org/a?b=%22"',
        'header = "x-amz-a: \\"b\\\\c\\""',
        "",
        "",
    ]
    assert "example.org" not in repr(request)


@pytest.mark.parametrize(
    ("place", "settings", "host", "path"),
    [
        # Links that lead to the bucket's own region: another one answers with a redirection.
        ("s3://zones/lab", {}, "zones.s3.eu-central-1.amazonaws.com", "/lab/seeds/r/000001"),
        ("s3://a.b/lab", {}, "s3.eu-central-1.amazonaws.com", "/a.b/lab/seeds/r/000001"),
        (
            "s3://zones",
            {"endpoint_url": "http://10.0.0.9:9000"},
            "10.0.0.9:9000",
            "/zones/seeds/r/000001",
        ),
    ],
)
def test_a_link_is_for_one_object_one_method_and_so_many_seconds(keys, place, settings, host, path):
    passage = S3Staging(S3Service(place, S3Config(region="eu-central-1", **settings)))
    sending = passage.sending("r/000001", valid_s=90)
    fetching = passage.fetching("r/000001", valid_s=90)
    signatures = set()
    for request in (sending, fetching):
        parts = urlsplit(request.link.reveal())
        assert (parts.netloc, parts.path) == (host, path)
        query = parse_qs(parts.query)
        assert query["X-Amz-Expires"] == ["90"]
        assert query["X-Amz-Algorithm"] == ["AWS4-HMAC-SHA256"]
        assert "s3cret" not in request.link.reveal()
        signatures.update(query["X-Amz-Signature"])
    assert len(signatures) == 2
    assert fetching.headers == ()


@pytest.mark.parametrize(
    ("settings", "headers"),
    [
        ({}, ["x-amz-server-side-encryption: AES256"]),
        ({"encryption": "bucket"}, []),
        (
            {"encryption": "aws:kms", "kms_key_id": "k1"},
            [
                "x-amz-server-side-encryption: aws:kms",
                "x-amz-server-side-encryption-aws-kms-key-id: k1",
            ],
        ),
    ],
)
def test_what_is_sent_is_encrypted_by_the_service_too(keys, settings, headers):
    config = S3Config(region="eu-central-1", **settings)
    passage = S3Staging(S3Service("s3://zones/lab", config))
    request = passage.sending("r/000001", valid_s=90)
    assert list(request.headers) == headers
    # Signed with the link: without them the service does not take the object.
    signed = parse_qs(urlsplit(request.link.reveal()).query)["X-Amz-SignedHeaders"][0].split(";")
    assert signed == ["host", *(header.split(":")[0] for header in headers)]


def test_no_script_holds_a_key_or_a_link():
    for script in (
        seed.dump_script("opennebula", "zstd", part_bytes=1024),
        seed.load_script("opennebula", LOOKED, "n1", via="parts"),
    ):
        words = shlex.split(script, comments=True)
        assert "read -r key" in script
        assert "--config" in words
        assert "-pass" in words
        assert not {"-k", "-K", "-iv"} & set(words)


@pytest.mark.parametrize(
    ("lacking", "packer"), [((), "zstd"), (("zstd",), "gzip"), (("curl", "zstd"), "gzip")]
)
def test_all_machines_unpack_what_the_source_packed(lacking, packer):
    looked = SeedFacts("utf8mb4", "utf8mb4_general_ci", 0, {"n1": (), "n2": lacking})
    assert looked.packer == packer
    script = seed.load_script("opennebula", looked, "n1", via="parts")
    assert f"packer={packer}\n" in script
    assert '"$packer" -q -d -c' in script


@pytest.mark.parametrize(
    ("ending", "said", "expected"),
    [
        ("fail_damaged | false", "zstd: /*stdin*\\: unexpected end", "SHA-256 differs"),
        ("fail_truncated", "", "truncated"),
        (
            "fail_transfer",
            "curl: (22) The requested URL returned error: 403\nerror reading input file\nzstd: x\n",
            "failed: curl: (22) The requested URL returned error: 403",
        ),
        ("false", "a\nERROR 1050 (42S01) at line 3: Table 'secret' already exists\n", "ERROR 1050"),
        ("exit 7", "", "status 7"),
    ],
)
def test_a_scripts_failure_is_explained(ending, said, expected):
    script = f"{shell.script('machines/node/seeding/parts.sh')}cat >&2; {ending}"
    done = process.run(["bash", "-c", script], stdin=said, timeout_s=10, check=False)
    found = seed.reason(ProgramError(done))
    assert expected in found
    assert "secret" not in found


#: A source as ``dump.sh`` speaks, and a target as ``load.sh`` does, without a request.
GIVER = """
read -r key
for number in 1 2 3; do
  printf 'part %s 1024 %064d\\n' "$number" "$number"
  while read -r line && [ -n "$line" ]; do :; done
  echo "sent $number"
done
exit {status}"""
TAKER = """
read -r key
while read -r number _; do
  if [ "$number" = end ]; then exit 3; fi
  while read -r line && [ -n "$line" ]; do :; done
  echo "taken $number"
done
exit 4"""


@pytest.mark.parametrize(("status", "ends"), [(0, [3, 3, 7]), (1, [4, 4, 7])])
def test_targets_take_all_parts_and_learn_whether_the_dump_is_complete(keys, status, ends):
    """One that ends early leaves the others alone."""
    passage = S3Staging(S3Service("s3://zones/lab", S3Config(region="eu-central-1")))
    seeding = SeedInParts(None, ListReporter(), passage)  # no machine is asked
    with ExitStack() as stack:
        giver, *pipes = (
            stack.enter_context(process.pipe(["bash", "-c", script], stdin=True))
            for script in (GIVER.format(status=status), TAKER, TAKER, "exit 7")
        )
        takers = [PartLoader(f"n{number}", pipe) for number, pipe in enumerate(pipes)]
        total, more = seeding._transfer(giver, takers, "n9", time.monotonic() + 60, "seeding")
        assert total == 3 * 1024
        assert more == ([f"n9: status {status}"] if status else [])
        for taker, end in zip(takers, ends, strict=True):
            with pytest.raises(ProgramError) as caught:
                taker.pipe.finish(timeout_s=10, what="taking")
            assert caught.value.completed.status == end


def test_the_source_waits_for_no_target(keys, tmp_path):
    """Its server would end a dump that is not read for a minute."""
    sent = tmp_path / "sent"
    giver = f"trap 'touch {sent}' EXIT\n{GIVER.format(status=0)}"
    late = f"until [ -e {sent} ]; do sleep 0.05; done\n{TAKER}"
    passage = S3Staging(S3Service("s3://zones/lab", S3Config(region="eu-central-1")))
    seeding = SeedInParts(None, ListReporter(), passage)  # no machine is asked
    with ExitStack() as stack:
        source, *pipes = (
            stack.enter_context(process.pipe(["bash", "-c", script], stdin=True))
            for script in (giver, late, TAKER)
        )
        takers = [PartLoader(f"n{number}", pipe) for number, pipe in enumerate(pipes)]
        assert seeding._transfer(source, takers, "n9", time.monotonic() + 20, "seeding") == (
            3 * 1024,
            [],
        )
        assert [taker.pipe.process.wait(10) for taker in takers] == [3, 3]
        assert [taker.loaded for taker in takers] == [3 * 1024, 3 * 1024]
        assert [taker.problem for taker in takers] == [None, None]
