"""Kafka's protocol byte by byte: what real clients send only by bad luck, or never."""

import gzip
import os
import re
import signal
import socket
import struct
import subprocess
import time
from typing import Any

import zstandard
from gateway_node import PATIENCE, Node, main, run, wait_for
from kafka import codec  # type: ignore[import]
from kafka.protocol import admin, commit, fetch  # type: ignore[import]
from kafka.protocol import metadata, produce
from kafka.protocol.group import JoinGroupRequest, LeaveGroupRequest  # type: ignore[import]
from kafka.protocol.group import SyncGroupRequest
from kafka.protocol.offset import OffsetRequest  # type: ignore[import]
from kafka.record import default_records, legacy_records  # type: ignore[import]
from kafka.record import memory_records, util

WRAP = 1 << 31
generations: dict[str, int] = {}  # by member ID


class Client:
    """One connection. Requests may be sent before earlier replies are read."""

    def __init__(self, node: Node) -> None:
        host, _, port = node.address("kafka").rpartition(":")
        self.socket = socket.create_connection((host, int(port)), PATIENCE)
        self.input = self.socket.makefile("rb")
        self.sent: list[Any] = []

    def send_bytes(self, key: int, version: int, body: bytes) -> None:
        self.socket.sendall(struct.pack(">ihhih", len(body) + 10, key, version, 7, -1) + body)

    def receive_bytes(self) -> bytes:
        (size,) = struct.unpack(">i", self.input.read(4))
        assert self.input.read(4) == b"\0\0\0\7"
        return self.input.read(size - 4)

    def send(self, request: Any) -> "Client":
        self.sent.append(request)
        self.send_bytes(request.API_KEY, request.API_VERSION, request.encode())
        return self

    def receive(self) -> Any:
        return self.sent.pop(0).RESPONSE_TYPE.decode(self.receive_bytes())

    def produce(
        self, topic: str, records: bytes, acks: int = -1, txn: str | None = None
    ) -> tuple[int, int]:
        """Return the error and the offset."""
        self.send(produce.ProduceRequest[7](txn, acks, 1000, [(topic, [(0, records)])]))
        _, error, offset, *_ = self.receive().topics[0][1][0]
        return error, offset

    def join(self, group: str) -> str:
        """Become the only member. Return its ID."""
        joined = self.send(JoinGroupRequest[0](group, 600_000, "", "c", [("p", b"")])).receive()
        generations[joined.member_id] = joined.generation_id
        self.send(SyncGroupRequest[0](group, joined.generation_id, joined.member_id, [])).receive()
        return str(joined.member_id)

    def commit(self, group: str, topic: str, offset: int, member: str = "") -> "Client":
        topics = [(topic, [(0, offset, "note")])]
        generation = generations.get(member, 1) if member else -1
        return self.send(commit.OffsetCommitRequest[2](group, generation, member, -1, topics))

    def error(self) -> int:
        """Return the outcome of a commit."""
        return int(self.receive().topics[0][1][0][1])

    def position(self, group: str, topic: str) -> Any:
        """Return the committed offset, its metadata, and the error."""
        self.send(commit.OffsetFetchRequest[1](group, [(topic, [0])]))
        return self.receive().topics[0][1][0][1:]

    def log_in(self, printed: str) -> "Client":
        """Use the token in this output of adminctl."""
        token = re.findall(r"rgt1[^@]*", printed)[0]
        self.send(admin.SaslHandShakeRequest[1]("PLAIN"))
        self.send(admin.SaslAuthenticateRequest[0](f"\0any\0{token}".encode()))
        assert [self.receive().error_code for _ in range(2)] == [0, 0]
        return self

    def ask_records(self, wait_ms: int, **offsets: int) -> "Client":
        topics = [(topic, [(0, offset, 1 << 20)]) for topic, offset in offsets.items()]
        return self.send(fetch.FetchRequest[4](-1, wait_ms, 1, 1 << 20, 0, topics))

    def records(self) -> list[tuple[int, int, list[bytes]]]:
        """Return the error, the end and the values of each topic."""
        found = [partitions[0] for _, partitions in self.receive().topics]
        return [(each[1], each[2], values(each[-1])) for each in found]


def values(records: bytes) -> list[bytes]:
    return [each.value for each in memory_records.MemoryRecords(records).next_batch() or []]


