#!/usr/bin/env python3
"""Measures Railgun beside RabbitMQ, in turn, with RabbitMQ's own PerfTest. Prints each result at
once to stderr, and Markdown tables of the medians at the end. bench/README.md says how each row is
measured. BENCH_DIR: where the servers keep their data (/var/tmp)."""
import argparse
import os
import re
import subprocess
import sys

import machine
import report
from comparison import OURS, Results
from gateways import Gateway
from our_server import SMALL_JOURNAL
from peer_programs import rabbitmq_version, version_of
from peer_servers import RabbitMq
from processes import RUN_SECONDS_MAX, Command, Run, exit_on_signals, output_of
from settings import Settings

INSTALLERS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../tests/lib")
CANNOT_INSTALL = 77
PERF_TEST = "2.22.1"
LOAD = "--size 1024 --flag persistent --confirm 500 --qos 500 --multi-ack-every 50"
SERVERS = {"rabbit": "RabbitMQ", "railgun": OURS}  # the first sets the pace
SETUPS = {3: ("three nodes, quorum queues", "--quorum-queue --leader-locator balanced"),
          1: ("one node, classic queues", "--auto-delete false")}
FULL, PACED = "full", "paced"
ROWS = [("messages a second, confirmed", FULL, "confirmed", 0),
        ("messages a second, consumed", FULL, "received", 0),
        ("the servers' processor µs a message", FULL, "cpu_us", 0),
        ("a node's memory (PSS), MiB", FULL, "pss_mib", 0),
        ("a node's peak memory, MiB", FULL, "memory_mib", 0),
        ("paced: messages a second, consumed", PACED, "received", 0),
        ("paced: ms until consumed, p50", PACED, "consumer_p50", 1),
        ("paced: ms until consumed, p99", PACED, "consumer_p99", 1),
        ("paced: ms until confirmed, p99", PACED, "confirm_p99", 1)]


