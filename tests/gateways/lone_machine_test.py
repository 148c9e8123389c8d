"""Kafka's and JetStream's replicas on one machine with three nodes. Needs ports 7500 to 7799."""

import json
from contextlib import ExitStack

from gateway_node import Node
from jetstream_peer import Peer
from kafka_topics_test import create


def main() -> None:
    with ExitStack() as stack:
        nodes: list[Node] = []
        for port in "7500", "7600", "7700":
            joining = ["--join", nodes[0].adminctl("cluster", "token").strip()] if nodes else []
            options = "--kafka-port", "0", "--nats-port", "0", "--cluster-port", port, *joining
            node = Node(*options, env={"RAILGUN_RAFTD_CLUSTER_MACHINE": "a"})
            nodes.append(stack.enter_context(node))
        first = nodes[0]
        first.adminctl("cluster", "status", "--wait")
        peer = Peer(first.address("nats"))
        error = peer.api("STREAM.CREATE.s", {"num_replicas": 3})["error"]
        assert error["err_code"] == 10005 and "3 machines" in error["description"], error
        for topic in "abc":  # of two partitions each
            assert create(first, topic, factor=3) == 0
        plan = json.loads(first.adminctl("cluster", "plan", "-o", "json"))
        assert [each["replicas"] for each in plan["nodes"]] == [2, 2, 2], plan
    print("1 passed, 0 failed")


if __name__ == "__main__":
    main()
