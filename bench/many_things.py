"""The things that users have many of, for scale.py. Each function is a generator. It takes a range
of numbers, adds these things to its node, and yields one step of work. That step is the same for
any number of things."""
import base64
import functools
import itertools
import json
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

import plain_clients as plain
from confluent_kafka import Consumer, TopicPartition  # type: ignore[import]
from gateways import Gateway
from kafka.protocol import admin, commit, produce  # type: ignore[import]
from kafka.record import default_records  # type: ignore[import]
from over_http import FOLLOW
from plain_clients import WAIT_SECONDS_MAX, Link, Message, Native, Nats
from pushes import Counter

PAYLOAD, CREDIT = "x" * 100, {1: 1 << 30, 2: 1 << 40}
Steps = Iterator[Callable[[], object]]
Client = TypeVar("Client", bound=Link)


class Node(Gateway):
    """Closes its clients at the end. They may be silent for three minutes."""

    def start(self) -> None:
        super().start()
        with open(self.path("etc", "frontd.conf"), "a", encoding="utf-8") as conf:
            conf.write('timeouts = { heartbeat = "1m"; };\n')
        self.restart()
        self.link = self.native()
        self.link.call_all(plain.ENSURE, [{1: 1, 2: "busy"}, {1: 1, 2: "idle"}, {1: 4, 2: "e"}])
        # The journal's first file is small. The next must not be filled with zeros during the work.
        self.link.call(plain.ENSURE, {1: 1, 2: "filler"})
        self.link.call_all(plain.PUBLISH, [{1: "filler", 2: {1: {1: PAYLOAD * 500}}}] * 30)

    def keep(self, link: Client) -> Client:
        self.cleanup.callback(link.close)
        return link

    def native(self) -> Native:
        return self.keep(Native(self.port()))

    def gateway_port(self) -> int:
        return int(self.address().split(":")[-1])

    def nats(self, subject: str) -> Nats:
        return self.keep(Nats(self.gateway_port(), subject))

    def consumer(self, group: str, partitions: list[Any]) -> Any:
        consumer = Consumer({"bootstrap.servers": self.address(), "group.id": group,
                             "enable.auto.commit": False})
        self.cleanup.callback(consumer.close)
        consumer.assign(partitions)
        return consumer

    def topic(self, name: str, partitions: int) -> list[Any]:
        self.keep(plain.Kafka(self.gateway_port())).call(
            admin.CreateTopicsRequest[2]([(name, partitions, 1, [], [])], 30_000, False))
        return [TopicPartition(name, number, 0) for number in range(partitions)]

    def publish(self, stream: str = "busy", count: int = 1) -> None:
        self.link.call(plain.PUBLISH, {1: stream, 2: {1: [{1: PAYLOAD}] * count}})

    def join(self, link: Native, stream: str, group: str, channel: int = 1) -> Native:
        link.call(plain.CONSUME, {1: stream, 2: group, 5: CREDIT, 61: 1}, channel)
        return link

    def pass_record(self, member: Native) -> None:
        self.publish()
        channel, offsets = delivery(member)
        member.send(plain.ACK, {1: offsets}, channel)


def delivery(member: Native) -> tuple[int, Message]:
    frame = member.receive(plain.DELIVER)
    body = plain.decode(frame[plain.DELIVER])
    return frame[1], {1: body[2], 2: body[2] + body[3] - 1}


def beside(add: Callable[[Node, range], object]) -> Callable[[Node, list[range]], Steps]:
    """For things that have no part in the work: a record goes to a member of a group."""
    def steps(node: Node, ranges: list[range]) -> Steps:
        member = node.join(node.native(), "busy", "work")
        for numbers in ranges:
            add(node, numbers)
            yield lambda: node.pass_record(member)
    return steps


@beside
def streams(node: Node, numbers: range) -> None:
    node.link.call_all(plain.ENSURE, [{1: 1, 2: f"s{n}"} for n in numbers])
    node.link.call_all(plain.PUBLISH, [{1: f"s{n}", 2: {1: {1: PAYLOAD}}} for n in numbers])


@beside
def groups(node: Node, numbers: range) -> None:
    node.link.call_all(plain.ENSURE, [{1: 2, 2: "busy", 3: f"g{n}"} for n in numbers])


@beside
def connections(node: Node, numbers: range) -> None:
    for _ in numbers:
        node.native()


