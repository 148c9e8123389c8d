"""The large jobs of neighbours.py, for each kind of client."""
import base64
import json
import os
import time
from collections.abc import Callable
from dataclasses import dataclass

import plain_clients
from gateways import Gateway
from kafka_programs import Kafka
from our_server import Railgun
from peer_servers import Nats, nats_client
from processes import Command, Server, output_of
from small_program import STREAM

PUBLISH, READ, DELETE = "1 GB is published", "it is read", "it is deleted"
GROW, PURGE = "a table grows to 7 million keys", "it is purged"
IDS = "3 million records with IDs are published"
CREATE, LIST = "2,000 streams are created and written", "they are listed"
RECORD_BYTES, JOB_SECONDS_MAX = 1000, 600


@dataclass
class Sizes:
    records: int
    keys: int
    ids: int
    streams: int


def sizes_of(share: float, share_of_small_things: float = 1) -> Sizes:
    return Sizes(int(1_000_000 * share), *(int(count * share * share_of_small_things)
                                          for count in (7_000_000, 3_000_000, 2000)))


@dataclass
class Jobs:
    """For a running server that has the small program's stream."""
    protocol: str
    port: int
    by_row: dict[str, Callable[[], object]]


def run(server: Server, *words: object, fed_by: str = "true") -> None:
    server.timed(Command(["sh", "-c", f'{fed_by} | "$@" > /dev/null', "sh", *map(str, words)],
                         seconds_max=JOB_SECONDS_MAX))


def keyed_lines(count: int) -> str:
    return f"seq {count} | sed 's/.*/k.&:v/'"


def with_adminctl(server: Railgun, sizes: Sizes) -> Jobs:
    def job(line: str, fed_by: str = "true") -> Callable[[], None]:
        return lambda: run(server, *server.ctl(), *line.split(), fed_by=fed_by)

    output_of([*server.ctl(), "stream", "ensure", STREAM])
    output_of([*server.ctl(), "stream", "ensure", "table", "--table"])
    return Jobs("railgun", server.port(), {
        PUBLISH: job(f"bench publish bulk -n {sizes.records} --size {RECORD_BYTES} --keys 100000"),
        READ: job("read bulk -f %o"),
        DELETE: job("stream delete bulk --now --yes bulk"),
        GROW: job("pub table -K :", keyed_lines(sizes.keys)),
        PURGE: job("stream purge table --yes table"),
        IDS: job(f"bench publish ids -n {sizes.ids} --ids"),
        CREATE: job(f"bench publish many --streams {sizes.streams} -n {sizes.streams * 520}"),
        LIST: job("stream ls")})


def with_librdkafka(server: Gateway | Kafka, sizes: Sizes) -> Jobs:
    from confluent_kafka import Producer  # type: ignore[import]
    from confluent_kafka.admin import AdminClient, NewTopic  # type: ignore[import]
    config = {"bootstrap.servers": server.address(), "log_level": 0}
    kcat = "kcat", "-q", "-b", server.address(), "-t"
    line = base64.b64encode(os.urandom(RECORD_BYTES)).decode()[:RECORD_BYTES]

    def create(names: list[str], partitions: int = 1, policy: str = "delete") -> None:
        admin = AdminClient(config)
        topics = [NewTopic(name, partitions, config={"cleanup.policy": policy}) for name in names]
        for answer in admin.create_topics(topics, operation_timeout=60).values():
            answer.result()

    def delete() -> None:
        admin = AdminClient(config)
        admin.delete_topics(["bulk"], operation_timeout=60)["bulk"].result()

    def create_many() -> None:
        names = [f"many-{number}" for number in range(sizes.streams)]
        create(names)
        producer = Producer(config)
        for name in names:
            producer.produce(name, line)
        producer.flush()

    def flood(topic: str, count: int) -> None:
        run(server, *kcat, topic, "-P", fed_by=f"yes {line} | head -n {count}")

    create([STREAM])
    create(["warm", "bulk"], 12)
    create(["table"], policy="compact")
    flood("warm", sizes.records // 3)
    os.sync()
    return Jobs("kafka", int(server.address().split(":")[1]), {
        PUBLISH: lambda: flood("bulk", sizes.records),
        # With a full queue, librdkafka would pause for a second.
        READ: lambda: run(server, *kcat, "bulk", "-C", "-c", sizes.records, "-f", "%o", "-X",
                          "queued.min.messages=10000000", "-Xqueued.max.messages.kbytes=2000000"),
        DELETE: delete,
        GROW: lambda: run(server, *kcat, "table", "-P", "-K:", fed_by=keyed_lines(sizes.keys)),
        CREATE: create_many,
        LIST: lambda: AdminClient(config).list_topics()})


def with_jetstream(server: Nats, sizes: Sizes) -> Jobs:
    urls = [f"nats://127.0.0.1:{port}" for port in server.ports]

    def ask(subject: str, **fields: object) -> None:
        link = plain_clients.Nats(server.ports[0], f"answers.{time.monotonic_ns()}")
        link.request(subject, json.dumps(fields) if fields else "")
        link.close()

    def create(name: str, **more: object) -> None:
        ask(f"$JS.API.STREAM.CREATE.{name}", name=name, num_replicas=len(urls), **more)

    def create_many() -> None:
        for number in range(sizes.streams):
            create(f"many-{number}")
            ask(f"many-{number}", number=number)

    def job(work: str, stream: str, count: int, *more: object) -> Callable[[], None]:
        return lambda: run(server, server.settings.tool("nats"), work, "-url", urls[0],
                           "-stream", stream, "-count", count, *more)

    for stream in STREAM, "bulk", "ids":
        nats_client(server.settings, urls, {}, "publish", stream, {})  # makes the stream
    create("table", subjects=["table.*"], max_msgs_per_subject=1)
    return Jobs("nats", server.ports[0], {
        PUBLISH: job("publish", "bulk", sizes.records, "-size", RECORD_BYTES),
        READ: job("read", "bulk", sizes.records),
        DELETE: lambda: ask("$JS.API.STREAM.DELETE.bulk"),
        GROW: job("publish", "table", sizes.keys, "-size", 8, "-keys"),
        PURGE: lambda: ask("$JS.API.STREAM.PURGE.table"),
        IDS: job("publish", "ids", sizes.ids, "-ids"),
        CREATE: create_many,
        LIST: lambda: ask("$JS.API.STREAM.LIST")})
