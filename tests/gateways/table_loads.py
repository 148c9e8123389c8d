"""table_loads: the programs of table_storm.py. Each load uses one stream, and judges it."""

import itertools
import random
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from math import inf

import railgun
from gateway_node import wait_for
from table_checker import Call, Checker, Kind

DAY = 86400
UNKNOWN_MAX = 3  # then a key is only read, which limits the checker's work
BEGAN = time.monotonic()
NUMBERS = itertools.count(1)

# It yields after each step: True if the step has shown that the cluster works.
Program = Callable[[railgun.Stream, random.Random], Iterator[bool]]


def now() -> float:
    return time.monotonic() - BEGAN


def value_of(record: railgun.Record) -> str | None:
    return None if record.is_null else record.text.rstrip()


def values_of(stream: railgun.Stream) -> dict[str, str]:
    """Read all records, and return the keys that have a value."""
    with stream.read() as reader:
        last = {record.key.decode(): value_of(record) for record in reader}
    return {key: value for key, value in last.items() if value is not None}


class Load:
    """Programs that use a stream."""

    name: str
    writers: list[Program]  # they end with the faults
    followers: list[Program]  # they go on until the load has settled

    def settle(self, stream: railgun.Stream) -> None:
        """Wait for all that must happen after the writers have ended."""
        raise NotImplementedError

    def check(self, stream: railgun.Stream) -> None:
        """Compare the stream with what the programs were told."""
        raise NotImplementedError


class Table(Load):
    """Clients race for a few keys. These change from time to time, so old keys lie in chunks."""

    def __init__(self, client: railgun.Client, name: str, per_key: int, age: float = DAY) -> None:
        client.ensure_stream(name, table=True, per_key=per_key, tombstone_age=age)
        self.name, self.per_key, self.tombstone_age = name, per_key, age
        self.calls: defaultdict[str, list[Call]] = defaultdict(list)
        self.unknown: Counter[str] = Counter()
        self.watched: dict[str, str | None] = {}
        self.changes = 0
        self.writers = [self.write, self.write, self.write, self.read]
        self.followers = [self.watch]

    @contextmanager
    def note(self, kind: Kind, key: str) -> Iterator[Call]:
        call = Call(kind, now())
        try:
            yield call
        except railgun.WrongOffsetError as error:
            call.kind, call.offset = "refused", error.key_offset
        except railgun.Error as error:
            if kind in ("put", "remove") and not isinstance(error, railgun.ClosedError):
                self.unknown[key] += 1
                self.calls[key].append(call)
            raise
        call.end = now()
        self.calls[key].append(call)

    def get(self, stream: railgun.Stream, key: str) -> Call:
        with self.note("get", key) as call:
            if (record := stream.get(key)) is not None:
                call.value, call.offset = record.text.rstrip(), record.offset
        return call

    def put(
        self,
        stream: railgun.Stream,
        key: str,
        text: str | None,
        if_offset: int | None = None,
        ttl: float | None = None,
    ) -> Call:
        with self.note("put", key) as call:
            call.if_offset, call.ttl = if_offset, ttl
            if text is None:
                call.offset = stream.delete_key(key, if_offset=if_offset)
            else:
                call.value = f"{text} #{next(NUMBERS)}"
                call.offset = stream.put(key, call.value.ljust(1000), if_offset=if_offset, ttl=ttl)
        return call

    def change(self, stream: railgun.Stream, key: str, dice: random.Random) -> None:
        ttl, chance = dice.choice([0.02, 0.3, 1.5]), dice.random()
        if key.startswith("counter"):
            old = self.get(stream, key)
            self.put(stream, key, str(int((old.value or "0").split()[0]) + 1), old.offset)
        elif key.startswith("lock"):
            held = self.put(stream, key, "brief", 0, ttl)
            if held.kind == "put" and chance < 0.4:
                held = self.put(stream, key, "brief", held.offset, ttl)
            if held.kind == "put" and chance < 0.8:
                self.put(stream, key, None, held.offset)
        elif key.startswith("removed") and chance < 0.3:
            with self.note("remove", key) as call:
                call.count = stream.remove(key=key)
        else:
            text = dice.choice(["lasting", "lasting", "lasting", "brief", None])
            if_offset = self.get(stream, key).offset if chance > 0.7 else None
            self.put(stream, key, text, if_offset, ttl if text == "brief" else None)

    def some_key(self, dice: random.Random, share_of_old: float) -> str:
        newest = self.changes // 100
        number = dice.randint(0, newest) if dice.random() < share_of_old else newest
        return f"{dice.choice(['counter', 'lock', 'plain', 'removed'])}.{number}"

    def write(self, stream: railgun.Stream, dice: random.Random) -> Iterator[bool]:
        while True:
            self.changes += 1
            if self.unknown[key := self.some_key(dice, 0.05)] < UNKNOWN_MAX:
                self.change(stream, key, dice)
                yield True

    def read(self, stream: railgun.Stream, dice: random.Random) -> Iterator[bool]:
        while True:
            self.get(stream, self.some_key(dice, 0.4))
            key, start = self.some_key(dice, 0.4), now()
            with stream.read(key=key) as reader:
                if (first := reader.receive(1)) is not None:
                    call = Call("oldest", start, now(), value_of(first), first.offset)
                    self.calls[key].append(call)
            yield False

    def watch(self, stream: railgun.Stream, _: random.Random) -> Iterator[bool]:
        try:
            yield from self.keep_copy(stream)
        except railgun.Error as error:
            if error.name != "OUT_OF_RANGE":  # it has missed a deletion, and starts again
                raise

    def keep_copy(self, stream: railgun.Stream) -> Iterator[bool]:
        self.watched, offset = {}, 0
        with stream.watch() as watcher:
            while True:
                while (record := watcher.receive(0.2)) is not None:
                    assert record.offset > offset, f"a watcher went back from {offset}: {record}"
                    self.watched[record.key.decode()], offset = value_of(record), record.offset
                yield False

    def settle(self, stream: railgun.Stream) -> None:
        def is_watched(key: str) -> bool:
            may_miss_end = key.startswith("removed")
            return self.watched.get(key) == last.get(key) or (may_miss_end and key not in last)

        wait_for(lambda: not any("brief" in record.text for record in list(stream.read())))
        if self.tombstone_age < DAY:
            wait_for(lambda: not any(record.is_null for record in list(stream.read())))
        last = values_of(stream)
        wait_for(lambda: all(map(is_watched, self.calls)))

    def check(self, stream: railgun.Stream) -> None:
        start = now()
        counts = Counter(record.key.decode() for record in stream.read())
        for key, calls in self.calls.items():
            calls.append(Call("count", start, now(), count=counts[key]))
            self.get(stream, key)
            self.put(stream, key, "refused", 1 << 40)
        self.check_history()
        assert stream.info().records == counts.total(), (self.name, stream.info(), counts.total())
        assert sorted(map(bytes.decode, stream.keys())) == sorted(values_of(stream))

    def check_history(self) -> None:
        for key, calls in self.calls.items():
            fault = Checker(calls, self.per_key, self.tombstone_age).find_fault()
            assert not fault, f"not linearizable: {key} in {self.name}\n{fault}"

    def __str__(self) -> str:
        calls = itertools.chain(*self.calls.values())
        return str(dict(Counter("unknown" if call.end == inf else call.kind for call in calls)))