def batch(*content: bytes, producer: int = -1, epoch: int = 0, sequence: int = -1) -> bytes:
    builder = default_records.DefaultRecordBatchBuilder(2, 0, 0, producer, epoch, sequence, 1 << 30)
    for i, value in enumerate(content):
        builder.append(i, 1000, None, value, [])
    return bytes(builder.build())


def packed(compression: int, records: bytes) -> bytes:
    """Return a batch of one record with these compressed bytes."""
    checked = struct.pack(">h", compression) + batch(b"")[23:61] + records
    return struct.pack(">qiibI", 0, len(checked) + 9, 0, 2, util.calc_crc32c(checked)) + checked


def test_a_repeated_batch_is_stored_once_and_only_a_gap_is_out_of_order(node: Node) -> None:
    def send(sequence: int, *content: bytes, producer: int = 5, epoch: int = 0) -> tuple[int, int]:
        records = batch(*content, producer=producer, epoch=epoch, sequence=sequence)
        return Client(node).produce("once", records)

    node.adminctl("stream", "ensure", "once")
    assert [send(2 * i, b"a", b"b") for i in range(5)] == [(0, 2 * i) for i in range(5)]
    assert send(11, b"gap") == (45, -1)
    node.kill("logd")
    wait_for(lambda: send(0, b"a", b"b")[0] not in (6, 7))
    assert [send(2 * i, b"a", b"b") for i in range(5)] == [(0, 2 * i) for i in range(5)]
    assert send(10, b"c") == (0, 10)
    assert send(9, b"same end", b"other length") == (45, -1)
    assert send(0, b"raised epoch", epoch=1) == (0, 11)
    node.kill("logd")
    wait_for(lambda: send(0, b"raised epoch", epoch=1) == (0, 11))
    assert send(11, b"delayed, of the old epoch") == send(10, b"c") == (47, -1)
    for _ in "first", "repeat":  # a producer that the stream does not know, or has forgotten
        assert send(WRAP - 2, b"d", b"e", producer=6) == (0, 12)
        assert send(0, b"wrapped", producer=6) == (0, 14)
        assert send(WRAP - 1, b"f", b"g", producer=7) == (0, 15)
        assert send(1, b"wrapped", producer=7) == (0, 17)
    assert send(0, b"after a wrap", producer=7, epoch=32767) == (0, 18)
    assert send(2, b"old", producer=7) == (47, -1)
    assert Client(node).ask_records(0, once=19).records() == [(0, 19, [])]


def test_a_producer_goes_on_after_a_day_of_silence(_: Node) -> None:
    later = "unshare --map-root-user --time --fork --monotonic 90000 --boottime 90000".split()
    if subprocess.run([*later, "true"], check=False).returncode != 0:
        print("skipped a_day_of_silence: no time namespaces")
        return
    with Node("--kafka-port", "0") as node:
        node.adminctl("stream", "ensure", "t")
        for producer in 1, 2:
            assert Client(node).produce("t", batch(b"x", producer=producer, sequence=0))[0] == 0
        node.adminctl("down")
        node.prefix = later
        node.up()
        client = Client(node)
        for sequence in 0, 1:  # each makes the stream forget one producer
            assert client.produce("t", batch(b"x", producer=3, sequence=sequence))[0] == 0
        assert client.produce("t", batch(b"x", producer=1, sequence=1)) == (0, 4)
        assert client.produce("t", batch(b"x", producer=2, sequence=9)) == (0, 5)  # it is forgotten


def test_no_batch_overtakes_a_first_one_that_failed(node: Node) -> None:
    client = Client(node)
    batches = [batch(b"x", producer=9, sequence=i) for i in range(5)]
    assert client.produce("late", batches[0]) == (3, -1)
    node.adminctl("stream", "ensure", "late")
    # 45 would make librdkafka send all again under a new epoch; the last one is a real gap
    errors = [client.produce("late", batches[i])[0] for i in (1, 0, 2, 1, 2, 4)]
    assert errors == [19, 0, 19, 0, 0, 45]
    first, second = (batch(b"x", producer=10, sequence=i) for i in range(2))
    assert client.produce("late", first[:-2] + b"!\0") == (2, -1)
    assert client.produce("late", second) == (19, -1)
    assert [client.produce("late", each) for each in (first, second)] == [(0, 3), (0, 4)]


