"""Kafka's transactions: byte by byte, and with librdkafka and kafkajs.

Needs the ports 23700 to 23899.
"""

import signal
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from gateway_node import HERE, Node, main, newest_kafka_python, run, wait_for
from kafka.protocol import admin, fetch, group, metadata  # type: ignore[import]
from kafka.protocol.offset import OffsetRequest  # type: ignore[import]
from kafka.record import default_records, memory_records  # type: ignore[import]
from kafka_consumer_test import Member, Reply, array, create, i32, text
from kafka_handover_test import brokers
from kafka_wire_test import Client, batch, packed

TABLE = "__transaction_state"


class Producer:
    """A transactional producer. Its requests return their error."""

    def __init__(self, node: Node, name: str, client: Client | None = None) -> None:
        self.node, self.name, self.client = node, name, client or Client(node)
        self.id = self.epoch = -1
        self.group = name
        self.sequences: dict[str, int] = {}

    def twin(self, node: Node | None = None) -> "Producer":
        """Return the same producer on another connection."""
        other = Producer(node or self.node, self.name)
        other.id, other.epoch, other.sequences = self.id, self.epoch, dict(self.sequences)
        return other

    def who(self) -> bytes:
        return struct.pack(">qh", self.id, self.epoch)

    def init(self, timeout_ms: int = 600_000) -> int:
        reply = Reply(self.client, 22, 4, text(self.name), i32(timeout_ms), self.who())
        if (error := reply.number(2)) == 0:
            self.id, self.epoch, self.sequences = reply.number(8), reply.number(2), {}
        return error

    def add(self, topic: str, index: int = 0) -> int:
        topics = array([text(topic) + array([i32(index)]) + b"\0"])
        return Reply(self.client, 24, 3, text(self.name), self.who(), topics).read()[-4]

    def produce(self, topic: str, value: bytes) -> int:
        at = self.sequences.get(topic, 0)
        builder = default_records.DefaultRecordBatchBuilder(2, 0, 1, self.id, self.epoch, at, 9999)
        builder.append(0, 1000, None, value, [])
        error = self.client.produce(topic, bytes(builder.build()), txn=self.name)[0]
        self.sequences[topic] = at + (error == 0)
        return error

    def write(self, value: bytes, topic: str = "") -> None:
        assert (self.add(topic or self.name), self.produce(topic or self.name, value)) == (0, 0)

    def add_offsets(self) -> int:
        return Reply(self.client, 25, 3, text(self.name), self.who(), text(self.name)).number(2)

    def send_offset(self, offset: int, member: str = "", generation: int = -1) -> None:
        """The topic has the group's name."""
        partition = struct.pack(">iqi", 0, offset, -1) + text("note") + b"\0"
        who = text(self.name) + text(self.group) + self.who()
        who += i32(generation) + text(member) + text(None)
        topics = array([text(self.group) + array([partition]) + b"\0"])
        self.client.send_bytes(28, 3, b"\0" + who + topics + b"\0")

    def offset(self, offset: int, member: str = "", generation: int = -1) -> int:
        self.send_offset(offset, member, generation)
        return self.client.receive_bytes()[-4]

    def end(self, commits: bool = True) -> int:
        return Reply(self.client, 26, 3, text(self.name), self.who(), bytes([commits])).number(2)

    def describe(self) -> Any:
        """Return the error, or the state and the partitions."""
        reply = Reply(self.client, 65, 0, array([text(self.name)]))
        _, error, name, state = reply.count(), reply.number(2), reply.text(), reply.text()
        assert name == self.name and reply.read(22)
        topics = []
        for _ in range(reply.count()):
            topics.append((reply.text(), *[reply.number(4) for _ in range(reply.count())]))
            reply.read(1)
        return error or (state, *topics)


def begin(node: Node, name: str, timeout_ms: int = 600_000) -> Producer:
    """Return a new producer. A topic has its name."""
    producer = Producer(node, name)
    producer.client.send(metadata.MetadataRequest[1]([name])).receive()
    assert producer.init(timeout_ms) == 0
    return producer


def ask(client: Client, topic: str, isolation: int = 1, at: int = 0, wait_ms: int = 0) -> Client:
    topics = [(topic, [(0, at, 1 << 20)])]
    return client.send(fetch.FetchRequest[4](-1, wait_ms, 1, 1 << 20, isolation, topics))


