"""gateways: single requests of Kafka, NATS and AMQP clients, each on a connection of its own."""

import json
import socket
import struct
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from typing import Any

import pika  # type: ignore[import]
from jetstream_peer import Peer
from kafka.protocol import admin, commit, metadata, offset, produce  # type: ignore[import]
from kafka_batches import JAVA_GREETING, Record, batches_in, compressed, fetch_request
from kafka_broker import array, text

from .nodes import Node
from .verdict import PATIENCE, Refused, Unsure, eventually

KAFKA_TEMPORARY = 3, 5, 6, 7, 14, 15, 16, 19, 20


def kafka_call(port: int, key: int, version: int, request: bytes, token: str = "") -> bytes:
    plain = admin.SaslAuthenticateRequest[0](f"\0\0{token}".encode())
    login = [(17, 1, text("PLAIN")), (36, 0, plain.encode())] if token else []
    try:
        with socket.create_connection(("127.0.0.1", port), PATIENCE) as link:
            with link.makefile("rb") as file:
                for *kind, body in JAVA_GREETING, *login, (key, version, request):
                    link.sendall(struct.pack(">ihhih", len(body) + 10, *kind, 1, 0) + body)
                    answer = file.read(struct.unpack(">i", file.read(4))[0])
    except (OSError, struct.error) as error:
        raise Unsure(f"Kafka: {error!r}") from None
    return answer[4:]


def kafka(port: int, request: Any, token: str = "") -> Any:
    answer = kafka_call(port, request.API_KEY, request.API_VERSION, request.encode(), token)
    return request.RESPONSE_TYPE.decode(answer)


def kafka_check(error: int) -> None:
    if error in KAFKA_TEMPORARY:
        raise Unsure(f"Kafka's error {error}")
    if error:
        raise Refused(f"Kafka's error {error}")


def kafka_partition(port: int, request: Any) -> Any:
    """Return the answer for the only partition, from the field after the error on."""
    _, error, *rest = kafka(port, request).topics[0][1][0]
    kafka_check(error)
    return rest


def kafka_produce(node: Node, topic: str, pairs: list[tuple[str, str]], codec: str) -> int:
    """Send keys and values as one batch. Offsets here are Railgun's, which are Kafka's plus 1."""
    shown = ", ".join(f"{key} {value[:8]} ({len(value)} bytes)" for key, value in pairs)
    node.machine.note(f"Kafka: Produce {topic} {shown}, compression {codec}")
    now_ms = int(node.machine.now_ms())
    batch = compressed(codec, [Record(now_ms, k.encode(), v.encode()) for k, v in pairs])
    return kafka_send(node, topic, 0, batch)


def kafka_send(node: Node, topic: str, partition: int, batch: bytes) -> int:
    request = produce.ProduceRequest[7](None, -1, 60000, [(topic, [(partition, batch)])])
    return int(kafka_partition(node.kafka_port, request)[0]) + 1


def kafka_fetch(node: Node, topic: str, first: int, size: int = 2**20) -> dict[int, str]:
    content = kafka_partition(node.kafka_port, fetch_request(topic, first - 1, size))[-1]
    records = [record for batch in batches_in(content) for record in batch]
    return {record.offset + 1: (record.value or b"").decode() for record in records}


def kafka_end(node: Node, topic: str) -> int:
    request = offset.OffsetRequest[1](-1, [(topic, [(0, -1)])])
    return int(kafka_partition(node.kafka_port, request)[1]) + 1


def kafka_describe(node: Node, topic: str) -> None:
    kafka(node.kafka_port, metadata.MetadataRequest[4]([topic], False))
    kafka(node.kafka_port, admin.DescribeConfigsRequest[0]([(2, topic, None)]))


def kafka_set(node: Node, topic: str, name: str, value: object) -> None:
    node.machine.note(f"Kafka: IncrementalAlterConfigs {topic} {name}={value}")
    request = array(b"\2" + text(topic) + array(text(name) + b"\0" + text(str(value)))) + b"\0"
    kafka_check(struct.unpack_from(">8xh", kafka_call(node.kafka_port, 44, 0, request))[0])


def coordinator(node: Node, group: str) -> int:
    answer = kafka(node.kafka_port, commit.GroupCoordinatorRequest[0](group))
    kafka_check(answer.error_code)
    return int(answer.port)


def kafka_commit(node: Node, topic: str, group: str, floor: int) -> None:
    node.machine.note(f"Kafka: OffsetCommit {topic} {group} {floor}")
    request = commit.OffsetCommitRequest[2](group, -1, "", -1, [(topic, [(0, floor, "")])])
    kafka_partition(coordinator(node, group), request)


def kafka_committed(node: Node, topic: str, group: str) -> int:
    request = commit.OffsetFetchRequest[1](group, [(topic, [0])])
    _, floor, _, error = kafka(coordinator(node, group), request).topics[0][1][0]
    kafka_check(error)
    return int(floor)


@contextmanager
def nats(node: Node) -> Iterator[Peer]:
    try:
        with closing(Peer(f"127.0.0.1:{node.nats_port}")) as peer:
            yield peer
    except (OSError, ValueError) as error:
        raise Unsure(f"NATS: {error!r}") from None


def nats_request(node: Node, subject: str, payload: str, headers: str = "") -> Any:
    node.machine.note(f"NATS: {subject} {headers.strip()} {payload}")
    with nats(node) as peer:
        message = peer.request(subject, payload, headers)
    if message.status:
        raise Refused(f"status {message.status}")
    answer = json.loads(message.payload)
    if error := answer.get("error"):
        code = error["err_code"]
        raise Unsure(error) if code == 10008 else Refused(f"JetStream's error {code}", error)
    return answer


def jetstream(node: Node, subject: str, body: object = None) -> Any:
    return nats_request(node, f"$JS.API.{subject}", json.dumps(body) if body else "")


def jetstream_ask(node: Node, subject: str, body: object = None) -> Any:
    """For a request that is safe to repeat."""
    return eventually(partial(jetstream, node, subject, body))


@contextmanager
def amqp(node: Node, confirms: bool = True) -> Iterator[Any]:
    """Yield a channel."""
    url = f"amqp://127.0.0.1:{node.amqp_port}/?heartbeat=0&blocked_connection_timeout={PATIENCE}"
    try:
        with pika.BlockingConnection(pika.URLParameters(url)) as connection:
            channel = connection.channel()
            if confirms:
                channel.confirm_delivery()
            yield channel
    except (pika.exceptions.ChannelClosedByBroker, pika.exceptions.UnroutableError) as error:
        raise Refused(type(error).__name__, repr(error)) from None
    except (OSError, pika.exceptions.AMQPError) as error:
        raise Unsure(f"AMQP: {error!r}") from None


def amqp_publish(channel: Any, exchange: str, key: str, body: str, **properties: object) -> None:
    channel.basic_publish(exchange, key, body, pika.BasicProperties(**properties), mandatory=True)