def test_a_gateway_that_stood_still_drops_the_batches_that_waited(_: Node) -> None:
    with Node("--kafka-port", "0", env={"RAILGUN_FRONTD_TIMEOUTS_REQUEST": "2s"}) as node:
        client = Client(node)
        wait_for(lambda: client.send(metadata.MetadataRequest[1](["t"])).receive().topics[0][3])
        with node.hang_gateway():
            time.sleep(3.2)  # the pause is what is tested
            records = batch(b"old", producer=1, sequence=0)
            client.send(produce.ProduceRequest[7](None, -1, 1000, [("t", [(0, records)])]))
        assert client.input.read(1) == b""
        wait_for(lambda: Client(node).ask_records(0, t=0).records() == [(0, 0, [])])


def test_a_native_group_that_has_acknowledged_nothing_is_at_offset_0(node: Node) -> None:
    node.adminctl("stream", "ensure", "backlog")
    with subprocess.Popen(node.command("consume", "backlog", "-g", "native")) as consumer:
        try:
            wait_for(lambda: Client(node).position("native", "backlog") == (0, "", 0))
        finally:
            consumer.kill()
    assert Client(node).position("unknown", "backlog") == (-1, "", 0)


def test_a_group_may_go_back_and_learns_of_records_that_it_has_lost(node: Node) -> None:
    node.adminctl("stream", "ensure", "lost")
    node.adminctl("pub", "lost", stdin="x\n" * 9)
    client = Client(node)
    assert [client.commit("g", "lost", offset).error() for offset in (7, 2)] == [0, 0]
    node.adminctl("stream", "purge", "lost", "--keep", "5", "--yes", "lost")
    assert client.position("g", "lost") == (2, "note", 0)
    assert client.ask_records(0, lost=2).records() == [(1, -1, [])]
    assert client.commit("g", "lost", 1).error() == 0
    assert client.position("g", "lost") == (1, "note", 0)
    node.adminctl("group", "seek", "lost", "g", "--to", "first", "--yes", "g")
    assert client.position("g", "lost") == (4, "", 0)
    assert client.commit("g", "lost", 1).error() == 0
    node.adminctl("consume", "lost", "-g", "g", "-n", "1", "--prefetch", "1")
    node.adminctl("stream", "purge", "lost", "--keep", "4", "--yes", "lost")
    assert client.position("g", "lost") == (5, "", 0)


def test_a_commit_does_not_go_back_if_its_member_has_left_meanwhile(node: Node) -> None:
    node.adminctl("stream", "ensure", "left")
    node.adminctl("pub", "left", stdin="x\n" * 9)
    client, newer, older = Client(node), Client(node), Client(node)
    member = client.join("g")
    assert [each.commit("g", "left", 1, member).error() for each in (newer, older)] == [0, 0]
    node.kill("logd", signal.SIGSTOP)
    try:
        for each, offset in (newer, 9), (older, 5):
            each.commit("g", "left", offset, member)
            for _ in range(2):  # by then, the gateway has read the commit
                client.send(admin.ApiVersionRequest[0]()).receive()
        assert client.send(LeaveGroupRequest[0]("g", member)).receive().error_code == 0
    finally:
        node.kill("logd", signal.SIGCONT)
    assert (newer.error(), older.error()) == (0, 25)
    assert client.position("g", "left") == (9, "note", 0)


def test_members_join_again_when_their_topic_is_a_new_one(node: Node) -> None:
    client = Client(node)
    node.adminctl("stream", "ensure", "anew")
    member = client.join("anew")
    assert client.position("anew", "anew") == (-1, "", 0)
    node.adminctl("stream", "delete", "anew", "--yes", "anew")
    node.adminctl("stream", "ensure", "anew")
    node.adminctl("pub", "anew", stdin="x\n" * 9)
    assert client.commit("anew", "anew", 5, member).error() == 25
    member = client.join("anew")
    assert client.position("anew", "anew") == (-1, "", 0)
    assert client.commit("anew", "anew", 5, member).error() == 0


