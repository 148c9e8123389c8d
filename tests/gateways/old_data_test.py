"""What the earlier levels have left: a catalogue below level 6, and rules from below level 5."""

import json
import re
import subprocess
import tarfile
from tempfile import TemporaryDirectory

import rights_amqp
import rights_native
from gateway_node import HERE, Node, main, wait_for
from kafka_acls_test import NOT_TOPIC
from kafka_wire_test import Client
from nats_link import Link, is_success
from rights_native import decode
from take_over_test import attempt, copy_disk, do, put_disk_back
from topic_rights_test import http


def level(node: Node) -> int:
    """The exit code does not count: the oldest data has a damaged record on purpose."""
    command = node.command("-o", "json", "cluster", "status")
    status = subprocess.run(command, capture_output=True, check=False).stdout
    return int(json.loads(status)["level"])


def test_a_lone_node_raises_itself_to_level_6_and_only_an_upgrade_to_7(_: Node) -> None:
    old = Node()
    with tarfile.open(HERE / "../compat/80771a3/data.tar.xz") as archive:  # at level 2
        archive.extractall(old.dir)
    with old as node:
        node.adminctl("stream", "ensure", "new")
        node.adminctl("pub", "new", "a")
        assert level(node) == 6
        refuses_ids = "stream", "ensure", "newer", "--dedup", "off"
        refused = subprocess.run(node.command(*refuses_ids), capture_output=True, check=False)
        assert refused.returncode != 0 and b"adminctl cluster upgrade" in refused.stderr
        assert level(node) == 6
        node.adminctl("cluster", "upgrade")
        node.adminctl(*refuses_ids)
        assert level(node) == 7 and node.adminctl("read", "new") == "a\n"


def test_a_take_over_ends_the_hold_of_an_old_copy_at_level_6(_: Node) -> None:
    old = Node(env={"RAILGUN_RAFTD_STORE_MAX_LAG": "5s"})
    with tarfile.open(HERE / "../compat/88a3927a/users.tar.xz") as archive:
        archive.extractall(old.dir)
    next(old.dir.glob("node-*/data")).rename(old.dir / "data")
    with TemporaryDirectory() as store, old as node:
        do(node, f"store set dir:{store}", "pub pay 1", "store ship")
        copy_disk(node)
        do(node, "pub pay 2", "store ship")
        put_disk_back(node)
        node.up()
        wait_for(lambda: "on_hold" in attempt(node, "-o json cluster status").stdout)
        do(node, "store take-over --yes")
        assert "on_hold" not in attempt(node, "-o json cluster status").stdout
        assert level(node) == 6 and do(node, "read pay") == "1 2"


def restore_user(node: Node, name: str, rule: str) -> str:
    """Add a user as a restore does, with a rule that was saved below level 5. Return its token."""
    user = {"op": "ADD_USER", "user": name, "namespace": "default", "earlier_rules": 1}
    root = re.findall(r"rgt1[^@]*", node.adminctl("user", "add", f"root-{name}", "--role=root"))[0]
    link = rights_native.Link(node, root)
    assert "access_ok" in link.ask("access", user | {"roles": "consume", "rules": rule})
    saved = decode("AccessOk", link.ask("access", {"op": "USERS", "user": name})["access_ok"])
    assert not decode("User", saved["users"]).get("current_rules")
    return str(re.findall(r"rgt1[^@]*", node.adminctl("user", "token", "add", name))[0])


def reads(node: Node, token: str, stream: str) -> dict[str, bool]:
    """Return for each protocol whether it lets the user read the stream."""
    fetched = Client(node).log_in(token).ask_records(0, **{stream: 0})
    message = Link(node.address("nats"), token).api(f"STREAM.MSG.GET.{stream}", {"seq": 1})
    native = rights_native.Link(node, token)
    return {
        "native": native.may("consume", {"stream": stream, "group": "c"}, 1),
        "http": http(node, token, f"streams/{stream}/records").status != 403,
        "kafka": fetched.records()[0][0] != NOT_TOPIC,
        "nats": is_success(message),
        "amqp": rights_amqp.Link(node, token).refusal("basic_get", stream)[0] != 403,
    }


def test_an_old_deny_rule_covers_partitions_and_their_dead_letters(node: Node) -> None:
    node.adminctl("stream", "ensure", "secret", "--partitions", "2")
    node.adminctl("group", "ensure", "secret", "work", "--partition", "1", "--dlq", "bin")
    node.adminctl("pub", "bin", "dead")
    denied = restore_user(node, "dee", "deny sub stream:secret")
    other = restore_user(node, "otto", "deny sub stream:other")
    assert all(reads(node, other, "bin").values())
    assert not any(reads(node, denied, "bin").values())
    for token, may in (other, True), (denied, False):
        partition = {"stream": "secret._p1", "group": "c"}
        assert rights_native.Link(node, token).may("consume", partition, 1) == may
        assert (http(node, token, "streams/secret._p1/records").status != 403) == may


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0", "--nats-port", "0", "--kafka-port", "0")
