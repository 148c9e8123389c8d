"""Runs Apache Kafka's broker and its load tools, in the version that tests/lib/jars.sh installs."""
import functools
import glob
import os
import re
import subprocess
import sys

from processes import Run, Server, free_port, output_of

INSTALLER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../tests/lib/jars.sh")
FOR_SPEED = ["-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"]  # as in Kafka's start scripts
FOR_A_MOMENT = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
CLUSTER_ID = "YmVuY2gtb2YtcmFpbGd1bg"


@functools.cache
def jars() -> str:
    return subprocess.check_output(["sh", INSTALLER, "kafka"], text=True).strip()


def version() -> str:
    return glob.glob("kafka-clients-*.jar", root_dir=jars())[0].removesuffix(".jar").split("-")[2]


def java(options: list[str], *words: object) -> list[str]:
    return ["java", "-cp", f"{jars()}/*", "-Xmx1g", "-Duser.language=en", *options,
            "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", *map(str, words)]


def make_topic(address: str, topic: str, partitions: int) -> None:
    output_of(java(FOR_A_MOMENT, "org.apache.kafka.tools.TopicCommand", "--create",
                   "--bootstrap-server", address, "--topic", topic, "--partitions", partitions))


def producer(address: str, topic: str, count: int, rate: int, payloads: str,
             properties: tuple[str, ...]) -> list[str]:
    """`rate` 0: as fast as possible. Otherwise the latencies leave out the client's own start."""
    pace = [rate, "--warmup-records", count // 3] if rate else [-1]
    return java(FOR_SPEED, "org.apache.kafka.tools.ProducerPerformance", "--throughput", *pace,
                "--bootstrap-server", address, "--topic", topic, "--num-records", count,
                "--payload-file", payloads, "--command-property", "acks=all", *properties)


def produced(output: str, count: int) -> Run:
    """Reads the producer's summary. After a warm-up, a second one follows."""
    found = re.findall(r"^(\d+) .* ([\d.]+) records/sec.* (\d+) ms 50th.* (\d+) ms 99th", output,
                       re.M)
    if not found or int(found[0][0]) != count:
        sys.exit(f"not all {count} records were stored:\n{output}")
    return dict(zip(("msgs_per_s", "p50_ms", "p99_ms"), map(float, found[-1][1:])))


def consumer(address: str, topic: str, count: int, group: str) -> list[str]:
    return java(FOR_SPEED, "org.apache.kafka.tools.ConsumerPerformance", "--timeout", 60_000,
                "--bootstrap-server", address, "--topic", topic, "--num-records", count,
                "--group", group)


def consumed(output: str, count: int) -> Run:
    """Reads the consumer's summary. The rate leaves out the time for joining the group."""
    lines = output.strip().splitlines()
    fields = dict(zip(lines[0].split(", "), lines[-1].split(", ")))
    if fields.get("data.consumed.in.nMsg") != str(count):
        sys.exit(f"the consumer has not read exactly {count} records:\n{output}")
    return {"msgs_per_s": float(fields["fetch.nMsg.sec"])}


class Kafka(Server):
    """Each node is a broker and a controller. With `syncs`, it syncs before it acknowledges."""

    def __init__(self, nodes: int, syncs: bool) -> None:
        super().__init__()
        self.ports = [(free_port(), free_port()) for _ in range(nodes)]
        self.syncs = syncs

    def address(self) -> str:
        return f"127.0.0.1:{self.ports[0][0]}"

    def properties(self, node: int) -> dict[str, object]:
        broker, controller = self.ports[node]
        replicas = min(len(self.ports), 3)
        properties = {
            "node.id": node,
            "process.roles": "broker,controller",
            "listeners": f"PLAINTEXT://127.0.0.1:{broker},CONTROLLER://127.0.0.1:{controller}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(
                f"{number}@127.0.0.1:{port}" for number, (_, port) in enumerate(self.ports)),
            "log.dirs": os.path.join(self.folder, str(node)),
            "default.replication.factor": replicas,
            "min.insync.replicas": replicas // 2 + 1,
            "offsets.topic.replication.factor": replicas,
            "offsets.topic.num.partitions": 3,
            "group.initial.rebalance.delay.ms": 0}
        if self.syncs:
            properties["log.flush.interval.messages"] = 1
        return properties

    def start(self) -> None:
        paths = [os.path.join(self.folder, f"{node}.properties") for node in range(len(self.ports))]
        for node, path in enumerate(paths):
            with open(path, "w", encoding="utf-8") as file:
                file.writelines(f"{key}={value}\n" for key, value in self.properties(node).items())
            output_of(java(FOR_A_MOMENT, "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID,
                           "-c", path))
            self.pids.append(self.spawn(java(FOR_SPEED, "kafka.Kafka", path)).pid)
        for path, (port, _) in zip(paths, self.ports):  # it opens when the broker has joined
            self.await_port(["kafka.Kafka", path], port)
