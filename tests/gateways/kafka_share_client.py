"""The requests of share groups, written by hand so that a test decides when each is sent."""

import io
import struct
import uuid
from typing import Any

from gateway_node import wait_for
from kafka.record import memory_records  # type: ignore[import]
from kafka_wire_test import Client

ACCEPT, RELEASE, REJECT, RENEW = 1, 2, 3, 4
Job = tuple[int, int, int]  # the partition, the offset and the delivery count
Acks = dict[int, list[tuple[int, int, list[int]]]]  # by partition: first, last and types

# A form is a letter of `struct`; s, y or u for a text, bytes or an ID; a list for an array; a tuple
# for a structure. A longer string is a structure, too.
ACKS = [("u", [("i", [("q", "q", ["b"])])])]
MEMBERS = [(*"ssiss", ["s"], ([("u", "s", ["i"])],))]
FORMS: dict[str, tuple[int, int, Any, Any]] = {
    "list": (16, 5, (["s"], ["s"]), ("h", ["ssss"])),
    "settings": (32, 4, ([("b", "s", ["s"])], *"bb"), ([(*"hsbs", [(*"ssbbb", ["ssb"], *"bs")])],)),
    "delete": (42, 2, (["s"],), (["sh"],)),
    "set": (44, 1, ([("b", "s", ["sbs"])], "b"), (["hsbs"],)),
    "describe": (77, 1, (["s"], "b"), ([(*"hsssiis", MEMBERS, "i")],)),
    "heartbeat": (76, 1, (*"ssis", ["s"]), (*"hssii", {"or null": ([("u", ["i"])],)})),
    "fetch": (
        78,
        2,
        (*"ssiiiiiibb", ACKS, [("u", ["i"])]),
        (*"hsi", [("u", [(*"ihshs", "ii", "y", ["qqh"])])], ["isis"]),
    ),
    "acknowledge": (79, 2, (*"ssib", ACKS), (*"hsi", [("u", [(*"ihs", "ii")])], ["isis"])),
    "offsets": (90, 1, ([("s", [("s", ["i"])])],), ([("s", [("s", "u", ["iqiqhs"])], *"hs")],)),
    "seek": (91, 0, ("s", [("s", ["iq"])]), ("h", "s", [("s", "u", ["ihs"])])),
    "forget": (92, 0, ("s", [("s",)]), ("h", "s", ["suhs"])),
}


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number % 128 + 128]) + varint(number >> 7)


def read_varint(reply: io.BytesIO) -> int:
    byte = reply.read(1)[0]
    return byte if byte < 128 else byte - 128 + 128 * read_varint(reply)


def encode(form: Any, value: Any) -> bytes:
    if value is None:
        return b"\0"
    if isinstance(form, list):
        return varint(len(value) + 1) + b"".join(encode(form[0], each) for each in value)
    if isinstance(form, tuple) or len(form) > 1:
        return b"".join(map(encode, form, value)) + b"\0"
    if form == "s":
        return varint(len(value.encode()) + 1) + bytes(value.encode())
    return bytes(value) if form == "u" else struct.pack(f">{form}", value)


def decode(form: Any, reply: io.BytesIO) -> Any:
    if isinstance(form, dict):
        return decode(form["or null"], reply) if reply.read(1) == b"\1" else None
    if isinstance(form, list):
        return [decode(form[0], reply) for _ in range(read_varint(reply) - 1)]
    if isinstance(form, tuple) or len(form) > 1:
        fields = tuple(decode(each, reply) for each in form)
        assert reply.read(1) == b"\0"
        return fields
    if form in "syu":
        content = reply.read(16 if form == "u" else max(read_varint(reply) - 1, 0))
        return content.decode() if form == "s" else content
    return struct.unpack(f">{form}", reply.read(struct.calcsize(form)))[0]


def ask(client: Client, request: str, *fields: Any) -> Any:
    """Return the reply without its throttle time."""
    key, version, form, reply_form = FORMS[request]
    client.send_bytes(key, version, b"\0" + encode(form, fields))
    reply = io.BytesIO(client.receive_bytes()[5:])
    found = decode(reply_form, reply)
    assert reply.read() == b""
    return found


def configure(client: Client, group: str, **settings: object) -> int:
    """The names have underscores for dots. None deletes a setting."""
    lines = [(name.replace("_", "."), it is None, str(it)) for name, it in settings.items()]
    return int(ask(client, "set", [(32, group, lines)], 0)[0][0][0])


class Worker:
    """A member of a share group with one topic."""

    def __init__(self, client: Client, group: str) -> None:
        self.client, self.group, self.id = client, group, uuid.uuid4().hex[:21] + "A"
        self.epoch = self.session = self.lock_ms = 0
        self.topic = b""
        self.partitions: list[int] = []
        self.errors: list[int] = []  # of the last request
        self.records: list[Any] = []

    def beat(self, *topics: str) -> int:
        who = self.group, self.id, self.epoch
        error, _, name, epoch, _, told = ask(self.client, "heartbeat", *who, None, topics or None)
        assert not name or epoch < 1 << 24, "librdkafka needs a zero byte after the ID"
        self.epoch = self.epoch if error else epoch
        if told and told[0]:
            self.topic, self.partitions = told[0][0]
        return int(error)

    def join(self, topic: str) -> "Worker":
        wait_for(lambda: self.beat(topic) == 0 and self.partitions)
        return self

    def next_request(self) -> tuple[str, str, int]:
        self.session += 1
        return self.group, self.id, self.session - 1

    def fetch(self, most: int = 500, wait_ms: int = 0, acks: Acks | None = None) -> list[Job]:
        named = acks or {each: [] for each in self.partitions if self.session == 0}
        limits = wait_ms, 1, 1 << 24, most, most, 1, 0
        request = *self.next_request(), *limits, [(self.topic, named.items())]
        error, _, self.lock_ms, topics, _ = ask(self.client, "fetch", *request, [])
        errors, jobs, self.records = [error], [], []
        for index, error, _, ack_error, _, _, content, ranges in topics[0][1] if topics else []:
            errors += [error, ack_error]
            locked = [(index, at, n) for first, last, n in ranges for at in range(first, last + 1)]
            batches: Any = iter(memory_records.MemoryRecords(content).next_batch, None)
            records = [record for batch in batches for record in batch]
            assert [each.offset for each in records] == sorted(at for _, at, _ in locked)
            jobs += locked
            self.records += records
        self.errors = [each for each in errors if each]
        assert len(jobs) <= most
        return sorted(jobs)

    def take(self, count: int) -> list[Job]:
        jobs: list[Job] = []

        def has_all() -> bool:
            jobs.extend(self.fetch(count - len(jobs), 500))
            return len(jobs) == count

        wait_for(has_all)
        return sorted(jobs)

    def acknowledge(self, how: int, *jobs: Job) -> list[int]:
        """Return the errors."""
        acks: Acks = {}
        for index, offset, _ in jobs:
            acks.setdefault(index, []).append((offset, offset, [how]))
        request = *self.next_request(), how == RENEW, [(self.topic, acks.items())]
        error, _, _, topics, _ = ask(self.client, "acknowledge", *request)
        errors = error, *(each[1] for _, partitions in topics for each in partitions)
        return [each for each in errors if each]

    def close(self) -> None:
        self.session = self.epoch = -1
        assert self.acknowledge(ACCEPT) == [] and self.beat() == 0

    def crash(self) -> None:
        self.client.input.close()
        self.client.socket.close()
