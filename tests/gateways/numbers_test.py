"""Each protocol stores, reads and finishes the same records, and each number must count them."""

import json
import os
import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from http.client import HTTPConnection
from subprocess import DEVNULL, PIPE
from typing import Any

from amqp_wire import Wire
from confluent_kafka import Consumer, Producer, TopicPartition  # type: ignore[import]
from gateway_node import HERE, PATIENCE, Node, main, wait_for
from kafka_consumer_test import create
from pika import spec  # type: ignore[import]
from stalled_clients import OPTIONS, ask, http, jetstream, metrics, row, series, site

STORED, DONE = 5, 3  # records
BODY = "x" * 20_000
# What the dashboard's graphs and Grafana draw, and the daemon that counts it.
TOTALS = {
    "railgun_publish_records_total": "logd",
    "railgun_delivered_records_total": "frontd",
    "railgun_group_acked_records_total": "logd",
    "railgun_bytes_in_total": "frontd",
    "railgun_bytes_out_total": "frontd",
}
# A client stores STORED records, finishes DONE, and stays connected. It gives its group's name.
Traffic = Callable[[Node, str], AbstractContextManager[str]]


@contextmanager
def native(node: Node, stream: str) -> Iterator[str]:
    node.adminctl("stream", "ensure", stream)
    command = node.command("pub", stream)
    with subprocess.Popen(command, stdin=PIPE, stdout=DEVNULL) as publisher:
        assert publisher.stdin
        publisher.stdin.write(f"{BODY}\n".encode() * STORED)
        publisher.stdin.flush()
        node.adminctl("consume", stream, "-g", "work", "-n", str(DONE))
        yield "work"


@contextmanager
def web(node: Node, stream: str) -> Iterator[str]:
    def send(method: str, path: str, body: str = "") -> Any:
        link.request(method, f"/v1/streams/{stream}{path}", body)
        return json.load(link.getresponse())

    with closing(HTTPConnection(site(node).removeprefix("http://"), timeout=PATIENCE)) as link:
        send("PUT", "")
        send("PUT", "/groups/work")
        for _ in range(STORED):
            send("POST", "/records", BODY)
        for _ in range(DONE):
            [message] = send("POST", "/groups/work/fetch?limit=1&wait=60s")["messages"]
            send("POST", "/groups/work/ack", json.dumps({"receipts": [message["receipt"]]}))
        yield "work"


@contextmanager
def kafka(node: Node, topic: str) -> Iterator[str]:
    create(node, **{topic: 2})
    settings = {"bootstrap.servers": node.address("kafka")}
    producer = Producer(settings)
    for i in range(STORED):
        producer.produce(topic, BODY, partition=i % 2)
    assert producer.flush(PATIENCE) == 0
    settings |= {"group.id": "work", "enable.auto.commit": "false"}
    with closing(Consumer(settings)) as consumer:
        consumer.commit(offsets=[TopicPartition(topic, i, 0) for i in (0, 1)], asynchronous=False)
        consumer.subscribe([topic])
        assert len(consumer.consume(STORED, PATIENCE)) == STORED
        ends = [TopicPartition(topic, 0, DONE - 1), TopicPartition(topic, 1, 1)]
        consumer.commit(offsets=ends, asynchronous=False)
        yield "work"


@contextmanager
def nats(node: Node, stream: str) -> Iterator[str]:
    with jetstream(node, stream, "work", 0) as peer:
        for _ in range(STORED):
            peer.request(f"{stream}.new", BODY)
        for message in peer.pull(f"{stream}.work", STORED)[:DONE]:
            peer.answer(message, "+ACK")
        yield "work"


@contextmanager
def amqp(node: Node, queue: str) -> Iterator[str]:
    with Wire(node) as wire:
        wire.declare(queue, [BODY] * STORED)
        wire.consume(queue)
        tags = [wire.read(spec.Basic.Deliver).delivery_tag for _ in range(STORED)]
        wire.send(spec.Basic.Ack(tags[DONE - 1], multiple=True))
        yield "queue"


PROTOCOLS: dict[str, Traffic] = {
    "railgun": native,
    "http": web,
    "kafka": kafka,
    "nats": nats,
    "amqp": amqp,
}


def totals(daemons: list[Any]) -> list[int]:
    counters = [(each["daemon"], one) for each in daemons for one in each["counters"]]
    return [
        sum(c["value"] for daemon, c in counters if c["name"] == name and daemon.startswith(kind))
        for name, kind in TOTALS.items()
    ]


