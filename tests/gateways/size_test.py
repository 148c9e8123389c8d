"""A stream's size counts only kept records, never more than Kafka or NATS, and stays with them."""

import json
import random
from contextlib import ExitStack

from gateway_cluster import Cluster, enter_network
from gateway_node import Node, main, run, wait_for
from jetstream_peer import Peer
from kafka.record import default_records  # type: ignore[import]
from kafka_settings_test import create
from kafka_txn_operate_test import repair
from kafka_wire_test import Client
from mirror_sites import Site
from operate_test import attempt

GZIP = 1
LINES = [b"%05d " % i + b"the same words again " * 20 for i in range(1000)]
PLAIN = sum(map(len, LINES))


def batch(codec: int, lines: list[bytes] = LINES) -> bytes:
    builder = default_records.DefaultRecordBatchBuilder(2, codec, 0, -1, -1, -1, 1 << 30)
    for i, line in enumerate(lines):
        builder.append(i, 1000, None, line, [])
    return bytes(builder.build())


SENT = len(batch(GZIP))


def kept(node: Node, stream: str) -> tuple[int, int]:
    """Return the number of records and their size; zeros if there is no answer."""
    code, text = attempt(node, "stream", "info", stream, "-o", "json")
    info = json.loads(text) if code == 0 else {}
    return info.get("records", 0), info.get("bytes", 0)


def holders(node: Node, stream: str) -> list[int]:
    code, text = attempt(node, "stream", "info", stream, "-o", "json")
    return [each["node"] for each in json.loads(text)["replicas"]] if code == 0 else []


def fill(node: Node, topic: str) -> tuple[int, int]:
    create(node, topic, 1, {"retention.bytes": str(3 * SENT)})
    for _ in range(3):
        assert Client(node).produce(topic, batch(GZIP))[0] == 0
    records, size = kept(node, topic)
    assert records == 3000 and 3 * SENT - 9 < size <= 3 * SENT
    return records, size


def test_readers_take_no_room(node: Node) -> None:
    node.adminctl("stream", "ensure", "news", "--max-bytes", "2K")
    for i in range(20):
        node.adminctl("pub", "news", "x" * 100)
        node.adminctl("consume", "news", "-g", f"g{i}", "-n", "1")
    assert kept(node, "news") == (20, 2000)
    node.adminctl("pub", "news", "x" * 149)
    wait_for(lambda: kept(node, "news") == (19, 1949))


def test_a_quota_does_not_count_overwritten_values(node: Node) -> None:
    inside = "--namespace", "small"
    node.adminctl("stream", "ensure", "state", "--table", "true", "--per-key", "1", *inside)
    node.adminctl("pub", "state", "--key", "schema", "1", *inside)
    node.adminctl("pub", "state", "--key", "all", *inside, stdin=("x" * 100000 + "\n") * 30)
    node.adminctl("quota", "set", "small", "--bytes", "1M")
    for _ in range(3):
        node.adminctl("pub", "state", "--key", "schema", "2", *inside)
    node.adminctl("quota", "set", "small", "--bytes", "90K")
    wait_for(lambda: "QUOTA" in attempt(node, "pub", "state", "--key", "k", "3", *inside)[1])


def test_a_full_stream_has_taken_what_nats_takes_and_stays_full_over_a_crash(node: Node) -> None:
    def publish(number: int) -> str:
        return peer.request("full", "x" * 45, f"Nats-Msg-Id: {number:040}\r\n").payload

    peer = Peer(node.address("nats"))
    peer.api("STREAM.CREATE.full", {"name": "full", "max_bytes": 2000, "discard": "new"})
    assert all("error" not in publish(i) for i in range(20))
    node.kill("logd")
    wait_for(lambda: "maximum bytes" in publish(20))
    assert kept(node, "full") == (20, 2000)
    peer.api("STREAM.MSG.DELETE.full", {"seq": 7, "no_erase": True})
    assert "error" not in publish(21) and "maximum bytes" in publish(22)
    peer.close()


def test_a_topic_counts_compressed_bytes_whoever_compresses(node: Node) -> None:
    fill(node, "logs")
    assert Client(node).produce("logs", batch(GZIP))[0] == 0
    wait_for(lambda: 3000 <= kept(node, "logs")[0] < 3010)
    for kind in "producer", "gzip":
        create(node, kind, 1, {"compression.type": kind})
        assert Client(node).produce(kind, batch(0))[0] == 0
    assert kept(node, "producer")[1] == PLAIN and 0 < kept(node, "gzip")[1] <= SENT


