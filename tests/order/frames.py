"""frames: a client of Railgun's own protocol that sends each request once, and repeats nothing."""

import itertools
import re
import socket
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from laws.verdict import PATIENCE, NotYet, Refused, Unsure
from rights_native import BLOCKS, ERRORS, FIELDS, encode

Fields = dict[str, Any]
REPEATED = {name: re.findall(r"repeated [\w.]+ (\w+)", block) for name, block in BLOCKS.items()}
BY_NUMBER = {
    message: {number: (name, kind) for name, (kind, number) in fields.items() if name.islower()}
    for message, fields in FIELDS.items()
}
TEMPORARY = "NO_QUORUM", "OVERLOADED", "GOING_AWAY", "NOT_LEADER"
GRACE_S = 1  # how much longer than its timeout a client waits for the server's TIMEOUT


def take_varint(first: int, rest: Iterator[int]) -> int:
    return first if first < 128 else first & 127 | take_varint(next(rest), rest) << 7


def decode(message: str, data: bytes) -> Fields:
    """A repeated field is a list, also if it is absent. Other absent fields are left out."""
    fields: Fields = {name: [] for name in REPEATED[message]}
    rest = iter(data)
    for first in rest:
        number, wire_type = divmod(take_varint(first, rest), 8)
        name, kind = BY_NUMBER[message].get(number, ("", "bytes"))
        size = {1: 8, 5: 4}.get(wire_type) or take_varint(next(rest), rest)
        content = bytes(itertools.islice(rest, size if wire_type else 0))
        values: list[Any]
        if wire_type != 2:
            values = [int.from_bytes(content, "little") if wire_type else size]
        elif kind in ("bytes", "string"):
            values = [content.decode() if kind == "string" else content]
        elif kind in FIELDS:
            values = [decode(kind, content)]
        else:
            packed = iter(content)
            values = [take_varint(byte, packed) for byte in packed]
        fields[name] = fields[name] + values if name in REPEATED[message] else values[0]
    return fields


def check(error: Fields, request: str) -> None:
    """Raise what an Error or a Cancel stands for."""
    code = ERRORS.get(error.get("code", 0), str(error.get("code")))
    detail = f"{request}: {error.get('detail', '')}"
    if code == "TIMEOUT":
        raise Unsure(f"{code}: {detail}")
    raise NotYet(f"{code}: {detail}") if code in TEMPORARY else Refused(code, detail)


class Link:
    """A connection to the Unix socket of a frontd. `requests` has what was sent."""

    def __init__(self, path: Path, client: str) -> None:
        self.numbers = itertools.count(1)
        self.requests: dict[int, str] = {}
        self.unread: list[Fields] = []
        self.input = b""
        self.timeout: Fields = {}
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(PATIENCE)
        try:
            self.socket.connect(str(path))
        except OSError as error:
            self.close()
            raise NotYet(f"no connection: {error!r}") from None
        abilities: Fields = {"reads_gateway_fields": True, "drops_copies": True}
        self.ask("hello", version_min=1, version_max=1, client=client, **abilities)

    def close(self) -> None:
        self.socket.close()

    @property
    def is_open(self) -> bool:
        return self.socket.fileno() >= 0

    def give_up_after(self, seconds: float) -> None:
        self.timeout = {"timeout_ms": int(seconds * 1000)}
        self.socket.settimeout(seconds + GRACE_S)

    def write(self, frame: Fields) -> None:
        data = encode("Frame", frame)
        try:
            self.socket.sendall(len(data).to_bytes(4, "little") + data)
        except OSError as error:
            self.close()
            raise Unsure(f"the connection is lost: {error!r}") from None

    def read(self) -> Fields:
        try:
            while len(self.input) < (end := 4 + int.from_bytes(self.input[:4], "little")):
                if not (more := self.socket.recv(1 << 16)):
                    raise ConnectionError("the server has closed the connection")
                self.input += more
        except OSError as error:
            self.close()
            raise Unsure(f"no answer: {error!r}") from None
        data, self.input = self.input[4:end], self.input[end:]
        return decode("Frame", data)

    def take(self, is_wanted: Callable[[Fields], bool]) -> Fields:
        """Return the first such frame. The others stay in `unread`."""
        while (frame := next(filter(is_wanted, self.unread), None)) is None:
            frame = self.read()
            if "ping" in frame:
                self.write({"corr": frame.get("corr", 0), "pong": frame["ping"]})
            else:
                self.unread.append(frame)
        self.unread.remove(frame)
        return frame

    def send(self, frame: str, channel: int = 0, /, **fields: Any) -> int:
        """Send a request without waiting. Return its number, for `answer`."""
        corr = next(self.numbers)
        self.requests[corr] = f"{frame} {fields.get('op', fields.get('kind', ''))}".strip()
        self.write({"channel": channel, "corr": corr, **self.timeout, frame: fields})
        return corr

    def answer(self, corr: int) -> Fields:
        frame = self.take(lambda each: each.get("corr") == corr)
        if "error" in frame:
            check(frame["error"], self.requests[corr])
        return next(body for body in frame.values() if isinstance(body, dict))

    def ask(self, frame: str, channel: int = 0, /, **fields: Any) -> Fields:
        return self.answer(self.send(frame, channel, **fields))

    def receive(self, body: str, channel: int = 1) -> Fields:
        """Return the channel's next frame of this type, such as "deliver", unless it ends first."""
        ends = "cancel", "error"
        frame = self.take(
            lambda each: (
                each.get("channel") == channel
                and not each.get("corr")
                and any(name in each for name in (body, *ends))
            )
        )
        if body not in frame:
            check(frame.get("cancel", frame.get("error")), f"channel {channel} has ended")
        return dict(frame[body])
