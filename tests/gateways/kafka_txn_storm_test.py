"""Workers copy between topics with Kafka's transactions, while nodes and workers fail.

    kafka_txn_storm_test.py BUILD_DIR [FAULTS]

A proxy delays requests all the time. No output may be lost, doubled, aborted or part of a torn
transaction, neither for Kafka's readers nor for native ones. A worker may get no fatal error but
that it was fenced. FAULTS is a number, or names with commas. The seed also chooses the group
protocol.
"""

import json
import random
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial
from pathlib import Path

import confluent_kafka as rd  # type: ignore[import]
from confluent_kafka import admin
from gateway_cluster import Cluster, enter_network
from gateway_node import HERE, PATIENCE, SEED, run, wait_for
from kafka_delay_proxy import BROKERS, Proxy
from kafka_storm_test import GROUPS, SETTINGS, succeeds, use_newest_client
from kafka_txn_worker import OUTPUTS

PARTITIONS = range(3)
USUAL_SHARE = 0.02
Outputs = dict[tuple[str, int], list[str]]  # by topic and partition


def violations(outputs: Outputs, inputs: int, reports: list[str]) -> list[str]:
    """Compare the outputs with the inputs of each partition, and with what the workers know."""
    found = []
    sizes = Counter(value.split()[1] for values in outputs.values() for value in values)
    unasked = set(sizes)
    for report in reports:
        what, name, *rest = report.split()
        if what == "commits":
            unasked.discard(name)
            found += [f"torn: {name}"] * (sizes[name] not in (0, int(rest[0])))
        found += [f"lost: {name}"] * (what == "committed" and sizes[name] == 0)
        found += [f"aborted: {name}"] * (what == "aborted" and sizes[name] != 0)
        found += [report] * (what == "fatal" and not re.search("fenced|old epoch", report))
    found += [f"never committed: {name}" for name in unasked]
    for where, values in outputs.items():
        numbers = [int(value.split()[0]) for value in values]
        counts = Counter(numbers)
        found += [f"lost: {i} in {where}" for i in range(inputs) if counts[i] == 0]
        found += [f"doubled: {i} in {where}" for i in counts if counts[i] > 1]
        found += [f"out of order: {where}"] * (numbers != sorted(numbers))
    return found


