"""What Kafka's tools set for topics and brokers reads back, and takes effect."""

import json
import re
import struct
from typing import Any

from gateway_node import Node, main, wait_for
from kafka.protocol import admin, metadata, produce  # type: ignore[import]
from kafka.record import memory_records  # type: ignore[import]
from kafka_large_test import fails, zeros
from kafka_protect_test import find, stamped
from kafka_settings_test import text
from kafka_wire_test import Client, batch

TOPIC, BROKER, GROUP = 2, 4, 32
SET, DELETE, APPEND, SUBTRACT = range(4)
OWN, OF_ALL, DEFAULT = 1, 3, 5
BAD_NAME, BAD_FACTOR, BAD_CONFIG, BAD_REQUEST = 17, 38, 40, 42


def create(node: Node, topic: str, *settings: str, factor: int = 1) -> int:
    """Create two partitions, and return the error."""
    pairs = [each.split("=") for each in settings]
    request = admin.CreateTopicsRequest[0]([(topic, 2, factor, [], pairs)], 60000)
    return int(Client(node).send(request).receive().topic_errors[0][1])


def ask_change(client: Client, name: str, setting: str, how: int, kind: int) -> Client:
    key, _, value = setting.partition("=")
    head = struct.pack(">ib", 1, kind) + text(name) + struct.pack(">i", 1)
    client.send_bytes(44, 0, head + text(key) + bytes([how]) + text(value) + b"\0")
    return client


def change(node: Node, name: str, setting: str, how: int = SET, kind: int = TOPIC) -> int:
    return ask_change(Client(node), name, setting, how, kind).receive_bytes()[9]


def entries(node: Node, name: str, kind: int = TOPIC) -> dict[str, Any]:
    """Return the value, the source and the synonyms of each setting."""
    request = admin.DescribeConfigsRequest[2]([(kind, name, None)], True)
    (found,) = Client(node).send(request).receive().resources
    return {each[0]: each[1::2] for each in found[4]}


def topics(node: Node) -> set[str]:
    listed = Client(node).send(metadata.MetadataRequest[1](None)).receive()
    return {each[1] for each in listed.topics}


def spec(node: Node, stream: str) -> Any:
    return json.loads(node.adminctl("stream", "info", stream, "--output", "json"))["spec"]


def flexible(client: Client, key: int, version: int, body: bytes) -> bytes:
    """Return the reply after its throttle time."""
    client.send_bytes(key, version, b"\0" + body + b"\0")
    return client.receive_bytes()[5:]


def first_partition(topic: str) -> bytes:
    return bytes([2, len(topic) + 1]) + topic.encode() + b"\2" + bytes(4)


def reassign(node: Node, topic: str, *brokers: int) -> int:
    listed = struct.pack(f">b{len(brokers)}i", len(brokers) + 1 if brokers else 0, *brokers)
    reply = flexible(Client(node), 45, 0, bytes(4) + first_partition(topic) + listed + b"\0\0")
    return reply.partition(first_partition(topic))[2][1]


def test_all_defaults_are_listed_and_can_be_given(node: Node) -> None:
    assert create(node, "plain") == 0
    defaults = entries(node, "plain")
    assert len(defaults) == 37 and {each[1] for each in defaults.values()} == {DEFAULT}
    assert create(node, "full", *(f"{name}={each[0]}" for name, each in defaults.items())) == 0
    for name, each in entries(node, "full").items():
        assert each[:2] == (defaults[name][0], OWN)


