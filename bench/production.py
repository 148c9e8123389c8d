"""The rows for a cluster with a network and slow disks. This file runs itself as a program, under
estate/delays.c, and passes the results back as JSON."""
import dataclasses
import functools
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable

import peer_programs
import report
from comparison import OURS, Results, Side, our_sides
from our_server import Railgun
from peer_servers import Nats, RabbitMq, nats_client
from processes import Command, Run, Server, data_folder, exit_on_signals, output_of
from report import Section
from settings import Settings
from single_records import jetstream_sides

GOAL_US, BACKLOG_MB, LOAD_SECONDS_MAX = 1000, 2000, 400
ROW = "production"
TIMES = {"p50 at half of that rate": "half_p50", "p99.9 at half of that rate": "half_p999",
         "… while a consumer catches up": "behind_p999",
         "p50 at 1,000 records a second": "common_p50",
         "p99.9 at 1,000 records a second": "common_p999", "one publish": "single"}


def time_us(action: Callable[[], object], part: float) -> float:
    def once() -> float:
        began = time.monotonic()
        action()
        return (time.monotonic() - began) * 1e6
    return sorted(once() for _ in range(200))[int(200 * part)]


def probe(part: float = 0.5) -> Run:
    """Measures the network and the disk without a server. `part` is the percentile."""
    def send() -> None:
        for _ in range(200):
            near.sendall(block)

    with (socket.create_server(("127.0.0.1", 0)) as server,
          socket.create_connection(server.getsockname()) as near, server.accept()[0] as far,
          tempfile.TemporaryFile(dir=data_folder()) as file):
        def sync() -> None:
            os.pwrite(file.fileno(), bytes(1024), 0)
            os.fdatasync(file.fileno())

        run = {"sync": time_us(sync, part), "trip": time_us(
            lambda: (near.send(b"x"), far.send(far.recv(1)), near.recv(1)), part)}
        block = bytes(10**6)
        threading.Thread(target=send, daemon=True).start()
        began = time.monotonic()
        for _ in range(200):
            far.recv(len(block), socket.MSG_WAITALL)
        return run | {"mb_s": 200 / (time.monotonic() - began)}


def load(settings: Settings, server: Server) -> Run:
    env = {}
    if isinstance(server, Railgun):
        server.node_for("ready")
        driver, ports, env = "railgun", [server.port(node) for node in range(3)], server.env
    elif isinstance(server, Nats):
        nats_client(settings, [f"127.0.0.1:{port}" for port in server.ports], {}, "", "ready", {})
        driver, ports = "nats", server.ports
    else:
        assert isinstance(server, RabbitMq)
        driver, ports = "rabbitmq", server.ports
    server.pids = [int(os.environ["DELAYS_PID"])]  # the table has its processor time
    numbers = [2 if settings.quick else 6, settings.scaled(BACKLOG_MB), *ports]
    return server.measure(Command([settings.tool(f"estate_{driver}"), *map(str, numbers)], env,
                                  LOAD_SECONDS_MAX))


def with_delays(settings: Settings, rabbitmq: str) -> dict[str, list[Run]]:
    sides = our_sides(settings, [], nodes=3)
    if not settings.against:
        sides += jetstream_sides(settings, 3, [], [])
    if rabbitmq:
        sides.append(Side("RabbitMQ", functools.partial(RabbitMq, rabbitmq), []))
    runs: dict[str, list[Run]] = {}
    for side in sides * settings.rounds:
        began, limits = time.monotonic(), probe()
        done = runs.setdefault(side.name, [])
        try:
            with side.server() as server:
                done.append(limits | load(settings, server))
        except SystemExit as end:  # an overloaded peer may refuse records; a number is a signal
            if side.name == OURS or isinstance(end.code, int):
                raise
            print(end.code, file=sys.stderr)
        print(f"[{side.name}: {time.monotonic() - began:.0f} s]", file=sys.stderr)
    return runs


def tables(runs: dict[str, list[Run]]) -> Section:
    def row(title: str, form: str, figure: Callable[[Run], float]) -> list[str]:
        return [title, *(format(statistics.median(map(figure, each)), form)
                         for each in runs.values())]

    rows = [row("highest rate, records a second", ",.0f", lambda run: run["msgs_per_s"]),
            *(row(f"{title}, ms", ",.1f", lambda run: run[name] / 1000)
              for title, name in TIMES.items()),
            row("… divided by two round trips and a sync", ".2f",
                lambda run: run["single"] / (2 * run["trip"] + run["sync"])),
            row("the consumer catches up, MB a second", ",.0f", lambda run: run["behind_mb_s"])]
    means = [row("round trip, µs", ",.0f", lambda run: run["trip"]),
             row("write and sync, µs", ",.0f", lambda run: run["sync"]),
             row("one connection, MB a second", ",.0f", lambda run: run["mb_s"]),
             row("their cost at the highest rate, % of a core", ".0f",
                 lambda run: 100 * run["server_cpu_s"] * run["msgs_per_s"] / run["count"])]
    return Section(report.table(["1 KiB, 100 streams", *runs], rows)
                   + report.table(["the delays, as measured", *runs], means),
                   Results(list(runs), {ROW: runs}))


def on_three_nodes(settings: Settings) -> Section:
    def command(packet_us: float, sync_us: float) -> list[str]:
        return [settings.tool("delays"), f"{packet_us:.0f}", f"{max(sync_us, 0):.0f}",
                sys.executable, "-B", __file__]

    if peer_programs.attempt([settings.tool("delays"), "0", "0", "true"]) is None:
        return Section("Skipped: the delays need root, NFQUEUE, and Linux 5.19 or later.\n\n")
    rabbitmq = "" if settings.against else peer_programs.rabbitmq_folder()
    # A trial shows what the machine adds to the delays. Only its fast cases count, or a busy moment
    # would shorten the delays of the whole run.
    trial = json.loads(output_of(command(GOAL_US / 2, GOAL_US)))
    words = [*command(GOAL_US - trial["trip"] / 2, 2 * GOAL_US - trial["sync"]),
             json.dumps(dataclasses.asdict(settings)), rabbitmq]
    with subprocess.Popen(words, stdout=subprocess.PIPE, start_new_session=True) as process:
        try:
            output = process.communicate()[0]
        finally:
            process.terminate()  # it stops its servers
    if process.returncode != 0:
        sys.exit(process.returncode)
    runs = json.loads(output)
    section = tables({name: done for name, done in runs.items() if done})
    for name, done in runs.items():
        if failed := settings.rounds - len(done):
            section.text += f"{name}: {failed} of {settings.rounds} rounds have failed.\n\n"
    if rabbitmq:
        section.text += f"RabbitMQ has version {peer_programs.rabbitmq_version(rabbitmq)}.\n\n"
    elif not settings.against:
        section.text += "RabbitMQ is skipped: `micromamba` is missing, or cannot install it.\n\n"
    return section


if __name__ == "__main__":
    exit_on_signals()
    print(json.dumps(with_delays(Settings(**json.loads(sys.argv[1])), sys.argv[2])
                     if sys.argv[1:] else probe(0.1)))
