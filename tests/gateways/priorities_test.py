"""Groups with priorities or a rate: consumers, leases, pushes, Kafka's producers and mirrors."""

import json
import queue
import threading
import time
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

from confluent_kafka import Producer  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, wait_for
from jetstream_config_test import consumer
from jetstream_peer import Peer
from kafka.protocol.group import JoinGroupRequest  # type: ignore[import]
from kafka_broker import array as kafka_array
from kafka_broker import text as kafka_text
from kafka_consumer_test import Member
from kafka_share_test import start
from kafka_wire_test import Client
from mirror_sites import Site

INCONSISTENT_GROUP_PROTOCOL, INVALID_REQUEST = 23, 42
SMALL = "--priorities strict --max-waiting 8"  # nearly all is passed over, and read again


def do(node: Node, words: str, stdin: str = "") -> str:
    return node.adminctl(*words.split(), stdin=stdin)


def ask(node: Node, words: str) -> Any:
    return json.loads(do(node, f"{words} -o json"))


def lines(word: str, end: int, first: int = 0) -> str:
    return "".join(f"{word}{number}\n" for number in range(first, end))


def crash(node: Node) -> None:
    before = node.pid("logd")
    node.kill("logd")
    wait_for(lambda: node.pid("logd") != before)


def post(node: Node, stream: str, verb: str, body: object = None) -> Any:
    address = (node.dir / "run/frontd-0.address").read_text().strip()
    with closing(HTTPConnection(address, timeout=PATIENCE)) as http:
        text = json.dumps(body) if body else ""
        http.request("POST", f"/v1/streams/{stream}/groups/g/{verb}", text)
        return json.load(http.getresponse())


def test_a_work_queue_keeps_its_order_and_its_jobs_through_a_crash(node: Node) -> None:
    do(node, "stream ensure queue --retention acked --remove-acked")
    do(node, f"group ensure queue g {SMALL}")
    for priority in 0, 50, 100:
        do(node, f"pub queue --priority {priority}", lines(f"{priority}-", 40))
    assert do(node, "consume queue -g g -n 50") == lines("100-", 40) + lines("50-", 10)
    wait_for(lambda: ask(node, "stream info queue")["records"] <= 70)
    crash(node)
    do(node, "pub queue urgent --priority 255")
    info = ask(node, "group info queue g")
    assert (info["lag"], info["redelivery"]) == (71, 0), info
    assert ask(node, "stream info queue")["records"] == 71
    assert do(node, "consume queue -g g -n 71") == "urgent\n" + lines("50-", 40, 10) + lines("0-", 40)
    wait_for(lambda: ask(node, "stream info queue")["records"] == 0)


def test_compressed_batches_of_kafka_have_priorities_in_a_header(node: Node) -> None:
    do(node, "stream ensure packed")
    do(node, "group ensure packed g --priorities strict --group-mode exclusive --order relaxed")
    producer = Producer({"bootstrap.servers": node.address("kafka"), "compression.type": "zstd"})
    values = ["soon", "-1", "50", "100", "999"]
    for value in values * 100:
        producer.produce("packed", value, headers={"railgun-priority": value})
    assert producer.flush(PATIENCE) == 0
    wanted = "999\n" * 100 + "100\n" * 100 + "50\n" * 100 + "soon\n-1\n" * 100
    assert do(node, "consume packed -g g -n 500 --prefetch 64") == wanted


def test_a_purge_counts_its_losses_and_dead_letters_keep_their_priority(node: Node) -> None:
    do(node, "stream ensure purged")
    do(node, f"group ensure purged g {SMALL} --dlq dead")
    do(node, "pub purged", lines("old", 30))
    do(node, "pub purged bad --priority 5")
    do(node, "consume purged -g g -n 1 --reject")
    wait_for(lambda: ask(node, "group info purged g")["dead"] == 1)
    do(node, "stream purge purged --yes purged")
    info = ask(node, "group info purged g")
    assert (info["lag"], info["gap_records"]) == (0, 30), info
    do(node, "pub purged low --priority 4")
    do(node, "pub purged high --priority 6")
    do(node, "dlq replay purged g --all")
    assert do(node, "consume purged -g g -n 3") == "high\nbad\nlow\n"


def test_leases_follow_the_weights_and_the_filter(node: Node) -> None:
    do(node, "stream ensure leased")
    do(node, "group ensure leased g --priorities 1,3 --filter a --max-waiting 8")
    do(node, "pub leased --key b --priority 1", "other\n" * 40)
    do(node, "pub leased --key a", "low\n" * 40)
    do(node, "pub leased --key a --priority 1", "high\n" * 40)
    got = [post(node, "leased", "fetch?limit=1&wait=60s&lease=1h")["messages"][0] for _ in range(8)]
    assert sorted(each["payload"] for each in got) == ["high"] * 6 + ["low"] * 2
    receipts = [each["receipt"] for each in got]
    assert post(node, "leased", "ack", {"receipts": receipts})["done"] == 8
    assert post(node, "leased", "ack", {"receipts": receipts})["already"] == 8
    waiting = "70-" + receipts[0].partition("-")[2]  # as if a lost leader had leased it
    assert post(node, "leased", "ack", {"receipts": [waiting]})["failed"]
    do(node, "group set leased g --priorities strict")
    assert do(node, "consume leased -g g -n 72") == "high\n" * 34 + "low\n" * 38


