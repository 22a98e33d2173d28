"""Rows of a newer release are converted for an older one."""

import base64
import json
import zlib

import pytest
from tests.fakes.rows import Rows, row

from onebaton.core.series.downgrade.rows import Pair, Row, list_differences
from onebaton.upgrade.rollback.chain import Chain

TO_6_10 = Chain("6.10.0", "7.4.0", "6.10.0")
TO_7_4 = Chain("7.4.0", "7.6.0", "7.4.0")


def convert(new: Row | None, old: Row | None = None, *others: Row, chain: Chain = TO_6_10):
    return chain.convert(Pair("", old, new), Rows(*others), chain.annotate(Rows(*others)))


def service(*roles: dict, **more: object) -> Row:
    body = json.dumps({"roles": [{"name": "web", **role} for role in roles], **more})
    return row("document_pool", f"<TEMPLATE><BODY><![CDATA[{body}]]></BODY></TEMPLATE>", type=100)


def read_service(document: Row) -> dict:
    return json.loads(document.xml.findtext("TEMPLATE/BODY"))


def user(labels: object, oid: int = 7, gid: int = 1) -> Row:
    text = labels if isinstance(labels, str) else json.dumps(json.dumps(labels))
    return row("user_pool", f"<TEMPLATE><LABELS>{text}</LABELS></TEMPLATE>", oid, gid=gid)


@pytest.mark.parametrize(
    ("older", "newer", "steps"),
    [
        ("6.10.0", "7.6.0", 4),
        ("6.10.0", "7.4.0", 3),
        ("7.0.0", "7.4.0", 2),
        ("7.2.0", "7.4.0", 1),
        ("6.10.0", "7.0.0", 1),
        ("7.4.0", "7.4.0", 0),
    ],
)
def test_known_releases_form_a_chain(older, newer, steps):
    chain = Chain(older, newer, older)
    assert (chain.is_complete, len(chain.steps)) == (True, steps)


@pytest.mark.parametrize(
    ("older", "newer"),
    [("6.8.0", "7.4.0"), ("7.2.0", "7.8.0"), ("7.1.80", "7.4.0"), ("7.4.0", "7.4.1")],
)
def test_an_unknown_pair_is_not_guessed(older, newer):
    assert not Chain(older, newer, older).is_complete


@pytest.mark.parametrize(
    ("table", "new", "old"),
    [
        (
            "history",
            "<PLAN_ID>1</PLAN_ID><ACTION_ID>2</ACTION_ID><ACTION>60</ACTION>",
            "<ACTION>60</ACTION>",
        ),
        ("history", "<ACTION>61</ACTION>", "<ACTION>0</ACTION>"),
        ("image_pool", "<MODTIME>5</MODTIME><P><![CDATA[<é>]]></P>", "<P><![CDATA[<é>]]></P>"),
        (
            "network_pool",
            "<TEMPLATE_ID>3</TEMPLATE_ID><TEMPLATE/>",
            "<TEMPLATE><TEMPLATE_ID><![CDATA[3]]></TEMPLATE_ID></TEMPLATE>",
        ),
        (
            "user_quotas",
            "<VM_QUOTA><VM><VMS>4</VMS><PCI_DEV>-1</PCI_DEV><RUNNING_PCI_NIC_USED/></VM>"
            "<VM><CLUSTER_IDS>0</CLUSTER_IDS></VM></VM_QUOTA>",
            "<VM_QUOTA><VM><VMS>4</VMS></VM></VM_QUOTA>",
        ),
        ("vm_pool", "<EMPTY></EMPTY> <T>\r</T>", "<EMPTY></EMPTY> <T>\r</T>"),
    ],
)
def test_only_what_is_new_is_changed(table, new, old):
    assert convert(row(table, new)) == row(table, old)


def test_a_shorter_chain_keeps_what_its_release_knows():
    history = row("history", "<PLAN_ID>1</PLAN_ID><ACTION>61</ACTION>")
    assert convert(history, chain=Chain("7.2.0", "7.4.0", "7.2.0")) == history


@pytest.mark.parametrize(
    ("table", "only", "is_moved"),
    [("vrouter_pool", "NO", True), ("vm_pool", "YES", True), ("vm_pool", "NO", False)],
)
def test_a_floating_address_returns_to_where_7_4_has_it(table, only, is_moved):
    flags = f"<FLOATING_IP>yes</FLOATING_IP><FLOATING_ONLY>{only}</FLOATING_ONLY>"
    new = row(
        table, f"<TEMPLATE><NIC>{flags}<VROUTER_IP6>2001:db8::1</VROUTER_IP6></NIC></TEMPLATE>"
    )
    nic = convert(new, chain=TO_7_4).xml.find("TEMPLATE/NIC")
    found = [nic.findtext(name) for name in ("IP6", "VROUTER_IP6")]
    assert found == (["2001:db8::1", None] if is_moved else [None, "2001:db8::1"])


