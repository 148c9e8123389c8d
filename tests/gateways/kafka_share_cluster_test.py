"""Share groups on three nodes."""

import json
import signal
from contextlib import ExitStack

from gateway_cluster import Cluster, enter_network
from gateway_node import Node, wait_for
from kafka.protocol.metadata import MetadataRequest  # type: ignore[import]
from kafka_share_client import ACCEPT, REJECT, Worker, configure
from kafka_share_test import info, publish
from kafka_wire_test import Client


def test_a_new_leader_delivers_only_what_was_not_accepted(cluster: Cluster) -> None:
    def worker_at(node: Node) -> Worker:
        worker = Worker(Client(node), "jobs")
        worker.topic, worker.partitions = bytes.fromhex(stream["stream_id"].replace("-", "")), [0]
        return worker

    first = cluster.nodes[0]
    settings = {
        "share.auto.offset.reset": "earliest",
        "share.record.lock.duration.ms": 3_600_000,
        "errors.deadletterqueue.topic.name": "graves",
    }
    for name in "jobs", "graves":
        first.adminctl("stream", "ensure", name, "--replicas", "3")
    wait_for(lambda: configure(Client(first), "jobs", **settings) == 0)
    publish(first, "jobs", 4)
    cluster.wait_until_healthy()
    stream = json.loads(first.adminctl("stream", "info", "jobs", "-o", "json"))
    victim = Client(first).send(MetadataRequest[1](["jobs"])).receive().topics[0][3][0][2] - 1
    leader, other = cluster.nodes[victim], cluster.nodes[victim - 1]
    doomed, survivor = worker_at(leader), worker_at(other)
    done, *_ = doomed.take(4)
    wait_for(lambda: doomed.acknowledge(ACCEPT, done) == [])
    assert survivor.fetch() == []
    leader.signal_all(signal.SIGKILL)
    jobs = survivor.take(3)
    assert [offset for _, offset, _ in jobs] == [1, 2, 3]
    wait_for(lambda: survivor.acknowledge(REJECT, *jobs) == [])
    wait_for(lambda: info(other, "jobs")["dead"] == 3)


if __name__ == "__main__" and enter_network():
    with ExitStack() as stack:
        test_a_new_leader_delivers_only_what_was_not_accepted(Cluster(stack, "--kafka"))
    print("1 passed, 0 failed")
