"""Measures millions of waiting timers beside nats-server's schedules, and an urgent job behind as
many others, for scale.py. bench/README.md describes the method."""
import contextlib
import http.client
import json
import os
import random
import re
import sys
import time
from collections.abc import Iterator

import report
from neighbours import SmallProgram
from our_server import Railgun
from peer_servers import Nats
from processes import output_of
from settings import Settings
from timer_sides import NatsSchedules, OurTimers, Timers

SIZES = [1_000_000, 10_000_000]
PARTS = ["alone", "one", "three", "urgent", "nats-alone", "nats-one", "nats-three"]
BATCH, BATCHES_AHEAD, PATTERNS, ONE_IN = 1000, 8, 50, 100
MONTH, PATIENCE, SAMPLE_SECONDS = 30 * 86400, 20, 4  # seconds
NUMBER = "########"  # in a name: becomes the number of its batch

WAITING, MEMORY = "timers that wait", "memory, MB"
TURN = "longest turn of a daemon, processor ms"
PAUSE, DISK = "longest wait of a small publisher, ms", "that of the bare disk, ms"
SET, SET_BESIDE, MOVED = "set a second", "set beside a small publisher", "moved beside it"
ADJACENT, SCATTERED = "fired a second, adjacent", "fired a second, scattered"
LATE, FAILOVER = "lateness, p99, ms", "lateness after a failover, ms"
SCAN, URGENT = "urgent job behind as many: the first, ms", "later ones, at most, ms"
GOALS = {WAITING: 10_000_000, MEMORY: 800, TURN: 50, PAUSE: 0, DISK: 0, SET: 500_000,
         SET_BESIDE: 0, MOVED: 0, ADJACENT: 100_000, SCATTERED: 20_000, LATE: 100,
         FAILOVER: 15_000, SCAN: 0, URGENT: 50}

Side = OurTimers | NatsSchedules
Figures = Iterator[tuple[str, float]]


def seconds_to_set(side: Side, size: int) -> float:
    return min(5 + size / side.slowest, 50)


def put_number(batch: bytearray, places: list[int], number: int) -> None:
    """The places are equally far apart. `replace` would take much of the server's processors."""
    step = places[1] - places[0]
    for at, digit in enumerate(b"%08d" % number):
        batch[places[0] + at:places[-1] + at + 1:step] = bytes([digit]) * len(places)


def set_all(side: Side, patterns: list[Timers], batches: int, end: float) -> tuple[int, float]:
    """Each batch follows one of the patterns. Stops at the date `end`. Returns how many timers were
    set, and how many a second."""
    encoded = [bytearray(side.encode(timers)) for timers in patterns]
    places = [found.start() for found in re.finditer(NUMBER.encode(), encoded[0])]
    count, sent = len(patterns[0]), 0
    with contextlib.closing(side.connect()):
        began = time.monotonic()
        while sent < batches and time.time() < end:
            sent += 1
            batch = random.choice(encoded)
            if places:
                put_number(batch, places, sent)
            side.send(batch, sent)
            if sent > BATCHES_AHEAD:
                side.await_answer(count)
        for _ in range(min(sent, BATCHES_AHEAD)):
            side.await_answer(count)
    return sent * count, sent * count / (time.monotonic() - began)


def batch_of(prefix: str, due: float) -> Timers:
    return [(f"{prefix}{NUMBER}-{number:03}", due) for number in range(BATCH)]


