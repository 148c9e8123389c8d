"""Where Railgun differs from Kafka on purpose: see tests/beside_kafka/Accepted.java."""

import struct

import kafka_acls_test as acls
import kafka_protect_test as protect
import kafka_versions_test as versions
from gateway_node import Node, main
from kafka.protocol import admin, commit  # type: ignore[import]
from kafka_topics_test import create
from kafka_txn_test import ask, begin, page
from kafka_wire_test import Client, batch

UNKNOWN_TOPIC, TOO_LARGE, NOTE_TOO_LARGE, UNKNOWN_MEMBER = 3, 10, 12, 25
WHOLE_CLUSTER = acls.ALL, "kafka-cluster", acls.CLUSTER


def delete(client: Client, topic: str) -> int:
    reply = client.send(admin.DeleteTopicsRequest[0]([topic], 60000)).receive()
    return int(reply.topic_error_codes[0][1])


def test_aborted_records_are_hidden_at_both_isolation_levels(node: Node) -> None:
    producer = begin(node, "hidden")
    for value, commits in (b"a", True), (b"b", False), (b"c", True):
        producer.write(value)
        assert producer.end(commits) == 0
    for isolation in 0, 1:
        assert page(ask(Client(node), "hidden", isolation)) == (3, 3, b"ac")


def test_the_highest_timestamp_is_never_that_of_a_deleted_record(node: Node) -> None:
    client = Client(node)
    assert create(node, "times") == client.produce("times", protect.stamped(9, 5, 7, 6))[0] == 0
    for first, time_ms, offset in (0, 9, 0), (1, 7, 2), (3, 6, 3), (4, -1, -1):
        deletion = protect.partition_of("times") + struct.pack(">qi", first, 60000)
        assert protect.ask(client, 21, 0, deletion, ">h") == (0,)
        assert protect.find(client, "times", -3)[:3] == (0, time_ms, offset)


def test_a_batch_may_exceed_the_limit_if_no_record_does(node: Node) -> None:
    client = Client(node)
    assert create(node, "small", "max.message.bytes=5000") == 0
    assert client.produce("small", batch(b"x", bytes(6000))) == (TOO_LARGE, -1)
    assert client.produce("small", batch(*[bytes(4000)] * 3)) == (0, 0)
    assert page(ask(client, "small")) == (3, 3, bytes(12000))


def test_transactions_keep_their_epoch_and_list_no_topic_of_offsets(node: Node) -> None:
    producer = begin(node, "same")
    for offset in range(3):
        producer.write(b"a")
        assert producer.add_offsets() == producer.offset(offset) == 0
        assert producer.describe() == ("Ongoing", ("same", 0))
        assert producer.end() == 0


def test_a_refused_commit_creates_no_group(node: Node) -> None:
    client = Client(node)
    assert create(node, "notes") == 0
    long = commit.OffsetCommitRequest[2]("unborn", -1, "", -1, [("notes", [(0, 0, "x" * 4097)])])
    assert client.send(long).error() == NOTE_TOO_LARGE
    assert client.commit("unborn", "notes", 0, "stranger").error() == UNKNOWN_MEMBER
    assert "unborn" not in dict(client.send(admin.ListGroupsRequest[0]()).receive().groups)


def test_version_3_always_has_the_rights_for_a_group(node: Node) -> None:
    client = Client(node)
    for version in 3, 4:
        client.send_bytes(15, version, b"\0\0\0\1\0\1g\0")
        assert (struct.unpack(">i", client.receive_bytes()[-4:])[0] > 0) == (version == 3)


def test_anybody_finds_the_coordinator_of_a_group(node: Node) -> None:
    assert acls.password(acls.root_of(node, "finding"), "finn") == 0
    client = acls.log_in(node, "finn")
    assert client.send(commit.GroupCoordinatorRequest[0]("g")).receive().error_code == 0
    assert client.commit("g", "t", 0).error() == acls.NOT_GROUP


def test_acls_allow_less_than_in_kafka(node: Node) -> None:
    hidden = acls.DESCRIBE, "t", acls.TOPIC, acls.DENY
    client = acls.user_with(node, "sam", WHOLE_CLUSTER, (acls.WRITE, "t"), hidden)
    assert client.produce("t", batch(b"x"))[0] == acls.NOT_TOPIC
    client = acls.user_with(node, "sue", WHOLE_CLUSTER, (acls.WRITE, "t"))
    assert (delete(client, "t"), acls.describe(client)) == (acls.NOT_TOPIC, acls.NOT_CLUSTER)
    assert acls.describe(Client(node)) == acls.SECURITY_DISABLED


def test_a_topic_shows_a_right_that_comes_from_the_cluster(node: Node) -> None:
    client = acls.user_with(node, "ina", WHOLE_CLUSTER, (acls.DESCRIBE, "t"))
    shown = versions.ask(client, 3, 12, b"\2" + bytes(16) + b"\2t\0\0\1")[-6:-2]
    assert shown == struct.pack(">i", 1 << acls.DESCRIBE | 1 << acls.CREATE)


def test_only_who_may_see_a_topic_learns_that_it_is_missing(node: Node) -> None:
    client = acls.user_with(node, "mia", (acls.DESCRIBE, "seen"))
    assert client.produce("seen", batch(b"x"))[0] == UNKNOWN_TOPIC
    assert client.produce("unseen", batch(b"x"))[0] == delete(client, "seen") == acls.NOT_TOPIC


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