@beside
def event_streams(node: Node, numbers: range) -> None:
    for _ in numbers:
        node.keep(Link(node.port(), FOLLOW)).line(b"id: ")


def producers(node: Node, ranges: list[range]) -> Steps:
    def publish(producer: int, number: int) -> Message:
        return {1: "busy", 2: {1: {1: PAYLOAD}}, 8: bytearray(producer.to_bytes(8, "little")),
                9: number, 10: number}

    sequence = itertools.count(2)
    for numbers in ranges:
        node.link.call_all(plain.PUBLISH, [publish(number + 1, 1) for number in numbers])
        yield lambda: node.link.call(plain.PUBLISH, publish(numbers.stop, next(sequence)))


def members(node: Node, ranges: list[range]) -> Steps:
    link = node.native()
    for numbers in ranges:
        for number in numbers:
            node.join(link, "busy", "work", number + 1)
        yield lambda: node.pass_record(link)


def delayed(node: Node, ranges: list[range]) -> Steps:
    member = node.join(node.native(), "busy", "work")
    for numbers in ranges:
        for _ in numbers[::100]:
            node.publish(count=100)
            left = 100
            while left:
                channel, got = delivery(member)
                nacks = [{1: {1: n, 2: n}, 2: 3_600_000 + n} for n in range(got[1], got[2] + 1)]
                member.send(plain.ACK, {3: nacks}, channel)
                left -= len(nacks)
        yield lambda: node.pass_record(member)


def users(node: Node, ranges: list[range]) -> Steps:
    root = node.keep(Native(node.path("run", "clients-0.sock")))
    for numbers in ranges:
        root.call_all(plain.ACCESS, [{1: 3, 2: f"u{n}", 3: "default", 4: "write"} for n in numbers])
        yield lambda: root.call(plain.ACCESS, {
            1: 4, 2: "u0", 4: "write", 7: f"allow pub stream:{os.urandom(4).hex()}"})


def subscriptions(node: Node, ranges: list[range]) -> Steps:
    def step() -> None:
        node.link.send(plain.ES_PUBLISH, {1: "e", 15: {1: f"t0.{os.urandom(4).hex()}", 2: PAYLOAD}})
        link.receive(plain.ES_DELIVER)

    link = node.native()
    for numbers in ranges:
        for n in numbers:
            link.call(plain.ES_SUBSCRIBE, {1: "e", 2: f"t{n}.*", 8: CREDIT}, n + 1)
        yield step


def pushes(node: Node, ranges: list[range]) -> Steps:
    def push(stream: str, name: str) -> None:
        subprocess.run([*node.ctl(), "push", "ensure", stream, name, "--secret-file", "-",
                        "--url", f"http://127.0.0.1:{counter.server_port}/"], check=True,
                       input=b"whsec_" + base64.b64encode(bytes(32)), stdout=subprocess.DEVNULL)

    def step() -> None:
        before = counter.records
        node.publish()
        counter.seconds_until(before + 1)

    counter = node.cleanup.enter_context(Counter())
    threading.Thread(target=counter.serve_forever, daemon=True).start()
    node.cleanup.callback(counter.shutdown)
    push("busy", "work")
    for numbers in ranges:
        for number in numbers:
            push("idle", f"p{number}")
        yield step


def inboxes(node: Node, ranges: list[range]) -> Steps:
    def step() -> None:
        responder.publish(f"_INBOX.shop.{0:022}.{os.urandom(4).hex()}", PAYLOAD)
        links[0].receive()

    responder, links = node.nats("service"), list[Nats]()
    for numbers in ranges:
        links += [node.nats(f"_INBOX.shop.{number:022}.*") for number in numbers]
        yield step


def jetstream(is_push: bool, node: Node, ranges: list[range]) -> Steps:
    def consumer(stream: str, name: str) -> Nats:
        link = node.nats(f"_INBOX.{name}")
        config = {"durable_name": name, "ack_policy": "explicit"}
        api.request(f"$JS.API.CONSUMER.DURABLE.CREATE.{stream}.{name}", json.dumps({
            "stream_name": stream,
            "config": config | ({"deliver_subject": link.subject} if is_push else {})}))
        if not is_push:
            link.publish(f"$JS.API.CONSUMER.MSG.NEXT.{stream}.{name}",
                         json.dumps({"batch": 5000, "expires": 600 * 10**9}), link.subject)
        return link

    def step() -> None:
        api.request("work", PAYLOAD)
        worker.publish(worker.receive(), "+ACK")

    api = node.nats("_INBOX.api")
    for name in ("work", "quiet"):
        api.request(f"$JS.API.STREAM.CREATE.{name}", json.dumps({"name": name, "subjects": [name]}))
    worker = consumer("work", "worker")
    for numbers in ranges:
        for number in numbers:
            consumer("quiet", f"c{number}")
        yield step


