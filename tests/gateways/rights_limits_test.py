"""Where a right ends: dead letters, rules together with ACLs, and users of earlier versions."""

import base64
import hashlib
import os
import re
import subprocess

import rights_native
from gateway_node import PATIENCE, Node, main, wait_for
from kafka.protocol import admin  # type: ignore[import]
from kafka_acls_test import ALTER, CLUSTER, DENY, GROUP, NOT_CLUSTER, NOT_GROUP, NOT_TOPIC, READ
from kafka_acls_test import SECURITY_DISABLED, TOPIC, acl, create, describe, root_of
from kafka_txn_test import Producer
from kafka_wire_test import Client
from nats_link import Link, is_success
from nats_test import token_of
from rights_kafka import FIRST, NO, NULL, WAIT, WHOLE, ask, errors
from user_rights import replace_rights

UNKNOWN_MEMBER = 25


def rules(*texts: str) -> list[str]:
    return [f"--rule={each}" for each in texts]


def kafka_user(node: Node, name: str, *options: str) -> Client:
    return Client(node).log_in(node.adminctl("user", "add", name, *options))


def reads(node: Node, user: str, stream: str) -> bool:
    command = node.command("auth", "can-i", "sub", f"stream:{stream}", "--user", user)
    return {0: True, 6: False}[subprocess.run(command, capture_output=True, check=False).returncode]


def beat(client: Client, group: str) -> int:
    return errors(ask(client, 12, 4, group, 1, "m", NULL), WHOLE).pop()


def test_a_queue_takes_over_a_stream_only_for_who_owns_that(node: Node) -> None:
    address = node.address("nats")
    given = rules("allow sub,consume,manage stream:x", "allow ensure stream:x-dead")
    owner, user = Link(address), Link(address, token_of(node, "una", *given))
    worker = Link(address, token_of(node, "walt", *rules("allow consume stream:x")))
    node.adminctl("stream", "ensure", "x-dead", "--dedup", "optional")
    node.adminctl("pub", "x-dead", "kept")
    owner.add_stream("x", "x.>", retention="workqueue")
    for link in user, user, worker:
        assert is_success(link.add_consumer("x.c", durable_name="c", max_deliver=2))
    assert is_success(user.api("STREAM.PURGE.x")) and "kept" in node.adminctl("read", "x-dead")
    assert not reads(node, "una", "x-dead")
    changed = {"subjects": ["x.>"], "retention": "workqueue", "description": "new"}
    assert is_success(owner.api("STREAM.UPDATE.x", changed))
    assert reads(node, "una", "x-dead")


def test_an_acl_denies_the_dead_letters_of_its_queue(node: Node) -> None:
    node.adminctl("stream", "ensure", "z-dead", "--set", "belongs_to_queue=true")
    node.adminctl("user", "add", "zoe", "--role=read")
    create(root_of(node, "default"), *(acl("zoe", READ, name, TOPIC, DENY) for name in "yz"))
    assert reads(node, "zoe", "y-dead") and not reads(node, "zoe", "z-dead")


def run_as(node: Node, address: str, *words: str) -> subprocess.CompletedProcess[str]:
    env = os.environ | {"RAILGUN_SERVER": address.strip()}
    return subprocess.run([node.program, *words], env=env, capture_output=True, text=True,
                          timeout=PATIENCE, check=False)


