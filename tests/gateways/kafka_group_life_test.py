"""A Kafka group over time: its protocol changes, it is empty, and its records and topics go."""

import struct
import tempfile
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from gateway_node import Node, main, wait_for
from kafka.coordinator.protocol import ConsumerProtocolMemberAssignment  # type: ignore[import]
from kafka.protocol import admin, fetch, group, metadata  # type: ignore[import]
from kafka_broker import array as old_array
from kafka_broker import text as old_text
from kafka_consumer_test import Member, Reply, array, create, describe, i32, text
from kafka_groups_test import administrator
from kafka_protect_test import find
from kafka_wire_test import Client, batch, generations
from mirror_sites import Site


class Classic:
    """A cooperative consumer of the topic that has its group's name. A leader takes 0 and 1."""

    def __init__(self, node: Node, name: str) -> None:
        self.client, self.name, self.id = Client(node), name, ""
        self.generation, self.leads = -1, False

    def topics(self, *partitions: int) -> bytes:
        return old_array(old_text(self.name) + old_array(*map(i32, partitions)))

    def join(self, *owned: int, user_data: bytes = b"") -> list[int]:
        wish = b"\0\1" + old_array(old_text(self.name)) + i32(0) + self.topics(*owned)
        join = group.JoinGroupRequest[0](self.name, 600_000, self.id, "consumer", [("p", wish)])
        joined = self.client.send(join).receive()
        assert joined.error_code == 0 and joined.generation_id >= self.generation
        self.id, self.generation = joined.member_id, joined.generation_id
        self.leads, generations[self.id] = joined.leader_id == self.id, self.generation
        given = [(self.id, b"\0\0" + self.topics(0, 1) + i32(len(user_data)) + user_data)]
        sync = group.SyncGroupRequest[0](self.name, self.generation, self.id, given * self.leads)
        got = self.client.send(sync).receive().member_assignment
        told = ConsumerProtocolMemberAssignment.decode(got)
        assert told.user_data == user_data
        return [each.partition for each in told.partitions()]

    def beat(self) -> Any:
        request = group.HeartbeatRequest[0](self.name, self.generation, self.id)
        return self.client.send(request).receive().error_code

    def commit(self, offset: int = 0) -> int:
        return self.client.commit(self.name, self.name, offset, self.id).error()

    def leave(self) -> None:
        request = group.LeaveGroupRequest[0](self.name, self.id)
        assert self.client.send(request).receive().error_code == 0


def listed(node: Node) -> dict[str, str]:
    return dict(Client(node).send(admin.ListGroupsRequest[0]()).receive().groups)


def crash(node: Node) -> None:
    def is_back() -> bool:
        with suppress(OSError, struct.error):
            client = Client(node)  # the gateway must reach both raftd and logd
            return bool(client.position("up", "up")[2] == client.produce("up", batch(b""))[0] == 0)
        return False

    Client(node).send(metadata.MetadataRequest[1](["up"])).receive()
    node.kill("frontd-15")
    wait_for(is_back)


def on_own_node(test: Callable[[Node], None]) -> Callable[[Node], None]:
    def run(_: Node) -> None:
        with Node("--kafka-port", "0") as node:
            test(node)

    return run


def delete(node: Node, name: str) -> Any:
    return Client(node).send(admin.DeleteGroupsRequest[0]([name])).receive().results[0][1]


def fill(node: Node, topic: str, count: int) -> None:
    assert Client(node).produce(topic, batch(*[b"x"] * count))[0] == 0


@on_own_node
def test_a_partition_has_one_owner_while_the_protocol_changes_and_changes_back(node: Node) -> None:
    create(node, roll=2)
    old, new = Classic(node, "roll"), Member(Client(node), "roll", "new")
    assert old.join() == [0, 1] and old.leads
    assert new.beat(topics=["roll"]) == 0 and new.partitions() == [] and new.epoch > old.generation
    assert old.beat() == 27 and old.commit() == 0
    assert old.join(0, 1) == [1] and not old.leads and new.partitions() == []
    crash(node)
    old.client, new.client = Client(node), Client(node)
    assert new.partitions() == [] and old.beat() == 27
    assert old.join(1) == [1] and new.partitions() == [0] and old.beat() == 0
    generations[old.id] = 1  # in which it still had partition 0
    assert old.commit() == 22
    generations[old.id] = old.generation
    epoch = new.epoch
    assert new.beat(-1) == 0 and old.beat() == 27
    assert old.commit() == 0
    assert old.join(1) == [0, 1] and old.leads and old.generation > epoch
    assert new.beat(epoch) == 25


