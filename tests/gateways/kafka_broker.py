"""A stand-in for Kafka's brokers, which does what neither our gateway nor librdkafka's mock does.

It has two brokers and the group "g". Broker 0 leads all partitions of the topic "real", which share
one log. Each batch is a segment, so a Fetch brings only one.
"""

import collections
import contextlib
import functools
import io
import socket
import struct
import threading

from kafka.record import default_records, util  # type: ignore[import]

FETCH, OFFSETS, METADATA, POSITIONS, COORDINATOR, GROUPS, VERSIONS = 1, 2, 3, 9, 10, 16, 18
HIGHEST = {0: 3, FETCH: 4, OFFSETS: 2, METADATA: 1, POSITIONS: 2, COORDINATOR: 0, GROUPS: 0}
DESCRIBE = 15
HIGHEST[DESCRIBE] = 0
NO_COORDINATOR, NOT_COORDINATOR = 15, 16
IN_TRANSACTION, MARKER = 16, 48
PRODUCER = 7


def pack(form: str, *numbers: int) -> bytes:
    return struct.pack(f">{form}", *numbers)


def text(value: str) -> bytes:
    return pack("h", len(value)) + value.encode()


def array(*items: bytes) -> bytes:
    return pack("i", len(items)) + b"".join(items)


def take(request: io.BytesIO, form: str) -> tuple[int, ...]:
    return struct.unpack(f">{form}", request.read(struct.calcsize(f">{form}")))


def partition_of(group: bytes) -> int:
    """Return the group's partition of __consumer_offsets."""
    code = functools.reduce(lambda code, byte: code * 31 + byte, group, 0)
    return abs((code + 2**31) % 2**32 - 2**31) % 50


class Brokers:
    def __init__(self, partitions: int = 1) -> None:
        self.partitions = partitions
        self.log: list[bytes] = []
        self.open_at: int | None = None
        self.aborted: list[tuple[int, int]] = []
        self.coordinator = self.position = self.fetch_error = 0
        self.offline = -1  # a partition of __consumer_offsets
        self.is_share = False  # "g" is a share group, and __share_group_state has no leader
        self.requests = collections.Counter[int]()
        self.fetchers = set[socket.socket]()
        self.alive = {node: socket.create_server(("127.0.0.1", 0)) for node in (0, 1)}
        self.ports = [listener.getsockname()[1] for listener in self.alive.values()]
        self.address = f"127.0.0.1:{self.ports[0]}"
        for node in self.alive:
            threading.Thread(target=self.accept, args=[node], daemon=True).start()

    def stop(self, node: int) -> None:
        self.alive.pop(node).shutdown(socket.SHUT_RDWR)

    def append(self, value: bytes | None, flags: int = 0, key: bytes = b"k") -> None:
        """Without a value, the batch is empty, as after a compaction."""
        builder = default_records.DefaultRecordBatchBuilder(2, 0, 0, PRODUCER, 0, 0, 1 << 20)
        builder.append(0, 1000, key, value, [])
        body = pack("h", flags) + bytes(builder.build())[23:]
        body = body[:36] + array() if value is None else body
        if flags == IN_TRANSACTION and self.open_at is None:
            self.open_at = len(self.log)
        checksum = util.calc_crc32c(body)
        self.log.append(pack("qiibI", len(self.log), len(body) + 9, 0, 2, checksum) + body)

    def end(self, commits: bool) -> None:
        assert self.open_at is not None
        self.aborted += [] if commits else [(self.open_at, len(self.log))]
        self.append(bytes(6), MARKER, pack("hh", 0, commits))
        self.open_at = None

    def accept(self, node: int) -> None:
        with contextlib.suppress(OSError), self.alive[node] as listener:
            while True:
                arguments = node, listener.accept()[0]
                threading.Thread(target=self.serve, args=arguments, daemon=True).start()

    def serve(self, node: int, link: socket.socket) -> None:
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(OSError), link, link.makefile("rb") as stream:
            while (size := stream.read(4)) and node in self.alive:
                request = io.BytesIO(stream.read(int.from_bytes(size, "big")))
                key, version, number, name_size = take(request, "hhih")
                request.read(name_size)
                self.requests[key] += 1
                self.fetchers.update([link] * (key == FETCH))
                body = self.answer(node, key, version, request)
                link.sendall(pack("ii", len(body) + 4, number) + body)

    def broker(self, node: int) -> bytes:
        return pack("i", node) + text("127.0.0.1") + pack("i", self.ports[node])

    def fetch(self, partition: int, offset: int) -> bytes:
        end = len(self.log)
        stable = end if self.open_at is None else self.open_at
        if self.fetch_error or offset > end:
            return pack("ihqqii", partition, self.fetch_error or 1, -1, -1, 0, 0)
        aborted = [pack("qq", PRODUCER, first) for first, last in self.aborted if offset <= last]
        batch = self.log[offset] if offset < stable else b""
        head = pack("ihqq", partition, 0, end, stable) + array(*aborted)
        return head + pack("i", len(batch)) + batch

    def answer(self, node: int, key: int, version: int, request: io.BytesIO) -> bytes:
        topic = text("real")
        if key == VERSIONS:
            known = [pack("hhh", each, 0, highest) for each, highest in HIGHEST.items()]
            return pack("h", 35) + array() if version else pack("h", 0) + array(*known)
        if key == METADATA:
            brokers = array(*(self.broker(each) + text("") for each in list(self.alive)))
            parts = [pack("h6i", 0, i, 0, 1, 0, 1, 0) for i in range(self.partitions)]
            topics = [pack("h", 0) + topic + b"\0" + array(*parts)]
            if self.is_share:
                leaderless = array(pack("h5i", 5, 0, -1, 1, 0, 0))
                topics.append(pack("h", 0) + text("__share_group_state") + b"\1" + leaderless)
            return brokers + pack("i", 0) + array(*topics)
        group = request.read(take(request, "h")[0]) if key in (COORDINATOR, POSITIONS) else b"g"
        is_offline = partition_of(group) == self.offline
        coordinates = node == self.coordinator and not is_offline
        kind, phase = ("share", "Dead") if self.is_share else ("consumer", "Empty")
        if key == COORDINATOR:
            return pack("h", NO_COORDINATOR * is_offline) + self.broker(self.coordinator)
        if key == GROUPS:
            return pack("h", 0) + array(*[text("g") + text(kind)] * coordinates)
        if key == DESCRIBE:
            state = text("g") + text(phase) + text(kind) + text("") + array()
            return array(pack("h", 0 if coordinates else NOT_COORDINATOR) + state)
        if key == POSITIONS:
            has_any = group == b"g" and not self.is_share
            found = [topic + array(pack("iqhh", 0, self.position, 0, 0))] * has_any
            return array(*found * coordinates) + pack("h", 0 if coordinates else NOT_COORDINATOR)
        if key == OFFSETS:
            asked = [take(request, "iq") for _ in range(take(request, "15xi")[0])]
            parts = [pack("ihqq", i, 0, -1, len(self.log) * (at == -1)) for i, at in asked]
        else:
            parts = [self.fetch(*take(request, "iq4x")) for _ in range(take(request, "27xi")[0])]
        return pack("i", 0) + array(topic + array(*parts))