def test_a_deny_follows_the_dead_letters_of_groups(node: Node) -> None:
    node.adminctl("stream", "ensure", "wages._p1")
    node.adminctl("stream", "ensure", "bin", "--dedup", "optional")
    node.adminctl("pub", "bin", "old")
    given = "--role=consume,admin", *rules("deny sub stream:wages")
    dora = node.adminctl("user", "add", "dora", *given)
    token = re.findall(r"rgt1[^@]*", dora)[0]
    clients = Client(node).log_in(dora), kafka_user(node, "abe", "--role=read")
    create(root_of(node, "default"), acl("abe", READ, "wages", TOPIC, DENY))
    nats, native = Link(node.address("nats"), token), rights_native.Link(node, token)

    def answers() -> set[bool]:
        return {
            run_as(node, dora, "read", "bin").returncode == 0,
            is_success(nats.api("STREAM.MSG.GET.bin", {"seq": 1})),
            *(each.ask_records(0, bin=0).records()[0][0] != NOT_TOPIC for each in clients),
            "denied" not in node.adminctl("push", "ls"),
        }

    url = f"http://{node.address('nats')}/"  # no record comes that it could post
    run_as(node, dora, "push", "ensure", "bin", "p", "--url", url, "--filter=no").check_returncode()
    assert answers() == {True} and native.may("consume", {"stream": "bin", "group": "c"}, 1)
    for group in "ab":
        node.adminctl("group", "ensure", "wages._p1", group, "--dlq", "bin")
    while "cancel" not in native.receive():
        pass
    for group in "ab":
        wait_for(lambda: answers() == {False})
        node.adminctl("group", "set", "wages._p1", group, "dlq.stream=other-bin")
    assert not reads(node, "dora", "other-bin")
    assert answers() == {False}  # the dead letters outlast the groups' choice


def test_a_deny_follows_share_groups_round_a_circle(node: Node) -> None:
    owner = rights_native.Link(node, "")
    node.adminctl("stream", "ensure", "c1", "--dedup", "optional")
    for source, target in ("c1", "c2"), ("c2", "c3"), ("c3", "c1"):
        spec = {"gateway": "kafka.group.type=share", "dlq": {"stream": target}}
        fields = {"kind": "GROUP", "name": source, "group": "round", "group_spec": spec}
        assert "ensure_ok" in owner.ask("ensure", fields)
    node.adminctl("user", "add", "cy", "--force", "--role=read", *rules("deny consume stream:c1"))
    assert reads(node, "cy", "c3")
    node.adminctl("user", "set", "cy", "--role=read", *rules("deny sub stream:c1"))
    assert not reads(node, "cy", "c3")


def test_a_rule_on_a_stream_lists_and_replays_its_dead_letters(node: Node) -> None:
    node.adminctl("stream", "ensure", "jobs")
    node.adminctl("group", "ensure", "jobs", "w", "--dlq", "shared")
    node.adminctl("pub", "jobs", "hard")
    node.adminctl("consume", "jobs", "-g", "w", "--reject", "-n", "1")
    jo = node.adminctl("user", "add", "jo", *rules("allow sub,consume,manage stream:jobs"))
    wait_for(lambda: '"dead"' in run_as(node, jo, "-o", "json", "dlq", "ls", "jobs", "w").stdout)
    assert run_as(node, jo, "dlq", "replay", "jobs", "w", "--all").returncode == 0
    assert "hard" in run_as(node, jo, "consume", "jobs", "-g", "w", "-n", "1").stdout
    assert not reads(node, "jo", "shared")


def test_a_deny_rule_takes_only_its_streams_from_an_acl(node: Node) -> None:
    node.adminctl("stream", "ensure", "t")
    client = kafka_user(node, "dan", "--force", *rules("deny sub stream:secret"))
    create(root_of(node, "default"), acl("dan", READ, "t"), acl("dan", READ, "g", GROUP))
    assert (beat(client, "g"), beat(client, "h")) == (UNKNOWN_MEMBER, NOT_GROUP)
    node.adminctl("user", "set", "dan", *rules("deny sub stream:t"))
    assert beat(client, "g") == NOT_GROUP


def test_a_deny_rule_wins_over_alter_on_the_cluster(node: Node) -> None:
    node.adminctl("stream", "ensure", "pay")
    client = kafka_user(node, "al", "--role=read")
    create(root_of(node, "default"), acl("al", ALTER, "kafka-cluster", CLUSTER))
    producer = Producer(node, "pay", Client(node))
    assert producer.init() == 0
    producer.write(b"a")
    marker = producer.id.to_bytes(8, "big"), producer.epoch.to_bytes(2, "big"), NO
    for rule, moves, aborts in (
        ("deny ensure,manage stream:pay", NOT_TOPIC, NOT_CLUSTER),
        ("deny pub txn:pay", 0, NOT_CLUSTER),
        ("deny ensure,manage stream:other", 0, 0),
    ):
        replace_rights(node, "al", "--role=read", *rules(rule))
        assert errors(ask(client, 45, 0, WAIT, [("pay", [(0, [1])])]), "6 s [ s [ 4 e") == {moves}
        reply = ask(client, 27, 1, [(*marker, [("pay", [0])], 0)])
        assert errors(reply, "[ 8 [ s [ 4 e") == {aborts}


