"""librdkafka's idempotent producers and groups, while three nodes fail in turn.

Nothing acknowledged may be lost, stored twice or out of order; groups may skip nothing; and all
must go on while a majority works. A planned change may cost no commit and repeat no record.
SEED chooses the victims. With KAFKA_FAULTS=N it also chooses N faults, instead of the short
list (`make kafka-storms`); KAFKA_PLAN names them, with commas.
One group uses the new consumer protocol, if librdkafka has it.
"""

import itertools
import json
import os
import random
import socket
import struct
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import confluent_kafka as rd  # type: ignore[import]
from confluent_kafka import admin
from gateway_cluster import Cluster, enter_network
from gateway_node import HERE, PATIENCE, SEED, Node, wait_for

PARTITIONS = range(4)
CLASSIC = {"session.timeout.ms": 10000, "heartbeat.interval.ms": 300}
GROUPS: dict[str, dict[str, Any]] = {
    "eager": CLASSIC | {"partition.assignment.strategy": "range"},
    "cooperative": CLASSIC | {"partition.assignment.strategy": "cooperative-sticky"},
}
if rd.libversion()[1] >= 0x020C0000:
    GROUPS["incremental"] = {"group.protocol": "consumer"}
# No broker has seen these commits: nothing was new, or librdkafka has given up an automatic commit
# while it changed its connection to the coordinator.
UNSENT = rd.KafkaError._NO_OFFSET, rd.KafkaError._WAIT_COORD
CODECS = itertools.cycle(["zstd", "lz4", "gzip", "snappy"])
OPEN_MAX = 200  # records of one producer without a report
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
        codec = {"compression.type": next(CODECS)}
        self.client = rd.Producer(SETTINGS | own | codec | timeouts, on_delivery=self.report)

    def report(self, error: Any, record: Any) -> None:
        if error is not None:
            self.failures.append(error)
        else:
            self.acknowledged[record.value()] = record.partition(), record.offset()

    def work(self, dice: random.Random) -> None:
        """Send five batches to one partition at once. Those with noise are stored packed."""
        partition = dice.choice(PARTITIONS)
        for _ in range(10 if len(self.client) < OPEN_MAX else 0):
            self.sent += 1
            noise = {"noise": dice.randbytes(2500) + bytes(2500)} if dice.random() < 0.15 else {}
            self.client.produce("t", f"{self.name} {self.sent}", partition=partition, headers=noise)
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
        self.commits: dict[int, int] = defaultdict(int)  # by member
        self.costs: list[Any] = []  # failed commits, rebalances and repeated records
        self.members = [(group, self.member(i, group)) for i, group in enumerate([*GROUPS] * 2)]
        self.problems: list[Any] = []
        self.is_producing = self.is_running = True
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()

    def close(self) -> None:
        self.is_running = False
        self.thread.join(PATIENCE)

    def topics(self) -> dict[str, Any]:
        found: dict[str, Any] = {}
        wait_for(lambda: succeeds(lambda: found.update(self.client.list_topics(timeout=5).topics)))
        return found

    def leaders(self) -> list[int]:
        """Return the number of the leading node of each partition; nothing without the topic."""
        found = self.topics()
        return [each.leader for each in found["t"].partitions.values()] if "t" in found else []

    def member(self, number: int, group: str) -> Any:
        """If the group's position were ever missing or out of range, it would report an error."""

        def on_commit(error: Any, partitions: list[Any]) -> None:
            errors = [each for each in (error, *(p.error for p in partitions)) if each is not None]
            self.commits[number] += not errors
            self.costs += [(group, e) for e in errors if e.code() not in UNSENT]

        own = {"group.id": group, "auto.offset.reset": "error", "on_commit": on_commit}
        times = {"fetch.wait.max.ms": 200, "auto.commit.interval.ms": 300}
        return rd.Consumer(SETTINGS | GROUPS[group] | own | times)

    def join(self) -> None:
        beginning = [rd.TopicPartition("t", i, 0) for i in PARTITIONS]
        for _, member in self.members[: len(GROUPS)]:
            commit = partial(member.commit, offsets=beginning, asynchronous=False)
            wait_for(partial(succeeds, commit))
        for group, member in self.members:
            member.subscribe(["t"], on_revoke=partial(self.on_revoke, group))

    def on_revoke(self, group: str, _: Any, partitions: list[Any]) -> None:
        self.costs.append((group, "revoked", [each.partition for each in partitions]))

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
        for _, member in self.members:
            member.close()  # in this thread, because librdkafka 2.14 can hang in its last revoke

    def take(self, group: str, record: Any) -> None:
        where = record.partition(), record.offset()
        if record.error() is not None:
            if record.error().code() == rd.KafkaError._AUTO_OFFSET_RESET:
                self.problems.append(record.error())
        else:
            if where in self.seen[group]:
                self.costs.append((group, "repeated", where))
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

    def wait_until_calm(self) -> None:
        """Return when each member has committed three times, and nothing has cost anything."""

        def is_calm() -> bool:
            self.costs = []
            goals = {i: self.commits[i] + 3 for i in range(len(self.members))}
            wait_for(lambda: self.costs or all(self.commits[i] >= goals[i] for i in goals))
            self.wait_for_progress()
            return not self.costs

        wait_for(is_calm)

    def start_something_new(self, name: str) -> None:
        """Create a topic, and let new groups find out that they have no position in it."""
        topic = admin.NewTopic(name, 2, 3)
        client = admin.AdminClient(SETTINGS)
        wait_for(
            lambda: succeeds(client.create_topics([topic], request_timeout=5)[name].result)
            or name in self.topics()
        )
        for i in range(4):
            reader = rd.Consumer(SETTINGS | {"group.id": f"{name}-{i}"})
            wait_for(partial(succeeds, partial(reader.committed, [rd.TopicPartition(name, 1)], 5)))
            reader.close()

    def check(self, node: Node) -> None:
        self.is_producing = False
        assert [each.client.flush(PATIENCE) for each in self.producers] == [0] * len(self.producers)
        log = {}
        for i in PARTITIONS:
            for line in node.adminctl("read", f"t._p{i}", "-o", "json").splitlines():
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
        return min(int(connection.makefile("rb").read(14)[-1]) - 1, 2)


