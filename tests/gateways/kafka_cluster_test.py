"""Kafka's requests in a cluster with faults. Needs the ports 9092 to 9094 and 7500 to 7799."""

import signal
import subprocess
import time
from contextlib import ExitStack
from typing import Any

from gateway_node import Node, wait_for
from kafka.protocol import admin, commit, group, metadata  # type: ignore[import]
from kafka_wire_test import Client, batch

NAMES = "abcdefghijklmnopqrst"


def describe(node: Node) -> Any:
    return Client(node).send(metadata.MetadataRequest[1](None)).receive()


def has_brokers(node: Node, count: int) -> bool:
    try:
        return len(describe(node).brokers) == count
    except OSError:  # the gateway is starting
        return False


def attempt(node: Node, *words: str) -> bool:
    return subprocess.run(node.command(*words), capture_output=True, check=False).returncode == 0


def leader(node: Node, topic: str) -> int:
    return int(next(each[3][0][2] for each in describe(node).topics if each[1] == topic))


def groups_of(node: Node) -> list[str]:
    """Return the groups that the node coordinates, by its own word."""
    client = Client(node)
    errors = [client.send(group.HeartbeatRequest[0](g, 1, "")).receive().error_code for g in NAMES]
    return [name for name, error in zip(NAMES, errors) if error != 16]


def check_only_one_half_has_coordinators(first: Node, second: Node) -> None:
    for silent, other, groups in (first, second, []), (second, first, list(NAMES)):
        silent.signal_all(signal.SIGSTOP)
        try:
            wait_for(lambda: groups_of(other) == groups)
        finally:
            silent.signal_all(signal.SIGCONT)
        wait_for(lambda: groups_of(first) and groups_of(second))


def check_no_batch_overtakes_through_another_broker(first: Node, second: Node) -> None:
    def send(client: Client, sequence: int, producer: int, epoch: int = 0) -> tuple[int, int]:
        return client.produce("t", batch(b"x", producer=producer, epoch=epoch, sequence=sequence))

    one, other = Client(first), Client(second)
    for epoch in 0, 1:
        assert send(other, 1, 1, epoch) == (19, -1)
        assert send(one, 0, 1, epoch) == (0, 2 * epoch)
        assert send(other, 1, 1, epoch) == (0, 2 * epoch + 1)
    assert [send(one, 70, 2) for _ in range(2)] == [(19, -1), (0, 4)]  # as if it was forgotten
    assert [send(one, 72, 2) for _ in range(2)] == [(19, -1), (45, -1)]


def check_a_delayed_commit_does_not_go_back(second: Node, *others: Node) -> None:
    name, client = groups_of(second)[0], Client(second)
    member = client.join(name)
    assert client.commit(name, "t", 1, member).error() == 0
    with second.hang_gateway():
        client.commit(name, "t", 2, member)
        leave = group.LeaveGroupRequest[0](name, member)
        wait_for(lambda: any(Client(each).send(leave).receive().error_code == 0 for each in others))
        wait_for(lambda: any(Client(each).commit(name, "t", 4).error() == 0 for each in others))
    while (error := client.error()) == 14:
        client.commit(name, "t", 2, member)
    assert error in (16, 25), error
    wait_for(lambda: client.position(name, "t") == (4, "note", 0))


def check_a_move_is_never_out_of_range(first: Node) -> None:
    first.adminctl("stream", "ensure", "single", "--replicas", "1")
    first.adminctl("pub", "single", stdin="x\n" * 3)
    client = Client(first)
    for target in 2, 3:
        command = first.command("stream", "move", "single", "--to", str(target))
        with subprocess.Popen(command) as move:
            while move.poll() is None or leader(first, "single") != target:
                (found,) = client.ask_records(0, single=2).records()
                assert found in [(0, 3, [b"x"]), (6, -1, []), (7, -1, [])], found
                time.sleep(0.01)  # the rate of the load
        assert move.returncode == 0


