"""What Kafka's tools and Flink ask about producers, and how long transactional IDs are kept."""

import json
import struct
import subprocess
from typing import Any

from gateway_node import Node, main, wait_for
from kafka.protocol.produce import ProduceRequest  # type: ignore[import]
from kafka_consumer_test import Reply, array, i32, text
from kafka_txn_test import TABLE, Producer, begin, read
from kafka_wire_test import Client, batch
from mirror_sites import Site


def length(number: int) -> bytes:
    """Return the length of a flexible array or string, in three bytes."""
    number += 1
    return bytes([number & 127 | 128, number >> 7 & 127 | 128, number >> 14])


def take_length(reply: Reply) -> int:
    number = shift = 0
    while (byte := reply.read(1)[0]) >= 128:
        number, shift = number | (byte & 127) << shift, shift + 7
    return (number | byte << shift) - 1


def partition(topic: str) -> bytes:
    return array([text(topic) + array([i32(0)]) + b"\0"])


def producers(node: Node, topic: str) -> dict[int, tuple[int, int, int]]:
    """Return the epoch, the last sequence and the open transaction's offset of each producer."""
    reply = Reply(Client(node), 61, 0, partition(topic))
    assert reply.read(len(topic) + 10)[-3:] == bytes(3)
    rows = [struct.unpack(">qiiqiqx", reply.read(37)) for _ in range(take_length(reply))]
    return {row[0]: (row[1], row[2], row[5]) for row in rows}


def listed(node: Node, *ids: int, state: str = "", pattern: str | None = None) -> Any:
    """Return the error, or the transactional IDs."""
    states, numbers = array([text(state)] * bool(state)), struct.pack(f">{len(ids) + 1}q", *ids, -1)
    reply = Reply(Client(node), 66, 2, states, length(len(ids)), numbers, text(pattern))
    error, _, names = reply.number(2), reply.count(), []
    for _ in range(take_length(reply)):
        names.append(reply.read(take_length(reply)).decode())
        assert reply.read(8) and reply.text() and reply.read(1)
    return error or sorted(names)


def table(node: Node) -> Any:
    return json.loads(node.adminctl("stream", "info", TABLE, "-o", "json"))


def committed(node: Node, name: str) -> Producer:
    producer = begin(node, name)
    producer.write(b"a")
    assert producer.end() == 0
    return producer


def test_a_partition_lists_its_kafka_producers_also_after_a_restart(_: Node) -> None:
    with Node("--kafka-port", "0") as node:
        done, busy, client = committed(node, "t"), begin(node, "busy"), Client(node)
        busy.write(b"b", "t")
        assert busy.offset(0) == 0
        for number in range(2500):  # more than a page
            records = batch(b"c", b"d", producer=number, sequence=0)
            client.send(ProduceRequest[7](None, -1, 1000, [("t", [(0, records)])]))
            while number % 100 == 99 and client.sent:
                client.receive()
        assert client.produce("t", batch(b"e", producer=0, epoch=1, sequence=2))[0] == 45
        node.adminctl("pub", "t", "native")
        wanted = {done.id: (0, 0, -1), busy.id: (0, 0, 1), **dict.fromkeys(range(2500), (0, 1, -1))}
        assert (producers(node, "t"), producers(node, "busy")) == (wanted, {})
        node.adminctl("down")
        node.up()
        assert producers(node, "t") == wanted
        assert listed(node, *[*wanted] * 100, state="Ongoing") == ["busy"]
        assert [listed(node, pattern=each) for each in ("b.*", "b", "(")] == [["busy"], [], 128]


def test_an_operator_aborts_a_whole_transaction_through_one_partition(node: Node) -> None:
    def mark(client: Client, epoch: int, commits: bool = False) -> int:
        marker = struct.pack(">qh?", producer.id, epoch, commits) + partition("one") + bytes(5)
        return Reply(client, 27, 1, array([marker])).read()[-5]

    begin(node, "two")
    begin(node, "one")
    producer = begin(node, "one")
    producer.write(b"a")
    producer.write(b"a", "two")
    writer = Client(node).log_in(node.adminctl("user", "add", "writer", "--role", "write"))
    assert (mark(writer, 1), mark(Client(node), 1, True), mark(Client(node), 0)) == (31, 31, 47)
    assert (read(node, "two"), mark(Client(node), 1), producer.end()) == ((0, 1, b""), 0, 90)
    assert read(node, "one") == read(node, "two") == (1, 1, b"")


def test_every_id_that_kafka_accepts_has_its_own_row(node: Node) -> None:
    names = sorted(["x" * 32766 + "a", "x" * 32766 + "b", "x" * 1024, "a.#, *\0\u00e4"])
    ids = set()
    for epoch in 0, 1:
        for name in map(str.encode, names):
            reply = Reply(Client(node), 22, 2, length(len(name)), name, i32(1000))
            assert reply.number(2) == 0
            ids.add(reply.number(8))
            assert reply.number(2) == epoch
    assert listed(node, *ids) == names


def test_a_producer_with_an_empty_id_is_only_idempotent(node: Node) -> None:
    one, other = Producer(node, ""), Producer(node, "")
    assert one.init() == other.init() == 0 and one.id != other.id and one.add_offsets() == 42


