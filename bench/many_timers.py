"""Measures millions of waiting timers beside nats-server's schedules, and an urgent job behind as
many others, for scale.py. docs/reference/performance.md describes the method."""
import contextlib
import http.client
import json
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
BATCH, BATCHES_AHEAD, ONE_IN, SAMPLES = 1000, 4, 100, 200
MONTH, PATIENCE = 30 * 86400, 120  # seconds
NUMBER = "########"  # in a name: becomes the number of its batch

WAITING, MEMORY, PAUSE, SET = "timers that wait", "memory, MB", "longest pause, ms", "set a second"
ADJACENT, SCATTERED = "fired a second, adjacent", "fired a second, scattered"
LATE, FAILOVER = "lateness, p99, ms", "lateness after a failover, ms"
SCAN, URGENT = "urgent job behind as many: the first, ms", "later ones, at most, ms"
GOALS = {WAITING: 10_000_000, MEMORY: 800, PAUSE: 50, SET: 500_000, ADJACENT: 100_000,
         SCATTERED: 20_000, LATE: 100, FAILOVER: 15_000, SCAN: 0, URGENT: 50}

Side = OurTimers | NatsSchedules
Figures = Iterator[tuple[str, float]]


def set_all(side: Side, timers: Timers, batches: int = 1) -> int:
    """Returns how many batches were set before the patience ended."""
    pieces = side.encode(timers).split(NUMBER.encode())
    end = time.monotonic() + PATIENCE
    sent = 0
    with contextlib.closing(side.connect()):
        while sent < batches and time.monotonic() < end:
            sent += 1
            side.send((b"%08d" % sent).join(pieces), sent)
            if sent > BATCHES_AHEAD:
                side.await_answer(len(timers))
        for _ in range(min(sent, BATCHES_AHEAD)):
            side.await_answer(len(timers))
    return sent


def batch_of(prefix: str, due: float) -> Timers:
    return [(f"{prefix}{NUMBER}-{number}", due) for number in range(BATCH)]


def lateness(side: Side, due: float, fired: int) -> float:
    """The seconds from `due` until so many runs are stored."""
    time.sleep(max(0, due - time.time()))
    while side.fired() < fired:
        if time.time() > due + PATIENCE:
            raise TimeoutError("the timers have not fired")
        time.sleep(0.001 + (time.time() - due) / 50)
    return time.time() - due


def on_one_node(side: Side, size: int) -> Figures:
    far = batch_of("far", time.time() + MONTH)
    neighbour = SmallProgram(side.server, side.protocol, side.port)
    neighbour.start_or_stop()
    empty, began = side.server.memory("RssAnon"), time.monotonic()
    batches = set_all(side, far, size // BATCH)
    took = time.monotonic() - began
    yield WAITING, batches * BATCH
    yield SET, batches * BATCH / took
    yield PAUSE, neighbour.start_or_stop()["longest"]
    yield MEMORY, (side.server.memory("RssAnon") - empty) / 1e6

    delays = []
    for fired in range(1, min(SAMPLES, batches) + 1):
        due = time.time() + 0.1
        set_all(side, [(f"one{fired}", due)])
        delays.append(lateness(side, due, fired))
    yield LATE, sorted(delays)[int(len(delays) * 0.99)] * 1000

    for row, count in (ADJACENT, max(1, batches // 20)), (SCATTERED, batches):
        due = time.time() + 2 + 4 * took * count / batches
        timers = batch_of("near", due) if row == ADJACENT else [
            (name, later if number % ONE_IN else due + number / 1e6)
            for number, (name, later) in enumerate(far)]
        runs = set_all(side, timers, count) * (BATCH if row == ADJACENT else BATCH // ONE_IN)
        if time.time() > due:
            raise TimeoutError("the timers were due before all were set")
        fired += runs
        yield row, runs / lateness(side, due, fired)


def on_three_nodes(side: Side, size: int) -> Figures:
    if set_all(side, batch_of("far", time.time() + MONTH), size // BATCH) < size // BATCH:
        raise TimeoutError("three nodes have not taken all timers")
    due = time.time() + 2
    set_all(side, [("one", due)])
    side.kill_leader(due - 0.1)
    yield FAILOVER, lateness(side, due, 1) * 1000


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
        for row, value in figures:
            print(f"[{row}: {value:,.0f}]", file=sys.stderr)
            yield row, value
    except (TimeoutError, ConnectionError) as error:
        print(f"[given up: {error}]", file=sys.stderr)


def of_railgun(settings: Settings, size: int) -> Figures:
    for nodes, measure in (1, on_one_node), (3, on_three_nodes):
        server = Railgun(settings, settings.programs, nodes=nodes)
        server.daemon_env["RAILGUN_LOGD_MEMORY_KEYS"] = "2G"
        with server:
            yield from as_far_as_possible(measure(OurTimers(server), size))
    with Railgun(settings, settings.programs) as server:
        yield from as_far_as_possible(urgent_job(server, size))


def of_nats(settings: Settings, size: int) -> Figures:
    for nodes, measure in (1, on_one_node), (3, on_three_nodes):
        with Nats(settings, nodes=nodes) as server:
            try:
                yield from as_far_as_possible(measure(NatsSchedules(server), size))
            except SystemExit as end:
                if not isinstance(end.code, str):  # a signal, and no refusal
                    raise
                print(f"[given up: {end.code}]", file=sys.stderr)


def table(settings: Settings, sizes: list[int]) -> str:
    sides = [[dict(measure(settings, size)) for size in sizes] for measure in (of_railgun, of_nats)]
    return report.table(["timers", "goal", "Railgun", "JetStream, no sync"], [
        [row, f"{goal:,}" if goal else "",
         *(" / ".join(f"{run[row]:,.0f}" if row in run else "–" for run in runs) for runs in sides)]
        for row, goal in GOALS.items()])
