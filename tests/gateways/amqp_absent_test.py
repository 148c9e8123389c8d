"""AMQP on three nodes, of which one has an old catalogue, stalls, or is down with its stream."""

import json
import threading
import time
from contextlib import ExitStack

from amqp_relay_test import bodies, channel_of, declare, metric, ready
from gateway_cluster import Cluster, enter_network
from gateway_node import wait_for


def a_gateway_that_has_missed_a_binding_waits_for_it(cluster: Cluster, late: int) -> None:
    """Each node has its turn, so also the catalogue's leader."""
    name, node = f"missed-{late}", cluster.nodes[late]
    with channel_of(cluster.nodes[late - 1]) as binder, channel_of(node) as publisher:
        declare(binder, name)
        publisher.basic_publish("amq.direct", name, b"unbound")
        asked = metric(node, "route_checks_total")
        publisher.basic_publish("", name, b"known")
        assert metric(node, "route_checks_total") == asked
        message = "amq.direct", name, b"new"
        sending = threading.Thread(target=publisher.basic_publish, args=message)
        with cluster.hang(late, "raftd"):
            binder.queue_bind(name, "amq.direct")
            sending.start()
            wait_for(lambda: metric(node, "route_checks_total") > asked)
        sending.join()
        assert bodies(binder, name, 2) == [b"known", b"new"]


def an_absent_stream_holds_up_no_dead_letters_for_others(cluster: Cluster) -> None:
    lines = [str(number) for number in range(5000)]
    node = cluster.nodes[2]
    node.adminctl("stream", "ensure", "lone", "--replicas", "1")
    [replica] = json.loads(node.adminctl("-o", "json", "stream", "info", "lone"))["replicas"]
    victim = replica["node"] - 1
    node = cluster.nodes[victim - 1]
    with channel_of(node) as channel:
        declare(channel, "source", dead_letter_exchange="amq.fanout", message_ttl=1)
        declare(channel, "healthy")
        for name in "lone", "healthy":
            channel.queue_bind(name, "amq.fanout")
        with cluster.kill(victim):
            node.adminctl("pub", "source", stdin="\n".join(lines))
            assert [body.decode() for body in bodies(channel, "healthy", len(lines))] == lines
        wait_for(lambda: set(node.adminctl("read", "lone").split()) == set(lines))
        assert ready(channel, "healthy") == 0


def idle_gets_outlast_a_stalled_leader(cluster: Cluster, stalled: int) -> None:
    """Each get has a channel, and so a member, of its own. Some of them leave during the stall."""
    node = cluster.nodes[stalled - 1]
    with channel_of(node) as channel:
        queues = [f"polled-{stalled}-{number}" for number in range(6)]
        for queue in queues:
            declare(channel, queue)
            node.adminctl("pub", queue, stdin="job\n" * 10)
        for queue in queues * 10:
            assert channel.connection.channel().basic_get(queue, auto_ack=True)[2] == b"job"
            time.sleep(0.03)
        with cluster.hang(stalled, "logd"):
            assert [ready(channel, queue) for queue in queues] == [0] * len(queues)
        assert [ready(channel, queue) for queue in queues] == [0] * len(queues)


if __name__ == "__main__" and enter_network():
    with ExitStack() as stack:
        three = Cluster(stack, "--amqp")
        for each in range(3):
            a_gateway_that_has_missed_a_binding_waits_for_it(three, each)
            three.wait_until_healthy()
            idle_gets_outlast_a_stalled_leader(three, each)
            three.wait_until_healthy()
        an_absent_stream_holds_up_no_dead_letters_for_others(three)
    print("3 passed, 0 failed")
