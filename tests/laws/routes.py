"""routes: the ways in which a message travels to its last consumer (law 7). A new one joins KINDS.

A route has three programs: `send` publishes, `move` is a worker on the way, and `collect` is the
last consumer. Each call does what is possible now. It may wait for the server, or raise a refusal.
"""

import json
from collections.abc import Callable, Iterator
from random import Random
from typing import Any

import pika  # type: ignore[import]
from kafka_batches import Record, compressed

from .gateways import amqp, jetstream, kafka_send, nats
from .maintenance import noise
from .nodes import Node, lines
from .verdict import Refused

DELAY_S = 1200  # of timers, delayed messages and retries
UNUSED_S = 36 * 3600  # `x-expires`; only a hold lasts that long
IDLE_S = 0.3  # a consumer ends when nothing comes
EXCHANGES = {"topic": {}, "x-delayed-message": {"x-delayed-type": "direct"}}
QUEUE = {"retention": "acked", "remove_acked": True}
GROUP = {"on_crash": "ignore", "backoff_ms": [0]}


class Route:
    """A body begins with its number."""

    server_moves = True  # the server makes each move, so no copy may lack the message
    frees_space = True  # what was collected is removed

    def __init__(self, name: str, dice: Random) -> None:
        self.name, self.dice = name, dice
        self.replicas = 1  # JetStream's default, which the ledger raises in a cluster
        self.first, self.last = f"{name}_first", f"{name}_last"  # streams
        self.accepted: set[int] = set()
        self.arrived: set[int] = set()
        self.sent = 0
        self.body_bytes = 100
        self.drawn: list[str] = []  # for the report

    def draw(self, *choices: Any) -> Any:
        chosen = self.dice.choice(choices)
        self.drawn += [str(chosen)] * bool(chosen)
        return chosen

    def bodies(self, count: int) -> Iterator[tuple[int, str]]:
        for _ in range(count):
            self.sent += 1
            yield self.sent, f"{self.sent} {noise(self.body_bytes)}"

    def arrive(self, body: str | bytes) -> None:
        self.arrived.add(int(body.split()[0]))

    def declare(self, node: Node) -> None:
        raise NotImplementedError

    def send(self, node: Node, count: int) -> None:
        raise NotImplementedError

    def move(self, node: Node) -> None:
        pass

    def collect(self, node: Node) -> None:
        raise NotImplementedError


# --- AMQP ---


def declare_exchanges(node: Node) -> None:
    """All routes share them, so an old catalogue can know an exchange, but not its binding."""
    with amqp(node) as channel:
        for kind, arguments in EXCHANGES.items():
            channel.exchange_declare(f"{kind}.durable", kind, durable=True, arguments=arguments)
            channel.exchange_declare(f"{kind}.transient", kind, arguments=arguments)


def deliveries(channel: Any, queue: str, prefetch: int) -> Iterator[tuple[int, Any, bytes]]:
    channel.basic_qos(prefetch_count=prefetch)
    for method, properties, body in channel.consume(queue, inactivity_timeout=IDLE_S):
        if method is None:
            return
        yield method.delivery_tag, properties, body