def test_values_are_checked_and_read_back_as_in_kafka(node: Node) -> None:
    assert create(node, "values") == 0
    for name, value, back in (
        ("retention.ms", "0", "0"),
        ("retention.bytes", "-7", "-7"),
        ("max.message.bytes", "2147483647", "2147483647"),
        ("min.insync.replicas", " +03", "3"),
        ("unclean.leader.election.enable", "True", "true"),
        ("min.cleanable.dirty.ratio", ".010", "0.01"),
        ("min.cleanable.dirty.ratio", "1", "1.0"),
        ("min.cleanable.dirty.ratio", "0.0001", "1.0E-4"),
        ("leader.replication.throttled.replicas", "0:1, 1:1", "0:1,1:1"),
        ("follower.replication.throttled.replicas", "1:1,0:1,, 1:1", "1:1,0:1"),
        ("max.compaction.lag.ms", "5", "5"),
    ):
        assert change(node, "values", f"{name}={value}") == 0
        assert entries(node, "values")[name][:2] == (back, OWN)
    assert Client(node).produce("values", batch(bytes(2 << 20)))[0] == 0
    wrong = """segment.ms=-5 segment.bytes=2147483648 compression.gzip.level=0 preallocate=1
        min.cleanable.dirty.ratio=nan cleanup.policy=keep min.compaction.lag.ms=6 railgun.factor=3
        leader.replication.throttled.replicas=*,0:1"""
    assert {change(node, "values", each) for each in wrong.split()} == {BAD_CONFIG}
    for how, word, back in (APPEND, "compact", "delete,compact"), (SUBTRACT, "delete", "compact"):
        assert change(node, "values", f"cleanup.policy={word}", how) == 0
        assert entries(node, "values")["cleanup.policy"][0] == back
    assert create(node, "packed", "max.decompressed.message.bytes=1000") == 0
    assert [Client(node).produce("packed", zeros(size))[0] for size in (900, 1100)] == [0, 87]


def test_what_an_earlier_release_accepted_stays_usable(node: Node) -> None:
    assert create(node, "n" * 251, "max.message.bytes=-1") == 0
    assert Client(node).produce("n" * 251, batch(b"x")) == (0, 0)
    old = {"min.compaction.lag.ms": "9", "max.compaction.lag.ms": "5", "flush.ms": "-1"}
    old["remote.other"] = "false"
    labels = "\n".join(f"kafka.config.{name}={value}" for name, value in old.items())
    node.adminctl("stream", "ensure", "older", "--labels", labels)
    assert change(node, "older", "segment.ms=7") == 0
    wanted = {**old, "segment.ms": "8"}
    request = admin.AlterConfigsRequest[0]([(TOPIC, "older", list(wanted.items()))], False)
    assert Client(node).send(request).receive().resources[0][0] == 0
    assert {name: entries(node, "older")[name][0] for name in wanted} == wanted
    for wrong in "flush.ms=-2", "min.compaction.lag.ms=10":
        assert change(node, "older", wrong) == BAD_CONFIG


def test_all_replicas_of_the_largest_topic_can_be_throttled(node: Node) -> None:
    items = sorted(f"{i}:{(i * i + j) % 12 + 1}" for i in range(1000) for j in range(3))
    names = [f"{side}.replication.throttled.replicas" for side in ("leader", "follower")]
    assert create(node, "throttled", *(f"{name}={','.join(items)}" for name in names)) == 0
    assert change(node, "throttled", f"{names[0]}={items[0]}", SUBTRACT) == 0
    shown = entries(node, "throttled")
    assert [shown[name][0].split(",") for name in names] == [items[1:], items]


def test_new_topics_inherit_the_defaults_of_the_brokers(_: Node) -> None:
    with Node("--kafka-port", "0") as node:
        assert create(node, "old") == change(node, "", "log.retention.ms=90000", kind=BROKER) == 0
        assert change(node, "", "log.retention.ms=-2", kind=BROKER) == BAD_REQUEST
        node.adminctl("down")
        node.up()
        assert create(node, "new") == create(node, "own", "retention.ms=70000") == 0
        Client(node).send(metadata.MetadataRequest[1](["automatic"])).receive()
        assert change(node, "", "log.retention.ms=80000", kind=BROKER) == 0
        assert change(node, "old", "segment.ms=5") == change(node, "new", "segment.ms=5") == 0
        ages = [spec(node, each)["max_age_ms"] for each in ("old", "new._p1", "own", "automatic")]
        assert ages == [0, 90000, 70000, 90000]
        assert change(node, "own", "retention.ms", DELETE) == 0
        synonyms = [("log.retention.ms", "80000", OF_ALL), ("log.retention.ms", "-1", DEFAULT)]
        assert entries(node, "own")["retention.ms"] == ("80000", OF_ALL, synonyms)
        assert list(entries(node, "", BROKER)) == ["log.retention.ms"]
        assert topics(node) == {"old", "new", "own", "automatic"}
        assert create(node, "__broker_settings") == BAD_NAME
        writer = Client(node).log_in(node.adminctl("user", "add", "ann", "--role", "write"))
        assert ask_change(writer, "", "log.retention.ms=1", SET, BROKER).receive_bytes()[9] == 31
        assert flexible(writer, 50, 0, b"\0")[1] == 31
        root = Client(node).log_in(node.adminctl("user", "add", "bob", "--role", "root"))
        assert b"\4ann\0\0" in flexible(root, 50, 0, b"\0")


