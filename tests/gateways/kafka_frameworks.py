"""Kafka Streams, Connect and Flink give exact results while they and the nodes are killed.

    kafka_frameworks.py BUILD_DIR KILLS [streams | connect | flink]...

Each program must write every number once to the topic with its name. Needs Java and Maven Central.
"""

import json
import random
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import ExitStack, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition  # type: ignore[import]
from confluent_kafka.admin import AdminClient, NewTopic  # type: ignore[import]
from gateway_cluster import Cluster, enter_network
from gateway_node import HERE, PATIENCE, SEED, run

FLINK = ["clients:2.2.1", "streaming-java:2.2.1", "connector-base:2.2.1", "connector-kafka:5.0.0-2.2"]
PARTITIONS = 3


class Program:
    """A Java process, its input and its committed output."""

    name = source = ""
    packages: tuple[str, ...] = ("kafka",)

    @classmethod
    def jars(cls) -> str:
        command = ["sh", str(HERE.parent / "lib/jars.sh"), *cls.packages]
        return subprocess.check_output(command, text=True).strip() + "/*"

    def __init__(self, brokers: str, folder: Path) -> None:
        self.brokers, self.folder, self.given = brokers, folder, 0
        self.seen: Counter[int] = Counter()
        settings: dict[str, Any] = {"bootstrap.servers": brokers, "log_level": 0}
        admin = AdminClient(settings)
        topics = [NewTopic(self.name + end, PARTITIONS, 3) for end in ("", "-in")]
        for created in admin.create_topics(topics).values():
            created.result(PATIENCE)
        self.producer = Producer({**settings, "enable.idempotence": True})
        self.reader = Consumer({**settings, "group.id": "reader", "enable.auto.commit": False})
        self.reader.assign([TopicPartition(self.name, i, 0) for i in range(PARTITIONS)])
        javac = ["javac", "-proc:none", "-Xlint:all,-path,-classfile", "-Werror", "-cp", self.jars()]
        run(*javac, "-d", folder, HERE / f"frameworks/{self.source}.java")
        self.start()

    def words(self) -> list[str]:
        return [self.source, self.brokers, str(self.folder / "state")]

    def start(self) -> None:
        java = ["java", "-Xmx1g", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
        java += [f"-Djava.io.tmpdir={self.folder}", "-cp", f"{self.folder}:{self.jars()}"]
        with (self.folder / "log").open("a") as log:
            self.process = subprocess.Popen([*java, *self.words()], stdout=log, stderr=log)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def give(self, number: int) -> None:
        self.producer.produce(f"{self.name}-in", str(number), partition=number % PARTITIONS)

    def work(self, more: int) -> None:
        """Wait for all numbers so far, and so many more. Unless that is 0, input keeps coming."""
        wanted, until = set(range(self.given + more)), time.monotonic() + 3 * PATIENCE
        while not wanted <= self.seen.keys():
            assert self.process.poll() is None, "the program has ended"
            assert time.monotonic() < until, f"missing: {sorted(wanted - self.seen.keys())[:20]}"
            if more:
                self.give(self.given)
                self.given += 1
            records = self.reader.consume(10_000, 0.02)
            self.seen.update(int(each.value()) for each in records if not each.error())
        wrong = [number for number, times in self.seen.items() if times > 1 or number >= self.given]
        assert not wrong, f"repeated or invented: {wrong[:20]}"


class Streams(Program):
    name, source = "streams", "StreamsJob"


class Flink(Program):
    name, source = "flink", "FlinkJob"
    packages = ("flink", *(f"org.apache.flink:flink-{each}" for each in FLINK))

    def words(self) -> list[str]:
        checkpoints = "interval=1s", f"dir=file://{self.folder}/saved", "num-retained=3"
        settings = [f"execution.checkpointing.{each}" for each in checkpoints]
        if saved := [each.parent for each in self.folder.glob("saved/*/chk-*/_metadata")]:
            newest = max(saved, key=lambda each: int(each.name.removeprefix("chk-")))
            settings.append(f"execution.state-recovery.path=file://{newest}")
        return [self.source, self.brokers, *settings]


class Connect(Program):
    name, source = "connect", "Numbers"
    is_deployed = False

    def words(self) -> list[str]:
        services = self.folder / "META-INF/services"
        services.mkdir(parents=True, exist_ok=True)
        (services / "org.apache.kafka.connect.source.SourceConnector").write_text(self.source)
        converter = "converter=org.apache.kafka.connect.storage.StringConverter"
        lines = [
            f"bootstrap.servers={self.brokers}",
            "group.id=workers",
            "listeners=http://127.0.0.1:8083",
            "plugin.discovery=service_load",
            "exactly.once.source.support=enabled",
            "scheduled.rebalance.max.delay.ms=0",
            f"key.{converter}",
            f"value.{converter}",
            *(f"{each}.storage.topic=workers-{each}" for each in ("config", "offset", "status")),
        ]
        (self.folder / "worker").write_text("\n".join(lines))
        return ["org.apache.kafka.connect.cli.ConnectDistributed", str(self.folder / "worker")]

    def give(self, number: int) -> None:
        file = self.folder / "input"
        with file.open("a") as grown:
            grown.write(".")
        if not self.is_deployed and number % 25 == 0:
            body = json.dumps({"connector.class": self.source, "tasks.max": 3, "file": str(file)})
            with suppress(OSError):  # the worker is still starting
                worker = HTTPConnection("127.0.0.1", 8083, PATIENCE)
                headers = {"Content-Type": "application/json"}
                worker.request("PUT", "/connectors/numbers/config", body, headers)
                self.is_deployed = worker.getresponse().status in (200, 201)


def storm(kind: type[Program], cluster: Cluster, folder: Path) -> None:
    chance = random.Random(SEED)
    program = kind(",".join(node.address("kafka") for node in cluster.nodes), folder)
    try:
        for kill in range(int(sys.argv[2])):
            program.work(chance.randint(20, 100))
            if kill % 2:
                program.kill()
                program.start()
            else:
                with cluster.kill(chance.randrange(3)):
                    program.work(50)
                cluster.wait_until_healthy()
        program.work(50)
        program.work(0)
        print(f"ok {kind.name}: {program.given} numbers", flush=True)
    except BaseException:
        print((folder / "log").read_text()[-10_000:], f"FAILED {kind.name}, SEED={SEED}", sep="\n")
        raise
    finally:
        program.kill()
        program.reader.close()


def main() -> None:
    kinds = [each for each in (Streams, Connect, Flink) if each.name in (sys.argv[3:] or each.name)]
    for kind in kinds:
        kind.jars()  # while Maven Central can be reached
    if enter_network():
        with ExitStack() as stack:
            cluster = Cluster(stack, "--kafka")
            for kind in kinds:
                storm(kind, cluster, Path(stack.enter_context(tempfile.TemporaryDirectory())))
        print(f"{len(kinds)} passed, 0 failed")


if __name__ == "__main__":
    main()