def page(client: Client) -> tuple[int, int, bytes]:
    """Return the stable offset, the end, and all values."""
    _, error, end, stable, aborted, records = client.receive().topics[0][1][0]
    assert error == 0 and not aborted
    batches: Any = iter(memory_records.MemoryRecords(records).next_batch, None)
    return stable, end, b"".join(record.value for each in batches for record in each)


def read(node: Node, topic: str) -> tuple[int, int, bytes]:
    return page(ask(Client(node), topic))


def stable_position(node: Node, name: str) -> tuple[int, int]:
    """Return the offset and the error."""
    topics = array([text(name) + array([i32(0)]) + b"\0"])
    reply = Reply(Client(node), 9, 7, text(name), topics, b"\1")
    reply.read(len(name) + 7)
    return reply.number(8), reply.read()[-6]


def change_row(node: Node, name: str, fields: bytes) -> None:
    """Append fields to a KafkaTxn."""
    row = subprocess.check_output(node.command("get", TABLE, name))[:-1]
    subprocess.check_output(node.command("put", TABLE, name), input=row + fields)


@contextmanager
def stopped(node: Node, daemon: str) -> Iterator[None]:
    node.kill(daemon, signal.SIGSTOP)
    try:
        yield
    finally:
        node.kill(daemon, signal.SIGCONT)


def settle(client: Client) -> None:
    """Return when the gateway has worked on what was sent before."""
    for _ in range(3):
        client.send(admin.ApiVersionRequest[0]()).receive()


def test_readers_stop_at_an_open_transaction_unless_they_read_uncommitted(node: Node) -> None:
    producer, client = begin(node, "levels"), Client(node)
    waiting = [ask(Client(node), "levels", isolation, 0, 60_000) for isolation in (0, 1)]
    assert producer.produce("levels", b"not added") == 48
    producer.write(b"a")
    assert page(waiting[0]) == (0, 1, b"a")
    assert client.produce("levels", batch(b"b")) == (0, 1)
    for isolation, end, values in (1, 0, b""), (0, 2, b"ab"), (1, 0, b""):
        assert page(ask(client, "levels", isolation, 0, 100)) == (0, 2, values)
        client.send(OffsetRequest[2](-1, isolation, [("levels", [(0, -1), (0, 5)])]))
        assert [each[-1] for each in client.receive().topics[0][1]] == [end, -isolation]
    assert page(ask(client, "levels", at=1)) == page(ask(client, "levels", at=2)) == (0, 2, b"")
    assert producer.end() == 0
    assert page(waiting[1]) == (2, 2, b"ab")
    assert producer.produce("levels", b"late") == 48
    assert {client.produce("levels", packed(bit, batch(b"")[61:]))[0] for bit in (16, 32)} == {87}


def test_every_version_passes_aborted_records_at_the_end(node: Node) -> None:
    def fetched(version: int, *rack: str) -> Any:
        topics = [("tail", [(0, -1, 0, 0, 1 << 20)])]
        request = fetch.FetchRequest[version](-1, 0, 1, 1 << 20, 1, 0, -1, topics, [], *rack)
        found = Client(node).send(request).receive().topics[0][1][0]
        return found[2], memory_records.MemoryRecords(found[-1]).next_batch()

    producer = begin(node, "tail")
    producer.write(b"a")
    producer.write(b"b")
    assert producer.end(False) == 0
    assert fetched(10) == (0, None)
    (_, empty), (end, marker) = fetched(9), fetched(11, "")
    assert (empty.last_offset_delta, list(empty)) == (1, [])
    assert marker.is_control_batch and marker.validate_crc()
    assert (end, [each.offset for each in marker]) == (2, [1])


def test_an_end_can_be_repeated_but_not_changed(node: Node) -> None:
    producer = begin(node, "again")
    assert (producer.epoch, producer.end()) == (0, 48)
    for commits in True, False:
        producer.write(b"%d" % commits)
        assert [producer.end(commits), producer.twin().end(commits)] == [0, 0]
        assert producer.end(not commits) == 48
    assert read(node, "again") == (2, 2, b"1")
    producer.id += 1
    assert (producer.add("again"), producer.end()) == (49, 49)