def with_some_due(due: float) -> Timers:
    timers = batch_of("far", due + MONTH)
    for at in random.sample(range(BATCH), BATCH // ONE_IN):
        timers[at] = timers[at][0], due + random.random() / 1000
    return timers


def watch(side: Side, due: float, runs: int, pause: float) -> Iterator[tuple[int, float]]:
    """Tells how many of the runs are stored, and the date, until all are."""
    before, fired = side.awaited, 0
    side.awaited += runs
    if runs == 0 or time.time() > due:
        raise TimeoutError("the timers were due before all were set")
    time.sleep(max(0, due - time.time()))
    while fired < runs:
        if time.time() > due + PATIENCE:
            raise TimeoutError(f"only {fired:,} of {runs:,} timers have fired")
        time.sleep(pause)
        fired = max(fired, side.fired() - before)
        yield fired, time.time()
    if fired > runs:
        sys.exit(f"{fired:,} runs of {runs:,} timers")


def seconds_to_fire(side: Side, due: float, runs: int) -> float:
    return max(date for _, date in watch(side, due, runs, 0.01)) - due


def lateness(side: Side) -> float:
    first = time.time() + 1
    dues = sorted(first + random.random() * SAMPLE_SECONDS for _ in range(BATCH))
    set_all(side, [[(f"one{number}", due) for number, due in enumerate(dues)]], 1, first)
    delays: list[float] = []
    for fired, date in watch(side, first, BATCH, 0.002):
        delays += [date - due for due in dues[len(delays):fired]]
    if min(delays) < 0:
        sys.exit("a timer has fired early")
    return sorted(delays)[int(BATCH * 0.99)]


def set_alone(side: Side, size: int) -> Figures:
    end = time.time() + seconds_to_set(side, size)
    patterns = [batch_of("far", end + MONTH) for _ in range(PATTERNS)]
    yield SET, set_all(side, patterns, size // BATCH, end)[1]


def on_one_node(side: Side, size: int) -> Figures:
    neighbours = {PAUSE: SmallProgram(side.server, side.protocol, side.port),
                  DISK: SmallProgram(side.server, "disk", os.path.join(side.server.folder, "bare"))}
    for neighbour in neighbours.values():
        neighbour.start_or_stop()
    turns = []
    for row, value in as_far_as_possible(set_and_fire(side, size)):
        yield row, value
        if isinstance(side, OurTimers) and row in (SET_BESIDE, LATE, MOVED):
            turns.append(side.longest_turn_ms())
    if turns:
        yield TURN, max(turns)
    for row, neighbour in neighbours.items():
        yield row, neighbour.start_or_stop()["longest"]


def set_and_fire(side: Side, size: int) -> Figures:
    empty, due = side.server.memory("RssAnon"), time.time() + seconds_to_set(side, size)
    patterns = [with_some_due(due) for _ in range(PATTERNS)]
    size, rate = set_all(side, patterns, size // BATCH, due - 2)
    yield WAITING, size
    yield SET_BESIDE, rate
    time.sleep(max(0, due - 0.5 - time.time()))
    yield MEMORY, (side.server.memory("RssAnon") - empty) / 1e6
    yield SCATTERED, size / ONE_IN / seconds_to_fire(side, due, size // ONE_IN)
    yield LATE, lateness(side) * 1000

    batches = max(1, size // BATCH // 20)
    due = time.time() + 2 + 2 * batches * BATCH / rate
    runs, _ = set_all(side, [batch_of("near", due)], batches, due - 1)
    yield ADJACENT, runs / seconds_to_fire(side, due, runs)
    half = batch_of("far", due + MONTH)[::2]
    yield MOVED, set_all(side, [half], size // BATCH, time.time() + PATIENCE)[1]


def on_three_nodes(side: Side, size: int) -> Figures:
    end = time.time() + 2 * seconds_to_set(side, size)
    if set_all(side, [batch_of("far", end + MONTH)], size // BATCH, end)[0] < size // BATCH * BATCH:
        raise TimeoutError("three nodes have not taken all timers")
    due = time.time() + 3
    set_all(side, [[("one", due)]], 1, due)
    side.kill_leader(due - 0.2)
    yield FAILOVER, seconds_to_fire(side, due, 1) * 1000


def urgent_job(server: Railgun, size: int) -> Figures:
    def post(path: str, body: str = "") -> bytes:
        web.request("POST", f"/v1/streams/work/{path}", body, {"Railgun-Priority": "2"})
        return web.getresponse().read()

    server.run("publish", "work", {"count": size, "size": 100})
    output_of([*server.ctl(), "group", "ensure", "work", "g", "--priorities", "strict"])
    waits = []
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", server.port())) as web:
        for _ in range(20):
            began = time.monotonic()
            post("records", "urgent")
            (message,) = json.loads(post(f"groups/g/fetch?limit=1&wait={PATIENCE}s"))["messages"]
            waits.append((time.monotonic() - began) * 1000)
            if message.get("payload") != "urgent":
                sys.exit(f"another job came before the urgent one: {message}")
            post("groups/g/ack", message["receipt"])
    yield SCAN, waits[0]
    yield URGENT, max(waits[1:])


def as_far_as_possible(figures: Figures) -> Figures:
    try:
        yield from figures
    except (TimeoutError, ConnectionError) as error:
        print(f"[given up: {error}]", file=sys.stderr)


def noted(title: str, figures: Figures) -> dict[str, float]:
    found, began = {}, time.monotonic()
    for row, value in as_far_as_possible(figures):
        print(f"[{title}, {time.monotonic() - began:.0f} s: {row}: {value:,.0f}]", file=sys.stderr)
        found[row] = value
    return found


STEPS = [("alone", 1, set_alone), ("one", 1, on_one_node), ("three", 3, on_three_nodes)]


def of_railgun(settings: Settings, size: int, parts: list[str]) -> dict[str, float]:
    found: dict[str, float] = {}
    for part, nodes, measure in STEPS:
        if part in parts:
            server = Railgun(settings, settings.programs, nodes=nodes)
            server.daemon_env["RAILGUN_LOGD_MEMORY_KEYS"] = "2G"
            with server:
                found |= noted(part, measure(OurTimers(server), size))
    if "urgent" in parts:
        with Railgun(settings, settings.programs) as server:
            found |= noted("urgent", urgent_job(server, size))
    return found


def of_nats(settings: Settings, size: int, parts: list[str]) -> dict[str, float]:
    found: dict[str, float] = {}
    for step, nodes, measure in STEPS:
        part = f"nats-{step}"
        if part not in parts or found.get(WAITING, size) + BATCH <= size:
            continue
        with Nats(settings, nodes=nodes) as server:
            try:
                found |= noted(part, measure(NatsSchedules(server), size))
            except SystemExit as end:
                if not isinstance(end.code, str):  # a signal, and no refusal
                    raise
                print(f"[given up: {end.code}]", file=sys.stderr)
    return found


def table(settings: Settings, sizes: list[int], parts: list[str]) -> str:
    sides = [[each(settings, size, parts) for size in sizes] for each in (of_railgun, of_nats)]
    return report.table(["timers", "goal", "Railgun", "JetStream, no sync"], [
        [row, f"{goal:,}" if goal else "",
         *(" / ".join(f"{run[row]:,.0f}" if row in run else "–" for run in runs) for runs in sides)]
        for row, goal in GOALS.items()])