def test_members_join_again_after_a_seek_but_not_after_a_purge(node: Node) -> None:
    node.adminctl("stream", "ensure", "seek")
    node.adminctl("pub", "seek", stdin="x\n" * 9)
    client = Client(node)
    member = client.join("s")
    assert client.position("s", "seek") == (-1, "", 0)
    node.adminctl("group", "ensure", "seek", "s")
    for to, offset, commits in ("first", 0, "53"), ("latest", 9, ""), ("first", 0, ""):
        node.adminctl("group", "seek", "seek", "s", "--to", to, "--yes", "s")
        assert Client(node).position("s", "seek") == (offset, "", 0)  # as a console does
        assert client.commit("s", "seek", 7, member).error() == 25
        member = client.join("s")
        assert client.position("s", "seek") == (offset, "", 0)
        assert all(client.commit("s", "seek", int(n), member).error() == 0 for n in commits)
    for keep, offset in ("7", 4), ("2", 8):
        node.adminctl("stream", "purge", "seek", "--keep", keep, "--yes", "seek")
        assert client.commit("s", "seek", offset, member).error() == 0
    assert client.position("s", "seek") == (8, "note", 0)


def test_a_failure_gives_no_false_offset_and_no_final_error(_: Node) -> None:
    env = {"RAILGUN_FRONTD_TIMEOUTS_REQUEST": "1s"}
    with Node("--kafka-port", "0", env=env) as node:
        node.adminctl("stream", "ensure", "t")
        node.adminctl("pub", "t", "x")
        wait_for(lambda: Client(node).commit("g", "t", 1).error() == 0)
        clients = [Client(node) for _ in range(3)]
        node.kill("logd", signal.SIGSTOP)
        try:
            clients[0].ask_records(0, t=1)
            clients[1].send(OffsetRequest[1](-1, [("t", [(0, -1), (0, -2)])]))
            clients[2].send(commit.OffsetFetchRequest[2]("g", [("t", [0])]))
            assert Client(node).produce("t", batch(b"y")) in [(6, -1), (7, -1)]
            assert clients[0].records() in ([(6, -1, [])], [(7, -1, [])])
            assert set(clients[1].receive().topics[0][1]) <= {(0, 6, -1, -1), (0, 7, -1, -1)}
            assert clients[2].receive().error_code == 14
        finally:
            node.kill("logd", signal.SIGCONT)


def test_records_in_the_object_store_are_never_out_of_range(_: Node) -> None:
    def first() -> Any:
        (found,) = Client(node).ask_records(0, t=0).records()
        assert found[0] in (0, 6, 7), found
        return found[2][:1]

    small = "JOURNAL_FILE_SIZE=2M JOURNAL_RESERVE=2M JOURNAL_RELEASE_INTERVAL=50ms HISTORY_LOCAL=1"
    small += " HISTORY_JOURNAL=1M DB_SAVE_INTERVAL=50ms"
    small += " LIMITS_BATCH_SIZE=512K LIMITS_RECORD_SIZE=64K"
    env = dict(f"RAILGUN_LOGD_{each}".split("=") for each in small.split())
    with Node("--kafka-port", "0", env=env | {"RAILGUN_FRONTD_TIMEOUTS_REQUEST": "2s"}) as node:
        node.adminctl("stream", "ensure", "t")
        node.adminctl("pub", "t", stdin="first\n" + os.urandom(5_000_000).hex("\n", 20_000))
        on_disk = "sh", "-c", f"cat {node.dir}/data/logd/chunks/* | wc -c"
        wait_for(lambda: int(run(*on_disk)) > 2_000_000)
        (node.dir / "store").mkdir()
        node.adminctl("store", "set", f"dir:{node.dir}/store")
        node.adminctl("store", "ship", "--wait")
        wait_for(lambda: int(run(*on_disk)) < 1_000_000)
        node.kill("tierd", signal.SIGSTOP)
        try:
            node.kill("logd")  # so that it has nothing in memory
            node.adminctl("stream", "info", "t")
            assert first() == []
        finally:
            node.kill("tierd", signal.SIGCONT)
        wait_for(lambda: first() == [b"first"])


def test_a_producer_above_its_quota_is_told_how_long_to_wait(node: Node) -> None:
    node.adminctl("-N", "slow", "stream", "ensure", "t")
    node.adminctl("quota", "set", "slow", "--publish-rate", "1K")
    client = Client(node).log_in(node.adminctl("-N", "slow", "user", "add", "u", "--role", "write"))
    client.send(produce.ProduceRequest[7](None, -1, 1000, [("t", [(0, batch(bytes(200_000)))])]))
    assert 0 < client.receive().throttle_time_ms < 200_000


