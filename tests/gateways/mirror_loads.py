"""mirror_loads: the programs of mirror_storm.py, besides those of table_loads.py."""

import itertools
import random
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress

import railgun
from gateway_node import wait_for
from table_loads import DAY, Load, Queue, now


def key_of(order: int) -> str:
    return "parked" if order % 100 == 1 else f"k{order * order % 59}"


def compare(name: str, found: list[int], wanted: list[int]) -> None:
    """Each wanted order must be there once, after the earlier ones of its key."""
    lost, extra = Counter(wanted) - Counter(found), Counter(found) - Counter(wanted)
    assert not lost and not extra, f"{name}: lost {[*lost][:20]}, repeated {[*extra][:20]}"
    pairs = zip(sorted(found, key=key_of), sorted(wanted, key=key_of), strict=True)
    early = [one for one, other in pairs if one > other]
    assert not early, f"{name}: reordered {early[:20]}"


class Pipeline(Load):
    """Transactions move orders to bills, and then to a ledger. An order's number is its offset.

    Some orders are delayed, and some become dead letters. The first one blocks its key for a day.
    """

    STREAMS = ("orders", "bills", "ledger", "dead")

    def __init__(self, client: railgun.Client) -> None:
        self.name, self.client = "orders", client
        orders, bills, _ = map(client.ensure_stream, self.STREAMS[:3])
        for stream in orders, bills:
            stream.ensure_group(
                "g", mode="keyed", backoff=[0.1], dlq_stream="dead", dlq_max_failed=1000
            )
        orders.publish("1", key=key_of(1))
        with orders.consume("g") as consumer:
            next(consumer).nack(DAY)
        self.stored = [(now(), 2)]  # when the publisher learned of each end
        self.writers, self.followers = [self.write], [self.bill, self.bill]

    def write(self, stream: railgun.Stream, dice: random.Random) -> Iterator[bool]:
        end = self.stored[-1][1]
        while True:
            orders = range(end, end + dice.randint(1, 8))
            try:
                records = [railgun.NewRecord(str(n).ljust(300), key_of(n)) for n in orders]
                end = stream.publish_batch(records, expect_offset=end) + len(orders)
                self.stored.append((now(), end))
            except railgun.WrongOffsetError as error:
                end = error.next_offset
                assert end >= self.stored[-1][1], f"the orders from {end} on are lost"
            yield False

    def bill(self, stream: railgun.Stream, dice: random.Random) -> Iterator[bool]:
        with stream.consume("g", transactional=True, prefetch=32) as consumer:
            while True:
                good = []
                for message in some_of(consumer):
                    assert message.key != b"parked", f"a delay was forgotten: {message}"
                    if message.offset % 23 == 0:
                        message.nack(reject=True)
                    elif message.offset % 37 == 0 and message.failed == 0:
                        message.nack(dice.uniform(0.1, 2))
                    else:
                        good.append(message)
                yield forward(consumer, good, "bills")

    def wanted(self, stream: railgun.Stream) -> dict[str, list[int]]:
        orders = range(1, max(stream.info().next_offset, self.stored[-1][1]))
        free = [n for n in orders if key_of(n) != "parked"]
        good, bad = [n for n in free if n % 23], [n for n in free if n % 23 == 0]
        return {"orders": [*orders], "bills": good, "ledger": good, "dead": bad}

    def settle(self, stream: railgun.Stream) -> None:
        ends = {self.client.stream(name): len(each) for name, each in self.wanted(stream).items()}
        with suppress(TimeoutError):  # the check says what is missing
            wait_for(lambda: all(each.info().records >= end for each, end in ends.items()))

    def check(self, stream: railgun.Stream) -> None:
        for name, wanted in self.wanted(stream).items():
            compare(name, [int(each.text) for each in self.client.stream(name).read()], wanted)

    def end_at(self, time: float) -> int:
        return max((end for when, end in self.stored if when < time), default=1)

    def __str__(self) -> str:
        return f"{self.stored[-1][1] - 1} orders"


def some_of(consumer: railgun.Consumer) -> list[railgun.Message]:
    first = consumer.receive(0.2)
    return [first, *iter(lambda: consumer.receive(0), None)] if first else []


def forward(consumer: railgun.Consumer, messages: list[railgun.Message], target: str) -> bool:
    if messages:
        consumer.commit(messages, {target: [railgun.NewRecord(m.text, m.key) for m in messages]})
    return bool(messages)


class Bills(Load):
    """The second stage of the pipeline, which also judges its results."""

    def __init__(self) -> None:
        self.name, self.writers, self.followers = "bills", [], [self.book]

    def book(self, stream: railgun.Stream, _: random.Random) -> Iterator[bool]:
        with stream.consume("g", transactional=True, prefetch=64) as consumer:
            while True:
                yield forward(consumer, some_of(consumer), "ledger")

    def settle(self, stream: railgun.Stream) -> None:
        wait_for(lambda: stream.group_info("g").lag == 0)

    def check(self, stream: railgun.Stream) -> None:
        self.settle(stream)

    def __str__(self) -> str:
        return "all are booked"


class Events(Load):
    """Numbers for the consumers of mirror_crew.py, which also judges what they get."""

    name = "events"

    def __init__(self, client: railgun.Client) -> None:
        client.ensure_stream(self.name)
        self.numbers = itertools.count()
        self.stored: set[int] = set()
        self.writers, self.followers = [self.write], []

    def write(self, stream: railgun.Stream, _: random.Random) -> Iterator[bool]:
        for number in self.numbers:
            stream.publish(str(number))
            self.stored.add(number)
            yield True

    def settle(self, stream: railgun.Stream) -> None:
        pass

    def check(self, stream: railgun.Stream) -> None:
        lost = self.stored - {int(each.text) for each in stream.read()}
        assert not lost, f"events: lost {sorted(lost)[:20]}"

    def __str__(self) -> str:
        return f"{len(self.stored)} events"


class StrictQueue(Queue):
    """A job must not come again after its acknowledgement was confirmed."""

    def __init__(self, client: railgun.Client, name: str) -> None:
        super().__init__(client, name)
        self.done: set[tuple[str, int]] = set()

    def work(self, stream: railgun.Stream, group: str) -> Iterator[bool]:
        earlier = set(self.done)  # after ack_wait, a job may be on its way to one consumer twice
        with stream.consume(group) as consumer:
            while True:
                finished = []
                for message in some_of(consumer):
                    self.got[group].add(job := int(message.text))
                    assert (group, job) not in earlier, f"{group} got job {job} again"
                    if group == "lazy" and self.is_postponed(job):
                        message.nack(DAY)
                    else:
                        finished.append(message)
                for message in finished[:-1]:
                    message.ack()
                for message in finished[-1:]:
                    consumer.ack_sync(message)
                    self.done.add((group, int(message.text)))
                yield False