def test_a_mirror_and_a_backup_have_what_was_passed_over(node: Node) -> None:
    with Node("--listen", "127.0.0.1") as other:
        east, west = Site(node, "sites"), Site(other, "sites")
        east.do("stream ensure jobs")
        east.do(f"group ensure jobs g {SMALL}")
        east.do("pub jobs", lines("low", 30))
        east.do("pub jobs --priority 7", lines("high", 30))
        assert east.do("consume jobs -g g -n 10") == lines("high", 10)
        east.do(f"stream backup jobs {node.dir}/jobs.tar")
        west.mirror(east)
        west.do("mirror verify m")
        east.switch_to(west)
        assert west.ask("group info jobs g")["lag"] == 50
        assert west.do("consume jobs -g g -n 50") == lines("high", 30, 10) + lines("low", 30)
    do(node, f"stream restore {node.dir}/jobs.tar")
    assert do(node, "consume jobs -g g -n 60") == lines("high", 30) + lines("low", 30)


def test_a_rate_holds_for_all_members_until_it_is_removed(node: Node) -> None:
    do(node, "stream ensure slow")
    do(node, "group ensure slow g --rate 1/24h")
    do(node, "pub slow", lines("", 30))
    assert len(post(node, "slow", "fetch?limit=9&wait=60s&lease=1h")["messages"]) == 1
    assert post(node, "slow", "fetch?limit=9&wait=100ms")["messages"] == []
    do(node, "group seek slow g --to first --yes g")  # then the log has the time of the delivery
    crash(node)
    do(node, "pub slow last")
    assert post(node, "slow", "fetch?limit=9&wait=500ms")["messages"] == []
    began = time.monotonic()
    do(node, "group set slow g --rate 20/s")
    count = len(do(node, "consume slow -g g -n 10 --prefetch 100").split())
    assert count <= 20 * (time.monotonic() - began) + 2  # a slow machine only allows more
    do(node, "group set slow g --rate 0")
    assert len(post(node, "slow", "fetch?limit=9&wait=60s")["messages"]) == 9


def test_a_slow_rate_goes_on_after_a_restart_and_at_another_site(node: Node) -> None:
    with Node("--listen", "127.0.0.1") as other:
        east, west = Site(node, "daily"), Site(other, "daily")
        east.do("stream ensure jobs")
        east.do("pub jobs", lines("", 3))
        east.do("group ensure jobs g --rate 1/24h")
        east.do("group seek jobs g --to first --yes g")
        crash(node)
        assert east.do("consume jobs -g g -n 1") == "0\n"
        west.mirror(east)
        east.switch_to(west)
        assert not west.do("consume jobs -g g --idle 500ms")


def test_a_rate_holds_for_share_groups_and_jetstream(node: Node) -> None:
    worker, peer = start(node, "shared", 0), Peer(node.address("nats"))
    peer.api("STREAM.CREATE.jet", {})
    consumer(peer, "jet.pull", {})
    consumer(peer, "jet.push", {"deliver_subject": "out", "ack_policy": "none"})
    for group in "shared shared", "jet pull", "jet push":
        do(node, f"group set {group} --rate 1/24h")
    consumer(peer, "jet.pull", {"description": "an update keeps the rate"})
    for stream in "shared", "jet":
        do(node, f"pub {stream}", lines("", 5))
    assert len(worker.take(1)) == 1 and worker.fetch() == []
    assert peer.pull("jet.pull", 1) and not peer.pull("jet.pull", 1, no_wait=True)
    peer.send("SUB out out")
    peer.receive("out")
    assert ask(node, "group info jet push")["next_offset"] == 2


def test_a_rate_and_the_members_of_a_kafka_group_exclude_each_other(node: Node) -> None:
    for stream in "limited", "free":
        do(node, f"stream ensure {stream} --partitions 2")
    do(node, "group ensure limited._p1 k --rate 5/s")
    wish = bytes(2) + kafka_array(kafka_text("limited")) + bytes(4)
    join = JoinGroupRequest[0]("k", 600_000, "", "consumer", [("range", wish)])
    assert Client(node).send(join).receive().error_code == INCONSISTENT_GROUP_PROTOCOL
    member = Member(Client(node), "k", "m")
    assert member.beat(topics=["limited"]) == member.beat(pattern="lim.*") == INVALID_REQUEST
    assert member.beat(topics=["free"]) == 0
    do(node, "group ensure free k")
    wait_for(lambda: member.partitions() and ask(node, "group info free k")["members"])
    assert "share group" in Site(node, "default").error("group set free k --rate 5/s")
    do(node, "group set limited._p1 k --rate 0")
    assert member.beat(topics=["limited"]) == 0


def test_a_push_with_a_rate_collects_nothing_while_its_receiver_hangs(node: Node) -> None:
    bodies: queue.Queue[str] = queue.Queue()
    may_answer = threading.Event()

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            bodies.put(self.rfile.read(int(self.headers["Content-Length"])).decode())
            may_answer.wait(PATIENCE)
            self.send_response_only(204)
            self.end_headers()

    server = HTTPServer(("127.0.0.1", 0), Receiver)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    url = f"http://127.0.0.1:{server.server_port}/"
    do(node, "stream ensure pushed")
    do(node, "group ensure pushed beside --rate 20/s")
    do(node, "pub pushed", lines("", 12))
    do(node, f"push ensure pushed g --url {url} --format single --rate 20/s")
    got = {bodies.get(timeout=PATIENCE)}
    do(node, "consume pushed -g beside -n 12")  # by now, the rate would have allowed all
    began = time.monotonic()
    may_answer.set()
    while len(got) < 12:
        got.add(bodies.get(timeout=PATIENCE))
        assert len(got) <= 20 * (time.monotonic() - began) + 4  # a slow machine only allows more
    server.shutdown()


if __name__ == "__main__":
    main(globals())