def test_backups_mirrors_and_the_store_keep_the_size(_: Node) -> None:
    with Node() as old, Node() as new:
        fill(old, "stored")
        old.adminctl("stream", "set", "stored", "--max-bytes", "1M")
        old.adminctl("pub", "stored", "x" * 50000)
        wanted = kept(old, "stored")
        store, key, file = old.dir / "store", old.dir / "key", str(old.dir / "backup")
        store.mkdir()
        old.adminctl("store", "set", f"dir:{store}")
        key.write_text(old.adminctl("store", "key"))
        old.adminctl("store", "ship", "--wait")
        new.adminctl("restore", "--from", f"dir:{store}", "--key", str(key))
        new.adminctl("cluster", "resume")
        assert kept(new, "stored") == wanted
        old.adminctl("stream", "backup", "stored", file)
        for name in "a", "b":
            old.adminctl("stream", "restore", file, "--as", name)
            assert kept(old, name) == wanted
        source, target = Site(old, "default"), Site(new, "default")
        target.do(f"mirror ensure a --from {source.url} --streams a --secret-file -", source.secret)
        target.do(f"mirror ensure b --from kafka://{old.address('kafka')} --streams b")
        wait_for(lambda: kept(new, "a") == wanted and kept(new, "b")[0] == wanted[0])
        assert 0 < kept(new, "b")[1] <= wanted[1]
        new.adminctl("mirror", "verify", "b")


def test_a_mirror_counts_no_more_than_the_batches_in_kafka(old: Node) -> None:
    numbers = [range(first, first + 3000) for first in range(0, 39000, 3000)]
    batches = {
        "k.repeated": batch(GZIP, [random.Random(1).randbytes(30000)] * 10),
        "k.counters": batch(GZIP, [b"".join(n.to_bytes(4, "big") for n in row) for row in numbers]),
        "k.equal": batch(GZIP, [b"x"] * 5000),
    }
    for name, sent in batches.items():
        old.adminctl("stream", "ensure", name)
        assert Client(old).produce(name, sent)[0] == 0
    with Node() as new:
        source = f"kafka://{old.address('kafka')}"
        new.adminctl("mirror", "ensure", "k", "--from", source, "--streams", "k.*")
        wait_for(lambda: all(kept(new, name)[0] == kept(old, name)[0] for name in batches))
        for name, sent in batches.items():
            assert 0 < kept(new, name)[1] <= len(sent), (name, kept(new, name), len(sent))


def test_a_mirror_of_nats_and_a_repair_keep_the_size(old: Node) -> None:
    peer = Peer(old.address("nats"))
    peer.api("STREAM.CREATE.n", {"name": "n", "max_bytes": 2000})
    for i in range(20):
        peer.request("n", "x" * 48, f"Nats-Msg-Id: {i:040}\r\n")
    peer.api("STREAM.MSG.DELETE.n", {"seq": 7, "no_erase": True})
    peer.close()
    with Node() as new:
        source = f"nats://{old.address('nats')}"
        new.adminctl("mirror", "ensure", "n", "--from", source, "--streams", "n")
        wait_for(lambda: kept(new, "n")[0] == 19)
        assert kept(new, "n") == kept(old, "n") == (19, 1900)
        wanted = fill(new, "s")
        new.adminctl("down")
        repair(new)
        wait_for(lambda: kept(new, "s") == wanted)


def test_each_leader_knows_the_size_also_after_a_move(_: Node) -> None:
    with ExitStack() as stack:
        cluster = Cluster(stack, "--kafka-port", "0")
        wanted = fill(cluster.nodes[0], "logs")
        for node in cluster.nodes:
            node.kill("logd")
            wait_for(lambda: kept(cluster.nodes[0], "logs") == wanted)
        cluster.wait_until_healthy()
        first = cluster.nodes[0]
        first.adminctl("stream", "ensure", "moved", "--replicas", "1")
        assert Client(first).produce("moved", batch(GZIP))[0] == 0
        wanted = kept(first, "moved")
        assert 0 < wanted[1] <= SENT
        target = holders(first, "moved")[0] % 3 + 1
        first.adminctl("stream", "move", "moved", "--to", str(target))
        wait_for(lambda: holders(first, "moved") == [target] and kept(first, "moved") == wanted)


if __name__ == "__main__" and enter_network():
    run("ip", "link", "set", "lo", "up")
    main(globals())