def test_a_classic_member_of_a_mixed_group_gets_a_topic_that_comes_later(node: Node) -> None:
    old = Classic(node, "late")
    assert Member(Client(node), "late", "new").beat(topics=[]) == 0
    assert old.join() == [] and old.beat() == 0
    create(node, late=3)
    assert old.beat() == 27 and old.join() == [0, 1, 2] and old.beat() == 0


def test_a_group_that_needs_its_own_assignor_stays_classic(node: Node) -> None:
    old = Classic(node, "own")
    old.join(user_data=b"tasks")
    assert Member(Client(node), "own", "new").beat(topics=["own"]) == 69 and old.beat() == 0


@on_own_node
def test_generations_never_go_back(node: Node) -> None:
    told = []
    for then in "", "crash", "delete", "":
        old, new = Classic(node, "rise"), Member(Client(node), "rise", "new")
        old.join()
        old.leave()
        assert new.beat(topics=[]) == 0
        told += [old.generation, new.epoch]
        assert new.beat(-1) == 0
        if then == "crash":
            crash(node)
        elif then == "delete":
            assert delete(node, "rise") == 0
    assert told == sorted(set(told)), told


@on_own_node
def test_generations_rise_over_a_switch_there_and_back_and_over_a_restore(east: Node) -> None:
    def work(node: Node) -> None:
        old, new = Classic(node, "old"), Member(Client(node), "new", "a")
        assert old.client.position("old", "status")[2] == 0  # the gateway confirms its catalogue
        for _ in range(10):  # faster than a clock counts seconds
            old.join()
            assert new.beat(0, topics=[]) == 0
            told["old"].append(old.generation)
            told["new"].append(new.epoch)
            assert new.beat(-1) == 0
        old.leave()

    told: dict[str, list[int]] = {"old": [], "new": []}
    create(east, status=1)
    stays = Classic(east, "stays")
    stays.join()
    work(east)
    with Node("--kafka-port", "0") as west:
        sites = Site(east, "default"), Site(west, "default")
        for source, target in sites, sites[::-1]:
            target.mirror(source)
            source.switch_to(target)
            work(target.node)
    stays.join()
    assert stays.generation > told["old"][19]  # the last one at west
    with Node("--kafka-port", "0") as other:
        east.adminctl("stream", "backup", "status", f"{other.dir}/status.tar")
        other.adminctl("stream", "restore", f"{other.dir}/status.tar")
        work(other)
    assert all(each == sorted(set(each)) for each in told.values()), told


def test_an_empty_group_keeps_its_type_until_it_is_deleted(node: Node) -> None:
    create(node, typed=1)
    client = Client(node)
    member = Member(client, "modern", "a")
    assert member.beat(topics=["typed"]) == member.beat(-1) == 0
    assert client.commit("simple", "typed", 0).error() == 0
    assert describe(client, "modern") == ("Empty", "uniform", {})
    for name, kind in ("modern", "consumer"), ("simple", ""):
        assert listed(node)[name] == kind
        assert [delete(node, name), delete(node, name)] == [0, 69] and name not in listed(node)
        assert Reply(client, 15, 6, array([text(name)]), b"\0").read(3) == b"\2\0\x45"


@on_own_node
def test_any_text_is_a_name(node: Node) -> None:
    create(node, named=1)
    fill(node, "named", 9)
    names = ["", "_sys", "g" * 300, "g" * 301, "\u00e4 \n" * 99, "h" * 32767]
    members = [Client(node).join(name) if len(name) == 300 else "" for name in names]
    for offset, name in enumerate(names):
        assert Client(node).commit(name, "named", offset, members[offset]).error() == 0
    crash(node)
    assert set(names) <= set(listed(node))
    wait_for(lambda: [Client(node).position(name, "named")[0] for name in names] == [*range(6)])
    assert [delete(node, name) for name in names] == [0, 0, 68, 0, 0, 0]


def test_offsets_outlive_the_removal_of_records_also_in_a_backup(node: Node) -> None:
    offsets = {"behind": 2, "ahead": 15, "earliest": -2, "highest": 2**63 - 1, "long" * 99: 8}
    create(node, cut=1)
    fill(node, "cut", 10)
    for name, offset in offsets.items():
        assert Client(node).commit(name, "cut", offset).error() == 0
    fill(node, "cut", 20)
    node.adminctl("stream", "purge", "cut", "--before", "7", "--yes", "cut")
    with tempfile.TemporaryDirectory() as folder, Node("--kafka-port", "0") as other:
        node.adminctl("stream", "backup", "cut", f"{folder}/cut.tar")
        other.adminctl("stream", "restore", f"{folder}/cut.tar")
        for each in node, other:
            assert {name: Client(each).position(name, "cut")[0] for name in offsets} == offsets
            assert set(offsets) <= set(listed(each))
    node.adminctl("group", "seek", "cut", "ahead", "--to", "latest", "--yes", "ahead")
    assert Client(node).position("ahead", "cut")[0] == 30


