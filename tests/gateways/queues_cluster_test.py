"""Queues on three nodes, with native frames, while their leaders change."""

import signal
from contextlib import ExitStack

from gateway_cluster import Cluster, enter_network
from gateway_node import wait_for
from queue_client import Queue, offsets_in
from rights_native import Fields, decode, encode


def leader_of(queue: Queue, suffix: str = "") -> int:
    return int(queue.stream_info(suffix)["leader"]) - 1


def away_from_leader(cluster: Cluster, queue: Queue) -> int:
    leader = leader_of(queue)
    queue.node = cluster.nodes[leader - 1]
    queue.connect_again()
    return leader


def test_members_keep_their_roles_and_messages(cluster: Cluster) -> None:
    for fault in cluster.restart, cluster.kill:
        queue = Queue(cluster.nodes[0], mode="MODE_EXCLUSIVE", order=1, priorities=True)
        leader = away_from_leader(cluster, queue)
        queue.publish(times=6)
        draining, active, passive = queue.join(2), queue.join(1), queue.join(passive=True)
        assert queue.take(draining, 2) == [1, 2]
        queue.drain(draining)
        assert queue.take(active, 1) == [3]
        standby = queue.join(9, priority=5)
        queue.ack(draining, 1, sync=True)
        with fault(leader):
            assert queue.get(passive) == (4, fault == cluster.kill)
            assert queue.counts() == (2, 3, 2)
            queue.ack(draining, 2)
            queue.next_frame(draining, "cancel_ok")
            queue.call("cancel", active)
            assert queue.take(standby, 3) == [3, 5, 6]
        cluster.wait_until_healthy()


def test_a_killed_frontd_loses_its_messages_with_a_failure(cluster: Cluster) -> None:
    queue = Queue(cluster.nodes[0], on_crash="COUNT")
    queue.publish()
    assert queue.take(queue.join(1), 1) == [1]
    queue.node.kill("frontd", signal.SIGKILL)
    queue.node = cluster.nodes[1]
    queue.connect_again()
    again = queue.next_frame(queue.join(1), "deliver")["redelivered"]
    assert decode("Redelivered", again)["failed"] == 1


def test_a_large_dead_letter_reaches_another_node(cluster: Cluster) -> None:
    queue = Queue(cluster.nodes[0], dlq={"note": "n" * 4000})
    while leader_of(queue) == leader_of(queue, "-dead"):
        queue = Queue(cluster.nodes[0], dlq={"note": "n" * 4000})
    record = encode("Record", {"payload": "<<1>>" + "x" * (16 << 20), "ttl_ms": 1})
    record += encode("Record", {"headers": {"name": "a", "value": "b" * 30}}) * 5000
    publish = {"stream": queue.name, "batch": {"records": record}, "large": True}
    # On a busy machine, so large a record can cause an election. Its outcome is then unknown.
    wait_for(lambda: "publish_ok" in queue.ask("publish", publish))
    wait_for(lambda: queue.stream_info()["records"] == 0)
    assert queue.stream_info("-dead")["bytes"] > 16 << 20


def test_the_next_leader_finishes_the_end(cluster: Cluster) -> None:
    queue = Queue(cluster.nodes[0], dlq={})
    leader = away_from_leader(cluster, queue)
    dead: Fields = {"kind": "STREAM", "name": f"{queue.name}-dead"}
    queue.call("delete", **dead)
    queue.call("cancel", queue.join(passive=True))  # or the END would await a first member
    queue.publish({"ttl_ms": 1})
    assert queue.control("END", if_none_ready=True, if_no_members=True) == (0, 0, 0)
    with cluster.kill(leader):
        wait_for(lambda: queue.refusal("publish").startswith("STREAM_DELETED"))
        queue.node.adminctl("stream", "undelete", dead["name"])
        wait_for(queue.is_deleted)
        assert offsets_in(queue.dead_letters(1)) == [1]


if __name__ == "__main__" and enter_network():
    with ExitStack() as stack:
        three = Cluster(stack, "--nats")
        test_a_large_dead_letter_reaches_another_node(three)
        test_members_keep_their_roles_and_messages(three)
        test_a_killed_frontd_loses_its_messages_with_a_failure(three)
        test_the_next_leader_finishes_the_end(three)
    print("4 passed, 0 failed")
