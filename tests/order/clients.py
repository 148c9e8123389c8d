"""clients: the connections of AMQP, NATS and Kafka clients, with the errors of laws/verdict.py.

They extend the plain clients of tests/gateways, which have no threads.
"""

import json
import struct
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Any, TypeVar

from amqp_wire import Wire
from jetstream_peer import Message, Peer
from kafka_wire_test import Client
from laws.verdict import PATIENCE, NotYet, Refused, Unsure, eventually
from pika import spec  # type: ignore[import]

from .cluster import Node

T = TypeVar("T")
JETSTREAM_UNAVAILABLE = 10008
KAFKA_TIMED_OUT = 7
# Kafka's libraries send a request again after these errors, and a program sees nothing of them: the
# leader or coordinator is another broker, is loading, or is ending the last transaction.
KAFKA_REDIRECTS = 5, 6, 14, 15, 16, 51


def addresses_of(node: Node) -> Any:
    """Return what the clients of tests/gateways need of a node."""
    return SimpleNamespace(address=lambda name: f"127.0.0.1:{getattr(node, f'{name}_port')}")


@contextmanager
def receiving(protocol: str, give_up: Callable[[], None]) -> Iterator[None]:
    """If no answer comes, the outcome is unknown."""
    try:
        yield
    except (OSError, AssertionError, ValueError, struct.error) as error:
        give_up()
        raise Unsure(f"{protocol}: no answer: {error!r}") from None


class Amqp(Wire):
    """Its channel 1 is open. It closes the connection when it gives up."""

    def __init__(self, node: Node, patience: float = PATIENCE) -> None:
        super().__init__(addresses_of(node))
        self.socket.settimeout(patience)

    def close(self) -> None:
        self.file.close()
        self.socket.close()

    def frame(self) -> Any:
        with receiving("AMQP", self.close):
            frame = super().frame()
        method: Any = getattr(frame, "method", None)
        if isinstance(method, spec.Channel.Close):
            raise Refused(f"AMQP {method.reply_code}", method.reply_text)
        if isinstance(method, spec.Connection.Close):
            raise Unsure(f"AMQP closes the connection: {method.reply_code} {method.reply_text}")
        return frame

    def finish(self) -> None:
        """Close the channel. Its publishes and acknowledgements are then in effect."""
        self.send(spec.Channel.Close(200, "", 0, 0))
        self.read(spec.Channel.CloseOk, skipped=spec.Basic.Deliver)


class Nats(Peer):
    """It sends each request once, and stays connected when it gives up."""

    def __init__(self, node: Node, patience: float = PATIENCE) -> None:
        super().__init__(addresses_of(node).address("nats"))
        self.socket.settimeout(patience)

    def close(self) -> None:
        self.file.close()
        self.socket.close()

    def receive(self, sid: str) -> Message:
        with receiving("NATS", lambda: None):
            message = super().receive(sid)
        if message.status.startswith("5"):
            raise Unsure(f"NATS: {message.headers.strip()}")
        return message

    def api(self, subject: str, body: object = None) -> Any:
        return answer_in(self.request(f"$JS.API.{subject}", json.dumps(body) if body else ""))

    def store(self, subject: str, payload: str = "x", header: str = "") -> Any:
        """Publish to a stream, and return the acknowledgement."""
        return answer_in(self.request(subject, payload, header and f"{header}\r\n"))

    def store_all(self, *messages: tuple[str, str]) -> list[int]:
        """Send subjects with a header without waiting. Return their sequences."""
        for number, (subject, header) in enumerate(messages):
            block = f"NATS/1.0\r\n{header}\r\n\r\n" if header else ""
            sizes = f"{len(block)} {len(block) + 1}"
            self.send(f"HPUB {subject} {self.inbox}.all{number} {sizes}\r\n{block}x")
        answers = sorted((self.receive("inbox") for _ in messages), key=lambda each: each.subject)
        return [answer_in(each)["seq"] for each in answers]


def answer_in(message: Message) -> Any:
    if message.status:
        raise Refused(f"status {message.status}", message.headers.strip())
    answer = json.loads(message.payload)
    if error := answer.get("error"):
        if error["err_code"] == JETSTREAM_UNAVAILABLE:
            raise Unsure(f"JetStream: {error}")
        raise Refused(f"JetStream {error['err_code']}", error["description"])
    return answer


class Redirected(NotYet):
    """Kafka's libraries send the request again."""


def check_kafka(*errors: int) -> None:
    for error in filter(None, errors):
        if error in KAFKA_REDIRECTS:
            raise Redirected(f"Kafka's error {error}")
        raise Unsure("Kafka: timed out") if error == KAFKA_TIMED_OUT else Refused(f"Kafka {error}")


def following_redirects(attempt: Callable[[], T]) -> T:
    """Repeat a request after the errors that Kafka's libraries hide, and after no others."""
    failures: list[NotYet] = []

    def once() -> Any:
        try:
            return attempt()
        except Redirected:
            raise
        except NotYet as failure:
            return failures.append(failure)

    result: T = eventually(once)
    if failures:
        raise failures[0]
    return result


class Kafka(Client):
    """It closes the connection when it gives up."""

    def __init__(self, node: Node, patience: float = PATIENCE) -> None:
        super().__init__(addresses_of(node))
        self.socket.settimeout(patience)
        self.timeout_ms = int(patience * 1000)

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def receive_bytes(self) -> bytes:
        with receiving("Kafka", self.close):
            return super().receive_bytes()

    def call(self, request: Any) -> Any:
        return self.send(request).receive()
