"""What the clients of each protocol see of a planned switch."""

import queue
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

from confluent_kafka import Consumer, TopicPartition  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, wait_for
from jetstream_peer import SECOND, Peer
from kafka_consumer_test import Member, create
from kafka_share_client import ACCEPT, REJECT, Worker
from kafka_share_test import start
from kafka_txn_test import begin
from kafka_wire_test import Client
from mirror_crew import Crew
from mirror_sites import Site

WEST = Node()
SITES: list[Site] = []


def sites(node: Node) -> list[Site]:
    """Return east and west, which copy each other."""
    if not SITES:
        SITES.extend(Site(each, "default") for each in (node, WEST))
        SITES[0].mirror(SITES[1])
        SITES[1].mirror(SITES[0])
    return SITES


@contextmanager
def freezing(site: Site, stream: str, waits_for: str) -> Iterator[None]:
    """The freeze must wait until the block has run."""
    command = site.node.command("stream", "freeze", stream)
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as freeze:
        assert freeze.stderr and any(waits_for in line.decode() for line in freeze.stderr)
        yield
        assert freeze.wait(PATIENCE) == 0


def test_busy_consumers_at_both_sites_repeat_nothing(node: Node) -> None:
    east, west = sites(node)
    east.do("stream ensure busy")
    with ExitStack() as stack:
        crew = Crew(stack, "busy", 0.01)
        crew.start("east", [node])
        for first, name, old, new in (0, "east", east, west), (300, "west", west, east):
            old.do("pub busy", "".join(f"{first + i}\n" for i in range(300)))
            crew.wait_for_work(name)
            old.do("stream freeze busy")
            crew.end_shift(name)
            new.wait("busy", state="frozen")
            if new is west:
                crew.start("west", [WEST])
                wait_for(lambda: west.ask("group info busy manual")["members"])
            crew.collect("neither")
            new.do("mirror promote m busy")
        crew.finish("east", set(range(600)))


def test_a_member_loses_only_the_frozen_topic_until_that_is_undone(node: Node) -> None:
    east, west = sites(node)
    create(node, cold=2, warm=1)
    member = Member(Client(node), "both", "a")
    assert member.beat(topics=["cold", "warm"]) == 0 and member.partitions() == [0, 0, 1]
    with freezing(east, "cold", "the members of Kafka group 'both'"):
        assert member.partitions() == [0] and member.commit("cold", 1) == 0
        assert member.partitions() == [0]
    west.wait("cold._p1", state="frozen")
    for group, partitions in ("both", []), ("local", [0, 1]):
        other = Member(Client(WEST), group, "b")
        assert other.beat(topics=["cold"]) == 0 and other.partitions() == partitions
    east.do("stream freeze cold --undo")
    wait_for(lambda: member.partitions() == [0, 0, 1])
    assert "--accept-repeats" in east.error("stream freeze cold --wait 0")
    east.do("stream freeze cold --accept-repeats")


def test_transactions_go_on_until_the_members_have_finished(node: Node) -> None:
    east, _ = sites(node)
    producer = begin(node, "step")
    member = Member(Client(node), "step-members", "a")
    assert member.beat(topics=["step"]) == 0 and member.partitions() == [0]
    wait_for(lambda: "Kafka group" in east.error("stream freeze step --wait 200ms"))
    assert (producer.add("step"), producer.offset(0), producer.end()) == (0, 0, 0)
    wait_for(lambda: member.partitions() == [])
    assert member.partitions() == []
    assert (producer.add("step"), producer.offset(0), producer.end(False)) == (29, 30, 0)
    east.do("stream freeze step")


def test_a_reader_that_chooses_its_partitions_commits_until_the_end(node: Node) -> None:
    east, west = sites(node)
    east.do("stream ensure alone")
    east.do("pub alone", "a\nb\nc\n")
    reader = Consumer({"bootstrap.servers": node.address("kafka"), "group.id": "alone"})
    reader.commit(offsets=[TopicPartition("alone", 0, 1)], asynchronous=False)
    with freezing(east, "alone", "to reach the end"):
        reader.commit(offsets=[TopicPartition("alone", 0, 3)], asynchronous=False)
    reader.close()
    west.wait("alone")
    west.do("mirror promote m alone")
    assert west.ask("group info alone alone")["floor"] == 3


