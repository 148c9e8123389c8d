"""Kafka's producers set, move and cancel timers, and give priorities."""

from typing import Any

import confluent_kafka as kafka  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, wait_for
from kafka_test import kcat, stored

LONG = "x" * 5000


def producer_of(node: Node, topic: str, **more: str) -> Any:
    node.adminctl("stream", "ensure", topic, "--timers", "--partitions", "2")
    config = {"bootstrap.servers": node.address("kafka"), "enable.idempotence": True}
    return kafka.Producer({**config, "compression.type": "lz4", "log_level": 0, **more})


def send(producer: Any, topic: str, value: str | None, partition: int = 0, **words: str) -> str:
    """Return the name of the error, or nothing."""
    errors: list[Any] = []
    headers = [(f"railgun-{name}", word) for name, word in words.items()]
    producer.produce(topic, value, "k", partition, headers=[("none", None), *headers], timestamp=5,
                     on_delivery=lambda error, _: errors.append(error))
    producer.flush(PATIENCE)
    return str(errors[0].name()) if errors[0] else ""


def test_each_partition_feeds_its_namesake(node: Node) -> None:
    producer = producer_of(node, "jobs")
    assert send(producer, "jobs._timers", LONG, 1, after="1ms") == ""
    wait_for(lambda: stored(node, "jobs._p1"))
    line = kcat(node, "-C", "-t", "jobs", "-e", "-f", "%p %k %s %T %h")
    partition, key, value, time, headers = line.split()
    assert (partition, key, value) == ("1", "k", LONG) and int(time) > 5
    assert headers.startswith("none=NULL,railgun-timer=") and "railgun-after" not in headers
    assert "jobs._timers" not in producer.list_topics(timeout=PATIENCE).topics


def test_a_name_moves_and_cancels(node: Node) -> None:
    producer, topic = producer_of(node, "named"), "named._timers"
    for name in "moved", "cancelled":
        assert send(producer, topic, "old", timer=name, after="30d") == ""
    for _ in range(2):
        assert send(producer, topic, "", timer="leap", cron="0 0 29 2 *", zone="Asia/Tokyo") == ""
        assert send(producer, topic, None, timer="cancelled") == ""
    assert send(producer, topic, "new", timer="moved", at="2020-01-01T00:00:00Z") == ""
    assert kcat(node, "-C", "-t", "named", "-c", "1") == "new\n"
    left = node.adminctl("timer", "ls", "named")
    assert "leap" in left and "moved" not in left and "cancelled" not in left


def test_a_name_means_one_timer_in_all_partitions(node: Node) -> None:
    producer, topic = producer_of(node, "one"), "one._timers"

    def places() -> list[bool]:
        return ["cart" in node.adminctl("timer", "ls", f"one._p{n}") for n in range(2)]

    for partition in 0, 1, 1, 0, 1:
        assert send(producer, topic, "x", partition, timer="cart", after="1d") == ""
        assert places() == [partition == 0, partition == 1]
    node.adminctl("pub", "one._p0", "x", "--timer", "cart", "--after", "1d")
    assert places() == [True, False]
    assert send(producer, topic, None, 1, timer="cart") == ""
    assert places() == [False, False]


def test_a_retry_with_the_headers_of_a_run_spares_its_schedule(node: Node) -> None:
    producer, topic = producer_of(node, "retried"), "retried._timers"
    copied = {"timer": "nightly", "due": "2020-01-01T00:00:00Z"}
    assert send(producer, topic, "job", timer="nightly", every="24h") == ""
    assert send(producer, topic, "again", 0, **copied, after="0") == ""
    assert kcat(node, "-C", "-t", "retried", "-c", "1") == "again\n"
    assert "nightly" in node.adminctl("timer", "ls", "retried")
    assert send(producer, topic, None, 0, **copied) == ""
    assert "nightly" not in node.adminctl("timer", "ls", "retried")


def test_a_wrong_timer_is_refused_and_the_producer_goes_on(node: Node) -> None:
    producer, topic = producer_of(node, "wrong"), "wrong._timers"
    wrong = [{"after": "60"}, {"at": "2090-01-01 10:00"}, {"every": "1h"}, {"other": ""}]
    wrong += [{"timer": "a", "cron": "soon"}, {"timer": "a", "every": "1ms"}]
    for words in wrong:
        assert send(producer, topic, "job", 0, **words) == "INVALID_RECORD", words
    assert send(producer, topic, None, timer="a", after="1s") == "INVALID_RECORD"
    assert send(producer, topic, "good", after="0") == ""
    assert kcat(node, "-C", "-t", "wrong", "-c", "1") == "good\n"


def test_a_transaction_sets_no_timer(node: Node) -> None:
    producer = producer_of(node, "atomic", **{"transactional.id": "t"})
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    assert send(producer, "atomic._timers", "job", timer="never", after="1h") != ""
    producer.abort_transaction(PATIENCE)
    assert "never" not in node.adminctl("timer", "ls", "atomic")


def test_an_ordinary_topic_with_such_a_name_takes_all_but_timers(node: Node) -> None:
    producer, topic = producer_of(node, "with"), "without._timers"
    node.adminctl("stream", "ensure", "without")
    assert "Unknown topic" in kcat(node, "-L", "-t", topic)
    node.adminctl("stream", "ensure", topic)
    for value in "short", LONG:
        assert send(producer, topic, value, after="1h") == "INVALID_RECORD"
        assert send(producer, topic, value, zone="west", timer="egg") == ""
        assert send(producer, "without", value, after="1h") == ""
    assert [each["payload"] for each in stored(node, topic)] == ["short", LONG]
    node.adminctl("stream", "delete", "with", "--all-partitions", "--yes", "with")
    assert "Unknown topic" in kcat(node, "-L", "-t", "with._timers")
    node.adminctl("stream", "undelete", "with", "--all-partitions")


def test_any_priority_reaches_the_consumers(node: Node) -> None:
    producer, words = producer_of(node, "odd"), ["high", "-1", "999", "2"]
    for word in words:
        assert send(producer, "odd", LONG, priority=word) == ""
    got = kcat(node, "-C", "-t", "odd", "-c", "4", "-f", "%h ").split()
    assert got == [f"none=NULL,railgun-priority={word}" for word in words]


def test_a_header_gives_the_priority(node: Node) -> None:
    producer = producer_of(node, "urgent")
    assert send(producer, "urgent", "low") == ""
    assert send(producer, "urgent", "high" + LONG, priority="2") == ""
    assert send(producer, "urgent._timers", "middle", priority="1", after="0") == ""
    wait_for(lambda: len(stored(node, "urgent")) == 3)
    node.adminctl("group", "ensure", "urgent", "workers", "--priorities", "strict")
    got = node.adminctl("consume", "urgent", "-g", "workers", "--count", "3")
    assert got.index("high") < got.index("middle") < got.index("low")


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
