"""work: counts the bytes that small requests move (law 4). A new request is a row of REQUESTS."""

import time
from collections.abc import Callable
from functools import partial

from kafka_batches import PACKING, Record, compressed

from . import costs, gateways, maintenance
from .nodes import Node
from .rows import Settings
from .verdict import Law, eventually, expect, require, tolerating
from .world import World

RECORDS, RECORD_BYTES, CROWD = 6000, 8000, 200
READ_MAX, SENT_MAX = RECORDS * RECORD_BYTES // 4, 2 * costs.MIB
GROWTH_MAX = 20  # bytes for each other stream
ATTEMPTS, TURNS = 3, 40
WIDE_BYTES, UNPACKINGS_MAX = 96 * costs.MIB, 4  # more than logd keeps unpacked; for each batch
SHAPES: list[Settings] = [{}, {"table": True}]


def get(path: str) -> Callable[[Node], object]:
    return lambda node: node.get(f"streams/large{path}")


def get_missing_key(node: Node) -> None:
    with tolerating("NOT_FOUND"):
        node.get("streams/large/keys/large.none")


def get_after_removal(node: Node) -> None:
    offset = node.http("PUT", "streams/large/keys/large.short", "x")["offset"]
    node.http("DELETE", f"streams/large/records?offsets={offset}")
    node.get("streams/large/keys/large.few.0")


def list_through_nats(node: Node) -> None:
    with gateways.nats(node) as peer:
        peer.listing(peer.watch("large", "large.few.*", "last_per_subject")[0])