def check_a_partition_without_a_leader_holds_up_nothing(first: Node, third: Node) -> None:
    """Requests time out after five minutes here, so only one that ends early gets its reply."""
    third.signal_all(signal.SIGSTOP)
    name = groups_of(first)[0]
    reader, member = Client(first).ask_records(0, single=0), Client(first).commit(name, "single", 1)
    assert reader.records() == [(6, -1, [])] and member.error() == 14
    assert leader(first, "single") == -1 and reader.produce("single", batch(b"x")) == (6, -1)
    wanted = [(6, -1, []), (0, 5, [b"x"])]
    wait_for(lambda: reader.ask_records(0, single=0, t=4).records() == wanted)


def check_a_node_without_the_others(first: Node, second: Node) -> None:
    """The third node is silent already."""
    name = groups_of(first)[-1]
    second.signal_all(signal.SIGSTOP)
    # it cannot know that they are down, so it sends its clients to them
    wait_for(lambda: has_brokers(first, 3) and leader(first, "t") in (2, 3))
    reply = Client(first).send(commit.GroupCoordinatorRequest[0](name)).receive()
    assert reply.error_code == 0 and reply.coordinator_id != 1
    assert groups_of(first) == [] and describe(first).controller_id in (2, 3)


def check_a_gateway_uses_another_raftd_while_its_own_hangs(node: Node, first: Node) -> None:
    """The first node's requests do not time out, and so never race with the change of raftd."""
    name = groups_of(first)[-1]
    first.kill("raftd", signal.SIGSTOP)
    try:
        wait_for(lambda: attempt(node, "stream", "ensure", "meanwhile"))
        reply = Client(first).send(metadata.MetadataRequest[4](["meanwhile"], False)).receive()
        assert reply.topics[0][:2] == (0, "meanwhile"), reply
        wait_for(lambda: Client(first).position(name, "single") == (-1, "", 0))
        create = admin.CreateTopicsRequest[0]([("made", 2, 3, [], [])], 60000)
        assert Client(first).send(create).receive().topic_errors == [("made", 0)]
    finally:
        first.kill("raftd", signal.SIGCONT)
    wait_for(lambda: "the raftd of this node is used again" in first.log())


def check_no_position_needs_the_leader_of_the_catalogue(node: Node, *others: Node) -> None:
    name = groups_of(node)[-1]
    with ExitStack() as stack:
        for each in others:
            each.kill("raftd", signal.SIGSTOP)
            stack.callback(each.kill, "raftd", signal.SIGCONT)
        assert Client(node).position(name, "single") == (-1, "", 14)


def main() -> None:
    def start(number: int, timeout: str, *joining: str) -> Node:
        ports = "--kafka-port", str(9091 + number), "--cluster-port", str(7400 + 100 * number)
        node = Node(*ports, *joining, env={"RAILGUN_FRONTD_TIMEOUTS_REQUEST": timeout})
        nodes.append(stack.enter_context(node))
        stack.callback(node.signal_all, signal.SIGCONT)
        wait_for(lambda: all(has_brokers(each, number) for each in nodes))
        return node

    nodes: list[Node] = []
    with ExitStack() as stack:
        first = start(1, "5m")
        token = first.adminctl("cluster", "token").strip()
        second = start(2, "9s", "--join", token)
        check_only_one_half_has_coordinators(first, second)
        third = start(3, "2s", "--join", token)
        first.adminctl("cluster", "status", "--wait")
        first.adminctl("stream", "ensure", "t")
        second.adminctl("read", "t")  # waits for the leader
        check_no_batch_overtakes_through_another_broker(first, second)
        check_a_delayed_commit_does_not_go_back(second, first, third)
        check_a_move_is_never_out_of_range(first)
        check_a_gateway_uses_another_raftd_while_its_own_hangs(second, first)
        check_no_position_needs_the_leader_of_the_catalogue(third, first, second)
        check_a_partition_without_a_leader_holds_up_nothing(first, third)
        check_a_node_without_the_others(first, second)
    print("1 passed, 0 failed")


if __name__ == "__main__":
    main()