def test_a_leader_epoch_reads_back(node: Node) -> None:
    create(node, led=1)
    client = Client(node)
    for offset, epoch in (0, 0), (0, 7), (0, -1), (9, 3):
        stored = struct.pack(">iqi", 0, offset, epoch) + text("note")
        topics = array([text("led") + array([stored + b"\0"]) + b"\0"])
        Reply(client, 8, 8, text("led"), i32(-1), text(""), text(None), topics)
        assert stored in Reply(client, 9, 6, text("led"), array(None)).read()


def test_only_what_was_read_in_a_topic_that_is_created_again_is_committed(node: Node) -> None:
    for name, offset, error in ("lower", 3, 0), ("read", 8, 0), ("joined", 8, 0), ("stale", 5, 25):
        read = fetch.FetchRequest[4](-1, 0, 0, 999, 0, [(name, [(0, 0, 999)])])
        member = Classic(node, name)
        create(node, **{name: 1})
        fill(node, name, 5)
        member.join()
        member.client.send(read).receive()
        assert member.commit(5) == 0
        with administrator(node) as tool:
            tool.delete_topics([name])
        create(node, **{name: 1})
        fill(node, name, 9)
        if name == "read":
            member.client.send(read).receive()
        elif name == "joined":
            member.join()
        assert member.client.position(name, name)[0] == -1
        assert member.commit(offset) == error, name
        assert member.client.position(name, name)[0] == (-1 if error else offset)


@on_own_node
def test_an_old_offset_is_refused_even_if_both_topics_have_one_epoch(node: Node) -> None:
    def recreate(name: str) -> tuple[Classic, int]:
        member = Classic(node, name)
        member.join()
        client = member.client
        creation = admin.CreateTopicsRequest[0]([(name, 1, 1, [], [])], 60000)
        client.send(creation).receive()
        assert client.position(name, name)[0] == -1
        epoch = find(client, name, -1)[3]
        client.send(admin.DeleteTopicsRequest[0]([name], 60000)).receive()
        client.send(creation).receive()
        sync = group.SyncGroupRequest[0](name, member.generation, member.id, [])
        assert client.send(sync).receive().error_code == 0  # now the roster is stored
        return member, epoch

    for crashes in False, True:
        # epochs count seconds, so most of these have one
        members = [recreate(f"quick-{crashes}-{i}") for i in range(3)]
        if crashes:
            crash(node)
        for member, epoch in members:
            client, name = Client(node), member.name
            assert client.position(name, name)[0] == -1  # a console looks
            stale = struct.pack(">iqi", 0, 5, epoch) + text("")
            topics = array([text(name) + array([stale + b"\0"]) + b"\0"])
            who = text(name), i32(member.generation), text(member.id), text(None)
            assert Reply(client, 8, 8, *who, topics).read()[-4] == 25
            assert client.position(name, name)[0] == -1


@on_own_node
def test_offsets_are_reset_only_when_the_leave_of_the_last_member_is_stored(node: Node) -> None:
    create(node, reset=2)
    fill(node, "reset", 3)
    member = Classic(node, "reset")
    assert member.join() == [0, 1] and member.commit(2) == 0
    with node.hang("raftd"):
        member.leave()
        assert member.client.commit("reset", "reset", 1).error() != 0
    assert member.client.position("reset", "reset")[0] == 2


@on_own_node
def test_groups_that_one_request_deletes_share_the_writes_of_the_catalogue(node: Node) -> None:
    def raftd_writes() -> int:
        with open(f"/proc/{node.pid('raftd')}/io", encoding="ascii") as file:
            return int(dict(line.split(": ") for line in file)["syscw"])

    names = [f"many{number}" for number in range(300)]
    create(node, many=1)
    client = Client(node)
    assert not any(client.commit(name, "many", 0).error() for name in names)
    commands, writes = node.metric("catalog_commands_total", "raftd-0"), raftd_writes()
    results = client.send(admin.DeleteGroupsRequest[0](["absent", *names])).receive().results
    assert results == [("absent", 69), *((name, 0) for name in names)]
    assert raftd_writes() - writes < len(names)
    assert node.metric("catalog_commands_total", "raftd-0") - commands == 2 * len(names)
    crash(node)
    assert not listed(node).keys() & set(names)


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