def storm(cluster: Cluster, load: Load) -> None:
    def leader() -> int:
        return min(max(dice.choice(load.leaders()) - 1, 0), 2)

    def others(victim: int) -> list[int]:
        return dice.sample([i for i in range(3) if i != victim], 2)

    def outage(victim: int) -> Any:
        """No majority, for longer than timeouts.request: until the hasty producer gives up."""
        failures = len(load.producers[0].failures)
        with cluster.hang(victim, dice.choice(["logd", ""])), cluster.cut(*others(victim)):
            wait_for(lambda: len(load.producers[0].failures) > failures)
        return ExitStack()

    dice = random.Random(SEED)
    planned: dict[str, Callable[[int], Any]] = {
        "drain and restart": cluster.restart,
        "restart the gateway": cluster.restart_gateway,
        "add and remove a node": lambda _: cluster.grow(),
    }
    faults: dict[str, Callable[[int], Any]] = planned | {
        "kill": cluster.kill,
        "hang": cluster.hang,
        "cut off": lambda victim: cluster.cut(victim, *others(victim)),
        "cut a link": lambda victim: cluster.cut(victim, others(victim)[0]),
        "outage": outage,
    }
    for daemon in "frontd-15", "frontd", "logd", "raftd", "routerd":
        faults[f"hang {daemon}"] = partial(cluster.hang, daemon=daemon)
    plan = ["drain and restart", "hang raftd", "kill", "hang frontd-15", "cut off", "outage"]
    if "KAFKA_FAULTS" in os.environ:
        plan = dice.choices(list(faults), k=int(os.environ["KAFKA_FAULTS"]))
    if "KAFKA_PLAN" in os.environ:
        plan = os.environ["KAFKA_PLAN"].split(",")
    load.wait_for_progress()
    for i, name in enumerate(plan):
        victim, start = leader() if i % 2 else coordinator(dice), time.monotonic()
        print(f"{name}, node {victim + 1}:", end=" ", flush=True)
        load.producers.append(Producer(f"new{i}"))
        if name in planned:
            load.wait_until_calm()
        with faults[name](victim):
            load.wait_for_progress()
            if name.startswith("hang "):
                load.start_something_new(f"new{i}")
            print(f"all goes on after {time.monotonic() - start:.1f} s", flush=True)
            until = start + dice.uniform(0, 12 if "KAFKA_FAULTS" in os.environ else 0)
            while time.monotonic() < until:
                load.wait_for_progress()
        cluster.wait_until_healthy()
        if name in planned:
            load.wait_for_progress()
            assert not load.costs, load.costs[:10]
    load.wait_for_progress()
    wait_for(lambda: any(node.metric("packed_batches_total") for node in cluster.nodes))
    load.check(cluster.nodes[0])


def main() -> None:
    with ExitStack() as stack:
        cluster = Cluster(stack, "--kafka")
        load = Load()
        stack.callback(load.close)
        storm(cluster, load)
    print("1 passed, 0 failed")


def use_newest_client() -> None:
    """Start again with the Python that has the new consumer protocol, if that was installed."""
    python = Path(os.environ.get("KAFKA_CONDA") or HERE.parents[1] / "build/conda") / "bin/python"
    if "incremental" not in GROUPS and python.exists() and not python.samefile(sys.executable):
        os.execv(python, [str(python), "-B", *sys.argv])


if __name__ == "__main__" and enter_network():
    use_newest_client()
    if "incremental" not in GROUPS:
        print("skipped the new consumer protocol: this librdkafka lacks it")
    main()
