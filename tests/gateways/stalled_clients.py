"""stalled_clients: clients of each protocol that get stuck, and ways to look at their groups."""

import json
import re
import subprocess
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.request import ProxyHandler, Request, build_opener

from amqp_wire import Wire
from confluent_kafka import Consumer, TopicPartition  # type: ignore[import]
from gateway_node import PATIENCE, Node, wait_for
from jetstream_peer import Peer
from kafka_consumer_test import create

OPTIONS = "--nats-port", "0", "--kafka-port", "0", "--amqp-port", "0"
IMPATIENT = {"RAILGUN_LOGD_GROUPS_STALLED_AFTER": "1s"}
HOUR_NS = 3600 * 10**9


def ask(node: Node, *words: str) -> Any:
    return json.loads(node.adminctl(*words, "-o", "json"))


def publish(node: Node, stream: str, count: int = 3, *options: str) -> None:
    node.adminctl("pub", stream, *options, stdin="".join(f"{i}\n" for i in range(count)))


def fetch(url: str, method: str = "GET", body: bytes | None = None) -> str:
    request = Request(url, body, method=method)
    with build_opener(ProxyHandler({})).open(request, timeout=PATIENCE) as answer:
        return str(answer.read().decode())


def site(node: Node) -> str:
    """Return the URL of the client port."""
    return f"http://127.0.0.1:{(node.dir / 'run/frontd-0.port').read_text().split()[0]}"


def http(node: Node, path: str, method: str = "GET", body: object = None) -> Any:
    sent = None if body is None else json.dumps(body).encode()
    return json.loads(fetch(f"{site(node)}/v1/{path}", method, sent))


def metrics(node: Node, daemon: str = "logd-0", path: str = "/detailed") -> str:
    return fetch(f"http://{(node.dir / f'run/{daemon}.http').read_text().strip()}/metrics{path}")


def series(node: Node, name: str, stream: str, group: str) -> list[tuple[dict[str, str], int]]:
    """Return the labels and the value of each series of a group, in all partitions."""
    line = rf'^railgun_group_{name}{{(stream="{stream}(?:\._p\d+)?".*)}} (\d+)$'
    found = [
        (dict(re.findall(r'(\w+)="([^"]*)"', labels)), int(value))
        for labels, value in re.findall(line, metrics(node), re.M)
    ]
    return [each for each in found if each[0]["group"] == group]


def row(node: Node, stream: str, group: str) -> Any:
    """Return the group's row in the list, with sums for a topic."""
    return next(r for r in http(node, f"streams/{stream}/groups?sums=true") if r["group"] == group)


def await_stall(node: Node, stream: str, group: str, cause: str) -> Any:
    """Wait until the group is stalled for this cause, and return the stall."""
    seen: list[dict[str, Any]] = [{}]

    def has_cause() -> bool:
        seen[0] = row(node, stream, group).get("stall", {})
        return bool(seen[0].get("cause") == cause)

    try:
        wait_for(has_cause)
    except TimeoutError as error:
        raise TimeoutError(f"not {cause}: {row(node, stream, group)}") from error
    return seen[0]


@contextmanager
def native_holder(node: Node, stream: str, group: str, count: int = 3) -> Iterator[None]:
    """The consumer's command waits until its program ends."""
    node.adminctl("stream", "ensure", stream)
    node.adminctl("group", "ensure", stream, group)
    publish(node, stream, count)
    waits = "while kill -0 $PPID 2> /dev/null; do sleep 0.2; done"
    command = node.command("consume", stream, "-g", group, "--exec", waits)
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as program:
        try:
            yield
        finally:
            program.kill()


class Refuser(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_error(503)

    def log_message(self, *_: object, **__: object) -> None:
        pass


@contextmanager
def failing_push(node: Node, stream: str, push: str) -> Iterator[None]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Refuser) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        node.adminctl("stream", "ensure", stream)
        url = f"http://127.0.0.1:{server.server_port}/"
        node.adminctl("push", "ensure", stream, push, "--url", url)
        publish(node, stream)
        try:
            yield
        finally:
            node.adminctl("push", "delete", stream, push, "--yes", push)
            server.shutdown()


@contextmanager
def kafka_without_commits(node: Node, topic: str, group: str) -> Iterator[None]:
    """The member has both partitions. Only the second has records that it has not committed."""
    create(node, **{topic: 2})
    publish(node, f"{topic}._p1")
    settings = {"bootstrap.servers": node.address("kafka"), "client.id": "counter"}
    settings |= {"group.id": group, "enable.auto.commit": "false"}
    with closing(Consumer(settings)) as consumer:
        offsets = [TopicPartition(topic, 0, 0), TopicPartition(topic, 1, 1)]
        consumer.commit(offsets=offsets, asynchronous=False)
        consumer.subscribe([topic])
        assert consumer.poll(PATIENCE).offset() == 1
        yield


def add_consumer(peer: Peer, stream: str, name: str, **config: object) -> None:
    config |= {"durable_name": name, "ack_policy": "explicit", "ack_wait": HOUR_NS}
    answer = peer.api(f"CONSUMER.CREATE.{stream}.{name}", {"stream_name": stream, "config": config})
    assert "error" not in answer, answer


@contextmanager
def jetstream(node: Node, stream: str, consumer: str, count: int = 3) -> Iterator[Peer]:
    """Give a client whose stream has messages, and a durable consumer."""
    with closing(Peer(node.address("nats"))) as peer:
        peer.api(f"STREAM.CREATE.{stream}", {"name": stream, "subjects": [f"{stream}.>"]})
        add_consumer(peer, stream, consumer)
        for i in range(count):
            peer.request(f"{stream}.new", str(i))
        yield peer


@contextmanager
def amqp_holder(node: Node, queue: str) -> Iterator[Wire]:
    with Wire(node, "mailer") as wire:
        wire.declare(queue, range(3))
        wire.consume(queue)
        assert wire.numbers(3) == [0, 1, 2]
        yield wire