class Storm:
    def __init__(self, stack: ExitStack, seed: int) -> None:
        self.dice = random.Random(seed)
        self.stack = stack
        self.cluster = Cluster(stack, "--kafka")
        self.proxy = Proxy(seed)
        self.group = [*GROUPS.values()][(seed + 1) % len(GROUPS)]
        self.reports = stack.enter_context(tempfile.NamedTemporaryFile("a"))
        for topic in "in", *OUTPUTS:
            wait_for(partial(self.create, topic))
        self.producer = rd.Producer(SETTINGS | {"enable.idempotence": True})
        self.inputs = 0
        self.seen: Outputs = {(topic, i): [] for topic in OUTPUTS for i in PARTITIONS}
        own = {"group.id": "reader", "enable.auto.commit": False, "auto.offset.reset": "error"}
        self.reader = rd.Consumer(SETTINGS | own)
        stack.callback(self.reader.close)
        self.reader.assign([rd.TopicPartition(*where, 0) for where in self.seen])
        self.workers = {name: self.start(name) for name in ("a", "b")}

    @staticmethod
    def create(name: str) -> bool:
        client, topic = admin.AdminClient(SETTINGS), admin.NewTopic(name, len(PARTITIONS), 3)
        is_new = succeeds(client.create_topics([topic])[name].result)
        return is_new or name in client.list_topics().topics

    def start(self, name: str) -> subprocess.Popen[bytes]:
        settings = json.dumps(SETTINGS | {"bootstrap.servers": BROKERS}), json.dumps(self.group)
        command = [sys.executable, "-B", str(HERE / "kafka_txn_worker.py"), name, *settings]
        worker = self.stack.enter_context(subprocess.Popen(command, stdout=self.reports))
        self.stack.callback(worker.kill)
        return worker

    def feed(self) -> None:
        for i in PARTITIONS:
            self.producer.produce("in", str(self.inputs), partition=i)
        self.producer.poll(0)
        self.inputs += 1

    def watch(self) -> None:
        """Read outputs for a moment, and replace the workers that have ended."""
        for record in self.reader.consume(10000, 0.1):
            if record.error() is None:
                self.seen[record.topic(), record.partition()].append(record.value().decode())
        for name, worker in self.workers.items():
            if worker.poll() is not None:
                self.workers[name] = self.start(name)

    def has_copied(self, number: int) -> bool:
        return all(each and int(each[-1].split()[0]) >= number for each in self.seen.values())

    def wait_for_progress(self) -> None:
        goal, until = self.inputs + 5, time.monotonic() + PATIENCE
        while not self.has_copied(goal):
            if time.monotonic() > until:
                raise TimeoutError(f"input {goal} is not copied: {self.describe()}")
            self.feed()
            self.watch()

    def describe(self) -> str:
        outputs = {where: values[-1:] for where, values in self.seen.items()}
        reports = {each.split()[1].split("-")[0]: each for each in self.reported()}
        return f"last outputs {outputs}, last report of each worker {[*reports.values()]}"

    def reported(self) -> list[str]:
        return Path(self.reports.name).read_text().splitlines()

    # --- faults ---

    @contextmanager
    def stop_worker(self, _: int, how: int, *, is_replaced: bool = False) -> Iterator[None]:
        name = self.dice.choice([*self.workers])
        worker = self.workers[name]
        worker.send_signal(how)
        if is_replaced:
            self.workers[name] = self.start(name)
        yield
        worker.send_signal(signal.SIGCONT)

    @contextmanager
    def delay_many(self, _: int) -> Iterator[None]:
        self.proxy.share = 0.15
        goal = self.proxy.delayed["EndTxn"] + 5
        while self.proxy.delayed["EndTxn"] < goal:
            self.wait_for_progress()
        yield

    @contextmanager
    def kill_everywhere(self, _: int, daemon: str) -> Iterator[None]:
        for node in self.cluster.nodes:
            node.kill(daemon)
        yield

    @contextmanager
    def lose(self, victim: int, part: str) -> Iterator[None]:
        with self.cluster.kill(victim):
            yield
            run("rm", "-r", self.cluster.nodes[victim].dir / part)

    def faults(self) -> dict[str, Callable[[int], AbstractContextManager[None]]]:
        cluster, daemons = self.cluster, ("frontd-15", "logd", "raftd")
        return {
            "kill": cluster.kill,
            "hang": cluster.hang,
            "restart": cluster.restart,
            "restart the gateway": cluster.restart_gateway,
            "cut off": lambda i: cluster.cut(i, (i + 1) % 3, (i + 2) % 3),
            "cut a link": lambda i: cluster.cut(i, (i + 1) % 3),
            "lose the database": partial(self.lose, part="data/logd/db"),
            "lose the disk": partial(self.lose, part="data/logd"),
            "delay many": self.delay_many,
            "kill a worker": partial(self.stop_worker, how=signal.SIGKILL),
            "hang a worker": partial(self.stop_worker, how=signal.SIGSTOP),
            "replace a worker": partial(self.stop_worker, how=signal.SIGSTOP, is_replaced=True),
            **{f"hang {name}": partial(cluster.hang, daemon=name) for name in daemons},
            **{f"kill each {name}": partial(self.kill_everywhere, daemon=name) for name in daemons},
        }

    # --- the whole run ---

    def blow(self, wanted: str) -> None:
        faults, plan = self.faults(), wanted.split(",")
        if wanted.isdigit():
            plan = self.dice.sample([*faults] * -(-int(wanted) // len(faults)), int(wanted))
        for name in plan:
            self.proxy.share = USUAL_SHARE
            self.wait_for_progress()
            victim, start = self.dice.randrange(3), time.monotonic()
            print(f"{name}, node {victim + 1}:", end=" ", flush=True)
            with faults[name](victim):
                self.wait_for_progress()
                print(f"all goes on after {time.monotonic() - start:.1f} s", flush=True)
            self.cluster.wait_until_healthy()
        self.proxy.share = 0
        self.wait_for_progress()

    def check(self) -> None:
        def is_done() -> bool:
            self.watch()
            return self.has_copied(self.inputs - 1)

        wait_for(is_done)
        assert any(node.metric("packed_batches_total") for node in self.cluster.nodes)
        reports = self.reported()
        print(dict(Counter(each.split()[0] for each in reports)), dict(self.proxy.delayed))
        found = violations(self.seen, self.inputs, reports)
        assert not found, (Counter(each.split()[0] for each in found), found[:20])
        native: Outputs = defaultdict(list)
        for topic, i in self.seen:
            stream = f"{topic}._p{i}"
            for line in self.cluster.nodes[0].adminctl("read", stream, "-o", "json").splitlines():
                native[topic, i].append(json.loads(line)["payload"])
        assert native == self.seen, violations(native, self.inputs, reports)[:20]
        for node in self.cluster.nodes:
            logs = "".join(file.read_text(errors="replace") for file in node.dir.glob("log/*"))
            assert not re.findall(r'event="daemon ended".* signal=(?:6|11)\b.*', logs), logs[-8000:]


def main(faults: str = "kill") -> None:
    with ExitStack() as stack:
        storm = Storm(stack, SEED)
        storm.blow(faults)
        storm.check()
    print("1 passed, 0 failed")


if __name__ == "__main__" and enter_network():
    use_newest_client()
    main(*sys.argv[2:])