REQUESTS: dict[str, Callable[[Node], object]] = {
    "describe the stream": get(""),
    "describe a group": get("/groups/workers"),
    "list one stream": lambda node: node.get("streams?limit=1"),
    "read one record in the middle": get(f"/records?from={RECORDS // 2}&limit=1"),
    "read one record by time": get("/records?from=@-1s&limit=1"),
    "get a new key": lambda node: node.run("get", "large", "large.few.1"),
    "get an old key": get("/keys/large.few.0"),
    "get a missing key": get_missing_key,
    "get a key after a removal": get_after_removal,
    "read one key": get("/records?key=large.few.0"),
    "list two keys by prefix": lambda node: node.run("keys", "large", "large.few.*"),
    "put a key": lambda node: node.run("put", "large", "large.new", "x"),
    "Kafka: describe the topic": lambda node: gateways.kafka_describe(node, "large"),
    "Kafka: find the end": lambda node: gateways.kafka_end(node, "large"),
    "Kafka: fetch one record": lambda node: gateways.kafka_fetch(node, "large", RECORDS // 3, 100),
    "NATS: describe the stream": lambda node: gateways.jetstream(node, "STREAM.INFO.large"),
    "NATS: list two keys by prefix": list_through_nats,
    "NATS: get a subject": lambda node: gateways.jetstream(
        node, "STREAM.MSG.GET.large", {"last_by_subj": "large.few.0"}
    ),
}


def unpackings(world: World) -> int:
    return sum(node.metrics()["unpacked_batches_total"] for node in world.nodes)


def totals(world: World) -> tuple[int, int]:
    """Return the bytes that were read or unpacked, and those that were sent to frontds."""
    pids = [pid for node in world.nodes for pid in node.pids()]
    buses = [world.node.metrics(daemon) for daemon in ("frontd-0", "frontd-15")]
    read = costs.from_proc(pids, "io", r"^rchar: (\d+)") + unpackings(world) * costs.BATCH_BYTES
    return read, sum(m["bus_received_bytes_total"] for m in buses)


def wait_for_calm(world: World) -> None:
    def check() -> None:
        before = totals(world)[0]
        time.sleep(0.5)
        expect(totals(world)[0] - before < costs.MIB // 4, "idle daemons keep reading")

    eventually(check)


def work_of(world: World, name: str) -> tuple[int, int]:
    with world.quietly():
        before = totals(world)
        eventually(lambda: REQUESTS[name](world.node))
        read, sent = totals(world)
    return read - before[0], sent - before[1]


def begin_cold(world: World, shape: Settings, kind: str) -> None:
    maintenance.perform(world, kind)
    if "table" in shape:  # its leader reads it once, whether or not anybody asks
        get_missing_key(world.node)
    wait_for_calm(world)


def small_requests(world: World, shape: Settings) -> None:
    """Work in the background can only add to a count, so the lowest of some attempts is judged."""
    with world.checking(Law.SMALL, "a large stream"):
        keys = ["large.few.0", *(f"large.many.{at}" for at in range(RECORDS)), "large.few.1"]
        costs.fill(world, "large", shape | {"subjects": "large.#"}, keys, RECORD_BYTES)
        begin_cold(world, shape, "eviction" if world.setup.has_store else "restart")
    for name in world.dice.sample(list(REQUESTS), len(REQUESTS)):
        with world.checking(Law.SMALL, name, "large"):
            for _ in range(ATTEMPTS):
                read, sent = work_of(world, name)
                if is_small := read <= READ_MAX and sent <= SENT_MAX:
                    break
                begin_cold(world, shape, "restart")
            require(is_small, f"{read:,} bytes are read or unpacked, and {sent:,} are sent")
    with world.checking(Law.SMALL, "many streams"):
        alone = {name: work_of(world, name)[1] for name in REQUESTS}
        costs.make_crowd(world, CROWD)
        world.wait_until_healthy()
    for name, was in alone.items():

        def check() -> None:
            sent = work_of(world, name)[1]
            limit = 2 * was + RECORD_BYTES * ("time" in name) + CROWD * GROWTH_MAX
            expect(sent <= limit, f"{sent:,} bytes are sent; without the other streams {was:,}")

        with world.checking(Law.SMALL, name, "large"):
            eventually(check)


def read_a_wide_topic(world: World) -> None:
    """A client that takes turns among many partitions has each batch unpacked only a few times."""
    dice, node = world.dice, world.node
    partitions, codec = dice.choice([50, 112, 200]), dice.choice(PACKING)
    noise_bytes, size = dice.choice([15, 30, 60]), dice.choice([1020, 1500, 4000])
    records = WIDE_BYTES // partitions // size
    values = [dice.randbytes(noise_bytes).hex().ljust(size) for _ in range(records)]
    now_ms, count = int(world.machine.now_ms()), partitions * records
    batch = compressed(codec, [Record(now_ms, v[:2].encode(), v.encode()) for v in values])
    with world.checking(Law.SMALL, "a wide topic"):
        for key in "JOURNAL_FILE_SIZE", "HISTORY_JOURNAL", "LIMITS_BATCH_SIZE", "MEMORY_TAIL":
            del world.machine.env[f"RAILGUN_LOGD_{key}"]
        maintenance.restart(world)
        node.insist("stream", "ensure", "wide", "--partitions", partitions)
        world.machine.note(f"# each partition gets {records} records in a batch with {codec}")
        for partition in range(partitions):
            eventually(partial(gateways.kafka_send, node, "wide", partition, batch))
        batches = node.metrics()["packed_batches_total"]
        require(batches >= partitions, f"only {batches} batches are packed")
    prefetch = dice.choice([500, 5000])
    for reader in "read wide", "consume wide -g a", f"consume wide -g b --prefetch {prefetch}":
        with world.checking(Law.SMALL, reader, "wide"):
            before = unpackings(world)
            node.run(*reader.split(), "--all-partitions", "-n", count, "-f", ".")
            times = (unpackings(world) - before) / batches
            world.machine.note(f"adminctl {reader}   # {times:.1f} times")
            require(times <= UNPACKINGS_MAX, f"each byte is unpacked {times:.1f} times")


def quiet_beside_busy(world: World) -> None:
    """A small stream is read in a few pieces, however much was written between its records."""
    quiet = [f"streams/quiet{number}" for number in range(10)]

    def check() -> None:
        maintenance.perform(world, "restart")
        pids = [pid for node in world.nodes for pid in node.pids("logd")]
        counts = []
        for path in quiet:
            before = costs.from_proc(pids, "io", r"^syscr: (\d+)")
            require(len(world.node.get(f"{path}/records")) >= TURNS, f"{path} has lost records")
            counts.append(costs.from_proc(pids, "io", r"^syscr: (\d+)") - before)
        expect(min(counts) < TURNS, f"{TURNS} short records take {min(counts)} reads")

    with world.checking(Law.SMALL, "quiet streams beside a busy one", "quiet"):
        world.node.ensure("streams/busy", {"max_records": 1})
        for path in quiet:
            world.node.ensure(path)
        world.machine.note(f"# {TURNS} times: a record for each, and a turn of the journal")
        for _ in range(TURNS):
            for path in quiet:
                eventually(lambda: world.node.request("POST", f"{path}/records", "x"))
            maintenance.turn_journal(world)
        eventually(check, hurry=lambda: costs.pass_a_day(world))
