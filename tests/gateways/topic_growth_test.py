"""Keys, message IDs, pauses and transactions in a topic whose keys have moved."""

import json
import re
import urllib.request
from typing import Any

from confluent_kafka.admin import AdminClient, NewPartitions  # type: ignore[import]
from gateway_node import Node, main, run, wait_for
from rights_native import Fields, Link, client_address, decode, encode
from whole_topic_test import KEYS, Consumer, batch, group, grow, publish, read, refusal, stored


def records(*fields: Fields) -> bytes:
    return b"".join(encode("RecordBatch", {"records": record}) for record in fields)


def lines(node: Node, *words: str) -> list[str]:
    return sorted(node.adminctl(*words).splitlines())


def add_partitions(node: Node, name: str, count: int) -> None:
    admin = AdminClient({"bootstrap.servers": node.address("kafka")})
    admin.create_partitions([NewPartitions(name, count)])[name].result()


def test_last_per_key_gives_each_key_once_with_its_newest_value(node: Node) -> None:
    kinds: dict[str, list[str]] = {"log": [], "table": ["--table"]}
    for name, options in kinds.items():
        node.adminctl("stream", "ensure", name, "--partitions", "2", *options)
        link = Link(node, "")
        publish(link, name, batch(*KEYS, value="old"))
        grow(node, name, 5)
        publish(link, name, batch(*KEYS[::2]))
        publish(link, f"{name}._p0", batch(KEYS[2], value="newest"))
        wanted = dict.fromkeys(KEYS, "old") | {key: key for key in KEYS[::2]} | {KEYS[2]: "newest"}
        for size in 1, 7, 1000:
            found = read(link, name, last_per_key=True, max_records=size)[0]
            assert sorted(found) == sorted(wanted.values())
        everything = lines(node, "read", name, "-f", "%k=%p %P %o %t\n")
        last = lines(node, "read", name, "--last-per-key", "-f", "%k=%p %P %o %t\n")
        assert set(last) <= set(everything)
        assert [line.split()[0] for line in last] == sorted(f"{k}={v}" for k, v in wanted.items())
        host, port = client_address(node)
        url = f"http://{host}:{port}/v1/streams/{name}/records?last_per_key=true"
        with urllib.request.urlopen(url) as answer:
            got = [json.loads(line) for line in answer.read().splitlines()]
        assert sorted((each["key"], each["payload"]) for each in got) == sorted(wanted.items())


def test_a_deletion_leaves_no_older_value_in_another_partition(node: Node) -> None:
    node.adminctl("stream", "ensure", "gone", "--partitions", "2", "--table")
    link = Link(node, "")
    publish(link, "gone", batch(*KEYS))
    grow(node, "gone", 5)
    node.adminctl("del", "gone", KEYS[0])
    tombstones = records(*({"key": key, "is_null": True} for key in KEYS[1:]))
    assert decode("PublishOk", publish(link, "gone", tombstones)["publish_ok"])["count"] == 29
    for partition in range(5):
        assert lines(node, "keys", "gone", "--partition", str(partition)) == []
    publish(link, "gone", batch(*KEYS))
    assert lines(node, "keys", "gone") == sorted(KEYS)


def test_an_id_is_known_after_its_key_has_moved(node: Node) -> None:
    token = re.findall(r"rgt1[^@]*", node.adminctl("user", "add", "pay", "--role=write"))[0]
    node.adminctl("stream", "ensure", "paid")
    link = Link(node, token)
    payments = [{"key": key, "id": key, "payload": key} for key in KEYS]
    for partitions, count in (3, 10), (4, 20), (7, 30):
        ok = decode("PublishOk", publish(link, "paid", records(*payments[:count]))["publish_ok"])
        assert ok["count"] == 10
        add_partitions(node, "paid", partitions)
    for payment in payments:
        assert "publish_ok" in publish(link, "paid", records(payment), atomic=True)
        said = refusal(publish(link, "paid", records(payment | {"payload": "x"}), atomic=True))
        assert said.startswith("DUPLICATE_MISMATCH"), said
    text = "".join(f"{key}:{key}\n" for key in KEYS[:1])
    again = node.adminctl("pub", "paid", "-K:", "--id", KEYS[0], "-o", "json", stdin=text)
    assert json.loads(again)["duplicates"] == 1
    assert lines(node, "read", "paid") == sorted(KEYS)


def test_an_empty_key_has_the_partition_of_kafkas_java_producer(node: Node) -> None:
    node.adminctl("stream", "ensure", "empty", "--partitions", "12")
    run("kcat", "-P", "-b", node.address("kafka"), "-t", "empty", "-K:", "-X",
        "partitioner=murmur2_random", stdin=":kafka\n")  # fmt: skip
    publish(Link(node, ""), "empty", records({"key": "", "payload": "empty"}, {"payload": "none"}))
    assert stored(node, "empty") == {"kafka": (9, 1), "empty": (9, 2), "none": (0, 1)}


def test_a_pause_follows_into_partitions_that_a_kafka_client_adds(node: Node) -> None:
    node.adminctl("stream", "ensure", "held", "--partitions", "2")
    paused, partly = Consumer(node, "held", "paused"), Consumer(node, "held", "partly")
    node.adminctl("group", "pause", "held", "paused")
    node.adminctl("group", "pause", "held", "partly", "--partition", "0")
    paused.grant(1)
    partly.grant(1)
    add_partitions(node, "held", 3)
    publish(Link(node, ""), "held._p2", batch("new"))
    assert partly.take(1)[0][1] == "new"
    wait_for(lambda: group(node, "held._p2", "paused")["members"])
    info = group(node, "held._p2", "paused")
    assert info["paused"] and info["in_flight"] == 0, info
    node.adminctl("group", "resume", "held", "paused")
    assert paused.take(1)[0][1] == "new"


def test_a_transaction_reaches_all_partitions_of_at_most_16_streams(node: Node) -> None:
    node.adminctl("stream", "ensure", "source")
    node.adminctl("stream", "ensure", "wide", "--partitions", "40")
    node.adminctl("pub", "source", "input")
    consumer = Consumer(node, "source", "g", transactional=True)
    consumer.grant(1)
    consumer.take(1)
    keys = [f"k{i}" for i in range(400)]
    inputs: dict[str, Any] = {"ranges": {"first": 1, "last": 1}, "whole_topic": True}
    many: list[Any] = [
        {"outputs": {"stream": f"wide._p{i + 1}", "batch": batch("x")}} for i in range(17)
    ]
    body: Any = b"".join(encode("Txn", fields) for fields in [inputs, *many])
    assert "at most 16 streams" in refusal(consumer.ask("txn", body))
    done = consumer.ask("txn", inputs | {"outputs": {"stream": "wide", "batch": batch(*keys)}})
    assert "txn_ok" in done, refusal(done)
    places = stored(node, "wide")
    assert sorted(places) == sorted(keys) and len({p for p, _ in places.values()}) == 40


if __name__ == "__main__":
    main(globals())
