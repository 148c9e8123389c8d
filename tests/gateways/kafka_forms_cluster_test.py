"""Packed batches keep their size on disks, between nodes, in a new replica and up to consumers."""

import os
import shutil
import time
from contextlib import ExitStack
from random import Random

from gateway_cluster import Cluster, enter_network
from gateway_node import SEED, Node, wait_for
from kafka_batches import Record, compressed, noise
from kafka_forms_test import BEGIN_MS, SMALL_FILES, ask, exit_code, fetch, java, seal
from kafka_wire_test import Client

MIB = 1 << 20
BATCHES, RECORDS = 200, 150


def received(node: Node) -> int:
    return node.metric("bus_received_bytes_total")


def in_chunks(node: Node) -> int:
    return node.metric("chunk_bytes")


def produce(cluster: Cluster) -> int:
    """Return the bytes that were sent."""
    dice, nodes = Random(SEED), cluster.nodes
    values = [(noise(dice, 300) + "x" * 700).encode() for _ in range(RECORDS)]
    batch = compressed("lz4", [Record(BEGIN_MS, None, value) for value in values])
    sent, client = BATCHES * len(batch), Client(nodes[0])
    for _ in range(BATCHES):
        wait_for(lambda: client.produce("t", batch)[0] == 0)
    wait_for(lambda: all(node.metric("journal_bytes_total") > 0.9 * sent for node in nodes))
    # One of them is the leader, which gets the batches from the gateway.
    between = sum(map(received, nodes)) - sent
    written = [node.metric("journal_bytes_total") for node in nodes]
    seal(*nodes)
    on_disk = max(size + in_chunks(node) for size, node in zip(written, nodes))
    fetched = sum(map(len, fetch(java(nodes[0]), "t", 0)))
    factors = [size / sent for size in (on_disk, between, fetched)]
    print("for each byte: {:.2f} on disk, {:.2f} between nodes, {:.2f} fetched".format(*factors))
    assert all(factor <= most for factor, most in zip(factors, (2.3, 2.3, 1.2)))
    return sent


def copy_to_an_empty_disk(cluster: Cluster, sent: int) -> None:
    """The copy begins inside a batch. A slow machine can only make it slower than its limit."""
    first, _, new = cluster.nodes
    first.adminctl(*"stream delete busy --now --yes busy".split())
    first.adminctl(*f"stream purge t --before {RECORDS // 2} --yes t".split())
    assert ask(first, "cluster set copy_rate=1M")["copy_rate"] == MIB
    new.adminctl("down")
    shutil.rmtree(new.dir / "data/logd")
    began = time.monotonic()
    new.up()
    wait_for(lambda: received(new) > 3 * MIB)
    assert received(new) < (time.monotonic() - began + 2) * MIB
    first.adminctl("cluster", "set", "copy_rate=1G")
    cluster.wait_until_healthy()
    first.adminctl("stream", "verify", "t")
    assert received(new) < 2 * sent


def damage_a_chunk(cluster: Cluster) -> None:
    """The node gets the batch from another one."""
    node = cluster.nodes[1]
    node.adminctl("down")
    node.adminctl("fsck", str(node.dir))
    file = max(node.dir.glob("data/logd/chunks/*.rgc"), key=lambda file: file.stat().st_size)
    content = bytearray(file.read_bytes())
    content[len(content) // 2] ^= 1
    file.write_bytes(content)
    assert exit_code(node, "fsck", str(node.dir)) == 1
    node.up()
    wait_for(lambda: exit_code(node, "stream", "verify", "t") == 0)


def main() -> None:
    os.environ.update(SMALL_FILES)
    with ExitStack() as stack:
        cluster = Cluster(stack, "--kafka")
        cluster.nodes[0].adminctl("stream", "ensure", "t", "--replicas", "3")
        cluster.wait_until_healthy()
        copy_to_an_empty_disk(cluster, produce(cluster))
        damage_a_chunk(cluster)
    print("1 passed, 0 failed")


if __name__ == "__main__" and enter_network():
    main()