class Plain(Route):
    """One queue. Without confirms, `close-ok` or `commit-ok` accepts the messages."""

    headers: dict[str, int] = {}

    def __init__(self, name: str, dice: Random) -> None:
        super().__init__(name, dice)
        self.promise = self.draw("confirm", "close", "close", "commit")
        self.entrance, self.exit = self.draw_entrance(), self.draw_exchange()
        self.of_last = self.draw(
            {}, {"x-queue-type": "quorum"}, *2 * [{"x-expires": UNUSED_S * 1000}]
        )
        self.dead = {"x-dead-letter-exchange": self.exit, "x-dead-letter-routing-key": self.last}

    def draw_exchange(self) -> str:
        return str(self.draw("", "topic.durable", "topic.transient"))

    def draw_entrance(self) -> str:
        return self.draw_exchange()

    def queues(self) -> dict[str, dict[str, Any]]:
        """Publishers send to the first one."""
        return {self.last: self.of_last}

    def declare(self, node: Node) -> None:
        with amqp(node) as channel:
            for queue, arguments in self.queues().items():
                channel.queue_declare(queue, durable=True, arguments=arguments)
                for exchange in sorted({self.entrance, self.exit} - {""}):
                    channel.queue_bind(queue, exchange, queue)

    def send(self, node: Node, count: int) -> None:
        properties = pika.BasicProperties(delivery_mode=2, headers=self.headers)
        key, numbers = next(iter(self.queues())), []
        with amqp(node, confirms=self.promise == "confirm") as channel:
            if self.promise == "commit":
                channel.tx_select()
            for number, body in self.bodies(count):
                channel.basic_publish(self.entrance, key, body, properties)
                numbers.append(number)
                if self.promise == "confirm":
                    self.accepted.add(number)
            if self.promise == "commit":
                channel.tx_commit()
            else:
                channel.close()
            self.accepted.update(numbers)

    def collect(self, node: Node) -> None:
        with amqp(node) as channel:
            for tag, _, body in deliveries(channel, self.last, 20):
                self.arrive(body)
                channel.basic_ack(tag)


class Delayed(Plain):
    headers = {"x-delay": DELAY_S * 1000}

    def draw_entrance(self) -> str:
        return str(self.draw("x-delayed-message.durable", "x-delayed-message.transient"))


class Worked(Plain):
    """A worker publishes each job's result, and acknowledges the job without waiting."""

    server_moves = False

    def queues(self) -> dict[str, dict[str, Any]]:
        return {self.first: {}, self.last: self.of_last}

    def move(self, node: Node) -> None:
        with amqp(node, confirms=self.promise == "confirm") as channel:
            if self.promise == "commit":
                channel.tx_select()
            for tag, properties, body in deliveries(channel, self.first, 5):
                channel.basic_publish(self.exit, self.last, body, properties)
                channel.basic_ack(tag)
                if self.promise == "commit":
                    channel.tx_commit()


class Rejected(Plain):
    def queues(self) -> dict[str, dict[str, Any]]:
        return {self.first: self.dead, self.last: self.of_last}

    def move(self, node: Node) -> None:
        with amqp(node) as channel:
            for tag, _, _ in deliveries(channel, self.first, 5):
                channel.basic_reject(tag, requeue=False)


class Expired(Plain):
    def queues(self) -> dict[str, dict[str, Any]]:
        return {self.first: self.dead | {"x-message-ttl": DELAY_S * 1000}, self.last: self.of_last}


class Overflowed(Plain):
    """A short queue pushes its oldest messages out as dead letters. The others are consumed."""

    def queues(self) -> dict[str, dict[str, Any]]:
        return {self.first: self.dead | {"x-max-length": 3}, self.last: self.of_last}

    def collect(self, node: Node) -> None:
        super().collect(node)
        with amqp(node) as channel:
            for tag, _, body in deliveries(channel, self.first, 5):
                self.arrive(body)
                channel.basic_ack(tag)


class Retried(Plain):
    """A job fails once, waits in another queue, and returns. So two queues feed each other."""

    def queues(self) -> dict[str, dict[str, Any]]:
        return {
            self.last: self.dead | {"x-dead-letter-routing-key": self.first},
            self.first: self.dead | {"x-message-ttl": DELAY_S * 1000},
        }

    def work(self, node: Node, finishes: bool) -> None:
        with amqp(node) as channel:
            for tag, properties, body in deliveries(channel, self.last, 100):
                if "x-death" not in (properties.headers or {}):
                    channel.basic_reject(tag, requeue=False)
                elif finishes:
                    self.arrive(body)
                    channel.basic_ack(tag)

    def move(self, node: Node) -> None:
        self.work(node, False)

    def collect(self, node: Node) -> None:
        self.work(node, True)


# --- native streams, through HTTP ---


def add_stream(node: Node, name: str, settings: object, **group: object) -> None:
    node.request("PUT", f"streams/{name}", json.dumps(settings))
    node.request("PUT", f"streams/{name}/groups/workers", json.dumps({**GROUP, **group}))


