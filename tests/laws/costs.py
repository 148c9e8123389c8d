"""costs: what a cluster uses, and the trials of law 3. A new way to free space is a row of WAYS."""

import json
import os
import re
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from kafka_batches import PACKING

from . import maintenance, rows
from .nodes import DISK_BYTES
from .rows import HOUR_MS, LIFETIMES_MS, Settings
from .verdict import PATIENCE, Law, Refused, eventually, expect
from .world import DAY_S, World

MIB = 2**20
GAUGES = "streams", "replicas", "dedup_ids", "tables_bytes", "key_tables_bytes", "outbox_bytes"
# How far each cost may stay above what it was.
COUNTS = dict.fromkeys([*GAUGES, "streams_used", "groups_used", "bytes_used"], 0)
FILES = {"files on a disk": 20, "open files": 20, "files and folders in the store": 40}
BYTES = {"bytes on a disk": 22 * MIB, "bytes in the store": 18 * MIB, "bytes_used": 5 * MIB}
RECORD_BYTES, RECORDS, SURVIVOR_EVERY = 100_000, 480, 40
CROWD, BATCH_BYTES = 600, 210_000


def below(folder: Path) -> list[int]:
    """Return the sizes of all files and folders."""
    sizes = []
    for parent, folders, files in os.walk(folder):
        for name in folders + files:
            with suppress(FileNotFoundError):
                sizes.append(os.stat(f"{parent}/{name}").st_blocks * 512)
    return sizes


def from_proc(pids: list[int], files: str, pattern: str) -> int:
    total = 0
    for pid in pids:
        with suppress(OSError):
            for file in Path(f"/proc/{pid}").glob(files):
                total += sum(map(int, re.findall(pattern, file.read_text(), re.M)))
    return total


def measure(world: World) -> Counter[str]:
    """Of what each node has, return the most."""
    costs = Counter[str]()
    for node in world.nodes:
        metrics, logd = node.metrics(), node.pids("logd")
        sizes = below(node.disk / "logd/journal") + below(node.disk / "logd/chunks")
        own = Counter({name: metrics[name] for name in GAUGES})
        own["bytes on a disk"], own["files on a disk"] = sum(sizes), sum(map(bool, sizes))
        own["open files"] = sum(len(os.listdir(f"/proc/{pid}/fd")) for pid in logd)
        own["KiB of logd's memory"] = from_proc(logd, "status", r"^RssAnon:\s*(\d+)")
        costs |= own
    if world.setup.has_store:
        sizes = below(world.store)
        costs["bytes in the store"], costs["files and folders in the store"] = (
            sum(sizes),
            len(sizes),
        )
    with world.quietly():
        for quota in world.node.insist("quota", "ls"):
            costs.update(
                {name: used or 0 for name, used in quota.items() if name.endswith("_used")}
            )
    return costs


def measure_idling(world: World) -> Counter[str]:
    pids = [pid for node in world.nodes for pid in node.pids()]

    def totals() -> tuple[float, int, int]:
        wakeups = from_proc(pids, "task/*/status", r"^voluntary_ctxt_switches:\s*(\d+)")
        return time.monotonic(), wakeups, from_proc(pids, "task/*/schedstat", r"^(\d+)")

    first = totals()
    time.sleep(1)
    seconds, wakeups, busy_ns = (b - a for a, b in zip(first, totals()))
    rates = {"wake-ups a second": wakeups, "ms of processor time a second": busy_ns / 1e6}
    return Counter({name: int(count / seconds / len(world.nodes)) for name, count in rates.items()})


def pass_a_day(world: World) -> None:
    world.skip(DAY_S + 3600)


def compare(before: Counter[str], now: Counter[str], slack: dict[str, int]) -> None:
    more = [name for name in slack if now[name] > before[name] + slack[name]]
    expect(
        not more, "; ".join(f"{name}: {now[name]:,}, at first {before[name]:,}" for name in more)
    )


def wait_for_return(world: World, before: Counter[str], slack: dict[str, int]) -> None:
    world.machine.note("# days pass")
    eventually(lambda: compare(before, measure(world), slack), hurry=lambda: pass_a_day(world))