def kafka_step(node: Node, topic: str, partitions: int) -> Callable[[], None]:
    """Makes a topic. In a step, a record goes to a consumer of all its partitions."""
    def step() -> None:
        node.publish(topic)
        record = consumer.poll(WAIT_SECONDS_MAX)
        if record is None or record.value() != PAYLOAD.encode():
            sys.exit("a record has not reached Kafka's consumer")

    consumer = node.consumer(topic, node.topic(topic, partitions))
    return step


def partitions(node: Node, ranges: list[range]) -> Steps:
    for numbers in ranges:
        yield kafka_step(node, f"t{numbers.stop}", numbers.stop)


def kafka_consumers(node: Node, ranges: list[range]) -> Steps:
    step, quiet = kafka_step(node, "work", 1), node.topic("quiet", 10)
    for numbers in ranges:
        for number in numbers:
            node.consumer(f"g{number}", quiet)
        yield step


def stored(answer: Any) -> None:
    if any(partition[1] for partition in answer.topics[0][1]):
        sys.exit(f"the server refuses: {answer}")


def kafka_groups(node: Node, ranges: list[range]) -> Steps:
    def step() -> None:
        link.call(admin.DescribeGroupsRequest[0](["g0"]))
        stored(link.call(commit.OffsetFetchRequest[2]("g0", None)))

    link = node.keep(plain.Kafka(node.gateway_port()))
    numbered = [each.partition for each in node.topic("work", 10)]
    for numbers in ranges:
        for number in numbers:
            stored(link.call(commit.OffsetCommitRequest[2](
                f"g{number}", -1, "", -1, [("work", [(each, 0, "") for each in numbered])])))
        yield step


def kafka_producers(node: Node, ranges: list[range]) -> Steps:
    def send(producer: int, sequence: int) -> None:
        builder = default_records.DefaultRecordBatchBuilder(2, 0, 0, producer, 0, sequence, 1000)
        builder.append(0, None, None, PAYLOAD.encode(), [])
        batch = bytes(builder.build())
        stored(link.call(produce.ProduceRequest[3](
            None, -1, 30_000, [("work", [(each.partition, batch) for each in topic])])))

    link, topic = node.keep(plain.Kafka(node.gateway_port())), node.topic("work", 10)
    for numbers in ranges:
        for number in numbers:
            send(number + 1, 0)
        sequence = itertools.count(1)
        yield lambda: send(numbers.stop, next(sequence))


# By the name for --only: the row, the usual number, the gateway, and the generator.
THINGS: dict[str, tuple[str, int, str, Callable[[Node, list[range]], Steps]]] = {
    "streams": ("streams", 100, "nats", streams),
    "groups": ("groups of the stream", 50, "nats", groups),
    "members": ("members of the group", 10, "nats", members),
    "delayed": ("delayed messages of the group", 900, "nats", delayed),
    "producers": ("former producers of the stream, three nodes", 100, "nats", producers),
    "connections": ("connections", 50, "nats", connections),
    "subscriptions": ("subscriptions", 100, "nats", subscriptions),
    "events": ("event streams", 50, "nats", event_streams),
    "users": ("users", 100, "nats", users),
    "pushes": ("pushes", 10, "nats", pushes),
    "inboxes": ("NATS inboxes with one prefix", 10, "nats", inboxes),
    "push": ("JetStream push consumers", 20, "nats", functools.partial(jetstream, True)),
    "pull": ("JetStream pull consumers", 20, "nats", functools.partial(jetstream, False)),
    "partitions": ("partitions of the Kafka consumer", 10, "kafka", partitions),
    "kafka-consumers": ("Kafka consumers", 2, "kafka", kafka_consumers),
    "kafka-groups": ("Kafka groups", 4, "kafka", kafka_groups),
    "kafka-producers": ("former Kafka producers of the topic", 10, "kafka", kafka_producers),
}