def test_changes_at_the_same_time_are_all_kept(node: Node) -> None:
    assert create(node, "busy") == 0
    for name, kind, keys in (
        ("busy", TOPIC, "segment.ms flush.ms retention.ms retention.bytes"),
        ("1", BROKER, "num.io.threads remote.fetch.max.wait.ms leader.replication.throttled.rate"),
    ):
        clients = [ask_change(Client(node), name, f"{key}=8", SET, kind) for key in keys.split()]
        assert {each.receive_bytes()[9] for each in clients} == {0}
        assert {entries(node, name, kind)[key][0] for key in keys.split()} == {"8"}
    assert spec(node, "busy._p1")["max_age_ms"] == spec(node, "busy._p1")["max_bytes"] == 8


def test_every_legal_name_is_a_topic_of_its_own(node: Node) -> None:
    names = ["a", "a._p1", "a..b", "a._.b", "a.", ".a", "_system", "_mirror.a", "_mirror"]
    names += ["." * 249, "." * 248, "t" * 249, ".".join("w" * 16), ".".join("w" * 17)]
    client, before = Client(node), topics(node)
    for name in names:
        assert create(node, name) == change(node, name, "segment.ms=5") == 0, name
        assert client.produce(name, batch(name.encode())) == (0, 0)
        assert client.ask_records(0, **{name: 0}).records() == [(0, 1, [name.encode()])]
        assert client.commit("named", name, 1).error() == 0
    assert topics(node) - before == set(names)
    client.send_bytes(9, 2, text("named") + struct.pack(">i", -1))
    positions = client.receive_bytes()
    assert all(text(name) in positions for name in names)
    assert "a._.b._t" in node.adminctl("stream", "ls")
    client.send(admin.DeleteTopicsRequest[0](names, 60000)).receive()
    assert topics(node) == before and "._t" not in node.adminctl("stream", "ls")
    assert {create(node, name) for name in ("", ".", "..", "a b", "." * 250, "t" * 252)} == {BAD_NAME}


def test_a_refused_topic_uses_none_of_the_quota(node: Node) -> None:
    def errors(**counts: int) -> list[int]:
        wanted: list[Any] = [(name, count, 1, [], []) for name, count in counts.items()]
        reply = client.send(admin.CreateTopicsRequest[0](wanted, 60000)).receive()
        return [each[1] for each in reply.topic_errors]

    node.adminctl("quota", "set", "small", "--streams", "4")
    user = node.adminctl("user", "add", "small", "--role", "admin", "--namespace", "small")
    client = Client(node).log_in(user)
    assert errors(large=5) == [44] and errors(first=3, second=3) == [0, 44]
    client.send(admin.DeleteTopicsRequest[0](["first"], 60000)).receive()
    assert errors(second=3) == [0]  # the deleted partitions give way
    assert errors(third=2) == [44] and errors(fourth=1) == [0]
    wait_for(lambda: "QUOTA: too many partitions" in node.log())


def test_the_loser_of_a_race_leaves_no_partitions(node: Node) -> None:
    def race(*wanted: tuple[str, int]) -> list[int]:
        clients = [Client(node).log_in(user) for _ in wanted]
        with node.hang_gateway():  # so the requests arrive together
            for client, each in zip(clients, wanted, strict=True):
                client.send(admin.CreateTopicsRequest[0]([(*each, 1, [], [])], 60000))
        return [each.receive().topic_errors[0][1] for each in clients]

    def streams() -> int:
        return node.adminctl("-N", "tight", "stream", "ls", "--all").count("raced")

    user = node.adminctl("user", "add", "tight", "--role", "admin", "--namespace", "tight")
    errors = race(("raced", 2), ("raced", 4))
    count = 2 if errors[0] == 0 else 4
    assert sorted(errors) == [0, 36]
    wait_for(lambda: streams() == count)
    node.adminctl("quota", "set", "tight", "--streams", str(count + 4))
    assert sorted(race(("raced-a", 3), ("raced-b", 3))) == [0, 44]
    wait_for(lambda: streams() == count + 3)


