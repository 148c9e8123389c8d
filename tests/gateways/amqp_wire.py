"""amqp_wire: an AMQP client that sends exactly the frames that a test asks for."""

import socket
import struct
from collections.abc import Iterable
from typing import Any

from gateway_node import PATIENCE, Node
from pika import frame, spec  # type: ignore[import]


def method(body: Any, channel: int = 1) -> Any:
    return frame.Method(channel, body).marshal()


def raw(kind: int, payload: bytes, channel: int = 1) -> bytes:
    return struct.pack(">BHI", kind, channel, len(payload)) + payload + b"\xce"


def message(key: str, body: Any, exchange: str = "", channel: int = 1, **properties: Any) -> Any:
    body = body if isinstance(body, bytes) else str(body).encode()
    start = method(spec.Basic.Publish(exchange=exchange, routing_key=key), channel)
    header = frame.Header(channel, len(body), spec.BasicProperties(**properties)).marshal()
    pieces = (raw(3, body[at : at + 100000], channel) for at in range(0, len(body), 100000))
    return start + header + b"".join(pieces)


class Wire:
    """A connection whose channel 1 is open."""

    def __init__(
        self, node: Node, product: str = "test", heartbeat: int = 0, password: str = "guest"
    ) -> None:
        host, _, port = node.address("amqp").rpartition(":")
        self.socket = socket.create_connection((host, int(port)), PATIENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")
        capabilities = {"connection.blocked": True, "consumer_cancel_notify": True}
        properties = {"product": product, "capabilities": capabilities}
        self.send(b"AMQP\0\0\x09\x01")
        self.read()
        self.call(spec.Connection.StartOk(properties, "PLAIN", f"\0guest\0{password}"), 0)
        self.send(method(spec.Connection.TuneOk(2047, 131072, heartbeat), 0))
        self.call(spec.Connection.Open(), 0)
        self.call(spec.Channel.Open())

    def __enter__(self) -> "Wire":
        return self

    def __exit__(self, *_: object) -> None:
        """Reset the connection, as a program does that ends with unread input."""
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.file.close()
        self.socket.close()

    def send(self, *frames: Any) -> None:
        self.socket.sendall(b"".join(f if isinstance(f, bytes) else method(f) for f in frames))

    def frame(self) -> Any:
        head = self.file.read(7)
        assert head, "the connection has closed"
        return frame.decode_frame(head + self.file.read(int.from_bytes(head[3:], "big") + 1))[1]

    def read(self, wanted: Any = object, skipped: Any = ()) -> Any:
        """Return the next method, with `properties` and `body` if it has content."""
        while isinstance(got := self.frame(), frame.Heartbeat) or isinstance(got.method, skipped):
            pass
        assert isinstance(got.method, wanted), got.method
        if spec.has_content(got.method.INDEX):
            header, got.method.body = self.frame(), bytearray()
            got.method.properties = header.properties
            while len(got.method.body) < header.body_size:
                got.method.body += self.frame().fragment
        return got.method

    def call(self, body: Any, channel: int = 1) -> Any:
        self.send(method(body, channel))
        answer = self.read()
        assert not hasattr(answer, "reply_code"), answer
        return answer

    def declare(self, queue: str, bodies: Iterable[object] = (), /, **arguments: Any) -> None:
        """Fill a queue, which is also bound to amq.direct by its name."""
        self.call(spec.Queue.Declare(queue=queue, durable=True, arguments=arguments))
        self.send(*(message(queue, body) for body in bodies))
        self.call(spec.Queue.Bind(queue=queue, exchange="amq.direct", routing_key=queue))

    def ready(self, queue: str) -> Any:
        return self.call(spec.Queue.Declare(queue=queue, passive=True)).message_count

    def consume(self, queue: str, **options: Any) -> None:
        self.send(spec.Basic.Consume(queue=queue, consumer_tag=queue, nowait=True, **options))

    def numbers(self, count: int) -> list[int]:
        """Return the bodies of the next deliveries."""
        return [int(self.read(spec.Basic.Deliver).body) for _ in range(count)]

    def confirms(self, count: int) -> list[bool]:
        """Return whether each of the first publishes was stored. Each must get one answer."""
        waiting, stored = set(range(1, count + 1)), dict[int, bool]()
        while waiting:
            got = self.read()
            if isinstance(got, (spec.Connection.Blocked, spec.Connection.Unblocked)):
                continue
            assert got.delivery_tag in waiting, got
            last = got.delivery_tag
            tags = {tag for tag in waiting if tag <= last} if got.multiple else {last}
            stored |= dict.fromkeys(tags, isinstance(got, spec.Basic.Ack))
            waiting -= tags
        return [stored[tag] for tag in range(1, count + 1)]