def graphed(node: Node, path: str) -> Any:
    """Return the newest sample of a graph."""
    return [{}, *(sample["numbers"] for sample in http(node, path)["samples"])][-1]


def check_totals(node: Node, before: list[int]) -> None:
    now = totals(http(node, "daemons")["daemons"])
    stored, delivered, done, bytes_in, bytes_out = (a - b for a, b in zip(now, before))
    assert (stored, done) == (STORED, DONE) and DONE <= delivered <= STORED, (now, before)
    assert bytes_in > STORED * len(BODY) and bytes_out > DONE * len(BODY), (now, before)


def check_group(node: Node, stream: str, group: str) -> None:
    def metric(name: str) -> list[int]:
        return [value for _, value in series(node, name, stream, group)]

    wait_for(lambda: row(node, stream, group)["lag"] == STORED - DONE)
    listed = row(node, stream, group)
    assert sum(metric("lag_records")) == STORED - DONE
    assert sum(metric("finished_records_total")) == DONE
    assert sum(metric("in_flight_records")) == listed["in_flight"]
    assert not any(metric("stalled")) and not listed["is_stalled"]
    wait_for(lambda: max(metric("members")) == row(node, stream, group)["members"])
    wait_for(lambda: min(metric("oldest_age_seconds")) >= 1)


def check_connection(node: Node, protocol: str) -> None:
    """The client's connection has counted what it has sent."""
    listed = [each for each in ask(node, "connection", "ls") if each["protocol"] == protocol]
    busiest = max(listed, key=lambda each: int(each["bytes_in"]))
    assert busiest["bytes_in"] > STORED * len(BODY) and busiest["bytes_out"] > 0, listed


def test_each_number_counts_the_traffic_of_each_protocol(node: Node) -> None:
    groups = {}
    for protocol, traffic in PROTOCOLS.items():
        stream, before = f"of_{protocol}", totals(http(node, "daemons")["daemons"])
        with traffic(node, stream) as groups[stream]:
            check_group(node, stream, groups[stream])
            check_totals(node, before)
            check_connection(node, protocol)
    places = [(s["topic"], s["partition"]) for s, _ in series(node, "members", "of_kafka", "work")]
    assert sorted(places) == [("of_kafka", "0"), ("of_kafka", "1")], places
    now = totals(http(node, "daemons")["daemons"])
    wait_for(lambda: totals(graphed(node, "daemons/history").get("daemons", []))[:3] == now[:3])
    paths = [f"streams/{s}/groups/{g}/history?all_partitions=true" for s, g in groups.items()]
    wait_for(lambda: all(graphed(node, path).get("lag") == STORED - DONE for path in paths))


def test_the_client_that_floods_comes_first_with_its_token(node: Node) -> None:
    token = node.adminctl("user", "add", "loud", "--role", "write").strip()
    node.adminctl("stream", "ensure", "flooded", "--max-records", "10")
    command = [str(node.program), "pub", "flooded"]
    env = os.environ | {"RAILGUN_SERVER": token}
    with subprocess.Popen(command, stdin=PIPE, stdout=DEVNULL, env=env) as publisher:

        def is_first() -> bool:
            assert publisher.stdin
            publisher.stdin.write(f"{BODY}\n".encode() * 100)
            publisher.stdin.flush()
            first = ask(node, "top", "--interval", "100ms")["connections"][0]
            return "loud@" in first["client"] and first["bytes_in_per_s"] > len(BODY)

        wait_for(is_first)
        [connection] = ask(node, "connection", "ls", "user=loud")
        assert connection["token_id"] in token and connection["token_id"], connection
        assert ask(node, "connection", "ls", connection["token_id"])[0]["id"] == connection["id"]


def test_the_gateway_has_the_metrics_that_grafana_draws(node: Node) -> None:
    def names(text: str) -> set[str]:
        return set(re.findall(r"railgun_(?:kafka|nats|amqp)_\w+", text))

    drawn = names((HERE / "../../monitoring/grafana.json").read_text())
    assert {name.split("_")[1] for name in drawn} == {"kafka", "nats", "amqp"}
    assert drawn <= names(metrics(node, "frontd-15", "")), drawn


if __name__ == "__main__":
    main(globals(), *OPTIONS)
