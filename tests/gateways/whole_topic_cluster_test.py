"""A consumer of a whole Kafka topic gets all records while the partitions' leaders change."""

import json
import re
from contextlib import ExitStack
from functools import partial

from gateway_cluster import Cluster, enter_network
from gateway_node import Node, wait_for
from rights_native import Link, decode
from whole_topic_test import KEYS, SHIFT, Consumer, batch, grow, publish, read


def is_stored(link: Link, text: str, stream: str = "orders") -> bool:
    return "publish_ok" in publish(link, stream, batch(text))


def store(link: Link, texts: list[str]) -> None:
    """Repeat what a partition without a leader has refused."""
    for text in texts:
        wait_for(partial(is_stored, link, text))


def check(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    token = re.findall(r"rgt1[^@]*", node.adminctl("user", "add", "app", "--role=operator"))[0]
    node.adminctl("stream", "ensure", "orders", "--partitions", "6")
    link = Link(node, token)
    before, during, after = ([f"{key}.{step}" for key in KEYS] for step in range(3))
    answer = publish(link, "orders", batch(*before))
    assert decode("PublishOk", answer.get("publish_ok", b"")).get("count") == len(before), answer
    consumer = Consumer(node, "orders", "g", token)
    seen: dict[str, int] = {}

    def take(texts: list[str]) -> None:
        while not set(texts) <= set(seen):
            consumer.grant(1)
            position, text = consumer.take(1)[0]
            seen[text] = position
            consumer.link.send("ack", {"ranges": {"first": position, "last": position}}, 1)

    take(before[:3])
    with cluster.kill(2):
        store(link, during)
        take(before + during)
    cluster.wait_until_healthy()
    grow(cluster.nodes[1], "orders", 8)
    store(Link(cluster.nodes[1], token), after)
    take(after)
    assert {position >> SHIFT for position in seen.values()} == set(range(8))
    assert set(read(Link(node, token), "orders")[0]) == set(seen) == {*before, *during, *after}


def is_only_on_third(node: Node, stream: str) -> bool:
    info = json.loads(node.adminctl("stream", "info", stream, "-o", "json"))
    places = [(each["node"], each["leads"]) for each in info["replicas"]]
    return places == [(3, True)] and not info["copying"] and not info.get("leaving")


def check_lost_partition(cluster: Cluster) -> None:
    """The other partitions go on, also for a new consumer, and the lost one comes back."""
    node = cluster.nodes[0]
    token = re.findall(r"rgt1[^@]*", node.adminctl("user", "add", "lone", "--role=operator"))[0]
    node.adminctl("stream", "ensure", "lone", "--replicas", "1")
    node.adminctl("stream", "move", "lone", "--to", "3")
    wait_for(partial(is_only_on_third, node, "lone"))
    grow(node, "lone", 3)
    assert not is_only_on_third(node, "lone._p1") and not is_only_on_third(node, "lone._p2")
    link = Link(node, token)
    consumers = [Consumer(node, "lone", "early", token)]

    def send_and_take(streams: list[str]) -> None:
        for name in streams:
            wait_for(partial(is_stored, link, name, name))
        for consumer in consumers:
            consumer.grant(len(streams))
            taken = consumer.take(len(streams))
            assert sorted(text for _, text in taken) == streams
            consumer.ack(taken)

    with cluster.kill(2):
        while "group_event" not in (frame := consumers[0].receive()):
            assert "cancel" not in frame, frame
        consumers += [Consumer(node, "lone", "late", token), Consumer(node, "lone", "", token)]
        send_and_take(["lone._p1", "lone._p2"])
    send_and_take(["lone._p0"])


if __name__ == "__main__" and enter_network():
    with ExitStack() as stack:
        nodes = Cluster(stack)
        check(nodes)
        check_lost_partition(nodes)
    print("2 passed, 0 failed")