def work_off(node: Node, name: str, finish: Callable[[list[str]], tuple[str, Any]]) -> None:
    """For some payloads, `finish` returns a route of the group, and the rest of its request."""
    group = f"streams/{name}/groups/workers"
    fetch = f"{group}/fetch?limit=3&lease=3s&wait={IDLE_S * 1000:.0f}ms"
    while messages := json.loads(node.request("POST", fetch))["messages"]:
        route, rest = finish([message["payload"] for message in messages])
        receipts = [message["receipt"] for message in messages]
        node.request("POST", f"{group}/{route}", json.dumps({"receipts": receipts} | rest))


class Native(Route):
    def declare(self, node: Node) -> None:
        add_stream(node, self.last, QUEUE)

    def publish(self, node: Node, body: str) -> None:
        node.request("POST", f"streams/{self.last}/records", body)

    def send(self, node: Node, count: int) -> None:
        for number, body in self.bodies(count):
            self.publish(node, body)
            self.accepted.add(number)

    def collect(self, node: Node) -> None:
        def finish(payloads: list[str]) -> tuple[str, Any]:
            for payload in payloads:
                self.arrive(payload)
            return "ack", {}

        work_off(node, self.last, finish)


class Timed(Native):
    def declare(self, node: Node) -> None:
        add_stream(node, self.last, QUEUE | {"timers": True})

    def publish(self, node: Node, body: str) -> None:
        node.request("POST", f"streams/{self.last}/timers", body, Railgun_After=f"{DELAY_S}s")


class Committed(Native):
    """A transaction makes a record, or a timer, of each job."""

    def __init__(self, name: str, dice: Random) -> None:
        super().__init__(name, dice)
        self.output, self.of_first = self.draw("records", "timers"), self.draw({}, QUEUE, QUEUE)
        self.frees_space = bool(self.of_first)

    def declare(self, node: Node) -> None:
        add_stream(node, self.last, QUEUE | {"timers": self.output == "timers"})
        add_stream(node, self.first, self.of_first)

    def publish(self, node: Node, body: str) -> None:
        node.request("POST", f"streams/{self.first}/records", body)

    def move(self, node: Node) -> None:
        def finish(payloads: list[str]) -> tuple[str, Any]:
            outputs: list[Any] = [{"payload": payload} for payload in payloads]
            if self.output == "timers":
                outputs = [{"after": f"{DELAY_S}s", "record": record} for record in outputs]
            return "commit", {"outputs": [{"stream": self.last, self.output: outputs}]}

        work_off(node, self.first, finish)


class Buried(Native):
    """Each job becomes a native dead letter."""

    def declare(self, node: Node) -> None:
        add_stream(node, self.last, QUEUE | {"dedup": {"mode": "optional"}})
        add_stream(node, self.first, QUEUE, dlq={"stream": self.last})

    def publish(self, node: Node, body: str) -> None:
        node.request("POST", f"streams/{self.first}/records", body)

    def move(self, node: Node) -> None:
        work_off(node, self.first, lambda _: ("nack?reject=true", {}))


# --- Kafka and JetStream ---


class Kafka(Native):
    def publish(self, node: Node, body: str) -> None:
        record = Record(int(node.machine.now_ms()), b"key", body.encode())
        kafka_send(node, self.last, 0, compressed("gzip", [record]))


class JetStream(Native):
    frees_space = False

    def declare(self, node: Node) -> None:
        settings = {"name": self.last, "subjects": [self.name], "num_replicas": self.replicas}
        jetstream(node, f"STREAM.CREATE.{self.last}", settings)

    def publish(self, node: Node, body: str) -> None:
        with nats(node) as peer:
            answer = peer.request(self.name, body, "")
        if answer.status or "error" in json.loads(answer.payload):
            raise Refused(f"status {answer.status}", answer.payload)

    def collect(self, node: Node) -> None:
        for record in lines(node.request("GET", f"streams/{self.last}/records")):
            self.arrive(record["payload"])


MOVING: list[type[Route]] = [Delayed, Worked, Rejected, Expired, Overflowed, Retried]
MOVING += [Timed, Committed, Buried]
KINDS = [*MOVING, Plain, Kafka, JetStream]
