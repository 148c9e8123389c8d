"""Groups with Kafka's new consumer protocol (KIP-848): byte by byte, and with librdkafka."""

import io
import struct
from typing import Any

from gateway_node import HERE, Node, main, newest_kafka_python, run, wait_for
from kafka import admin  # type: ignore[import]
from kafka.protocol import commit, group  # type: ignore[import]
from kafka_groups_test import administrator
from kafka_wire_test import Client, batch

Shares = dict[bytes, list[int]]  # partitions by topic ID


def text(word: str | None) -> bytes:
    return b"\0" if word is None else bytes([len(word) + 1]) + word.encode()


def array(items: list[bytes] | None) -> bytes:
    return b"\0" if items is None else bytes([len(items) + 1]) + b"".join(items)


def i32(number: int) -> bytes:
    return struct.pack(">i", number)


class Reply(io.BytesIO):
    """The reply to a flexible request, after its throttle time. Lengths are below 127."""

    def __init__(self, client: Client, key: int, version: int, *body: bytes) -> None:
        client.send_bytes(key, version, b"\0" + b"".join(body) + b"\0")
        super().__init__(client.receive_bytes()[5:])

    def number(self, size: int) -> int:
        return int.from_bytes(self.read(size), "big", signed=True)

    def count(self) -> int:
        return max(self.number(1) - 1, 0)

    def text(self) -> str:
        return self.read(self.count()).decode()

    def shares(self, by_name: bool = False) -> Shares:
        found = {}
        for _ in range(self.count()):
            topic = self.read(16)
            topic = self.text().encode() if by_name else topic
            found[topic] = [self.number(4) for _ in range(self.count())]
            self.read(1)
        self.read(1)
        return found


class Member:
    """As real clients do, it sends only what has changed."""

    def __init__(self, client: Client, name: str, id_: str, instance: str | None = None) -> None:
        self.client, self.group, self.id, self.instance = client, name, id_, instance
        self.epoch = 0
        self.told: Shares = {}

    def beat(self, epoch: int | None = None, owns: Shares | None = None, **wish: Any) -> int:
        """Return the error."""
        epoch = self.epoch if epoch is None else epoch
        owns = {} if epoch == 0 and owns is None else owns
        version = wish.get("version", 1)
        owned = [key + array([*map(i32, some)]) + b"\0" for key, some in (owns or {}).items()]
        head = text(self.group), text(self.id), i32(epoch), text(self.instance), text(None)
        body = [*head, i32(600_000 if epoch == 0 else -1)]
        body.append(array([*map(text, wish["topics"])] if "topics" in wish else None))
        body += [text(wish.get("pattern")) * version, text(wish.get("assignor"))]
        reply = Reply(self.client, 68, version, *body, array(None if owns is None else owned))
        error, _ = reply.number(2), reply.text()
        if error == 0:
            self.id, self.epoch, _ = reply.text() or self.id, reply.number(4), reply.number(4)
            self.told = reply.shares() if reply.number(1) == 1 else self.told
            assert reply.read() == b"\0"
        return error

    def partitions(self) -> list[int]:
        """Confirm the last assignment, and return the next."""
        assert self.beat(owns=self.told) == 0
        return sorted(index for some in self.told.values() for index in some)

    def commit(self, topic: str, index: int, epoch: int | None = None) -> int:
        partition = i32(index) + struct.pack(">qi", 0, -1) + b"\0\0"
        who = i32(self.epoch if epoch is None else epoch), text(self.id), text(self.instance)
        topics = array([text(topic) + array([partition]) + b"\0"])
        reply = Reply(self.client, 8, 9, text(self.group), *who, topics)
        return int.from_bytes(reply.read()[-5:-3], "big")

    def fetch(self, epoch: int) -> int:
        asked = text(self.group) + text(self.id) + i32(epoch) + b"\0\0"
        return int.from_bytes(Reply(self.client, 9, 9, array([asked]), b"\0").read()[-4:-2], "big")