def test_rules_about_a_name_apply_although_its_stream_has_another(node: Node) -> None:
    def error(client: Client, topic: str) -> int:
        client.send(produce.ProduceRequest[3](None, 1, 1000, [(topic, [(1, batch(b"x"))])]))
        return int(client.receive().topics[0][1][0][1])

    def user(name: str, how: str, *more: str) -> Client:
        rules = [f"--rule={how} pub stream:{each}.#" for each in starts]
        return Client(node).log_in(node.adminctl("user", "add", name, *rules, *more))

    starts = ["_system", ".".join("r" * 15), "r" * 210]
    names = [f"{starts[0]}.a", f"{starts[1]}.a", f"{starts[1]}.a.b", f"{starts[2]}..a"]
    other = ".".join("r" * 14 + "sa")
    assert {create(node, name) for name in (*names, other)} == {0}
    barred, allowed = user("barred", "deny", "--role", "write"), user("allowed", "allow")
    assert [error(barred, name) for name in (*names, other)] == [29, 29, 29, 29, 0]
    assert [error(allowed, name) for name in (*names, other)] == [0, 0, 0, 0, 29]


def test_rules_cover_mapped_names(node: Node) -> None:
    assert create(node, "shop..orders") == create(node, "bank..orders") == 0
    user = node.adminctl("user", "add", "shop", "--rule", "allow pub stream:shop.#")
    client = Client(node).log_in(user)
    errors = [client.produce(f"{each}..orders", batch(b"x"))[0] for each in ("shop", "bank")]
    assert errors == [0, 29]


def test_one_request_searches_a_limited_number_of_streams_for_rights(node: Node) -> None:
    def error_after(others: int) -> int:
        asked = [(GROUP, name, None) for name in ["theirs"] * others + ["mine"]]
        return int(client.send(admin.DescribeConfigsRequest[0](asked)).receive().resources[-1][0])

    Client(node).send(admin.CreateTopicsRequest[0]([("wide", 50, 1, [], [])], 60000)).receive()
    rules = "allow consume stream:wide", "deny consume stream:wide@theirs", "deny consume stream:x"
    user = node.adminctl("user", "add", "narrow", *(f"--rule={each}" for each in rules))
    client = Client(node).log_in(user)
    assert [error_after(10), error_after(4100)] == [0, 30]


def test_timestamps_stay_when_their_type_is_changed(node: Node) -> None:
    def read(topic: str) -> list[tuple[int, int]]:
        data = client.ask_records(0, **{topic: 0}).receive().topics[0][1][0][-1]
        batches: Any = iter(memory_records.MemoryRecords(data).next_batch, None)
        return [(each.timestamp_type, each.timestamp) for part in batches for each in part]

    client, types = Client(node), ["CreateTime", "LogAppendTime"]
    for first, topic in enumerate(types):
        assert create(node, topic, f"message.timestamp.type={topic}") == 0
        for step, given in enumerate([1 << 42, 1000, 2000, 1 << 43, 3000]):
            kind, before = (first + step) % 2, read(topic)
            assert change(node, topic, f"message.timestamp.type={types[kind]}") == 0
            assert client.produce(topic, stamped(given))[0] == 0
            *old, new = read(topic)
            assert old == before and new[0] == kind and (new[1] != given) == bool(kind)
            node.adminctl("pub", topic, "native")
            times = [each[1] for each in read(topic)]
            for wanted in *times, *(each + 1 for each in times):
                offset = next((i for i, each in enumerate(times) if each >= wanted), -1)
                assert find(client, topic, wanted)[2] == offset
            assert find(client, topic, -3)[2] == times.index(max(times))


def test_an_unknown_id_is_unknown_whatever_name_is_beside_it(node: Node) -> None:
    for name in b"\0", b"\1", b"\7beside":
        reply = flexible(Client(node), 3, 12, b"\2" + b"i" * 16 + name + b"\0\1\0")
        assert struct.pack(">hb", 100, name != b"\0") + b"i" * 16 in reply


def test_partitions_are_described_in_pages(node: Node) -> None:
    def page(limit: int, cursor: bytes, names: str = "cbab") -> bytes:
        asked = bytes([len(names) + 1]) + b"".join(f"\7page-{each}\0".encode() for each in names)
        return flexible(Client(node), 75, 0, asked + struct.pack(">i", limit) + cursor)[:-1]

    def at(name: bytes, partition: int) -> bytes:
        return b"\1\7page-" + name + struct.pack(">ib", partition, 0)

    def partitions(reply: bytes) -> bytes:
        rest = struct.pack(">bibi", 2, 1, 2, 1) + b"\1\1\1\0"
        return b"".join(re.findall(b"(?s)\0{5}(.)\0\0\0\1.{4}" + rest, reply))

    none = b"\xff"
    assert create(node, "page-a") == create(node, "page-b") == 0
    assert page(2, none).endswith(at(b"b", 0))
    first, last = page(3, none), page(3, at(b"b", 1))
    assert partitions(first) == b"\0\1\0" and first.endswith(at(b"b", 1))
    assert partitions(last) == b"\1" and b"\0\3\7page-c" in last and last.endswith(none)
    assert page(1, at(b"b", 0), names="").endswith(at(b"b", 1))
    assert page(3, at(b"x", 0))[2] == page(3, at(b"a", -1))[2] == BAD_REQUEST