def test_a_successor_aborts_and_fences(node: Node) -> None:
    old = begin(node, "fence")
    old.write(b"a")
    new = begin(node, "fence")
    assert (new.id, new.epoch, read(node, "fence")) == (old.id, 1, (1, 1, b""))
    assert {old.add("fence"), old.add_offsets(), old.end(), old.end(False), old.init()} == {90}
    assert (old.produce("fence", b"b"), old.offset(0)) == (47, 47)
    old.client.send_bytes(26, 1, b"\0\5fence" + old.who() + b"\1")
    assert old.client.receive_bytes()[-1] == 47
    repeat = new.twin()
    assert (new.init(), repeat.init(), new.epoch, repeat.epoch) == (0, 0, 2, 2)


def test_producers_that_start_at_once_get_different_epochs(node: Node) -> None:
    first, clients = begin(node, "race"), [Client(node) for _ in range(3)]
    for client in clients:
        client.send(metadata.MetadataRequest[1]([])).receive()
    with stopped(node, "logd"):
        for client in clients:
            client.send_bytes(22, 0, b"\0\4race" + i32(1000))
        settle(first.client)
    assert {client.receive_bytes()[-1] for client in clients} == {1, 2, 3}


def test_no_stream_hears_of_a_step_that_the_table_has_not_stored(node: Node) -> None:
    producer, other = begin(node, "order"), begin(node, "other")
    producer.write(b"a")
    node.adminctl("stream", "ensure", TABLE, "--fence", "closed", "--version", "2")
    try:
        assert (other.add("other"), other.produce("other", b"b")) == (15, 48)
        assert (producer.end(), read(node, "order")) == (15, (0, 1, b""))
    finally:
        node.adminctl("stream", "ensure", TABLE, "--fence", "", "--version", "3")
    wait_for(lambda: producer.end() == 0)
    assert read(node, "order") == (1, 1, b"a")


def test_a_delayed_request_does_not_touch_the_next_transaction(node: Node) -> None:
    producer = begin(node, "delay")
    producer.write(b"a")
    assert producer.offset(1) == 0
    abandoned, producer = producer, producer.twin()
    assert [producer.offset(1), producer.offset(1), producer.end(), producer.end()] == [14, 0] * 2
    producer.write(b"b")
    assert producer.offset(2) == 0
    assert (abandoned.offset(1), abandoned.end(False)) == (14, 14)
    with stopped(node, "logd"):  # so all arrive before the first reply
        abandoned.client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for key, rest in (25, b"\0\0"), (26, b"\0"), (26, b"\0"):
            abandoned.client.send_bytes(key, 0, b"\0\5delay" + abandoned.who() + rest)
        settle(producer.client)
    assert [abandoned.client.receive_bytes()[-1] for _ in range(3)] == [0, 14, 14]
    assert [producer.end(), producer.end()] == [14, 0]
    assert (read(node, "delay"), stable_position(node, "delay")) == ((2, 2, b"ab"), (2, 0))


def test_a_position_is_pending_until_the_end(node: Node) -> None:
    producer, client, position = begin(node, "pending"), Client(node), -1
    client.produce("pending", batch(b"a", b"b", b"c"))
    client.join("pending")  # a commit that names no member is not checked
    assert producer.offset(1) == 48
    for offset, commits in (1, False), (2, True), (3, False), (1, True), (99, True), (3, True):
        assert (producer.add_offsets(), producer.offset(offset)) == (0, 0)
        assert stable_position(node, "pending") == (-1, 88)
        assert client.position("pending", "pending")[0] == position
        assert producer.end(commits) == 0
        position = offset if commits else position
        assert stable_position(node, "pending") == (position, 0)
    assert client.position("pending", "pending") == (3, "note", 0)


def test_only_a_present_member_commits(node: Node) -> None:
    producer, client = begin(node, "member"), Client(node)
    client.produce("member", batch(b"a", b"b", b"c"))
    member = client.join("member")
    assert (stable_position(node, "member"), producer.add_offsets()) == ((-1, 0), 0)
    assert (producer.offset(1, "stranger", 1), producer.offset(1, member, 2)) == (25, 22)
    assert stable_position(node, "member") == (-1, 0)
    for offset, commits in (1, False), (1, True), (2, False), (2, True):
        assert producer.add_offsets() == producer.offset(offset, member, 1) == 0
        assert producer.end(commits) == 0
    assert client.commit("member", "member", 3, member).error() == 0
    node.adminctl("group", "seek", "member", "member", "--to", "first", "--yes", "member")
    assert (producer.add_offsets(), producer.offset(3, member, 1)) == (0, 25)
    new = Member(client, "member", "new")
    assert new.beat(topics=["member"]) == 0
    assert [producer.offset(1, "new", new.epoch + more) for more in (1, 0)] == [22, 0]