def create(node: Node, **partitions: int) -> None:
    with administrator(node) as client:
        client.create_topics([admin.NewTopic(name, n, 1) for name, n in partitions.items()])


def describe(client: Client, name: str) -> Any:
    """Return the error; or the state, the assignor, and each member's partitions and targets."""
    reply = Reply(client, 69, 1, array([text(name)]), b"\0")
    _, error, _, _, state = reply.count(), reply.number(2), reply.text(), reply.text(), reply.text()
    _, assignor, members = reply.read(8), reply.text(), {}
    for _ in range(reply.count()):
        id_, *_ = reply.text(), reply.text(), reply.text(), reply.read(4), reply.text()
        _ = reply.text(), [reply.text() for _ in range(reply.count())], reply.text()
        members[id_] = reply.shares(True), reply.shares(True)
        assert reply.read(2) == b"\1\0"
    assert reply.read() == i32(-(1 << 31)) + b"\0\0"
    return error or (state, assignor, members)


def test_a_partition_moves_only_after_its_owner_has_given_it_up(node: Node) -> None:
    create(node, moved=2)
    a, b = Member(Client(node), "move", "a"), Member(Client(node), "move", "")
    assert a.beat(topics=["moved", "moved", "missing"]) == 0 and a.partitions() == [0, 1]
    assert b.beat(topics=["moved"], version=0) == 0 and b.id and b.partitions() == []
    assert a.partitions() == [1] and a.epoch == 1 and b.partitions() == []
    one = {b"moved": [1]}, {b"moved": [1]}
    none: tuple[Shares, Shares] = {}, {b"moved": [0]}
    assert describe(a.client, "move") == ("Reconciling", "uniform", {"a": one, b.id: none})
    assert a.commit("moved", 0) == 0
    assert a.partitions() == [1] and a.epoch == 2
    assert a.beat(1) == 0 and a.epoch == 2  # as if the reply had been lost
    assert b.partitions() == [0] and describe(a.client, "move")[0] == "Stable"
    assert [a.commit("moved", i, epoch) for epoch in (1, 3) for i in (0, 1)] == [113, 0, 113, 113]
    assert [a.fetch(epoch) for epoch in (1, 2)] == [113, 0]
    assert [a.beat(2), a.beat(1), a.beat(1, b.told), a.beat(3)] == [0, 110, 110, 110]
    assert a.beat(-1) == 0 and b.partitions() == [0, 1]
    assert [a.beat(2), a.commit("moved", 1, 2), a.fetch(2)] == [25, 25, 25]


def test_after_a_native_consumer_a_member_keeps_its_partitions_until_it_rejoins(node: Node) -> None:
    create(node, sought=2)
    assert Client(node).produce("sought", batch(b"1", b"2")) == (0, 0)
    a, b = (Member(Client(node), "seek", id_) for id_ in "ab")
    assert a.beat(topics=["sought"]) == b.beat(topics=["sought"]) == 0
    assert (a.partitions(), a.partitions(), b.partitions()) == ([1], [1], [0])
    assert b.client.position("seek", "sought")[0] == -1 and b.commit("sought", 0) == 0
    node.adminctl("consume", "sought", "-g", "seek", "-n", "2", "--partition", "0")
    before = b.epoch
    assert b.commit("sought", 0) == 25 and b.beat() != 0
    assert b.beat(0, topics=["sought"]) == 0 and b.partitions() == [0]  # a still reads the other
    assert b.commit("sought", 0, before) == 113 and b.client.position("seek", "sought")[0] == 2
    assert a.commit("sought", 1) == 25 and a.beat() == 110
    assert a.beat(0, topics=["sought"]) == 0 and a.partitions() == [1]
    assert a.commit("sought", 1) == b.commit("sought", 0) == 0