def read_arguments(words: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--bin", default="build/release/bin", help="the programs to measure")
    add("--nodes", type=int, choices=SETUPS, help="only this number of nodes")
    add("--server", choices=SERVERS, help="only this side")
    add("--rounds", type=int, default=3)
    add("--seconds", type=int, default=5, help="of a load, and of the warm-up before it (5)")
    add("--queues", type=int, default=3, help="each has a publisher and a consumer (3)")
    add("--pace", type=int, help="messages a second in the paced rows, or 0 to leave them out "
        "(half the rate of RabbitMQ, or of the only side)")
    add("--load", default=LOAD, help=f"PerfTest's options ({LOAD})")
    arguments = parser.parse_args(words)
    if min(arguments.rounds, arguments.seconds, arguments.queues, arguments.pace or 1) < 1:
        parser.error("--rounds, --seconds and --queues are at least 1, and --pace at least 0")
    return arguments


def install(script: str, *words: str) -> str:
    """Returns the folder. An installer that fails, or has to skip, says why."""
    done = subprocess.run(["bash", os.path.join(INSTALLERS, script), *words], text=True,
                          stdout=subprocess.PIPE, check=False)
    if done.returncode != 0:
        sys.exit(0 if done.returncode == CANNOT_INSTALL else 1)
    return done.stdout.strip()


def enter_own_network() -> None:
    """Starts this program again, because RabbitMQ's ports are fixed."""
    if "BENCH_NETWORK" not in os.environ:
        os.environ["BENCH_NETWORK"] = "own"
        os.execvp("unshare", ["unshare", "-rn", sys.executable, "-B", *sys.argv])
    output_of(["ip", "link", "set", "lo", "up"])


def figures_of(line: str) -> Run:
    """Reads what PerfTest prints after an interval."""
    run = {name: float(rate) for name, rate in re.findall(r"(\w+): ([\d.]+) msg/s", line)}
    for name, p50, p99 in re.findall(r"(\w+) latency: \d+/(\d+)/\d+/\d+/(\d+)", line):
        run |= {f"{name}_p50": int(p50) / 1000, f"{name}_p99": int(p99) / 1000}
    return run


class Comparison:
    def __init__(self, arguments: argparse.Namespace) -> None:
        self.arguments = arguments
        self.names = [arguments.server] if arguments.server else list(SERVERS)
        self.rabbit = install("rabbit.sh", "install") if "rabbit" in self.names else ""
        self.jars = install("jars.sh", "perf-test", f"com.rabbitmq:perf-test:{PERF_TEST}")

    def new_server(self, name: str, nodes: int) -> Gateway | RabbitMq:
        if name == "rabbit":
            return RabbitMq(self.rabbit, nodes)
        programs = os.path.abspath(self.arguments.bin)
        server = Gateway(Settings(programs, "", 1, quick=False), programs, "amqp", nodes)
        server.daemon_env |= SMALL_JOURNAL
        return server

    def load(self, server: Gateway | RabbitMq, nodes: int, pace: float) -> Run:
        """PerfTest's first interval is the warm-up, and its second one counts."""
        seconds, queues = self.arguments.seconds, self.arguments.queues
        options = (f"--uri amqp://{server.address()} --disable-connection-recovery "
                   f"--interval {seconds} --time {2 * seconds + 1} {SETUPS[nodes][1]} "
                   f"--queue-pattern {PACED if pace else FULL}-%d --queue-pattern-from 1 "
                   f"--queue-pattern-to {queues} --producers {queues} --consumers {queues} "
                   + f"--rate {pace / queues:.1f} " * bool(pace) + self.arguments.load)
        intervals: list[Run] = []

        def mark_of(line: str) -> str:
            if ", time " not in line:
                return ""
            intervals.append(figures_of(line))
            if len(intervals) == 2:
                intervals[1]["pss_mib"] = server.memory("Pss:") / nodes / 2**20
            return {1: "begin", 2: "end"}.get(len(intervals), "")

        # Java's second compiler would take a core from the servers for most of a load.
        java = ["java", "-cp", f"{self.jars}/*", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
                "-Duser.language=en", "-Dlogback.configurationFile=none",
                "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "com.rabbitmq.perf.PerfTest"]
        command = Command(java + options.split(), seconds_max=2 * seconds + RUN_SECONDS_MAX)
        output, times = server.timed(command, mark_of)
        run = intervals[1] if len(intervals) > 1 else {}
        if not run.get("confirmed") or not run.get("received") or run["nacked"]:
            sys.exit(f"messages were refused, or none were confirmed and consumed:\n{output}")
        messages = seconds * (run["confirmed"] + run["received"]) / 2
        return run | {"cpu_us": times["server_cpu_s"] / messages * 1e6,
                      "memory_mib": server.memory("VmHWM") / nodes / 2**20}

    def measure(self, nodes: int) -> Results:
        results = Results([SERVERS[name] for name in reversed(self.names)])
        for _ in range(self.arguments.rounds):
            pace = self.arguments.pace
            for name in self.names:
                with self.new_server(name, nodes) as server:
                    runs = {FULL: self.load(server, nodes, 0)}
                    if pace is None:
                        pace = min(runs[FULL]["confirmed"], runs[FULL]["received"]) / 2
                    if pace:
                        runs[PACED] = self.load(server, nodes, pace)
                for load, run in runs.items():
                    results.runs.setdefault(load, {}).setdefault(SERVERS[name], []).append(run)
                    figures = " ".join(f"{key}={value:.1f}" for key, value in run.items())
                    print(f"{name}, nodes: {nodes}, {load}: {figures}", file=sys.stderr)
        return results


def table(results: Results, corner: str) -> str:
    def cell(side: str, load: str, name: str, digits: int) -> str:
        ratio = report.ratio(results, load, side, name) if OURS in results.sides else ""
        return f"{results.median(load, side, name):,.{digits}f}{ratio}"
    return report.table([corner, *results.sides],
                        [[row, *(cell(side, load, name, digits) for side in results.sides)]
                         for row, load, name, digits in ROWS if load in results.runs])


def main() -> None:
    arguments = read_arguments(sys.argv[1:])
    comparison = Comparison(arguments)
    enter_own_network()
    exit_on_signals()
    versions = [f"Railgun {version_of([os.path.join(arguments.bin, 'adminctl'), '--version'])}"]
    if comparison.rabbit:
        versions.append(f"RabbitMQ {rabbitmq_version(comparison.rabbit)}")
    text = (f"- Machine: {machine.hardware()}\n"
            f"- Versions: {', '.join(versions)}, PerfTest {PERF_TEST}\n"
            f"- Options: `--rounds {arguments.rounds} --seconds {arguments.seconds} "
            f"--queues {arguments.queues}`\n- PerfTest: `{arguments.load}`\n\n")
    for nodes in [arguments.nodes] if arguments.nodes else SETUPS:
        text += table(comparison.measure(nodes), SETUPS[nodes][0])
    print(text, end="")


if __name__ == "__main__":
    main()
