"""marked: writes marked records through each protocol, and into each kind of stream (law 8).

Each record belongs to a *customer*, whose number is in its key, payload, header and message ID.
"""

import itertools
import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from random import Random

from kafka_batches import CODECS, ENOUGH_NOISE, Record, compressed, noise

from . import gateways, views
from .nodes import Node
from .routes import GROUP, QUEUE
from .scanner import mark
from .verdict import eventually, expect

DEAD_LETTERS = "jobs-dead"
STREAMS: dict[str, dict[str, object]] = {
    "plain": {"subjects": "plain.#"},
    "nats": {"subjects": "nats.#"},
    "table": {"table": True},
    "jobs": {**QUEUE, "timers": True},
    "results": {},
    "shredded": {},
    "filler": {},
}
KEEPS_IDS: dict[str, object] = {"dedup": {"mode": "optional"}}
AMQP_QUEUE = "mail"
# How customers are erased.
KEY, KEY_FILE, FILTER, OFFSET = "key", "key-file", "filter", "offset"
JETSTREAM, ALL, SHRED = "jetstream", "all", "shred"
STAYS = "stays"


@dataclass
class Customer:
    number: int
    stream: str
    fate: str
    key: str
    payload: str

    @property
    def header(self) -> str:
        return mark(self.number, "header")

    @property
    def id(self) -> str:
        return mark(self.number, "id")

    @property
    def record(self) -> views.Record:
        return {"key": self.key, "payload": self.payload, "headers": {"note": self.header}}


class Writer:
    def __init__(self, dice: Random, nodes: Callable[[], list[Node]]) -> None:
        self.dice, self.nodes = dice, nodes
        self.customers: list[Customer] = []
        self.finished: set[int] = set()  # jobs that their queue has removed
        self.fates = itertools.cycle([KEY, KEY_FILE, FILTER, OFFSET, KEY])

    @property
    def node(self) -> Node:
        return self.dice.choice(self.nodes())

    def declare(self) -> None:
        for name, settings in STREAMS.items():
            self.node.ensure(f"streams/{name}", settings | KEEPS_IDS)
        group: dict[str, object] = {**GROUP, "dlq": {"stream": DEAD_LETTERS}}
        self.node.ensure("streams/jobs/groups/workers", group)

        def declare_queue() -> None:
            with gateways.amqp(self.node) as channel:
                channel.queue_declare(AMQP_QUEUE, durable=True)
                channel.queue_bind(AMQP_QUEUE, "amq.topic", "#")

        eventually(declare_queue)

    def add(self, stream: str, fate: str, filling: str) -> Customer:
        """A summary of keys omits the beginning that a key shares, so noise precedes the mark."""
        number = len(self.customers)
        key = f"{stream}.{fate}.{self.dice.getrandbits(32):08x}{mark(number, 'key')}"
        payload = filling + mark(number, "payload")
        self.customers.append(Customer(number, stream, fate, key, payload))
        return self.customers[-1]

    def four(self, stream: str, fate: str = "") -> Iterator[Customer]:
        """Yield customers that stay and that go, with payloads that compress and that do not."""
        for stays, compresses in itertools.product([True, False], repeat=2):
            filling = "address " * 200 if compresses else noise(self.dice, ENOUGH_NOISE)
            yield self.add(stream, STAYS if stays else fate or next(self.fates), filling)

    # --- the protocols ---

    def native(self, stream: str) -> None:
        for each in self.four(stream):
            options = "--key", each.key, "--id", each.id, "--header", f"note={each.header}"
            self.node.insist("pub", stream, *options, "--", each.payload)

    def post(self, stream: str, records: list[views.Record]) -> None:
        """Each record has an ID, so the request may be repeated."""
        body, url = "\n".join(map(json.dumps, records)), f"streams/{stream}/records"
        eventually(partial(self.node.http, "POST", url, body, Content_Type="application/jsonl"))

    def http(self, stream: str, fate: str = "") -> None:
        self.post(stream, [each.record | {"id": each.id} for each in self.four(stream, fate)])

    def kafka(self, stream: str) -> None:
        for codec in CODECS:
            now_ms = int(self.node.machine.now_ms())
            records = [
                Record(now_ms, c.key.encode(), c.payload.encode(), [("note", c.header.encode())])
                for c in self.four(stream)
            ]
            batch = compressed(codec, records)
            eventually(partial(gateways.kafka_send, self.node, stream, 0, batch))

    def jetstream(self, stream: str, fate: str = "") -> None:
        for each in self.four(stream, fate):
            headers = f"Nats-Msg-Id: {each.id}\r\nnote: {each.header}\r\n"
            eventually(partial(gateways.nats_request, self.node, each.key, each.payload, headers))

    def amqp(self) -> None:
        def publish(each: Customer) -> None:
            with gateways.amqp(self.node) as channel:
                more = {"message_id": each.id, "headers": {"note": each.header}, "delivery_mode": 2}
                gateways.amqp_publish(channel, "amq.topic", each.key, each.payload, **more)

        for each in self.four(AMQP_QUEUE):
            eventually(partial(publish, each))

    # --- the kinds of streams ---

    def table(self) -> None:
        """Each key gets a second value, which displaces the first."""
        customers = list(self.four("table", KEY))
        for version in "12":
            self.post("table", [each.record | {"id": each.id + version} for each in customers])

    def timers(self) -> None:
        for each in self.four("jobs", KEY):
            url = f"streams/jobs/timers/t{each.number}"
            headers = {"Railgun_Key": each.key, "Railgun_Header_note": each.header}
            put = partial(self.node.http, "PUT", url, each.payload, Railgun_After="30d", **headers)
            eventually(put)

    def take_jobs(self) -> list[str]:
        """Publish four jobs, and return their receipts."""
        self.http("jobs", KEY)
        receipts: list[str] = []

        def fetch() -> None:
            answer = self.node.http("POST", "streams/jobs/groups/workers/fetch?lease=1h&limit=4")
            receipts.extend(message["receipt"] for message in answer["messages"])
            expect(len(receipts) == 4, "the jobs are not delivered")

        eventually(fetch)
        return receipts

    def jobs(self) -> None:
        """Some jobs wait, some become dead letters, and some are finished with outputs."""
        group = "streams/jobs/groups/workers"
        for route in "nack?delay=7d", "nack?reject=true":
            self.node.http("POST", f"{group}/{route}", {"receipts": self.take_jobs()})
        receipts = self.take_jobs()
        self.finished |= {each.number for each in self.customers[-4:]}
        outputs = [{"stream": "results", "records": [c.record for c in self.four("results")]}]
        self.node.http("POST", f"{group}/commit", {"receipts": receipts, "outputs": outputs})

    def write_plain(self) -> None:
        """A stream's state has the ID of its last record, so that record is one to erase."""
        self.native("plain")
        self.kafka("plain")
        self.jetstream("plain")
        self.http("plain")
        self.jetstream("nats", JETSTREAM)
        self.amqp()
        shredded = [self.add("shredded", SHRED, noise(self.dice, size)) for size in (9, 3000)]
        self.post("shredded", [each.record | {"id": each.id} for each in shredded])

    def write_all(self) -> None:
        self.write_plain()
        self.table()
        self.timers()
        self.jobs()

    def fill(self) -> None:
        """Write two journal files full. So each recycled file has marks to erase."""
        line = self.add("filler", ALL, "x" * 60_000).payload
        eventually(partial(self.nodes()[0].run, "pub", "filler", stdin=f"{line}\n" * 30))