def test_a_rate_quota_counts_a_compressed_batch_with_its_plain_size(node: Node) -> None:
    node.adminctl("-N", "zip", "stream", "ensure", "t")
    node.adminctl("quota", "set", "zip", "--publish-rate", "20K")
    client = Client(node).log_in(node.adminctl("-N", "zip", "user", "add", "z", "--role", "write"))
    records = packed(1, gzip.compress(batch(os.urandom(8000) + bytes(900_000))[61:]))
    assert len(records) < 20_000
    client.send(produce.ProduceRequest[7](None, -1, 1000, [("t", [(0, records)])]))
    assert client.receive().throttle_time_ms > 0


def test_a_batch_whose_last_offset_contradicts_its_count_is_refused(node: Node) -> None:
    node.adminctl("stream", "ensure", "delta")
    good = batch(b"a", b"b")
    for delta in (-1, 0, 2):
        checked = good[21:23] + struct.pack(">i", delta) + good[27:]
        bad = good[:17] + struct.pack(">I", util.calc_crc32c(checked)) + checked
        assert Client(node).produce("delta", bad) == (87, -1)
    assert Client(node).produce("delta", good) == (0, 0)


def test_consoles_get_the_sizes_and_idle_connections_have_keepalive(node: Node) -> None:
    node.adminctl("stream", "ensure", "sized")
    node.adminctl("pub", "sized", "x" * 1000)
    client = Client(node)
    client.send_bytes(35, 1, b"\xff" * 4)  # DescribeLogDirs, of all topics
    reply = client.receive_bytes()
    assert reply.startswith(struct.pack(">iih", 0, 1, 0))  # one folder, without an error
    count, index, size = struct.unpack_from(">iiq", reply.partition(b"\5sized")[2])
    assert (count, index) == (1, 0) and size >= 1000
    there, here = client.socket.getpeername()[1], client.socket.getsockname()[1]
    ends = f"( sport = :{there} and dport = :{here} )"
    wait_for(lambda: "timer:(keepalive" in run("ss", "-tno", ends))


def test_repeated_partitions_cannot_multiply_the_work(node: Node) -> None:
    node.adminctl("stream", "ensure", "again")
    client = Client(node)
    client.send(commit.OffsetCommitRequest[2]("g", -1, "", -1, [("again", [(0, 0, "n" * 4096)])]))
    assert client.receive().topics[0][1] == [(0, 0)]
    client.send(commit.OffsetFetchRequest[1]("g", [("again", [0] * 9000)]))
    assert {each[-1] for each in client.receive().topics[0][1]} == {0, 42}
    client.send(fetch.FetchRequest[4](-1, 0, 1, 1000, 0, [("again", [(0, 0, 1000)] * 2)]))
    assert client.input.read(1) == b""


def test_bad_batches_get_an_error_and_no_offset(node: Node) -> None:
    node.adminctl("stream", "ensure", "bad")
    client = Client(node)
    good = batch(b"good")
    huge = bytes(31 << 20)
    packers = [
        (1, gzip.compress),
        (2, lambda plain: codec.snappy_encode(plain, xerial_compatible=False)),
        (2, codec.snappy_encode),
        (3, codec.lz4_encode),
        (4, zstandard.compress),
    ]
    for i, (compression, pack) in enumerate(packers):
        assert client.produce("bad", packed(compression, pack(huge))) == (10, -1)
        assert client.produce("bad", packed(compression, pack(good[61:])[:-1])) == (87, -1)
        assert client.produce("bad", packed(compression, pack(good[61:]))) == (0, i)
    old = legacy_records.LegacyRecordBatchBuilder(1, 0, 1000)
    old.append(0, 1000, None, b"old")
    assert client.produce("bad", bytes(old.build())) == (43, -1)
    assert client.produce("bad", good[:-2] + b"!\0") == (2, -1)
    assert client.produce("bad", good + good) == (87, -1)
    assert client.produce("bad", packed(5, good[61:])) == (76, -1)
    assert client.produce("bad", good, acks=2) == (21, -1)
    assert client.ask_records(0, bad=0).records() == [(0, 5, [b"good"] * 5)]
    client.send(produce.ProduceRequest[7](None, 0, 1000, [("absent", [(0, good)])]))
    assert client.input.read() == b""  # without acknowledgements, only that can show a failure


