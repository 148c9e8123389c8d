"""Teams that share a namespace: their transactions and groups, and rights that change."""

import itertools

from confluent_kafka import Consumer  # type: ignore[import]
from confluent_kafka import Producer as RealProducer
from gateway_node import PATIENCE, Node, main
from kafka.protocol import admin, commit, group  # type: ignore[import]
from kafka_consumer_test import Member, create
from kafka_share_client import ACCEPT, Worker
from kafka_test import token_of
from kafka_txn_test import Producer, read
from kafka_wire_test import Client, batch, generations
from rights_kafka import ask


def allow(*rules: str) -> list[str]:
    return [f"--rule=allow {each}" for each in rules]


def user(node: Node, name: str, *rules: str) -> Client:
    return Client(node).log_in(node.adminctl("user", "add", name, *allow(*rules)))


def test_a_producer_id_does_not_open_the_transaction_of_another_team(node: Node) -> None:
    create(node, both=1)
    red = Producer(node, "red-1", user(node, "red", "pub stream:both", "pub txn:red-*"))
    blue = Producer(node, "blue-1", user(node, "blue", "pub stream:both"))
    assert red.init() == blue.init() == 0
    red.write(b"a", "both")
    blue.id, blue.epoch, blue.sequences = red.id, red.epoch, dict(red.sequences)
    for blue.name, error in ("blue-1", 48), ("red-1", 53), ("", 53):
        assert blue.produce("both", b"?") == error and blue.end(False) != 0
    assert red.end() == 0
    assert blue.client.produce("both", batch(b"?", producer=red.id, epoch=9, sequence=0))[0] == 48
    red.write(b"b", "both")
    assert (red.end(), read(node, "both")) == (0, (2, 2, b"ab"))


def test_a_new_reservation_stops_a_producer_that_has_the_id(node: Node) -> None:
    create(node, taken=1)
    early = Producer(node, "taken", user(node, "early", "pub stream:taken"))
    assert early.init() == 0
    early.write(b"a")
    owner = Producer(node, "taken", user(node, "owner", "pub txn:taken"))
    assert (early.produce("taken", b"b"), early.end(), owner.init()) == (53, 53, 0)
    assert read(node, "taken") == (1, 1, b"")


def test_members_may_join_before_their_topic_exists(node: Node) -> None:
    client = user(node, "eager", "consume stream:later@eager-*")
    assert client.join("eager-1") and Member(client, "eager-2", "a").beat(topics=["later"]) == 0
    assert Worker(client, "eager-3").beat("later") == 0


def test_a_deny_for_another_stream_leaves_the_groups_of_acls(node: Node) -> None:
    create(node, granted=1)
    root = Client(node).log_in(node.adminctl("user", "add", "chief", "--role=root"))
    only_denies = "--force", "--rule=deny sub stream:x"
    client = Client(node).log_in(node.adminctl("user", "add", "mixed", *only_denies))
    reading = [(kind, "granted", b"\3", "User:mixed", "*", b"\3\3") for kind in (b"\2", b"\3")]
    ask(root, 30, 2, reading)
    errors = [Member(client, name, "a").beat(topics=["granted"]) for name in ("granted", "g")]
    assert errors == [0, 30]


def test_a_group_is_listed_for_a_right_to_any_of_its_partitions(node: Node) -> None:
    def sees(*rules: str) -> bool:
        printed = node.adminctl("user", "add", f"monitor{next(numbers)}", *rules)
        listed = Client(node).log_in(printed).send(admin.ListGroupsRequest[0]()).receive()
        return "spread" in dict(listed.groups)

    numbers = itertools.count()
    create(node, wide=12, wider=12)
    topics = [(name, [(each, 0, "") for each in range(1, 12)]) for name in ("wide", "wider")]
    owner = user(node, "spreader", "consume stream:#")
    assert owner.send(commit.OffsetCommitRequest[2]("spread", -1, "", -1, topics)).error() == 0
    assert sees(*allow("consume stream:wide")) and sees(*allow("consume stream:wider"))
    assert sees(*allow("consume stream:wide._p7"))
    assert sees(*allow("consume stream:wide"), "--rule=deny consume stream:wide._p1")
    assert not sees(*allow("consume stream:other")) and not sees(*allow("consume stream:wide@x"))


def test_what_is_open_follows_changed_rights(node: Node) -> None:
    def errors() -> list[int]:
        beat = group.HeartbeatRequest[0]("classic", generations[classic], classic)
        fetched = client.ask_records(0, live=1).records()[0][0]
        found = [client.send(beat).receive().error_code, member.beat(), worker.beat(), fetched]
        return [*found, client.commit("classic", "live", 1, classic).error()]

    create(node, live=1)
    client = user(node, "live", "sub,consume stream:live")
    classic, member = client.join("classic"), Member(client, "new", "a")
    worker = Worker(client, "share").join("live")
    assert member.beat(topics=["live"]) == 0 and worker.fetch() == []
    node.adminctl("pub", "live", "x")
    jobs = worker.take(1)
    assert errors() == errors() == [0] * 5
    node.adminctl("user", "set", "live", *allow("consume stream:live@other"))
    assert errors() == [30, 30, 30, 29, 30] and worker.acknowledge(ACCEPT, *jobs) == [29]
    node.adminctl("user", "set", "live", *allow("sub,consume stream:live"))
    assert errors() == [0] * 5 and worker.take(1)[0][:2] == (0, 0)
    client.ask_records(PATIENCE * 500, live=1)
    node.adminctl("user", "set", "live", *allow("pub stream:live"))
    node.adminctl("pub", "live", "secret")
    assert client.records() == [(29, -1, [])]


def test_librdkafka_copies_in_a_transaction_with_the_least_rights(node: Node) -> None:
    create(node, source=2, sink=2)
    node.adminctl("pub", "source._p1", "x")
    rules = "sub stream:source", "consume stream:source@copy", "pub stream:sink", "pub txn:copy"
    login = {"bootstrap.servers": node.address("kafka"), "security.protocol": "SASL_PLAINTEXT"}
    login |= {"sasl.mechanism": "PLAIN", "sasl.username": "copy"}
    login |= {"sasl.password": token_of(node, "user", "add", "copy", *allow(*rules))}
    producer = RealProducer({**login, "transactional.id": "copy"})
    consumer = Consumer({**login, "group.id": "copy", "auto.offset.reset": "earliest"})
    consumer.subscribe(["source"])
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    producer.produce("sink", consumer.poll(PATIENCE).value(), partition=1)
    positions = consumer.position(consumer.assignment())
    producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata(), PATIENCE)
    producer.commit_transaction(PATIENCE)
    assert consumer.committed(positions, PATIENCE)[1].offset == 1
    assert node.adminctl("read", "sink._p1").split()[-1] == "x"
    consumer.close()


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