def test_a_share_group_finishes_what_it_holds(node: Node) -> None:
    east, west = sites(node)
    worker = start(node, "shared", 4)
    jobs = worker.take(2)
    with freezing(east, "shared", "the consumers of group 'shared'"):
        assert worker.fetch() == [] and worker.acknowledge(ACCEPT, *jobs) == []
    west.wait("shared", state="frozen")
    other = Worker(Client(WEST), "shared").join("shared")
    assert worker.fetch() == other.fetch() == []
    west.do("mirror promote m shared")
    assert other.take(2) == [(0, 2, 1), (0, 3, 1)]


def test_a_freeze_names_a_missing_stream_for_dead_letters(node: Node) -> None:
    east, _ = sites(node)
    worker = start(node, "mortal", 1)
    east.do("group set mortal mortal --dlq grave")
    east.do("stream delete grave --yes grave")
    assert worker.acknowledge(REJECT, *worker.take(1)) == []
    missing = "group 'mortal' to reach stream 'grave', which is missing"
    with freezing(east, "mortal,grave.#", missing):
        east.do("stream ensure grave --dedup optional")
    assert east.ask("stream info grave")["records"] == 1


def test_jetstream_acknowledges_on_a_new_connection(node: Node) -> None:
    east, west = sites(node)
    peer = Peer(node.address("nats"))
    east.do("stream ensure held")
    east.do("pub held", "a\nb\n")
    config = {"durable_name": "c", "ack_policy": "explicit", "ack_wait": 3600 * SECOND}
    peer.api("CONSUMER.CREATE.held.c", {"stream_name": "held", "config": config})
    (message,) = peer.pull("held.c", 1)
    with freezing(east, "held", "the consumers of group 'c'"):
        peer.close()
        peer.connect()
        assert peer.answer(message, "+ACK") == ""
    west.wait("held")
    west.do("mirror promote m held")
    assert west.ask("group info held c")["floor"] == 1


def test_frozen_and_copied_buckets_can_be_read(node: Node) -> None:
    east, west = sites(node)
    node.javascript("buckets.mjs", "fillStill")
    peer = Peer(node.address("nats"))
    peer.send(f"SUB {peer.watch('KV_still', '$KV.still.b', 'all')[0]} watch")
    assert peer.receive("watch").payload == "2"
    east.do("stream freeze KV_still,OBJ_still")
    for stream in "KV_still", "OBJ_still":
        west.wait(stream, state="frozen")
    for each in node, WEST:
        each.javascript("buckets.mjs", "readStill")
    west.do("mirror promote m KV_still")
    west.do("put KV_still $KV.still.b west")
    change = peer.receive("watch")
    assert (change.payload, change.delivery) == ("west", 2)


def test_each_site_keeps_the_secrets_of_a_push(node: Node) -> None:
    posts: queue.Queue[tuple[bytes, str]] = queue.Queue()

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            posts.put((self.rfile.read(int(self.headers["Content-Length"])), self.headers["Key"]))
            self.send_response_only(204)
            self.end_headers()

    def info(site: Site) -> Any:
        return site.ask("push info pushed p")

    east, west = sites(node)
    server = HTTPServer(("127.0.0.1", 0), Receiver)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    url = f"http://127.0.0.1:{server.server_port}/"
    ensure = f"push ensure pushed p --format single --headers-file - --url {url}"
    east.do("stream ensure pushed")
    east.do(ensure, "Key: east")
    wait_for(lambda: not west.error("push info pushed p"))
    west.do("push rotate pushed p --headers-file -", "Other: west")
    assert info(west)["headers"] == "Other"
    west.do(ensure, "Key: west")
    assert "a mirror copies" in west.error(f"{ensure}other", "Key: west")
    assert (info(west)["state"], info(west)["version"]) == ("paused", 1)
    for name, old, new in ("east", east, west), ("west", west, east), ("east", east, None):
        old.do(f"pub pushed {name}")
        assert posts.get(timeout=PATIENCE) == (name.encode(), name)
        if new:
            old.do(f"group set pushed p --description {name}")
            old.do("stream freeze pushed")
            new.wait("pushed", state="frozen")
            new.do("mirror promote m pushed")
    east.do(f"{ensure}other --version 9", "Key: east")
    wait_for(lambda: "lacks the right manage" in west.do("mirror info m -o json"))
    assert info(west)["url"] == url
    rights = "--role=read", "--rule=allow manage stream:pushed@p"
    east.node.adminctl("user", "set", east.namespace, *rights)
    wait_for(lambda: info(west)["url"] == f"{url}other")
    assert (info(west)["secrets"], info(west)["headers"]) == (0, "")


if __name__ == "__main__":
    with WEST:
        main(globals())
