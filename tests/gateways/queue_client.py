"""queue_client: a queue, used with native frames. Each message has its offset in its payload."""

import re
import time
from itertools import count
from typing import Any

from gateway_node import PATIENCE, Node
from rights_native import ERRORS, Fields, Link, decode, encode

NAMES = (f"q{number}" for number in count())


def offsets_in(batch: bytes) -> list[int]:
    return [int(each) for each in re.findall(rb"<<(\d+)>>", batch)]


def error_of(answer: Fields) -> str:
    error = decode("Error", answer["error"])
    return f"{ERRORS[error['code']]} {error.get('detail', b'').decode()}"


def counts_of(fields: Fields) -> tuple[int, ...]:
    """Return ready, held and consumers."""
    return tuple(decode("QueueCounts", fields["queue"]).values())[:3]


class Queue(Link):
    """A new queue, and a connection. A member is the number of its channel."""

    def __init__(self, node: Node, stream: Fields | None = None, **group: Any) -> None:
        self.frames: dict[int, list[Fields]] = {}
        self.name, self.last = next(NAMES), 0
        self.deadline = 0.0
        super().__init__(node, "")
        spec = {"queue": True, "retention": "ACKED", "remove_acked": True, **(stream or {})}
        self.call("ensure", kind="STREAM", name=self.name, stream=spec)
        dlq = {"stream": f"{self.name}-dead", "max_failed": 0, "on_error": 1}
        group |= {"queue": True, "dlq": dlq | group.get("dlq", {"stream": ""})}
        self.call("ensure", kind="GROUP", name=self.name, group="queue", group_spec=group)

    def connect_again(self) -> None:
        self.input.close()
        self.socket.close()
        self.frames.clear()
        super().__init__(self.node, "")

    def ask(self, frame: str, fields: Fields, channel: int = 0) -> Fields:
        self.deadline = time.monotonic() + PATIENCE
        return super().ask(frame, fields, channel)

    def receive(self) -> Fields:
        if time.monotonic() > self.deadline:  # pings keep the socket from timing out
            raise TimeoutError("the frame never came")
        frame = super().receive()
        self.frames.setdefault(frame.get("channel", 0), []).append(frame)
        if "ping" in frame:
            self.send("pong", decode("Ping", frame["ping"]))
        return frame

    def call(self, frame: str, channel: int = 0, **fields: Any) -> Fields:
        answer = self.ask(frame, fields, channel)
        assert "error" not in answer, (frame, error_of(answer))
        return decode(frame.title().replace("_", "") + "Ok", answer[f"{frame}_ok"])

    def of_group(self, **fields: Any) -> Fields:
        return {"stream": self.name, "group": "queue", **fields}

    def refusal(self, frame: str, **fields: Any) -> str:
        if frame == "publish":
            return error_of(self.ask(frame, {"stream": self.name, "batch": {"records": fields}}))
        return error_of(self.ask(frame, self.of_group(**fields), 999 * (frame == "consume")))

    def publish(self, *records: Fields, times: int = 1, **fields: Any) -> None:
        batch = []
        for record in (records or ({},)) * times:
            self.last += 1
            payload = f"<<{self.last}>>" + record.get("payload", "")
            batch.append(encode("RecordBatch", {"records": record | {"payload": payload}}))
        self.call("publish", stream=self.name, batch=b"".join(batch), **fields)

    def join(self, messages: int = 0, **fields: Any) -> int:
        member = next(self.numbers)
        fields = {"takes_skips": True, "credit": {"messages": messages}, **fields}
        assert "queue" in self.call("consume", member, **self.of_group(**fields))
        return member

    def next_frame(self, member: int, kind: str) -> Fields:
        frames = self.frames.setdefault(member, [])
        while not (found := [each for each in frames if kind in each]):
            self.receive()
        frames.remove(found[0])
        return decode(kind.title().replace("_", ""), found[0][kind])

    def take(self, member: int, messages: int) -> list[int]:
        got: list[int] = []
        while len(got) < messages:
            got += offsets_in(self.next_frame(member, "deliver")["batch"])
        return got

    def pull(self, member: int, messages: int = 1000) -> list[int]:
        return self.take(member, self.call("pull", member, messages=messages)["messages"])

    def get(self, member: int) -> tuple[int, bool]:
        """Return the next offset, and whether it may have been seen."""
        assert self.call("pull", member, messages=1)["messages"] == 1
        page = self.next_frame(member, "deliver")
        attempt = decode("Redelivered", page.get("redelivered", b"")).get("attempt", 1)
        offset = page["base_offset"]
        return offset, attempt > 1 or offset < page.get("maybe_seen_below", 0)

    def ack(self, member: int, offset: int, sync: bool = False) -> None:
        assert not self.call("ack", member, ranges={"first": offset, "last": offset}, sync=sync)

    def nack(self, member: int, offset: int, **fields: Any) -> None:
        nack = {"range": {"first": offset, "last": offset}, "delay_ms": 0, **fields}
        assert not self.call("ack", member, nacks=nack)

    def drain(self, member: int) -> None:
        self.send("cancel", {"drain": True}, member, next(self.numbers))

    def control(self, op: str, **fields: Any) -> tuple[int, ...]:
        return counts_of(self.call("group_control", **self.of_group(op=op, **fields)))

    def info(self) -> Fields:
        answer = self.call("describe", kind="GROUP", name=self.name, group="queue")
        return decode("GroupInfo", answer["group"])

    def counts(self) -> tuple[int, ...]:
        return counts_of(self.info())

    def stream_info(self, suffix: str = "") -> Fields:
        answer = self.call("describe", kind="STREAM", name=self.name + suffix)
        return decode("StreamInfo", answer["stream"])

    def is_deleted(self) -> bool:
        return "error" in self.ask("describe", {"kind": "STREAM", "name": self.name})

    def dead_letters(self, number: int) -> bytes:
        """Wait for so many, without a request to the queue."""
        batch = b""
        while (have := len(offsets_in(batch))) < number:
            start = {"at": "AT_OFFSET", "offset": have + 1}
            page = self.call("read", stream=f"{self.name}-dead", start=start, wait_ms=20000)
            assert page.get("count"), f"only {have} dead letters"
            batch += page["batch"]
        return batch
