"""Clients that are only a socket, so that one program has thousands.
The field numbers of our protocol are those of common/wire/client.proto."""
import socket
import struct
import sys
from typing import Any

PUBLISH, DELIVER, ACK, ES_PUBLISH, ES_DELIVER, HELLO = 3, 5, 6, 9, 10, 16
ERROR, READ, CONSUME, ENSURE, DELETE, ES_SUBSCRIBE, ACCESS = 23, 24, 25, 40, 46, 57, 73
WAIT_SECONDS_MAX = 60

# By field number. A list is a repeated field, and a bytearray a fixed64.
Message = dict[int, Any]


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(message: Message) -> bytes:
    out = bytearray()
    for number, values in message.items():
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                out += varint(number << 3) + varint(value)
            elif isinstance(value, bytearray):
                out += varint(number << 3 | 1) + value
            else:
                data = encode(value) if isinstance(value, dict) else value.encode()
                out += varint(number << 3 | 2) + varint(len(data)) + data
    return bytes(out)


def decode(data: bytes) -> Message:
    """Only one level, and only numbers and bytes."""
    def number() -> int:
        byte = next(rest, 0)
        return byte if byte < 128 else byte & 127 | number() << 7

    rest, message = iter(data), Message()
    while key := number():
        value = number()
        message[key >> 3] = bytes(next(rest) for _ in range(value)) if key & 7 else value
    return message


class Link:
    def __init__(self, port: int | str, greeting: bytes = b"") -> None:
        """`port` may be the path of a Unix socket."""
        if isinstance(port, str):
            self.socket = socket.socket(socket.AF_UNIX)
            self.socket.connect(port)
        else:
            self.socket = socket.create_connection(("127.0.0.1", port))
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.settimeout(WAIT_SECONDS_MAX)
        self.socket.sendall(greeting)
        self.input = self.socket.makefile("rb")

    def line(self, start: bytes) -> bytes:
        """Skips lines until one begins like this."""
        while not (line := self.input.readline()).startswith(start):
            if not line or line.startswith((b"-ERR", b"event: problem")):
                sys.exit(f"expected {start!r}, but got {line!r}")
        return line

    def close(self) -> None:
        self.input.close()
        self.socket.close()


class Native(Link):
    def __init__(self, port: int | str) -> None:
        super().__init__(port)
        self.call(HELLO, {1: 1, 2: 1})

    def send(self, kind: int, body: Message, channel: int = 0, corr: int = 0) -> None:
        frame = encode({1: channel, 2: corr, kind: body})
        self.socket.sendall(len(frame).to_bytes(4, "little") + frame)

    def receive(self, field: int) -> Message:
        """Skips frames until one has this field."""
        while True:
            frame = decode(self.input.read(int.from_bytes(self.input.read(4), "little")))
            if not frame or ERROR in frame:
                sys.exit(f"the server refuses: {frame}")
            if frame.get(field):
                return frame

    def call(self, kind: int, body: Message, channel: int = 0) -> None:
        self.send(kind, body, channel, 1)
        self.receive(2)

    def call_all(self, kind: int, bodies: list[Message]) -> None:
        for first in range(0, len(bodies), 100):
            part = bodies[first:first + 100]
            for corr, body in enumerate(part, 1):
                self.send(kind, body, 0, corr)
            for _ in part:
                self.receive(2)


class Kafka(Link):
    def call(self, request: Any) -> Any:
        """Takes a request of kafka-python."""
        data = struct.pack(">hhih", request.API_KEY, request.API_VERSION, 1, 0) + request.encode()
        self.socket.sendall(struct.pack(">i", len(data)) + data)
        answer = self.input.read(int.from_bytes(self.input.read(4), "big"))
        return request.RESPONSE_TYPE.decode(answer[4:])


class Nats(Link):
    def __init__(self, port: int, subject: str) -> None:
        super().__init__(port, b'CONNECT {"verbose":false,"headers":true}\r\n'
                         + f"SUB {subject} 1\r\nPING\r\n".encode())
        self.subject = subject
        self.line(b"PONG")

    def publish(self, subject: str, payload: str, reply: str = "") -> None:
        self.socket.sendall(f"PUB {subject} {reply} {len(payload)}\r\n{payload}\r\n".encode())

    def receive(self) -> str:
        """Returns the subject for the reply, if the message has one."""
        words = self.line(b"MSG").split()
        if b'"error"' in (payload := self.input.read(int(words[-1]))):
            sys.exit(f"the server refuses: {payload!r}")
        return words[-2].decode()

    def request(self, subject: str, payload: str) -> None:
        self.publish(subject, payload, self.subject)
        self.receive()
