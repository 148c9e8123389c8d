"""Runs the load that profile-guided optimisation learns from (mk/tuned.mk).

Usage: train.py PROGRAMS PROFILE

The load uses each protocol, on one node and on three. Its clients, sizes and counts differ from
those of the benchmarks. The parts are about equally short, because the compiler optimises for size
whatever is rare in the whole profile.
"""
import contextlib
import http.client
import json
import random
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pika  # type: ignore[import]

SECONDS_MAX = 300  # for one client
SMALL_JOURNAL = ("history.journal=16M", "history.burst=0")  # so that logd seals, too
DICE = random.Random(7)
WORDS = ["".join(DICE.choices("abcdeghiklmnoprstu", k=DICE.randint(2, 11))) for _ in range(900)]
TEXTS = [" ".join(DICE.choices(WORDS, k=DICE.choice((4, 30, 90, 350)))).encode()
         for _ in range(2000)]


@dataclass
class Cluster:
    adminctl: str
    addresses: dict[str, str]  # of the first node, by the fields of `adminctl up --temporary`

    def ctl(self, command: str) -> None:
        run([self.adminctl, "--server", self.addresses["address"], *command.split()])

    def host_and_port(self, protocol: str) -> tuple[str, int]:
        host, port = self.addresses[protocol].split(":")
        return host, int(port)


def run(command: list[str], stdin: bytes = b"") -> None:
    subprocess.run(command, input=stdin, stdout=subprocess.DEVNULL, check=True, timeout=SECONDS_MAX)


