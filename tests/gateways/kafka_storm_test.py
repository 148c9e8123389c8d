"""librdkafka's idempotent producers and groups, while three nodes fail in turn.

Nothing acknowledged may be lost, stored twice or out of order; groups may skip nothing; and all
must go on while a majority works. KAFKA_SEED chooses the victims. With KAFKA_FAULTS=N it also
chooses N faults, instead of the short list (`make kafka-storms`).
"""

import json
import os
import random
import socket
import struct
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from typing import Any

import confluent_kafka as rd  # type: ignore[import]
from confluent_kafka import admin
from gateway_cluster import Cluster, enter_network
from gateway_node import PATIENCE, Node, wait_for

PARTITIONS = range(4)
GROUPS = {"eager": "range", "cooperative": "cooperative-sticky"}
OPEN_MAX = 200  # records of one producer without a report
SEED = int(os.environ.get("KAFKA_SEED", 1))
SETTINGS: dict[str, Any] = {
    "bootstrap.servers": "10.9.0.1,10.9.0.2,10.9.0.3",
    "socket.timeout.ms": 3000,
    "socket.connection.setup.timeout.ms": 2000,
    "reconnect.backoff.max.ms": 500,
    "log_level": 7 if "KAFKA_DEBUG" in os.environ else 0,
    **({"debug": os.environ["KAFKA_DEBUG"]} if "KAFKA_DEBUG" in os.environ else {}),
}


def succeeds(call: Callable[[], object]) -> bool:
    try:
        call()
    except rd.KafkaException:
        return False
    return True


class Producer:
    """Numbers its records. A hasty one gives records up, and then raises its epoch."""

    def __init__(self, name: str, is_hasty: bool = False) -> None:
        self.name, self.is_hasty = name, is_hasty
        self.sent = 0
        self.acknowledged: dict[bytes, tuple[int, Any]] = {}
        self.failures: list[Any] = []
        own = {"enable.idempotence": True, "batch.num.messages": 2, "linger.ms": 0}
        timeouts = {"message.timeout.ms": 3000 if is_hasty else 0, "request.timeout.ms": 3000}
        self.client = rd.Producer(SETTINGS | own | timeouts, on_delivery=self.report)

    def report(self, error: Any, record: Any) -> None:
        if error is not None:
            self.failures.append(error)
        else:
            self.acknowledged[record.value()] = record.partition(), record.offset()

    def work(self, dice: random.Random) -> None:
        """Send five batches to one partition at once."""
        partition = dice.choice(PARTITIONS)
        for _ in range(10 if len(self.client) < OPEN_MAX else 0):
            self.sent += 1
            self.client.produce("t", f"{self.name} {self.sent}", partition=partition)
        self.client.poll(0)


class Load:
    """Producers, and two members of each group, in a thread."""

    def __init__(self) -> None:
        self.client = admin.AdminClient(SETTINGS)
        topic = admin.NewTopic("t", len(PARTITIONS), 3)
        wait_for(lambda: succeeds(self.client.create_topics([topic])["t"].result) or self.leaders())
        wait_for(self.leaders)
        self.producers = [Producer("hasty", is_hasty=True), Producer("steady")]
        self.newest: dict[tuple[str, str, int], int] = {}  # by group, producer and partition
        self.seen: dict[str, dict[tuple[int, int], bytes]] = defaultdict(dict)
        self.members = [(group, self.member(group)) for group in [*GROUPS] * 2]
        self.problems: list[Any] = []
        self.is_producing = self.is_running = True
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()

    def leaders(self) -> list[int]:
        """Return the number of the leading node of each partition; nothing without the topic."""
        found: dict[str, Any] = {}
        wait_for(lambda: succeeds(lambda: found.update(self.client.list_topics(timeout=5).topics)))
        return [each.leader for each in found["t"].partitions.values()] if "t" in found else []

    @staticmethod
    def member(group: str) -> Any:
        """If the group's position were ever missing or out of range, it would report an error."""
        own = {"group.id": group, "partition.assignment.strategy": GROUPS[group]}
        times = {"session.timeout.ms": 4000, "heartbeat.interval.ms": 300, "fetch.wait.max.ms": 200}
        times |= {"auto.commit.interval.ms": 300}
        return rd.Consumer(SETTINGS | own | times | {"auto.offset.reset": "error"})

    def join(self) -> None:
        beginning = [rd.TopicPartition("t", i, 0) for i in PARTITIONS]
        for _, member in self.members[: len(GROUPS)]:
            commit = partial(member.commit, offsets=beginning, asynchronous=False)
            wait_for(partial(succeeds, commit))
        for _, member in self.members:
            member.subscribe(["t"])

    def work(self) -> None:
        dice = random.Random(SEED)
        try:
            self.join()
            while self.is_running:
                for producer in self.producers[:2] + self.producers[2:][-1:]:
                    if self.is_producing:
                        producer.work(dice)
                for group, member in self.members:
                    for record in member.consume(10000, 0):
                        self.take(group, record)
                time.sleep(0.1)  # the rate of the load
        except Exception as problem:
            self.problems.append(problem)

    def take(self, group: str, record: Any) -> None:
        where = record.partition(), record.offset()
        if record.error() is not None:
            if record.error().code() == rd.KafkaError._AUTO_OFFSET_RESET:
                self.problems.append(record.error())
        else:
            assert self.seen[group].setdefault(where, record.value()) == record.value(), where
            name, number = record.value().decode().split()
            self.newest[group, name, record.partition()] = int(number)

    def wait_for_progress(self) -> None:
        """All groups must get records that are sent from now on, in each partition."""

        def missing() -> list[tuple[str, str, int]]:
            assert not self.problems, self.problems
            return [key for key, number in goals.items() if self.newest.get(key, 0) <= number]

        producers = self.producers[:2] + self.producers[2:][-1:]
        goals = {(g, p.name, i): p.sent for g in GROUPS for p in producers for i in PARTITIONS}
        try:
            wait_for(lambda: not missing())
        finally:
            print(*missing(), end="")

    def check(self, node: Node) -> None:
        self.is_producing = False
        assert [each.client.flush(PATIENCE) for each in self.producers] == [0] * len(self.producers)
        log = {}
        for i in PARTITIONS:
            for line in node.adminctl("read", f"t._p{i}" if i else "t", "-o", "json").splitlines():
                record = json.loads(line)
                log[i, record["offset"] - 1] = record["payload"].encode()
        stored = defaultdict(list)
        for (partition, _), value in log.items():
            name, number = value.decode().split()
            stored[name, partition].append(int(number))
        for each in self.producers:
            for value, (partition, offset) in each.acknowledged.items():
                # librdkafka knows no offset if the success of a later batch was the answer
                is_there = offset is None or log.get((partition, offset)) == value
                assert is_there, f"{value!r} is not at {partition}, {offset}"
            assert each.acknowledged.keys() <= set(log.values()), f"{each.name}: records are lost"
            if not each.is_hasty:  # as in Kafka, a raised epoch may repeat what was in flight
                assert len(each.acknowledged) == each.sent, each.failures[:5]
                for numbers in (stored[each.name, i] for i in PARTITIONS):
                    assert numbers == sorted(set(numbers)), f"{each.name}: twice, or out of order"
        for group in GROUPS:
            wait_for(lambda: self.problems or len(self.seen[group]) >= len(log))
            assert not self.problems and self.seen[group] == log, (group, self.problems)
        print(len(log), "records;", len(self.producers[0].failures), "were given up")