class Batches(Load):
    """One program fills the journal with batches for a table or a compacted stream."""

    STEADY = frozenset(str(number) for number in range(0, 400, 2))  # these keys are never deleted

    def __init__(self, client: railgun.Client, name: str, *, table: bool) -> None:
        after = None if table else 0.2
        stream = client.ensure_stream(
            name, table=table, per_key=1, tombstone_age=1, compact_after=after
        )
        stream.publish_batch([railgun.NewRecord("first", key) for key in self.STEADY])
        self.name = name
        self.last: dict[str, str | None] = dict.fromkeys(self.STEADY, "first")
        self.unknown: set[tuple[str, str | None]] = set()
        self.writers, self.followers = [self.write], []

    def write(self, stream: railgun.Stream, dice: random.Random) -> Iterator[bool]:
        while True:
            keys = {str(int(400 ** dice.random())) for _ in range(20)}  # a few keys are busy
            value = str(next(NUMBERS))
            batch = {k: value if k in self.STEADY else dice.choice([value, None]) for k in keys}
            records = [
                railgun.NewRecord(text.ljust(2000) if text else "", key, is_null=not text)
                for key, text in batch.items()
            ]
            try:
                stream.publish_batch(records)
            except railgun.Error:
                self.unknown |= batch.items()
                raise
            self.last |= batch
            if dice.random() < 0.02:
                self.check(stream)
            yield True

    def settle(self, stream: railgun.Stream) -> None:
        wait_for(lambda: next(self.write(stream, random.Random())) and stream.info().removed)

    def check(self, stream: railgun.Stream) -> None:
        values = values_of(stream)
        for key, last in self.last.items():
            value = values.get(key)
            assert value == last or (key, value) in self.unknown, (self.name, key, value, last)

    def __str__(self) -> str:
        return f"{len(self.last)} keys"


class Queue(Load):
    """Two groups must each get every job. Only the jobs that one of them postpones may stay."""

    def __init__(self, client: railgun.Client, name: str) -> None:
        stream = client.ensure_stream(name, retention="acked", remove_acked=True)
        self.name = name
        self.published: set[int] = set()
        self.got: dict[str, set[int]] = {"eager": set(), "lazy": set()}
        for group in self.got:
            stream.ensure_group(group, start="first", ack_wait=3)
        self.writers = [self.write]
        self.followers = [
            lambda stream, _: self.work(stream, "eager"),
            lambda stream, _: self.work(stream, "lazy"),
        ]

    @staticmethod
    def is_postponed(job: int) -> bool:
        return job % 50 == 0

    def write(self, stream: railgun.Stream, _: random.Random) -> Iterator[bool]:
        while True:
            jobs = [next(NUMBERS) for _ in range(5)]
            stream.publish_batch([str(job).ljust(500) for job in jobs])
            self.published.update(jobs)
            yield True

    def work(self, stream: railgun.Stream, group: str) -> Iterator[bool]:
        with stream.consume(group) as consumer:
            while True:
                while (message := consumer.receive(0.2)) is not None:
                    self.got[group].add(job := int(message.text))
                    if group == "lazy" and self.is_postponed(job):
                        message.nack(3600)
                    else:
                        message.ack()
                yield False

    def settle(self, stream: railgun.Stream) -> None:
        wait_for(lambda: all(self.published <= got for got in self.got.values()))
        wait_for(lambda: stream.info().records <= sum(map(self.is_postponed, [*self.got["lazy"]])))

    def check(self, stream: railgun.Stream) -> None:
        kept = sorted(int(record.text) for record in stream.read())
        postponed = sorted(filter(self.is_postponed, self.got["lazy"]))
        assert kept == postponed, f"jobs are lost or have returned: {set(kept) ^ set(postponed)}"

    def __str__(self) -> str:
        return f"{len(self.published)} jobs"