def test_a_fetch_waits_until_any_partition_has_records(node: Node) -> None:
    for stream in "quiet", "busy":
        node.adminctl("stream", "ensure", stream)
    clients = [Client(node).ask_records(60000, quiet=0, busy=0) for _ in range(3)]
    clients[0].send(admin.ApiVersionRequest[0]())  # its reply must come second
    clients.pop().socket.shutdown(socket.SHUT_RDWR)
    assert Client(node).ask_records(50, quiet=0, busy=0).records() == [(0, 0, []), (0, 0, [])]
    node.adminctl("pub", "busy", "now")
    for client in clients:
        client.socket.settimeout(30)
        assert client.records() == [(0, 0, []), (0, 1, [b"now"])]
    assert clients[0].receive().error_code == 0
    errors = Client(node).ask_records(60000, quiet=1, busy=-1, absent=0).records()
    assert errors == [(1, -1, []), (1, -1, []), (3, -1, [])]


def test_idle_partitions_share_one_waiting_read_and_keep_their_rights(node: Node) -> None:
    offsets = {f"many{i}": 0 for i in range(200)}  # more than one connection has room to wait for
    client = Client(node).send(metadata.MetadataRequest[1](list(offsets)))
    assert all(topic[0] == 0 for topic in client.receive().topics)
    for name in "many7", "many199", "many7":
        client.ask_records(60000, **offsets)
        assert Client(node).produce(name, batch(b"v")) == (0, offsets[name])
        offsets[name] += 1
        assert client.records() == [(0, end, [b"v"] * (n == name)) for n, end in offsets.items()]
    # more than one round of reads: a full reply still has all ends
    offsets |= {f"many{i}": 0 for i in range(200, 460)}
    client.send(metadata.MetadataRequest[1](list(offsets))).receive()
    for name in "many200", "many201", "many459":
        assert Client(node).produce(name, batch(bytes(600_000))) == (0, 0)
    found = client.ask_records(0, **offsets).records()
    assert sum(len(each[2]) for each in found) == 1 and found[459] == (0, 1, [])
    client = Client(node).log_in(node.adminctl("user", "add", "writer", "--role", "write"))
    assert client.ask_records(0, **offsets).records() == [(29, -1, [])] * 460


def test_flexible_versions_name_topics_by_their_ids(node: Node) -> None:
    client = Client(node)
    client.send_bytes(3, 12, b"\1\x09\2ab" + b"\2" + bytes(16) + b"\5flex\0" + b"\1\1\0")
    topic = client.receive_bytes().partition(b"\0\0\5flex")[2]
    assert struct.unpack(">i", topic[28:32])[0] > 0, topic  # the leader epoch
    assert struct.unpack(">i", topic[-6:-2])[0] & 0x18 == 0x18  # it may read and write
    records = batch(b"v")
    partition = bytes([2, 0, 0, 0, 0, len(records) + 1]) + records + b"\0"
    client.send_bytes(0, 9, b"\0\0\xff\xff\0\0\0\1\2\5flex" + partition + b"\0\0")
    assert client.receive_bytes().startswith(b"\0\2\5flex\2" + bytes(14))
    head = struct.pack(">biiiibii", 0, -1, 0, 1, 1000, 0, 0, -1) + b"\2"
    tail = struct.pack(">biiqiqi", 2, 0, -1, 0, -1, -1, 1000) + b"\0\0\1\1\0"
    client.send_bytes(1, 13, head + topic[:16] + tail)
    assert values(client.receive_bytes()[-3 - len(records) : -3]) == [b"v"]
    client.send_bytes(1, 13, head + b"?" * 16 + tail)
    assert client.receive_bytes()[33:35] == b"\0\x64"


def test_a_newer_client_gets_the_versions_and_nonsense_ends_the_connection(node: Node) -> None:
    client = Client(node)
    client.send_bytes(18, 99, b"\0")
    reply = admin.ApiVersionResponse[0].decode(client.receive_bytes())
    assert reply.error_code == 35 and (0, 0, 11) in reply.api_versions
    for key, version, body in (999, 0, b""), (1, 18, b""), (3, 1, b"\x7f\0\0\0"), (0, 7, b"\0"):
        client = Client(node)
        client.send_bytes(key, version, body)
        assert client.input.read() == b""
    client = Client(node)
    client.socket.sendall(b"GET / HTTP/1.1\r\n\r\n")
    assert client.input.read() == b""


def test_offsets_can_be_fetched_for_100000_topics_and_partitions(node: Node) -> None:
    client = Client(node)
    client.send_bytes(9, 1, struct.pack(">hcihci", 1, b"g", 1, 1, b"?", 99_999) + bytes(4 * 99_999))
    assert len(client.receive_bytes()) == 11 + 16 * 99_999


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