def test_a_member_that_leaves_while_its_position_is_stored_is_refused(node: Node) -> None:
    producer, client = begin(node, "slip"), Client(node)
    member, watcher = client.join("slip"), producer.twin()
    assert (producer.add_offsets(), watcher.describe()) == (0, ("Ongoing",))
    row = subprocess.check_output(node.command("get", TABLE, "slip"))
    with stopped(node, "raftd"):  # which must create the group
        producer.send_offset(0, member, 1)
        wait_for(lambda: subprocess.check_output(node.command("get", TABLE, "slip")) != row)
        assert watcher.describe() == ("Ongoing",)  # it has written to no partition
        settle(client)
        assert client.send(group.LeaveGroupRequest[0]("slip", member)).receive().error_code == 0
    assert producer.client.receive_bytes()[-4] == 25


def test_a_broker_that_has_lost_its_catalogue_trusts_no_member(_: Node) -> None:
    options = "--kafka-port", "0", "--cluster-port"
    env = {"RAILGUN_FRONTD_TIMEOUTS_REQUEST": "2s"}
    with Node(*options, "23700", env=env) as first:
        producer = begin(first, "two")
        member = producer.client.join("two")
        producer.write(b"a")
        token = first.adminctl("cluster", "token").strip()
        with Node(*options, "23800", "--join", token, env=env) as second:
            wait_for(lambda: brokers(first) == brokers(second) == 2)
            producer = producer.twin()
            wait_for(lambda: producer.offset(1, member, 1) == 0)
            with stopped(first, "raftd"):
                assert producer.offset(1, member, 1) in (14, 15)
            producer = producer.twin(second)
            wait_for(lambda: producer.offset(1, member, 1) == 0)
            wait_for(lambda: producer.end() == 0)
            wait_for(lambda: stable_position(first, "two") == (1, 0))
            assert read(first, "two") == (1, 1, b"a")


def test_a_new_gateway_finishes_decided_and_expired_transactions(_: Node) -> None:
    env = {"RAILGUN_FRONTD_KAFKA_TRANSACTIONAL_ID_EXPIRY": "5s"}
    with Node("--kafka-port", "0", env=env) as node:
        producers = {}
        for name in "open", "decided", "expired":
            producers[name] = begin(node, name)
            producers[name].write(b"a")
        change_row(node, "decided", b"\x28\2")  # COMMIT
        change_row(node, "expired", b"\x40\1")  # it began in 1970
        node.adminctl("down")
        node.up()
        wait_for(lambda: read(node, "decided") == (1, 1, b"a"))
        wait_for(lambda: read(node, "expired") == (1, 1, b""))
        forgotten, kept = producers["decided"].twin(), producers["open"].twin()
        wait_for(lambda: forgotten.describe() == 105)
        assert (forgotten.add("decided"), forgotten.init(), forgotten.epoch) == (49, 0, 0)
        assert (kept.end(), kept.end(), read(node, "open")) == (14, 0, (1, 1, b"a"))


def test_a_producer_resumes_after_a_timeout_unless_it_is_replaced(node: Node) -> None:
    assert [Producer(node, "slow").init(ms) for ms in (0, 3_600_001, 3_600_000)] == [50, 50, 0]
    slow, replaced = begin(node, "slow", 1), begin(node, "replaced", 1)
    assert slow.add_offsets() == replaced.add_offsets() == 0
    wait_for(lambda: slow.describe() == replaced.describe() == ("CompleteAbort",))
    assert (slow.end(), slow.end(False), slow.init(), slow.epoch) == (90, 0, 0, 2)
    begin(node, "replaced")
    assert replaced.init() == 90


def test_a_request_first_finishes_a_decided_transaction(node: Node) -> None:
    begin(node, "half").write(b"a")
    change_row(node, "half", b"\x28\2")
    begin(node, "half")
    assert read(node, "half") == (1, 1, b"a")


def test_the_last_epoch_and_a_restored_row_give_a_new_producer_id(node: Node) -> None:
    old = begin(node, "last")
    change_row(node, "last", b"\x10\xfe\xff\1")
    old.epoch = 32766
    old.write(b"a")
    new, repeat = old.twin(), old.twin()
    assert (new.init(), new.init(), repeat.init(), new.epoch) == (14, 0, 0, 0)
    assert repeat.id == new.id != old.id and old.init() == 0
    new.write(b"b")
    change_row(node, "last", b"\x6a\1x")  # the ID of another table
    assert (new.describe(), new.end(), new.init(), new.epoch) == (105, 49, 0, 0)
    assert new.id != repeat.id and read(node, "last") == (2, 2, b"")


