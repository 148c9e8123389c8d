"""Measures what an empty server costs a test: the time until it serves, memory, and disk space."""
import argparse
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import kafka_programs
import peer_programs
from comparison import Results
from processes import START_SECONDS_MAX, Server, exit_on_signals, free_port, output_of
from report import by_side

IDLE_SECONDS = 2
ROWS = "ms until it serves", "processor ms until then", "idle memory (PSS), MiB", "disk, MiB"


class Railgun(Server):
    def __init__(self, adminctl: str) -> None:
        super().__init__()
        self.adminctl = adminctl

    def start(self) -> None:
        up = self.cleanup.enter_context(subprocess.Popen(
            [self.adminctl, "up", "--temporary"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            env=os.environ | {"TMPDIR": self.folder}))
        if not up.stdout or not up.stdout.readline():
            sys.exit("Railgun does not start")
        self.pids.append(up.pid)
        for pid in self.pids:  # the list grows
            self.pids += map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split())


class Nats(Server):
    def start(self) -> None:
        port = free_port()
        self.pids.append(self.spawn([peer_programs.nats_server(), "-js", "-sd", self.folder,
                                     "-a", "127.0.0.1", "-p", str(port)]).pid)
        end = time.monotonic() + START_SECONDS_MAX
        while time.monotonic() < end:  # await_port looks too seldom for this server
            with suppress(OSError), socket.create_connection(("127.0.0.1", port), 1) as client:
                if client.recv(1):
                    return
            time.sleep(0.001)
        sys.exit("nats-server does not start")


def pss_kib(pid: int) -> int:
    return int(Path(f"/proc/{pid}/smaps_rollup").read_text().partition("\nPss:")[2].split()[0])


def ended_children_seconds() -> float:
    times = os.times()
    return times.children_user + times.children_system


def measure(server: Server) -> list[float]:
    """Returns a figure for each of ROWS."""
    began, before = time.monotonic(), ended_children_seconds()
    with server:
        seconds = time.monotonic() - began
        busy = server.cpu_seconds() + ended_children_seconds() - before
        time.sleep(IDLE_SECONDS)
        disk_kib = int(output_of(["du", "-sk", server.folder]).split()[0])
        return [seconds * 1000, busy * 1000, sum(map(pss_kib, server.pids)) / 1024, disk_kib / 1024]


def compare(programs: str, rounds: int) -> Results:
    adminctl = os.path.join(programs, "adminctl")
    servers: dict[str, Callable[[], Server]] = {
        f"Railgun {peer_programs.version_of([adminctl, '--version'])}": lambda: Railgun(adminctl),
        f"nats-server {peer_programs.version_of([peer_programs.nats_server(), '--version'])}": Nats}
    try:
        servers[f"Kafka {kafka_programs.version()}"] = lambda: kafka_programs.Kafka(1, False)
    except subprocess.CalledProcessError:
        print("Kafka cannot be installed here, so it is left out", file=sys.stderr)
    results = Results(list(servers))
    for name in results.sides * rounds:
        for row, figure in zip(ROWS, measure(servers[name]())):
            results.runs.setdefault(row, {}).setdefault(name, []).append({"figure": figure})
    return results


def table(results: Results, rows: tuple[str, ...] = ROWS) -> str:
    return by_side(results.only(rows), "an empty server",
                   lambda row, side: f"{results.median(row, side, 'figure'):,.0f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", default="build/release/bin", help="the folder of adminctl")
    parser.add_argument("--rounds", type=int, default=5, help="each figure is their median")
    options = parser.parse_args()
    exit_on_signals()
    print(table(compare(options.bin, options.rounds)), end="")
    print("Railgun runs with its gateways, and nats-server with JetStream. Kafka's times include "
          "formatting its folder.")


if __name__ == "__main__":
    main()