def test_a_pattern_follows_the_topics_and_partitions(node: Node) -> None:
    member = Member(Client(node), "follow", "a")
    assert member.beat(pattern=r"log-\d", assignor="range") == 0 and member.partitions() == []
    create(node, **{"log-1": 1, "log-12": 1})
    assert member.partitions() == [0] and describe(member.client, "follow")[1] == "range"
    with administrator(node) as client:
        client.create_partitions({"log-1": admin.NewPartitions(2)})
        assert member.partitions() == [0, 1]
        client.delete_topics(["log-1"])
    assert member.partitions() == []
    assert member.beat(pattern="", topics=["log-12"]) == 0 and member.partitions() == [0]


def test_a_static_member_comes_back_to_its_partitions(node: Node) -> None:
    create(node, kept=2)
    old, new = (Member(Client(node), "static", id_, "pod") for id_ in ("old", "new"))
    assert old.beat(topics=["kept"]) == 0 and new.beat(topics=["kept"]) == 111
    assert old.beat(-2) == 0 and old.epoch == -2
    assert new.beat(topics=["kept"]) == 0 and (new.epoch, new.told) == (1, old.told)
    assert old.beat(1) == 82 and old.commit("kept", 0, 1) == 25
    leave = Reply(new.client, 13, 4, text("static"), array([text("") + text("pod") + b"\0"]))
    assert leave.read()[-4:-2] == b"\0\0" and new.beat() == 25


def test_members_that_are_no_consumers_do_not_mix_with_the_new_protocol(node: Node) -> None:
    create(node, used=1, unused=1)
    client = Client(node)
    member = Member(client, "change", "a")
    assert client.commit("change", "unused", 0).error() == 0
    classic = client.join("change")
    assert member.beat(topics=["used"]) == describe(client, "change") == 69
    assert client.send(group.LeaveGroupRequest[0]("change", classic)).receive().error_code == 0
    assert member.beat(topics=["used"]) == 0 and member.commit("used", 0) == 0
    join = group.JoinGroupRequest[0]("change", 600_000, "", "consumer", [("", b"")])
    assert client.send(join).receive().error_code == 23
    assert client.send(group.HeartbeatRequest[0]("change", 1, "a")).receive().error_code == 25
    assert client.commit("change", "used", 0).error() == 25
    for kind, state, is_listed in ("Consumer", "stable", True), ("classic", "stable", False):
        listed = Reply(client, 16, 5, array([text(state)]), array([text(kind)])).read()
        assert (b"\7change\11consumer\7Stable\11consumer" in listed) == is_listed
    for topic, error in (b"used", 86), (b"unused", 0):
        client.send_bytes(47, 0, b"\0\6change\0\0\0\1\0%c%s\0\0\0\1\0\0\0\0" % (len(topic), topic))
        assert client.receive_bytes()[-1] == error
    with administrator(node) as tool:
        assert tool.delete_consumer_groups(["change"])[0][1].errno == 68
        shown = tool.describe_consumer_groups(["change"])[0].members[0]
        assert shown.member_assignment.assignment == [("used", [0])]
    assert member.beat(-1) == 0 and client.join("change")
    fetched = client.send(commit.OffsetFetchRequest[1]("change", [("used", [0])])).receive()
    assert fetched.topics[0][1][0][1] == 0


def test_bad_heartbeats_are_refused(node: Node) -> None:
    member = Member(Client(node), "bad", "a")
    assert [member.beat(), member.beat(-2), member.beat(-3), member.beat(5)] == [42, 42, 42, 25]
    assert member.beat(0, {bytes(16): [0]}, topics=[]) == 42
    assert [member.beat(pattern="("), member.beat(topics=[], assignor="sticky")] == [128, 112]
    for member.id in "", "x" * 104, "a\0b":
        assert member.beat(topics=[]) == 42
    assert describe(member.client, "bad") == 69