def test_a_key_that_7_6_has_encrypted_is_not_given_to_7_4():
    def store(key: str) -> Row:
        name = "RESTIC_S3_SECRET_ACCESS_KEY"
        return row("datastore_pool", f"<TEMPLATE><{name}>{key}</{name}></TEMPLATE>")

    assert convert(store("clear"), store("clear"), chain=TO_7_4) == store("clear")
    with pytest.raises(ValueError, match="has encrypted") as refused:
        convert(store("cipher"), store("clear"), chain=TO_7_4)
    assert "cipher" not in str(refused.value)


def test_latin1_stays_latin1():
    image = Row("image_pool", {"oid": b"1", "body": b"<R><N>\xe9</N><MODTIME/></R>"})
    assert convert(image).values["body"] == b"<R><N>\xe9</N></R>"


def test_only_a_document_that_the_migrator_dropped_returns():
    foreign = row("document_pool", "", type=400)
    assert (convert(None, foreign), convert(None, service())) == (foreign, None)


def test_a_role_that_was_not_edited_keeps_its_definition_and_takes_the_new_state():
    text = 'NIC = [\n NETWORK_ID = "$net",\n MODEL = "virtio" ]\nSCRIPT = "one\ntwo"\n'
    definition = {"vm_template": 3, "vm_template_contents": text, "custom_attrs_values": {"A": "1"}}
    contents = {"NIC": [{"NETWORK_ID": "$net", "MODEL": "virtio"}], "SCRIPT": "one"}
    state = {"cardinality": 2, "nodes": [{"deploy_id": 9}]}
    new = service(
        {"type": "vm", "template_id": 3, "template_contents": contents, **state},
        user_inputs={"A": "M|text"},
    )
    assert read_service(convert(new, service(definition))) == read_service(
        service(definition | state, custom_attrs={"A": "M|text"})
    )


def test_a_role_that_the_cut_over_has_repaired_gets_its_own_text_back():
    text = 'NIC = [ SECURITY_GROUPS = "100,101" ]\nCONTEXT = [ A = "say \\"$A\\"" ]\n'
    contents = {"NIC": [{"SECURITY_GROUPS": "100,101"}], "CONTEXT": {"A": 'say "$A"'}}
    old = service({"vm_template": 3, "vm_template_contents": text})
    new = service({"type": "vm", "template_id": 3, "template_contents": contents})
    assert read_service(convert(new, old)) == read_service(old)


def test_a_new_role_keeps_the_context_of_its_vm_template():
    contents = {
        "CONTEXT": {"A": "$A"},
        "A": 'say "hi"',
        "NIC": [{"NETWORK_ID": 1}, {"NETWORK_ID": 2}],
    }
    template = row(
        "template_pool", "<TEMPLATE><CONTEXT><NETWORK>YES</NETWORK></CONTEXT></TEMPLATE>"
    )
    converted = convert(service({"template_id": 7, "template_contents": contents}), None, template)
    assert read_service(converted)["roles"][0]["vm_template_contents"].splitlines() == [
        'CONTEXT = [ NETWORK = "YES", A = "$A" ]',
        r'A = "say \"hi\""',
        'NIC = [ NETWORK_ID = "1" ]',
        'NIC = [ NETWORK_ID = "2" ]',
    ]


@pytest.mark.parametrize("body", ["<OPEN>secret", "<TEMPLATE><BODY>[secret</BODY></TEMPLATE>"])
def test_a_damaged_row_is_an_error_that_does_not_quote_it(body):
    with pytest.raises(ValueError, match=r"^its body is not [\w ]+$"):
        convert(row("document_pool", body, type=100))


def test_a_users_labels_keep_their_spelling():
    converted = convert(user({"$my_web": {}, "$new": {"$sub": {}}}), user("my web,unused"))
    assert converted.xml.findtext("TEMPLATE/LABELS") == "my web,unused,new,new/sub"


def test_an_object_gets_the_labels_of_its_owner_and_of_administrators():
    def labelling(label: str, oid: int, gid: int) -> Row:
        return user({f"${label}": {"virtual-network": ["7"]}}, oid, gid)

    users = labelling("own", 2, 1), labelling("stranger", 3, 1), labelling("admin", 4, 0)
    network = row("network_pool", "<TEMPLATE><LABELS>old</LABELS></TEMPLATE>", uid=2, gid=1)
    assert convert(network, None, *users).xml.findtext("TEMPLATE/LABELS") == "old,own,admin"


def test_formatting_is_no_difference_but_a_value_in_another_element_is():
    disks = row("vm_pool", "<D><A>1</A><B/></D><D><B/></D>")
    assert not list_differences(
        disks, row("vm_pool", "\n <D><B></B><A><![CDATA[1]]></A></D><D><B/></D>")
    )
    assert list_differences(disks, row("vm_pool", "<D><B/></D><D><A>1</A><B/></D>")) == [
        "D/A",
        "D#1/A",
    ]