def test_the_offset_that_was_sent_last_counts_whichever_transaction_ends_last(_: Node) -> None:
    def send(producer: Producer, offset: int) -> None:
        assert producer.add_offsets() == producer.offset(offset) == 0

    def end(producer: Producer, commits: bool = True) -> Any:
        twin = producer.twin()
        wait_for(lambda: twin.end(commits) == 0)
        return twin.client.position("a", "a")[0]

    with Node("--kafka-port", "0") as node:
        a, b = begin(node, "a"), begin(node, "b")
        b.group = "a"
        assert a.client.produce("a", batch(*[b""] * 9)) == (0, 0)
        send(a, 2)
        send(b, 1)
        assert (end(b), end(a)) == (1, 1)
        send(a, 3)
        send(b, 4)
        assert (end(b, False), end(a)) == (1, 3)
        send(a, 5)
        send(b, 6)
        send(a, 99)  # beyond the end
        assert (end(a), end(b)) == (99, 99)
        send(a, 7)
        assert a.client.commit("a", "a", 8).error() == 0
        send(b, 9)
        node.adminctl("down")
        node.up()
        assert (end(a), end(b)) == (8, 9)


def test_rows_take_no_memory_and_a_new_gateway_finds_an_old_open_one(_: Node) -> None:
    def add_rows(name: str) -> None:
        rows = "".join(f"{name}{i}:\x10\1\n" for i in range(10_000))
        node.adminctl("pub", TABLE, "--key-delimiter", ":", stdin=rows)

    with Node("--kafka-port", "0", env={"RAILGUN_LOGD_MEMORY_KEYS": "1M"}) as node:
        node.adminctl("stream", "ensure", TABLE, "--table", "--per-key", "1")  # as at level 4
        stopped = committed(node, "stopped")
        add_rows("before")
        begin(node, "open").write(b"a")
        add_rows("after")
        get = node.command("get", TABLE, "\udcffsettled")
        wait_for(lambda: subprocess.run(get, capture_output=True, check=False).returncode == 0)
        node.adminctl("down")
        node.up()
        wait_for(lambda: stopped.twin().end() == 0)
        brief = begin(node, "brief", 1)
        assert brief.add_offsets() == 0
        wait_for(lambda: brief.describe() == ("CompleteAbort",))
        assert listed(node, state="Ongoing") == ["open"]


def test_expired_rows_leave_the_disk_but_an_open_one_stays(_: Node) -> None:
    env = {"RAILGUN_FRONTD_KAFKA_TRANSACTIONAL_ID_EXPIRY": "1s"}
    with Node("--kafka-port", "0", env=env) as node:
        kept = begin(node, "kept")
        while kept.add("kept") != 0:  # it has expired already
            kept = begin(node, "kept")
        assert kept.produce("kept", b"a") == 0
        later = begin(node, "later")
        wait_for(lambda: later.describe() == 105 and table(node)["first_offset"] > 1)
        assert begin(node, "later").id != later.id
        assert (kept.end(), read(node, "kept")) == (0, (1, 1, b"a"))
        wait_for(lambda: table(node)["records"] == 0)


def test_a_planned_switch_brings_the_outcomes_there_and_back(_: Node) -> None:
    def switch(source: Site, target: Site) -> None:
        words = f"mirror ensure m --from {source.url} --secret-file - --streams job,both,no"
        target.do(words, source.secret)
        source.do("stream freeze job,both,no")
        target.do("mirror promote m")

    with Node("--kafka-port", "0") as east, Node("--kafka-port", "0") as west:
        sites = Site(east, "default"), Site(west, "default")
        job, both, stays = (committed(east, name) for name in ("job", "both", "stays"))
        aborted, unused = begin(east, "no"), begin(east, "unused")
        aborted.write(b"a")
        begin(west, "local")
        local = Producer(west, "both")
        assert aborted.end(False) == local.init() == 0
        local.write(b"a", "local")
        switch(*sites)
        ends = [each.twin(west).end() for each in (job, both, aborted, stays, unused)]
        assert ends == [0, 0, 48, 49, 49]
        assert (local.end(), read(west, "local")) == (0, (1, 1, b"a"))
        assert list(producers(west, "job")) == [job.id]

        moved, forked = committed(west, "job"), [committed(west, "no") for _ in range(3)][-1]
        assert (moved.id, moved.epoch, moved.twin(east).end()) == (job.id, 1, 49)
        assert begin(east, "no").epoch == 1
        switch(*reversed(sites))
        assert moved.twin(east).end() == forked.twin(east).end() == 0
        assert [committed(east, name).epoch for name in ("job", "no")] == [2, 4]
        assert read(east, "job") == (3, 3, b"aaa")


def test_promote_warns_until_the_mirror_may_copy_the_outcomes(_: Node) -> None:
    def promote() -> str:
        command = west.command("mirror", "promote", "m")
        return subprocess.run(command, capture_output=True, text=True, check=True).stderr

    def allow(*rules: str) -> None:
        rules += ("allow sub stream:job",)
        east.adminctl("user", "set", "narrow", *(f"--rule={each}" for each in rules))

    with Node("--kafka-port", "0") as east, Node("--kafka-port", "0") as west:
        job, needed = committed(east, "job"), f"allow sub stream:{TABLE}"
        source = Site(east, "default")
        source.secret = east.adminctl("user", "add", "narrow", "--role", "read")
        allow()
        Site(west, "default").mirror(source)
        source.do("stream freeze job")
        assert needed in promote() and job.twin(west).end() == 49
        west.kill("pushd")
        allow(f"allow pub stream:{TABLE}")  # now it is listed
        assert needed in promote()
        allow(needed, f"allow pub stream:{TABLE}")
        wait_for(lambda: "warning" not in promote())
        assert job.twin(west).end() == 0 and list(producers(west, "job")) == [job.id]


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
