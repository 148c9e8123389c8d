"""Kafka's groups keep their members while nodes come, go, restart and die.

Needs the ports 23000 to 23299.
"""

import json
import signal
import struct
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from typing import Any

from gateway_node import Node, wait_for
from kafka.protocol import commit, group, metadata  # type: ignore[import]
from kafka_wire_test import Client

NAMES = [f"group {i}" for i in range(12)]
ASSIGNMENT = b"\0\0" + b"\0\0\0\1\0\1t" + b"\0\0\0\1\0\0\0\0" + b"\xff" * 4  # partition 0 of "t"


def join(client: Client, name: str, member: str = "") -> Any:
    request = group.JoinGroupRequest[1](name, 600_000, 600_000, member, "consumer", [("p", b"")])
    return client.send(request)


class Member:
    """The only member of a group. It retries only what all Kafka libraries retry."""

    def __init__(self, nodes: list[Node], name: str) -> None:
        self.nodes, self.name, self.offset, self.id = nodes, name, 0, ""

    def ask(self, request: Callable[[Client], int], *retried: int) -> int:
        """Try all nodes until one is the coordinator. Return its error."""
        errors: list[int] = []

        def try_all() -> bool:
            for node in self.nodes:
                with suppress(OSError, struct.error):  # the gateway is down, or has closed
                    if (error := request(Client(node))) not in (15, 16, *retried):
                        errors.append(error)
                        return True
            return False

        wait_for(try_all)
        return errors[0]

    def join(self) -> None:
        def request(client: Client) -> int:
            reply = join(client, self.name).receive()
            self.id = reply.member_id
            return int(reply.error_code)

        assert self.ask(request) == 0

    def send(self, request: Any) -> int:
        return self.ask(lambda client: int(client.send(request).receive().error_code))

    def sync(self) -> None:
        assignments = [(self.id, ASSIGNMENT)]
        assert self.send(group.SyncGroupRequest[0](self.name, 1, self.id, assignments)) == 0
        assert self.ask(lambda client: int(client.position(self.name, "t")[2]), 14) == 0

    def work(self) -> None:
        self.offset += 1
        assert self.send(group.HeartbeatRequest[0](self.name, 1, self.id)) == 0
        error = self.ask(lambda c: c.commit(self.name, "t", self.offset, self.id).error(), 14)
        assert error == 0, error


def brokers(node: Node) -> int:
    with suppress(OSError):
        return len(Client(node).send(metadata.MetadataRequest[1]([])).receive().brokers)
    return 0


def coordinators(node: Node) -> list[int]:
    client = Client(node)
    requests = (commit.GroupCoordinatorRequest[0](name) for name in NAMES)
    return [client.send(request).receive().coordinator_id for request in requests]


def shown(node: Node) -> Any:
    info = json.loads(node.adminctl("group", "info", "t", "_b64-Z3JvdXAgMA", "-o", "json"))
    return [(each["address"], each["kafka_partitions"]) for each in info["members"]]


def counted(node: Node) -> set[int]:
    return {each["members"] for each in json.loads(node.adminctl("group", "ls", "t", "-o", "json"))}


def main() -> None:
    def start(*joining: str) -> Node:
        node = Node("--kafka-port", "0", "--cluster-port", str(23000 + 100 * len(nodes)), *joining)
        nodes.append(stack.enter_context(node))
        wait_for(lambda: all(brokers(each) == len(nodes) for each in nodes))
        return node

    def work() -> None:
        for member in members:
            member.work()

    nodes: list[Node] = []
    members = [Member(nodes, name) for name in NAMES]
    with ExitStack() as stack:
        first = start()
        first.adminctl("stream", "ensure", "t")
        first.adminctl("pub", "t", stdin="x\n" * 20)
        with ThreadPoolExecutor(len(members)) as pool:  # each new group waits for more members
            list(pool.map(Member.join, members))
        first.kill("frontd-15")  # in the middle of a rebalance
        for member in members:
            member.sync()
        work()
        first.adminctl("down")
        first.up()
        work()
        assert shown(first) == [("127.0.0.1", "0")]

        token = first.adminctl("cluster", "token").strip()
        second, third = start("--join", token), start("--join", token)
        first.adminctl("cluster", "status", "--wait")
        assert set(coordinators(third)) == {1}, "a node that joins takes no group"
        work()

        first.adminctl("node", "drain", "1")
        wait_for(lambda: all(set(coordinators(each)) == {2, 3} for each in nodes))
        work()
        late, client = members[0], Client(first)  # it has not found its new coordinator yet
        late.offset += 1
        wait_for(lambda: client.commit(late.name, "t", late.offset, late.id).error() == 0)
        assert client.commit(late.name, "t", 0, "stranger").error() == 16
        wait_for(lambda: late.offset in (Client(n).position(late.name, "t")[0] for n in nodes))
        first.adminctl("down")
        work()
        first.up()
        first.adminctl("node", "undrain", "1")
        first.adminctl("cluster", "status", "--wait")
        work()
        assert shown(first) == [("127.0.0.1", "0")]
        wait_for(lambda: counted(first) == {1})

        second.signal_all(signal.SIGKILL)
        work()
        for member in members:
            assert member.send(group.LeaveGroupRequest[0](member.name, member.id)) == 0
        wait_for(lambda: shown(first) == [])
    print("1 passed, 0 failed")


if __name__ == "__main__":
    main()