def coordinator(dice: random.Random) -> int:
    """Return the node that coordinates one of the groups."""
    group = dice.choice(list(GROUPS)).encode()
    request = struct.pack(">hhihh", 10, 0, 1, -1, len(group)) + group
    with socket.create_connection(("10.9.0.1", 9092), PATIENCE) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        return int(connection.makefile("rb").read(14)[-1]) - 1


def storm(cluster: Cluster, load: Load) -> None:
    def leader() -> int:
        return max(dice.choice(load.leaders()) - 1, 0)

    def others(victim: int) -> list[int]:
        return dice.sample([i for i in range(3) if i != victim], 2)

    def outage(victim: int) -> Any:
        """No majority, for longer than timeouts.request: until the hasty producer gives up."""
        failures = len(load.producers[0].failures)
        with cluster.hang(victim, dice.choice(["logd", ""])), cluster.cut(*others(victim)):
            wait_for(lambda: len(load.producers[0].failures) > failures)
        return ExitStack()

    dice = random.Random(SEED)
    faults: dict[str, Callable[[int], Any]] = {
        "kill": cluster.kill,
        "hang": cluster.hang,
        "cut off": lambda victim: cluster.cut(victim, *others(victim)),
        "cut a link": lambda victim: cluster.cut(victim, others(victim)[0]),
        "outage": outage,
    }
    for daemon in "frontd-15", "logd", "raftd", "routerd":
        faults[f"hang {daemon}"] = partial(cluster.hang, daemon=daemon)
    plan = ["kill", "hang frontd-15", "cut off", "outage"]
    if "KAFKA_FAULTS" in os.environ:
        plan = dice.choices(list(faults), k=int(os.environ["KAFKA_FAULTS"]))
    load.wait_for_progress()
    for i, name in enumerate(plan):
        victim, start = leader() if i % 2 else coordinator(dice), time.monotonic()
        print(f"{name}, node {victim + 1}:", end=" ", flush=True)
        load.producers.append(Producer(f"new{i}"))
        with faults[name](victim):
            load.wait_for_progress()
            print(f"all goes on after {time.monotonic() - start:.1f} s", flush=True)
            until = start + dice.uniform(0, 12 if "KAFKA_FAULTS" in os.environ else 0)
            while time.monotonic() < until:
                load.wait_for_progress()
        cluster.wait_until_healthy()
    load.wait_for_progress()
    load.check(cluster.nodes[0])


def main() -> None:
    with ExitStack() as stack:
        cluster = Cluster(stack, "--kafka")
        load = Load()
        try:
            storm(cluster, load)
        finally:
            load.is_running = False
            load.thread.join(PATIENCE)
            for _, member in load.members:
                member.close()
    print("1 passed, 0 failed")


if __name__ == "__main__" and enter_network():
    main()
