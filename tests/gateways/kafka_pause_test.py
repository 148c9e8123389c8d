"""`group pause` stops the members of each kind of Kafka group, and `group resume` ends that."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from confluent_kafka import Consumer  # type: ignore[import]
from gateway_node import Node, main, wait_for
from kafka.protocol.commit import OffsetFetchRequest  # type: ignore[import]
from kafka_commands_test import ALL, person, result, script
from kafka_consumer_test import Member, create
from kafka_group_life_test import Classic
from kafka_share_test import publish, start
from kafka_wire_test import Client


def prepare(node: Node, name: str) -> None:
    """The group has no offset in the last of three partitions."""
    create(node, **{name: 3})
    for partition in "0", "1":
        node.adminctl("group", "floor", name, name, "0", "--partition", partition)


def wait_until_listed(node: Node, name: str, partitions: str = "0,1,2") -> None:
    """A member may learn its partitions before the frontd that adminctl asks."""
    def listed() -> list[str]:
        members = result(node, f"group info {name} {name} --partition 0")["members"]
        return sorted(one for each in members for one in each["kafka_partitions"].split(","))

    wait_for(lambda: listed() == partitions.split(","))


def join(node: Node, name: str) -> Member:
    member = Member(Client(node), name, "a")
    assert member.beat(topics=[name]) == 0 and member.partitions() == [0, 1, 2]
    wait_until_listed(node, name)
    return member


def pause(node: Node, name: str, which: str, work: Callable[[], object]) -> None:
    """The command waits for the member, which must work meanwhile."""
    with ThreadPoolExecutor() as pool:
        command = pool.submit(node.adminctl, "group", "pause", name, name, which)
        wait_for(lambda: (work(), command.done())[1])
        command.result()


def check_classic(node: Node, name: str) -> None:
    def held() -> list[int]:
        got.extend(each.partition() for each in member.consume(9, 0.02))
        return sorted(each.partition for each in member.assignment())

    prepare(node, name)
    got: list[int] = []
    settings = {
        "bootstrap.servers": node.address("kafka"),
        "group.id": name,
        "partition.assignment.strategy": name,
        "heartbeat.interval.ms": 100,
        "fetch.wait.max.ms": 20,
        "auto.commit.interval.ms": 600000,
        "auto.offset.reset": "latest",  # a partition without an offset would lose its record
    }
    with closing(Consumer(settings)) as member:
        member.subscribe([name])
        wait_for(lambda: held() == [0, 1, 2])
        pause(node, name, "--partition=1", held)
        wait_for(lambda: held() == [0, 2])
        pause(node, name, "--all-partitions", held)
        wait_for(lambda: held() == [])
        for stream in name, f"{name}._p1", f"{name}._p2":
            publish(node, stream, 1)
        assert held() == [] and got == []
        node.adminctl("group", "resume", name, name, "--all-partitions")
        wait_for(lambda: held() and sorted(got) == [0, 1, 2])

        member.commit(asynchronous=False)
        wait_until_listed(node, name)
        seek = f"group seek {name} {name} --to first --yes {name} {ALL}"
        assert "pause the group" in person(node, seek, code=4)
        pause(node, name, ALL, held)
        assert "Kafka members" not in person(node, seek)
        node.adminctl("group", "resume", name, name, ALL)
        wait_for(lambda: held() and sorted(got) == [0, 0, 1, 1, 2, 2])
        # after a refusal, it would read them a third time
        assert not any(each.error for each in member.commit(asynchronous=False))


def test_classic_members(node: Node) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(check_classic, (node, node), ("range", "cooperative-sticky")))


def test_the_new_protocol_also_after_a_restart(_: Node) -> None:
    with Node() as node:
        prepare(node, "new")
        node.adminctl("group", "pause", "new", "new", "--partition=1")
        member = Member(Client(node), "new", "a")
        assert member.beat(topics=["new"]) == 0 and list(member.told.values()) == [[0, 2]]
        wait_until_listed(node, "new", "0,2")
        assert "have not stopped yet" in script(node, "group pause new new --timeout 1s", 5).stderr
        pause(node, "new", "--all-partitions", member.partitions)
        assert member.partitions() == []
        node.adminctl("down")
        node.up()
        member.client = Client(node)
        wait_for(lambda: member.beat(owns={}) == 0)
        assert member.told == {} and member.partitions() == []
        node.adminctl("group", "resume", "new", "new", "--all-partitions")
        wait_for(lambda: member.partitions() == [0, 1, 2])


def test_a_first_commit_during_the_pause_counts_and_does_not_end_it(node: Node) -> None:
    prepare(node, "late")
    member = join(node, "late")
    asked = Client(node).send(OffsetFetchRequest[1]("late", [("late", [2])]))
    assert asked.receive().topics[0][1][0][1] == -1
    pause(node, "late", "--all-partitions", member.beat)
    assert member.commit("late", 2) == 0 and member.partitions() == []
    assert '"is_paused": true' in node.adminctl("group", "info", "late._p2", "late", "-o", "json")


def test_a_member_that_starts_during_the_pause_finds_all_offsets(node: Node) -> None:
    create(node, stopped=3)
    assert Client(node).commit("stopped", "stopped", 0).error() == 0
    node.adminctl("group", "pause", "stopped", "stopped", ALL)
    asked = Client(node).send(OffsetFetchRequest[1]("stopped", [("stopped", [2])]))
    assert asked.receive().topics[0][1][0][1] == 0


def test_a_pause_needs_no_right_to_consume(node: Node) -> None:
    create(node, managed=3)
    assert Client(node).commit("managed", "managed", 0).error() == 0
    login = node.adminctl("user", "add", "manager", "--role", "admin").strip()
    script(node, f"group pause managed managed {ALL}", login=login)
    assert result(node, "group info managed managed --partition 2")["is_paused"]


def test_members_are_in_the_way_of_seek_and_delete(node: Node) -> None:
    prepare(node, "busy")
    member = join(node, "busy")
    seek = "group seek busy busy --to first --yes busy"
    delete = f"group delete busy busy --yes busy {ALL}"
    assert script(node, f"{seek} {ALL}", 4).stderr.count("Kafka members") == 1
    pause(node, "busy", "--partition=1", member.partitions)
    person(node, f"{seek} --partition 1")
    person(node, f"{seek} --partition 2", code=4)
    pause(node, "busy", ALL, member.partitions)
    assert "stop the members first" in person(node, delete, code=4)
    assert script(node, delete, 4).stderr.count("Kafka members") == 1


def test_members_are_in_the_way_of_a_new_floor(node: Node) -> None:
    def floor() -> object:
        return result(node, "group info held held --partition 0")["floor"]

    prepare(node, "held")
    publish(node, "held", 3)
    member = join(node, "held")
    command = "group floor held held 2 --partition 0"
    assert "Kafka members" in script(node, command, 4).stderr
    assert floor() == 0
    pause(node, "held", ALL, member.partitions)
    script(node, command)
    assert floor() == 2


def test_after_a_seek_in_a_pause_only_a_member_that_has_asked_again_commits(node: Node) -> None:
    for name in "asked", "stale":
        prepare(node, name)
        publish(node, name, 9)
        member = join(node, name)
        assert member.client.position(name, name)[0] == 0
        pause(node, name, ALL, lambda: member.partitions() if name == "asked" else member.beat())
        script(node, f"group seek {name} {name} --to latest --yes {name} {ALL}")
        assert Client(node).position(name, name)[0] == 9  # as a console does
        if name == "asked":
            node.adminctl("group", "resume", name, name, ALL)
            wait_for(lambda: member.partitions() == [0, 1, 2])
            assert member.client.position(name, name)[0] == 9
        assert member.commit(name, 0) == (0 if name == "asked" else 25)


def test_a_member_that_has_not_let_go_cannot_undo_a_seek_after_the_resume(node: Node) -> None:
    def check(name: str, work: Callable[[], object], is_told: Callable[[], object]) -> None:
        publish(node, name, 9)
        assert Client(node).position(name, name)[0] == 0
        pause(node, name, ALL, work)
        script(node, f"group seek {name} {name} --to latest --yes {name} {ALL}")
        node.adminctl("group", "resume", name, name, ALL)
        wait_for(is_told)
        assert Client(node).position(name, name)[0] == 9  # as a console does

    prepare(node, "slow")
    prepare(node, "old")
    slow, old = join(node, "slow"), Classic(node, "old")
    assert old.join()
    wait_until_listed(node, "old", "0,1")
    with ThreadPoolExecutor() as pool:
        classic = pool.submit(check, "old", lambda: old.beat() and old.join(), old.beat)
        check("slow", slow.beat, lambda: slow.beat() or slow.told)
        classic.result()
    errors = slow.commit("slow", 0), old.commit()
    assert errors == (25, 25), errors
    assert [Client(node).position(name, name)[0] for name in ("slow", "old")] == [9, 9]


def test_a_member_that_lets_go_only_after_the_resume_may_commit(node: Node) -> None:
    prepare(node, "tardy")
    member = join(node, "tardy")
    publish(node, "tardy", 9)
    assert Client(node).position("tardy", "tardy")[0] == 0
    pause(node, "tardy", ALL, member.beat)
    script(node, f"group seek tardy tardy --to latest --yes tardy {ALL}")
    node.adminctl("group", "resume", "tardy", "tardy", ALL)
    time.sleep(2)  # If the gateway has not noticed the resume by then, this tests less.
    wait_for(lambda: member.partitions() == [0, 1, 2])
    assert Client(node).position("tardy", "tardy")[0] == 9
    assert member.commit("tardy", 0) == 0


def test_a_share_group(node: Node) -> None:
    worker = start(node, "share", 0, partitions=2)
    node.adminctl("group", "pause", "share", "share", "--all-partitions")
    publish(node, "share._p1", 1)
    assert worker.fetch(wait_ms=100) == [] and worker.errors == []
    node.adminctl("group", "resume", "share", "share", "--all-partitions")
    assert worker.take(1) == [(1, 0, 1)]


if __name__ == "__main__":
    main(globals())
