"""Kafka clients in a cluster of three nodes. Needs the ports 9092 to 9094 and 7500 to 7799."""

import json
import signal
import subprocess
import threading
from contextlib import ExitStack
from typing import Any

from gateway_node import PATIENCE, Node, main, run, wait_for
from kafka.protocol import commit  # type: ignore[import]
from kafka_wire_test import Client


def metadata(node: Node) -> Any:
    return json.loads(run("kcat", "-b", node.address("kafka"), "-L", "-J"))


def has_all(node: Node, nodes: list[Node]) -> bool:
    """Does the node name exactly these as brokers?"""
    try:
        brokers = [broker["name"] for broker in metadata(node)["brokers"]]
        return brokers == [each.address("kafka") for each in nodes]
    except (AssertionError, FileNotFoundError):  # a gateway is starting
        return False


def leaders_of(node: Node) -> dict[str, int]:
    return {each["topic"]: each["partitions"][0]["leader"] for each in metadata(node)["topics"]}


def topic_led_elsewhere(node: Node) -> tuple[str, int]:
    """Create topics until another node leads one. Return its name and that node's number."""
    for name in (f"orders{i}" for i in range(10)):
        node.adminctl("stream", "ensure", name)
        node.adminctl("read", name)  # waits for the leader
        leaders = leaders_of(node)
        if leaders.get(name, 1) != 1:
            return name, leaders[name]
    raise AssertionError("the first node leads all topics")


def stored(node: Node, topic: str) -> int:
    return int(json.loads(node.adminctl("stream", "info", topic, "-o", "json"))["records"])


def check_a_node_without_the_others(first: Node, second: Node, topic: str) -> None:
    """The third node is down already."""

    def offset_error(group: str) -> int:
        client = Client(first).send(commit.OffsetFetchRequest[2](group, [(topic, [0])]))
        return int(client.receive().error_code)

    wait_for(lambda: {offset_error(name) for name in "abcdefghijkl"} == {0, 16})
    group = next(name for name in "abcdefghijkl" if offset_error(name) == 0)
    first.kill("raftd", signal.SIGSTOP)
    try:  # "no position" needs the word of the catalogue's leader
        assert offset_error(group) == 14
    finally:
        first.kill("raftd", signal.SIGCONT)
    second.adminctl("down")
    # it cannot know that they are down, so it sends its clients to them
    wait_for(lambda: len(metadata(first)["brokers"]) == 3)
    wait_for(lambda: leaders_of(first)[topic] != 1)
    reply = Client(first).send(commit.GroupCoordinatorRequest[0](group)).receive()
    assert reply.error_code == 0 and reply.coordinator_id != 1
    assert offset_error(group) == 16


def test_an_idempotent_producer_loses_and_repeats_nothing_when_its_broker_dies(first: Node) -> None:
    def feed() -> None:
        assert producer.stdin is not None
        with producer.stdin as pipe:
            while not enough.is_set():
                lines.append(f"{len(lines):0200}\n")
                pipe.write(lines[-1])

    enough = threading.Event()
    token = first.adminctl("cluster", "token").strip()
    with ExitStack() as stack:
        nodes = [first]
        for i in 1, 2:
            joining = ("--cluster-port", str(7500 + 100 * i), "--join", token)
            nodes.append(stack.enter_context(Node("--kafka-port", str(9092 + i), *joining)))
        wait_for(lambda: all(has_all(node, nodes) for node in nodes))
        first.adminctl("cluster", "status", "--wait")
        topic, leader = topic_led_elsewhere(first)
        kcat = ["kcat", "-b", first.address("kafka"), "-t", topic]
        settings = "enable.idempotence=true batch.num.messages=5 queue.buffering.max.messages=100"
        command = [*kcat, "-P", "-E", *(f"-X{each}" for each in settings.split())]
        producer = subprocess.Popen(command, stdin=subprocess.PIPE, text=True)
        stack.callback(producer.kill)
        lines: list[str] = []
        feeder = threading.Thread(target=feed, daemon=True)
        feeder.start()
        for daemon in "frontd-15", "logd", None:
            goal = stored(first, topic) + 100
            wait_for(lambda: stored(first, topic) > goal)
            if daemon is not None:
                nodes[leader - 1].kill(daemon)
                wait_for(lambda: all(has_all(node, nodes) for node in nodes))
        enough.set()
        feeder.join(PATIENCE)
        assert producer.wait(PATIENCE) == 0
        nodes.pop().adminctl("down")
        wait_for(lambda: has_all(first, nodes))
        assert run(*kcat, "-C", "-e") == "".join(lines)
        check_a_node_without_the_others(first, nodes[1], topic)


if __name__ == "__main__":
    main(globals(), "--kafka-port", "9092", "--cluster-port", "7500")