# --- many small things come and go ---


def for_crowd(job: Callable[[str], object], count: int) -> None:
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: eventually(lambda: job(f"job{number}")), range(count)))


def make_crowd(world: World, count: int) -> None:
    kinds: list[Settings] = [{}, {"table": True}, {"dedup": {"mode": "optional"}}]

    def make(name: str) -> None:
        world.node.request("PUT", f"streams/{name}", json.dumps(kinds[int(name[3:]) % len(kinds)]))
        world.node.request("PUT", f"streams/{name}/groups/workers")
        world.node.request("POST", f"streams/{name}/records?key=k", "result")

    world.machine.note(f"# make {count} streams, each with a group and a record")
    for_crowd(make, count)


def crowd_comes_and_goes(world: World) -> None:
    def come_and_go(count: int) -> None:
        make_crowd(world, count)
        if world.setup.has_store:
            maintenance.ship(world)
        world.machine.note("# delete them for good")
        with world.quietly():
            for_crowd(lambda name: maintenance.delete(world, name), count)

    def memory() -> Counter[str]:
        """Only a new process shows what is needed: the allocator keeps what was freed."""
        maintenance.perform(world, "sealing")
        maintenance.perform(world, "restart")
        return measure(world)

    with world.checking(Law.GONE, "many streams are deleted"):
        empty = measure(world)
        come_and_go(10)
        young, idle = memory(), measure_idling(world)
        come_and_go(CROWD // len(world.nodes))
    with world.checking(Law.GONE, "many streams are deleted", "files"):
        wait_for_return(world, empty, COUNTS | FILES)
    with world.checking(Law.GONE, "many streams are deleted", "idling"):
        slack = {"wake-ups a second": 300, "ms of processor time a second": 20}
        eventually(lambda: compare(idle + idle, measure_idling(world), slack))
    with world.checking(Law.GONE, "many streams are deleted", "memory"):
        eventually(lambda: compare(young, memory(), {"KiB of logd's memory": 1200}))


# --- much data goes, also under pressure ---


def doomed_keys() -> list[str]:
    return [f"goes.{number}" for number in range(RECORDS) if number % SURVIVOR_EVERY]


def delete_keys(world: World, name: str) -> None:
    world.machine.note(f"DELETE /v1/streams/{name}/keys/goes.N, for each N")
    for key in doomed_keys():
        eventually(lambda: world.node.request("DELETE", f"streams/{name}/keys/{key}"))


def acknowledge(world: World, name: str) -> None:
    def work() -> None:
        world.node.run("consume", name, "-g", "workers", "--idle", "500ms", "-f", "%o")
        expect(not world.node.get(f"streams/{name}/records?limit=1"), "finished jobs stay")

    world.machine.note(f"adminctl consume {name} -g workers")
    eventually(work)


def command(line: str) -> Callable[[World, str], Any]:
    return lambda world, name: world.node.insist(*line.replace("NAME", name).split())


def expire(world: World, _: str) -> None:
    world.machine.note("# two days pass")
    world.skip(2 * DAY_S)


TABLE: Settings = {"table": True}
WAYS: dict[str, tuple[Settings, Callable[[World, str], None]]] = {
    "delete": ({}, command("stream delete NAME --yes NAME")),
    "purge": ({}, command("stream purge NAME --keep 1 --yes NAME")),
    "limit": (TABLE, command("stream set NAME max_records=2 --allow-data-loss")),
    "remove": ({}, command("stream remove NAME --filter goes.* --yes NAME")),
    "del": (TABLE, delete_keys),
    "age": ({"max_age_ms": HOUR_MS // 4}, expire),
    "expire": (TABLE | {"max_age_ms": LIFETIMES_MS[0]}, expire),
    "ack": ({"retention": "acked", "remove_acked": True}, acknowledge),
}


def takes_records(world: World, wanted: bool, name: str = "other") -> None:
    try:
        world.node.request("POST", f"streams/{name}/records?key=new", "x" * 1000)
    except Refused as refusal:
        if refusal.error not in ("QUOTA", "STORAGE_FULL"):
            raise
        expect(not wanted, f"a publish to {name} is still {refusal}")
    else:
        expect(wanted, "the limit has no effect")


@contextmanager
def no_pressure(_: World) -> Iterator[None]:
    yield


@contextmanager
def full_disk(world: World) -> Iterator[None]:
    """It is full for logd, which leaves 16 MiB to its database."""

    def fill() -> None:
        for node in world.nodes:
            node.leave_free(8 * MIB)
        if not world.setup.has_store:  # or else logd makes room by itself
            takes_records(world, False)

    world.machine.note("# the disks become full")
    try:
        eventually(fill)  # logd may still release the files of earlier streams
        yield
    finally:
        for node in world.nodes:
            node.mount(f"remount,size={DISK_BYTES}")


@contextmanager
def at_quota(world: World) -> Iterator[None]:
    world.node.insist("quota", "set", "default", "--bytes", "20M")
    try:
        eventually(lambda: takes_records(world, False), hurry=lambda: world.skip(11))
        yield
    finally:
        world.node.insist(
            "quota", "set", "default", "--bytes", "1G" if world.setup.has_quotas else 0
        )


PRESSURES = {"no pressure": no_pressure, "a full disk": full_disk, "a quota": at_quota}


def produce(world: World, name: str, codec: str, text: str) -> None:
    words = f"kcat -P -b 127.0.0.1:{world.node.kafka_port} -t {name} -K : -z {codec}".split()
    words += [f"-Xbatch.size={BATCH_BYTES}", "-Xenable.idempotence=true"]
    subprocess.run(words, input=text.encode(), timeout=2 * PATIENCE, check=True)


def fill(world: World, name: str, settings: Settings, keys: list[str], size: int) -> None:
    world.node.ensure(f"streams/{name}", rows.nested(settings))
    world.node.ensure(f"streams/{name}/groups/workers")
    world.machine.note(f"# publish {len(keys)} records of {size} bytes: {', '.join(keys[:3])} ...")
    lines = [f"{key}:{maintenance.noise(size)}\n" for key in keys]
    # Half of the records of a large stream come in packed batches.
    share = len(lines) // 8 if len(lines) * size > MIB and "table" not in settings else 0
    for at, codec in enumerate(PACKING if share else []):
        produce(world, name, codec, "".join(lines[at * share : (at + 1) * share]))
    text = "".join(lines[len(PACKING) * share :])
    eventually(lambda: world.node.run("pub", name, "-K", ":", stdin=text))
    if world.setup.has_store:
        maintenance.ship(world)


def data_goes(world: World, way: str, pressure: str) -> None:
    settings, free = WAYS[way]
    with world.checking(Law.GONE, f"{way} with {pressure}", way):
        world.node.insist("stream", "ensure", "other", "--max-records", 1)
        before = measure(world)
        keys = [f"{'goes' if at % SURVIVOR_EVERY else 'stays'}.{at}" for at in range(RECORDS)]
        fill(world, way, settings, keys, RECORD_BYTES)
        is_bounded = way not in ("delete", "limit")
        if is_bounded:
            command(
                f"stream set NAME max_records={RECORDS} refuse_when_full=true --allow-data-loss"
            )(world, way)
        with PRESSURES[pressure](world):
            free(world, way)
            if is_bounded:
                eventually(lambda: takes_records(world, True, way), hurry=lambda: world.skip(61))
            wait_for_return(world, before, BYTES)
            eventually(lambda: takes_records(world, True), hurry=lambda: world.skip(11))
    with world.checking(Law.GONE, "delete"), world.quietly():
        maintenance.delete(world, way)
        eventually(lambda: takes_records(world, True), hurry=lambda: world.skip(11))


def jobs_go_while_raftd_hangs(world: World) -> None:
    with world.checking(Law.GONE, "ack while raftd hangs", "queue"):
        fill(world, "queue", WAYS["ack"][0], ["first"], 10)
        acknowledge(world, "queue")
        fill(world, "queue", WAYS["ack"][0], ["job"] * 9, 10)
        world.machine.note("# raftd hangs")
        with ExitStack() as stack:
            for node in world.nodes:
                stack.enter_context(node.paused("raftd"))
            world.machine.skip(60)
            acknowledge(world, "queue")
