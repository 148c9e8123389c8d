"""A consumer of a whole Kafka topic gets all records while the partitions' leaders change."""

import re
from contextlib import ExitStack
from functools import partial

from gateway_cluster import Cluster, enter_network
from gateway_node import wait_for
from rights_native import Link, decode
from whole_topic_test import KEYS, SHIFT, Consumer, batch, grow, publish, read


def is_stored(link: Link, text: str) -> bool:
    return "publish_ok" in publish(link, "orders", batch(text))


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


if __name__ == "__main__" and enter_network():
    with ExitStack() as stack:
        check(Cluster(stack))
    print("1 passed, 0 failed")