@contextlib.contextmanager
def temporary_cluster(adminctl: str, size: int) -> Iterator[Cluster]:
    settings = [f"--set=logd.{setting}" for setting in SMALL_JOURNAL]
    with subprocess.Popen([adminctl, "up", "--temporary", f"--nodes={size}", *settings],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as supervisor:
        assert supervisor.stdout is not None
        nodes = json.loads(supervisor.stdout.readline())["nodes"]
        yield Cluster(adminctl, nodes[0])
        for node in nodes:  # a daemon writes its profile only when it ends in order
            run([adminctl, "--dir", node["dir"], "down"])


def native(cluster: Cluster) -> None:
    for stream, records, publishing, works in (
            ("small", "-n 40000 --size 60 --batch 90", "--ids", ("consume", "read", "commit -g c")),
            ("large", "-n 15000 --size 3000 --batch 30", "", ("consume --members 3", "read")),
            ("spread", "-n 20000 --size 300 --batch 4 --streams 20", "", ("consume",)),
            ("lone", "-n 1500 --size 250 --batch 1", "--inflight 1", ("consume --inflight 1",)),
            ("few", "-n 10000 --size 250 --batch 1", "--inflight 24", ("consume --inflight 24",)),
            ("keys", "-n 30000 --size 180 --keys 3000", "", ("keyed", "filtered -g other"))):
        for work in (f"publish {publishing}", *works):
            cluster.ctl(f"bench {work} {stream} {records}")
    cluster.ctl("read keys --last-per-key")
    cluster.ctl("bench ephemeral news -n 40000 --size 300 --subs 3 --topics 3")
    cluster.ctl("bench request ask -n 10000 --size 300 --inflight 12")


def kafka(cluster: Cluster) -> None:
    lines = b"".join(b"%d\t%s\n" % (n, TEXTS[n % len(TEXTS)]) for n in range(20_000))
    kcat = ["kcat", "-q", "-b", cluster.addresses["kafka"]]
    for codec, batch in ("none", 20), ("lz4", 500), ("zstd", 100):
        cluster.ctl(f"stream ensure topic-{codec} --partitions 5")
        run([*kcat, "-P", "-t", f"topic-{codec}", "-K", "\t", "-z", codec,
             "-X", "enable.idempotence=true", "-X", f"batch.num.messages={batch}"], lines)
        run([*kcat, "-e", "-X", "auto.offset.reset=earliest", "-G", codec, f"topic-{codec}"])


class NatsClient:
    def __init__(self, connection: socket.socket) -> None:
        self.connection = connection
        self.input = connection.makefile("rb")
        connection.sendall(b'CONNECT {"verbose":false,"headers":true}\r\nSUB answers.* 1\r\n')

    def exchange(self, messages: list[tuple[str, bytes]], count: int = 0) -> list[str]:
        """Sends messages, and waits for `count` messages or else for as many as were sent.
        Returns the reply subjects of the received messages."""
        self.connection.sendall(b"".join(
            b"PUB %s answers.%d %d\r\n%s\r\n" % (subject.encode(), number, len(body), body)
            for number, (subject, body) in enumerate(messages)))
        replies: list[str] = []
        while len(replies) < (count or len(messages)):
            verb, *fields = self.input.readline().decode().split()
            if verb in ("MSG", "HMSG"):
                self.input.read(int(fields[-1]) + 2)
                replies.append(fields[2])
        return replies

    def declare(self, subject: str, **settings: object) -> None:
        self.exchange([(f"$JS.API.{subject}", json.dumps(settings).encode())])


def nats(cluster: Cluster) -> None:
    with socket.create_connection(cluster.host_and_port("nats"), SECONDS_MAX) as connection:
        client = NatsClient(connection)
        client.declare("STREAM.CREATE.LOG", name="LOG", subjects=["log.>"])
        client.declare("STREAM.CREATE.KV_b", name="KV_b", subjects=["$KV.b.>"],
                       max_msgs_per_subject=1, allow_direct=True)
        client.declare("CONSUMER.CREATE.LOG.c", stream_name="LOG",
                       config={"durable_name": "c", "ack_policy": "explicit"})
        for count in (1, 5, 40, 100) * 100:
            texts = DICE.choices(TEXTS, k=count)
            keys = [f"$KV.b.{word}" for word in DICE.choices(WORDS, k=count)]
            client.exchange([("answers.plain", text) for text in texts])
            client.exchange([(f"log.{len(text)}", text) for text in texts])
            pull = ("$JS.API.CONSUMER.MSG.NEXT.LOG.c", b"%d" % count)
            client.exchange([(reply, b"") for reply in client.exchange([pull], count)])
            client.exchange(list(zip(keys, texts, strict=True)))
            client.exchange([(f"$JS.API.DIRECT.GET.KV_b.{key}", b"") for key in keys * 2])


def amqp(cluster: Cluster) -> None:
    parameters = pika.ConnectionParameters(*cluster.host_and_port("amqp"))
    persistent = pika.BasicProperties(delivery_mode=2, content_type="text/plain")
    with pika.BlockingConnection(parameters) as connection:
        channel = connection.channel()
        channel.queue_declare("jobs", durable=True)
        channel.queue_bind("jobs", "amq.topic", "jobs.*")
        texts = TEXTS * 6
        for number, text in enumerate(texts):
            if number == len(texts) - 1000:  # pika waits for each confirmation
                channel.confirm_delivery()
            channel.basic_publish("amq.topic", "jobs.new", text, persistent)
        channel.basic_qos(prefetch_count=50)
        for _, (method, _, _) in zip(texts, channel.consume("jobs"), strict=False):
            channel.basic_ack(method.delivery_tag)


def web(cluster: Cluster) -> None:
    cluster.ctl("stream ensure web")
    with contextlib.closing(http.client.HTTPConnection(*cluster.host_and_port("address"),
                                                       timeout=SECONDS_MAX)) as connection:
        for number, text in enumerate(TEXTS[:1000], 1):
            for method, query, body in ("POST", "", text), ("GET", f"?from={number}", None):
                connection.request(method, f"/v1/streams/web/records{query}", body)
                response = connection.getresponse()
                answer = response.read()
                if response.status >= http.HTTPStatus.BAD_REQUEST:
                    sys.exit(f"train: HTTP {method} has failed: {answer!r}")


def main(programs: Path, profile: Path) -> None:
    loads: tuple[Callable[[Cluster], None], ...] = (native, kafka, nats, amqp, web)
    for size in 1, 3:
        with temporary_cluster(str(programs / "adminctl"), size) as cluster:
            for load in loads:
                load(cluster)
    for daemon in "frontd", "logd", "routerd", "raftd":
        if not (profile / daemon / f"{daemon}.gcda").exists():
            sys.exit(f"train: {daemon} has written no profile into {profile}. If the source folder "
                     f"was moved, delete {programs.parent}")


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