@pytest.mark.parametrize(
    ("table", "body", "undeclared"),
    [
        ("image_pool", "<MODTIME>{}</MODTIME>", []),
        ("image_pool", "<SOURCE>{}</SOURCE>", ["SOURCE"]),
        ("user_pool", "<PASSWORD>{}</PASSWORD>", ["PASSWORD"]),
        ("user_quotas", "<VM_QUOTA><VM><VMS>{}</VMS></VM></VM_QUOTA>", ["VM_QUOTA/VM/VMS"]),
    ],
)
def test_only_declared_differences_pass_the_round_trip(table, body, undeclared):
    pair = Pair("", row(table, body.format(1)), row(table, body.format(2)))
    effects, paths = TO_6_10.judge_round_trip(pair)
    assert (paths, bool(effects)) == (undeclared, not undeclared)
    assert TO_6_10.judge_round_trip(pair._replace(old=None))[1]


def test_a_clusters_quota_may_come_before_the_global_one():
    entries = "<VM><CLUSTER_IDS>0</CLUSTER_IDS><VMS>-2</VMS></VM><VM><VMS>4</VMS></VM>"
    new = row("user_quotas", f"<VM_QUOTA>{entries}</VM_QUOTA>")
    effects, paths = TO_6_10.judge_round_trip(Pair("", convert(new), new))
    assert (len(effects), paths) == (1, [])


def vnc_ports(digits: bytes) -> Row:
    return Row("cluster_vnc_bitmap", {"id": b"100", "map": base64.b64encode(zlib.compress(digits))})


def test_a_cluster_without_vnc_ports_gets_the_bitmap_that_the_old_fsck_expects():
    expected = b"eJztwYEAAAAAgCCl/ekWqQoA" + b"A" * 82 + b"BqFo8C0Q=="
    assert convert(vnc_ports(b"0")).values["map"] == expected


def test_vnc_ports_are_kept_and_compared_by_their_numbers():
    new = vnc_ports(b"101" + b"0" * 5900)
    converted = convert(new)
    digits = zlib.decompress(base64.b64decode(converted.values["map"]))
    assert len(digits) == 65536
    assert int(digits, 2) == 2**5900 + 2**5902
    assert TO_6_10.judge_round_trip(Pair("", converted, new)) == ([], [])
    assert TO_6_10.judge_round_trip(Pair("", converted, vnc_ports(b"1"))) == ([], ["map"])


@pytest.mark.parametrize("digits", [b"", b"012", b"1" * 65537], ids=["empty", "other", "long"])
def test_a_damaged_bitmap_is_not_converted(digits):
    with pytest.raises(ValueError, match="VNC ports"):
        convert(vnc_ports(digits))


def group(fireedge: str = "", copied: str = "") -> Row:
    sunstone = "<VIEWS>cloud</VIEWS><DEFAULT_VIEW>cloud</DEFAULT_VIEW>"
    sunstone += f"<COPIED_TO_FIREEDGE>{copied}</COPIED_TO_FIREEDGE>" * bool(copied)
    section = f"<FIREEDGE>{fireedge}</FIREEDGE>" * bool(fireedge)
    return row("group_pool", f"<TEMPLATE><SUNSTONE>{sunstone}</SUNSTONE>{section}</TEMPLATE>")


CLOUD, EDITED = "<VIEWS>cloud</VIEWS>", "<VIEWS>cloud,user</VIEWS>"
DEFAULT = "<DEFAULT_VIEW>cloud</DEFAULT_VIEW>"


@pytest.mark.parametrize(
    ("new", "copied", "kept"),
    [
        (CLOUD + DEFAULT, "VIEWS=cloud;DEFAULT_VIEW=cloud", ""),
        (EDITED + DEFAULT, "VIEWS=cloud;DEFAULT_VIEW=cloud", EDITED),
        (CLOUD + DEFAULT, "DEFAULT_VIEW=cloud", CLOUD),
        (CLOUD, "", CLOUD),
    ],
)
def test_only_the_views_that_the_migration_has_copied_are_removed(new, copied, kept):
    assert [*list_differences(convert(group(new, copied), group()), group(kept))] == []


@pytest.mark.parametrize(
    ("again", "copied", "undeclared"),
    [
        (CLOUD, "", ["TEMPLATE/FIREEDGE/VIEWS"]),
        ("", "", ["TEMPLATE/FIREEDGE/VIEWS"]),
        (EDITED + DEFAULT, "", []),
        (CLOUD, "VIEWS=cloud,user", []),
    ],
)
def test_the_proof_accepts_another_copy_but_not_the_loss_of_an_own_view(again, copied, undeclared):
    pair = Pair("", group(again), group(EDITED, copied))
    assert TO_6_10.judge_round_trip(pair) == ([], undeclared)