def test_a_member_gets_only_what_its_user_may_see(node: Node) -> None:
    create(node, pay=1, payroll=2)
    node.adminctl("-N", "games", "stream", "ensure", "payout")
    rules = ("--rule", "allow consume stream:pay@mine", "--rule", "allow sub stream:pay")
    ruled = Client(node).log_in(node.adminctl("user", "add", "ruled", *rules))
    token = node.adminctl("-N", "games", "user", "add", "gamer", "--role", "consume")
    gamer = Client(node).log_in(token)
    assert Member(Client(node), "theirs", "a").beat(topics=["pay"]) == 0
    assert [Member(ruled, "theirs", "a").beat(i, topics=["pay"]) for i in (0, 1, -1)] == [30] * 3
    assert Member(ruled, "theirs", "unknown").beat(1) == 30
    assert (describe(ruled, "theirs"), describe(gamer, "theirs")) == (30, 69)
    assert Member(ruled, "mine", "a").beat(topics=["payroll"]) == 29
    for client, topic in (ruled, b"pay"), (gamer, b"payout"):
        assert Member(client, "mine", "a").beat(pattern="pay.*") == 0
        assert describe(client, "mine")[2]["a"][0] == {topic: [0]}


def test_a_restarted_static_leader_of_a_classic_group_still_leads(node: Node) -> None:
    client = Client(node)
    protocols = array([text("range") + text("") + b"\0"])
    for skips in 0, 1:
        head = text("lead"), i32(600_000) * 2, text(""), text("pod"), text("consumer")
        reply = Reply(client, 11, 9, *head, protocols, text("why"))
        assert (reply.number(2), reply.number(4)) == (0, 1)
        _, _, leader = reply.text(), reply.text(), reply.text()
        assert (reply.number(1), reply.text(), reply.count()) == (skips, leader, 1)
        synced = Reply(client, 14, 4, text("lead"), i32(1), text(leader), text("pod"), array([]))
        assert synced.number(2) == 0


def test_members_outlive_the_gateway_and_a_silent_one_expires(_: Node) -> None:
    with Node("--kafka-port", "0") as node:
        create(node, lasting=2)
        a, b = (Member(Client(node), "last", id_) for id_ in "ab")
        assert a.beat(topics=["lasting"]) == b.beat(topics=["lasting"]) == 0
        assert (a.partitions(), a.partitions(), b.partitions()) == ([1], [1], [0])
        assert a.commit("lasting", 1) == 0
        node.adminctl("down")
        node.up()
        a.client, b.client = Client(node), Client(node)
        wait_for(lambda: a.beat() not in (14, 15, 16))
        assert a.commit("lasting", 1) == 0 and (a.partitions(), b.partitions()) == ([1], [0])
        assert "127.0.0.1" in node.adminctl("group", "info", "lasting._p1", "last")
        node.adminctl("down")
        node.env["RAILGUN_FRONTD_KAFKA_SESSION_TIMEOUT"] = "1s"
        node.up()
        silent = Member(Client(node), "silent", "a")
        wait_for(lambda: silent.beat(topics=["lasting"]) == 0)
        wait_for(lambda: describe(silent.client, "silent")[0] == "Empty")


def test_large_groups_leave_room_in_the_catalogue_for_small_ones(_: Node) -> None:
    def beat(name: str, id_: str) -> int:
        return int(client.send(group.HeartbeatRequest[0](name, 1, id_)).receive().error_code)

    with Node("--kafka-port", "0") as node:
        client, ids = Client(node), {}
        for name, size in [*((f"g{i}", 1_000_000) for i in range(17)), ("small", 10_000)]:
            join = group.JoinGroupRequest[0](name, 600_000, "", "c", [("", bytes(size))])
            ids[name] = client.send(join).receive().member_id
        node.adminctl("down")
        node.up()
        client = Client(node)
        wait_for(lambda: beat("g0", ids["g0"]) == 0)
        assert [beat(name, ids[name]) for name in ("g15", "g16", "small")] == [0, 25, 0]


def test_librdkafka_shares_partitions_and_commits(_: Node) -> None:
    python = newest_kafka_python()
    with Node("--kafka-port", "0") as node:
        run(python, "-B", HERE / "kafka_consumer_client.py", node.address("kafka"))


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