def test_many_rules_and_many_groups_do_not_stall_the_gateway(node: Node) -> None:
    given = rules(*(f"allow consume stream:t{i}@g{i}" for i in range(1000)))
    request = admin.DescribeGroupsRequest[0]([f"g{i}" for i in range(10_000)])
    groups = kafka_user(node, "max", *given).send(request).receive().groups
    assert [each[0] for each in groups] == [0] * 1000 + [NOT_GROUP] * 9000


def test_long_rules_and_long_groups_do_not_stall_the_gateway(node: Node) -> None:
    given = [f"allow consume stream:t{i}@{'x' * 60}{i}" for i in range(499)]
    given += [f"deny consume stream:#@{'y' * 60}{i}*" for i in range(499)]
    given += ["allow consume stream:#@y*"]
    names = [f"{letter * 300}{i}" for letter in "xy" for i in range(1500)] + ["y" * 44 + "z" * 300]
    client = kafka_user(node, "leo", *rules(*given))
    groups = client.send(admin.DescribeGroupsRequest[0](names)).receive().groups
    assert [each[0] for each in groups] == [NOT_GROUP] * 3000 + [0]


def test_a_long_group_is_stored_under_its_start_and_its_hash(node: Node) -> None:
    node.adminctl("stream", "ensure", "long")
    for name in b"k" * 256, b"k" * 30_000:
        assert Client(node).commit(name.decode(), "long", 0).error() == 0
        native = f"_b64-{base64.b64encode(name[:45]).decode()}.{hashlib.sha256(name).hexdigest()}"
        assert native in node.adminctl("-o", "json", "group", "ls", "long")


def earlier_user(node: Node, name: str, rights: dict[str, object]) -> Client:
    """Add a user as a restore does, with rights that were saved below level 5."""
    root = rights_native.Link(node, token_of(node, f"root-{name}", "--role=root"))
    user = {"op": "ADD_USER", "user": name, "namespace": "default", "earlier_rules": 1}
    assert "access_ok" in root.ask("access", user | rights)
    return Client(node).log_in(node.adminctl("user", "token", "add", name))


def test_earlier_users_get_the_earlier_answers(_: Node) -> None:
    given = ["allow consume stream:missing", "allow sub stream:t.*"]
    with Node("--kafka-port", "0") as node:
        node.adminctl("stream", "ensure", "pay")
        ruled = earlier_user(node, "ed", {"rules": given})
        reader = earlier_user(node, "rita", {"roles": "read"})
        earlier_user(node, "dee", {"roles": "read", "rules": "deny sub stream:pay"})
        assert Client(node).commit("g", "pay", 1).error() == 0
        for client in ruled, reader:
            described = ask(client, 15, 5, ["g"], NO)
            assert errors(described, FIRST) == {0} and b"Dead" in described
            assert ask(client, 9, 6, "g", NULL)[4:] == b"\1\0\0\0"  # no offsets, and no error
            assert beat(client, "g") == NOT_GROUP and describe(client) == SECURITY_DISABLED
        node.adminctl("group", "ensure", "pay", "work", "--dlq", "t.dead")
        assert reads(node, "ed", "t._p1") and not reads(node, "dee", "t.dead")
        save = node.command("user", "set", "ed", *rules(*given))
        assert b"such as t._p1" in subprocess.run(save, capture_output=True, check=True).stderr
        assert describe(ruled) == NOT_CLUSTER and not reads(node, "dee", "t.dead")
        assert beat(ruled, "g") == UNKNOWN_MEMBER and not reads(node, "ed", "t._p1")


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0", "--nats-port", "0")