def test_a_deleted_topic_gets_the_end_too(node: Node) -> None:
    producer = begin(node, "back")
    node.adminctl("stream", "ensure", "gone", "--delete-grace", "0")
    producer.write(b"a")
    producer.write(b"a", "gone")
    node.adminctl("stream", "delete", "back", "--yes", "back")
    node.adminctl("stream", "delete", "gone", "--yes", "gone")
    assert producer.add("gone") == 3
    wait_for(lambda: producer.end() == 0)
    node.adminctl("stream", "undelete", "back")
    assert read(node, "back") == (1, 1, b"a")


def test_transactions_are_described_and_listed(node: Node) -> None:
    def listed(*states: str, older_ms: int = -1) -> Any:
        filters = array([*map(text, states)]), array([producer.who()[:8]])
        reply = Reply(producer.client, 66, 1, *filters, struct.pack(">q", older_ms))
        assert reply.number(2) == 0
        unknown = [reply.text() for _ in range(reply.count())]
        rows = [(reply.text(), reply.number(8), reply.text()) for _ in range(reply.count())]
        return unknown, rows

    create(node, many=3)
    assert Producer(node, "shown").describe() == 105
    producer = begin(node, "shown")
    assert producer.describe() == ("Empty",)
    assert {producer.add("many", 2), *map(producer.add, ("shown", "many", "many"))} == {0}
    assert producer.describe() == ("Ongoing", ("many", 0, 2), ("shown", 0))
    assert listed("Ongoing", "odd") == (["odd"], [("shown", producer.id, "Ongoing")])
    assert listed("Empty") == listed(older_ms=10**9) == ([], [])
    assert (producer.end(), listed()) == (0, ([], [("shown", producer.id, "CompleteCommit")]))


def test_only_writers_have_transactions_and_only_operators_change_their_table(node: Node) -> None:
    def user(name: str, *rights: str) -> Producer:
        printed = node.adminctl("-N", "games", "user", "add", name, *rights)
        return Producer(node, "mine", Client(node).log_in(printed))

    outside = begin(node, "mine")
    reader = user("reader", "--role", "consume")
    ruled = user("ruled", "--rule", "allow pub stream:mine", "--rule", "allow sub stream:seen")
    assert (reader.init(), reader.describe(), ruled.init(), ruled.epoch) == (53, 53, 0, 0)
    for name in "mine", "seen":
        node.adminctl("-N", "games", "stream", "ensure", name)
    ruled.write(b"a")
    assert (ruled.add("seen"), ruled.offset(0)) == (29, 30)
    assert ruled.describe() == ("Ongoing", ("mine", 0))
    reader.id, reader.epoch = ruled.id, ruled.epoch
    assert (reader.end(), ruled.end(), outside.add("mine"), outside.add(TABLE)) == (53, 0, 0, 3)
    assert TABLE not in str(outside.client.send(metadata.MetadataRequest[1](None)).receive())
    printed = node.adminctl("user", "add", "boss", "--role", "admin,write")
    url = next(word for word in printed.split() if "rgt1" in word and "://" in word)
    for words in ["put", TABLE, "mine", "x"], ["stream", "delete", TABLE, "--yes", TABLE]:
        env = {"RAILGUN_SERVER": url}
        done = subprocess.run([node.program, *words], env=env, capture_output=True, check=False)
        assert b"operator" in done.stderr, done


def test_a_frozen_topic_makes_its_producer_abort(node: Node) -> None:
    producer = begin(node, "frozen")
    assert (producer.add_offsets(), producer.offset(0), producer.end()) == (0, 0, 0)
    assert TABLE not in node.adminctl("stream", "freeze", f"frozen,{TABLE}")
    assert (producer.add("frozen"), producer.offset(0), producer.end(False)) == (29, 30, 0)


def test_librdkafka(node: Node) -> None:
    run(sys.executable, "-B", HERE / "kafka_txn_client.py", node.address("kafka"), "classic")


def test_the_newest_librdkafka_with_the_consumer_protocol(node: Node) -> None:
    python = newest_kafka_python()
    run(python, "-B", HERE / "kafka_txn_client.py", node.address("kafka"), "consumer")


def test_kafkajs(node: Node) -> None:
    node.javascript("kafka_txn.mjs")


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