def test_a_producer_is_told_the_first_offset(node: Node) -> None:
    def first() -> int:
        request = produce.ProduceRequest[7](None, 1, 1000, [("begins", [(0, batch(b"a", b"b"))])])
        return int(Client(node).send(request).receive().topics[0][1][0][-1])

    assert create(node, "begins") == first() == 0
    node.adminctl("stream", "purge", "begins", "--yes", "begins", "--partition=0")
    assert first() == 2


def test_one_node_keeps_one_copy_and_needs_no_election(node: Node) -> None:
    assert [create(node, "single", factor=each) for each in (0, 3)] == [BAD_FACTOR, 0]
    (found,) = Client(node).send(metadata.MetadataRequest[1](["single"])).receive().topics
    assert found[-1][0][3:] == ([1, 1, 1], [1])
    wishes: list[list[int]] = [[1], [2], [1, 1], []]
    assert [reassign(node, "single", *each) for each in wishes] == [0, 39, 39, 85]
    client, asked = Client(node), first_partition("single")
    assert flexible(client, 46, 0, bytes(5)) == b"\0\0\0\1\0"
    assert asked + struct.pack(">h", 84) in flexible(client, 43, 2, b"\0" + asked + bytes(5))
    assert b"\7single\2" in flexible(client, 74, 1, b"\1")
    assert flexible(client, 18, 4, b"\2a\2b").count(b"group.version\0\1\0\1") == 2
    total, free = struct.unpack(">qq", flexible(client, 35, 4, b"\0")[-18:-2])
    assert total >= free > 0


def test_a_topic_has_more_than_a_thousand_partitions(node: Node) -> None:
    def exists() -> bool:  # a request that has timed out can be repeated
        request = admin.CreateTopicsRequest[0]([(name, 1001, 1, [], [])], 60000)
        error = Client(node).send(request).receive().topic_errors[0][1]
        assert error in (0, 7, 36)
        return bool(error != 7)

    name, before = "m" * 249, topics(node)
    wait_for(exists)
    last = produce.ProduceRequest[3](None, 1, 1000, [(name, [(1000, batch(b"x"))])])
    wait_for(lambda: Client(node).send(last).receive().topics[0][1][0][1] == 0)
    assert topics(node) - before == {name}


def test_a_topic_is_undeleted_beside_its_successor(_: Node) -> None:
    def check() -> None:
        wait_for(lambda: Client(node).ask_records(0, saved=0).records() == [(0, 1, [b"old"])])
        wait_for(lambda: Client(node).position("g", "saved")[0] == 1)
        assert node.adminctl("read", "t").split()[-1] == "new"
        assert "t._p1" not in node.adminctl("stream", "ls", "--deleted", "--all")

    with Node("--kafka-port", "0") as node:
        client = Client(node)
        assert create(node, "t") == client.produce("t", batch(b"old"))[0] == 0
        assert client.commit("g", "t", 1).error() == 0
        client.send(admin.DeleteTopicsRequest[0](["t"], 60000)).receive()
        client.send(metadata.MetadataRequest[1](["t"])).receive()
        assert client.produce("t", batch(b"new")) == (0, 0)
        assert "--as" in fails(node, "stream", "undelete", "t")
        node.adminctl("stream", "undelete", "t._p1", "--as", "saved._p1")
        first = "stream", "undelete", "t", "--partition=0", "--as"
        assert "in use" in fails(node, *first, "saved._p1")
        node.adminctl(*first, "saved")
        check()
        node.adminctl("down")
        node.up()
        node.adminctl(*first, "saved")  # as after a lost answer
        assert "no deleted" in fails(node, "stream", "undelete", "other", "--as", "saved")
        check()
        assert "saved" in node.adminctl("stream", "info", "saved")


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
