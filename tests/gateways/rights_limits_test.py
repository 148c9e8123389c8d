"""Where a right ends: dead letters, rules together with ACLs, and users of earlier versions."""

import subprocess

from gateway_node import Node, main
from kafka.protocol import admin  # type: ignore[import]
from kafka_acls_test import ALTER, CLUSTER, DENY, GROUP, NOT_CLUSTER, NOT_GROUP, NOT_TOPIC, READ
from kafka_acls_test import TOPIC, acl, create, root_of
from kafka_txn_test import Producer
from kafka_wire_test import Client
from nats_link import Link, is_success
from nats_test import token_of
from operate_test import with_old_data
from rights_kafka import FIRST, NO, NULL, WAIT, WHOLE, ask, errors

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


def test_a_deny_rule_takes_only_its_streams_from_an_acl(node: Node) -> None:
    node.adminctl("stream", "ensure", "t")
    client = kafka_user(node, "dan", *rules("deny sub stream:secret"))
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
        node.adminctl("user", "set", "al", "--role=read", *rules(rule))
        assert errors(ask(client, 45, 0, WAIT, [("pay", [(0, [1])])]), "6 s [ s [ 4 e") == {moves}
        reply = ask(client, 27, 1, [(*marker, [("pay", [0])], 0)])
        assert errors(reply, "[ 8 [ s [ 4 e") == {aborts}


def test_many_rules_and_many_groups_do_not_stall_the_gateway(node: Node) -> None:
    given = rules(*(f"allow consume stream:t{i}@g{i}" for i in range(1000)))
    request = admin.DescribeGroupsRequest[0]([f"g{i}" for i in range(10_000)])
    groups = kafka_user(node, "max", *given).send(request).receive().groups
    assert [each[0] for each in groups] == [0] * 1000 + [NOT_GROUP] * 9000


def test_earlier_users_get_the_earlier_answers(_: Node) -> None:
    given = rules("allow consume stream:missing", "allow sub stream:t.*")
    with with_old_data("--kafka-port", "0") as node:
        node.adminctl("stream", "ensure", "pay")
        ruled, reader = kafka_user(node, "ed", *given), kafka_user(node, "rita", "--role=read")
        node.adminctl("cluster", "upgrade")
        assert Client(node).commit("g", "pay", 1).error() == 0
        for client in ruled, reader:
            described = ask(client, 15, 5, ["g"], NO)
            assert errors(described, FIRST) == {0} and b"Dead" in described
            assert ask(client, 9, 6, "g", NULL)[4:] == b"\1\0\0\0"  # no offsets, and no error
            assert beat(client, "g") == NOT_GROUP
        assert reads(node, "ed", "t._p1")
        save = node.command("user", "set", "ed", *given)
        assert b"such as t._p1" in subprocess.run(save, capture_output=True, check=True).stderr
        assert beat(ruled, "g") == UNKNOWN_MEMBER and not reads(node, "ed", "t._p1")


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0", "--nats-port", "0")
