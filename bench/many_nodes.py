#!/usr/bin/env python3
"""Measures a large cluster on this machine. Exits with 1 if it breaks a promise."""
import argparse
import contextlib
import json
import os
import signal
import socket
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

from our_server import FIRST_CLUSTER_PORT, PORTS_OF_NODE
from processes import Server, exit_on_signals, output_of

SMALL_JOURNAL = "journal = { file_size = \"16M\"; reserve = \"4M\"; };\n"
WAIT_SECONDS = 120
KILL_SECONDS = 5
STALL_SECONDS = 12
SETTLE_SECONDS = 10  # until the sessions that only the joins needed are closed


def wait_for(what: str, is_true: Callable[[], bool]) -> None:
    end = time.monotonic() + WAIT_SECONDS
    while not is_true():
        if time.monotonic() > end:
            sys.exit(f"this did not happen: {what}")
        time.sleep(0.5)


class Nodes(Server):
    """Nodes are named by their numbers, from 1 on."""

    def __init__(self, options: argparse.Namespace) -> None:
        super().__init__()
        self.options = options
        self.daemons: dict[int, list[int]] = {}  # of the nodes that run

    def path(self, node: int, *parts: str) -> str:
        return os.path.join(self.folder, str(node), *parts)

    def words(self, node: int, *words: str) -> list[str]:
        return [os.path.join(self.options.programs, "adminctl"), "--dir", self.path(node), *words]

    def tries(self, node: int, *words: str) -> bool:
        return subprocess.run(self.words(node, *words), capture_output=True, check=False,
                              start_new_session=True).returncode == 0

    def ask(self, node: int, *words: str) -> Any:
        return json.loads(output_of(self.words(node, "-o", "json", *words)))

    def port(self, node: int) -> int:
        with open(self.path(node, "run", "frontd-0.port"), encoding="ascii") as file:
            return int(file.read())

    def start(self) -> None:
        join: list[str] = []
        for node in range(1, self.options.nodes + 1):
            self.daemons[node] = []
            self.cleanup.callback(self.kill, node)
            os.makedirs(self.path(node, "etc"))
            with open(self.path(node, "etc", "logd.conf"), "w", encoding="ascii") as conf:
                conf.write(SMALL_JOURNAL)
            output_of(self.words(node, "up", "--detach", "--port", "0", "--cluster-port",
                                 str(FIRST_CLUSTER_PORT + node * PORTS_OF_NODE), *join))
            self.daemons[node] = [each["pid"] for each in self.ask(node, "status")["daemons"]]
            if node == 1:
                output_of(self.words(1, "cluster", "set", f"leaves={self.options.leaves}"))
                join = ["--join", output_of(self.words(1, "cluster", "token")).strip()]
        self.wait_until_ok()

    def wait_until_ok(self) -> None:
        wait_for("the cluster is ok", lambda: self.tries(1, "cluster", "status"))

    def kill(self, node: int) -> None:
        """Ends `up` and its daemons at once, as if the machine had stopped."""
        if self.daemons.pop(node, None) is None:
            return
        # It may have ended, or not begun. Waiting for `down` would take long on a busy machine.
        with contextlib.suppress(OSError, ValueError):
            with open(self.path(node, "lock"), encoding="ascii") as lock:
                parent = int(lock.read())
            os.kill(parent, signal.SIGSTOP)  # so that it starts no daemon again
            with open(f"/proc/{parent}/task/{parent}/children", encoding="ascii") as children:
                for pid in [*map(int, children.read().split()), parent]:
                    os.kill(pid, signal.SIGKILL)

    def voters(self) -> list[int]:
        """The leader comes first."""
        rows = [row for row in self.ask(min(self.daemons), "node", "ls") if row["is_voter"]]
        return [row["node"] for row in sorted(rows, key=lambda row: not row["leads_catalogue"])]

    def connections(self, node: int) -> int:
        with open("/proc/net/tcp", encoding="ascii") as ip4, \
                open("/proc/net/tcp6", encoding="ascii") as ip6:
            rows = [line.split() for line in [*ip4, *ip6]]
        established = {f"socket:[{row[9]}]" for row in rows if row[3] == "01"}
        return sum(os.path.realpath(entry).rpartition("/")[2] in established
                   for pid in self.daemons[node] for entry in os.scandir(f"/proc/{pid}/fd"))

    def own_memory(self, node: int) -> int:
        """Without the programs and libraries, which all nodes of this machine share."""
        return self.memory("RssAnon", self.daemons[node])

    def seconds_of(self, node: int) -> float:
        self.pids = self.daemons[node]
        return self.cpu_seconds()


class Subscriber(threading.Thread):
    """Collects the numbers that are published to a topic."""

    def __init__(self, port: int, topic: str) -> None:
        super().__init__(daemon=True)
        self.numbers: list[int] = []
        self.socket = socket.create_connection(("127.0.0.1", port), WAIT_SECONDS)
        self.lines = self.socket.makefile("rb")
        began = time.monotonic()
        self.socket.sendall(f"GET /v1/topics/{topic} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        if not any(b"subscribed" in line for line in self.lines):
            sys.exit("a subscription was refused")
        self.seconds = time.monotonic() - began

    def run(self) -> None:
        for line in self.lines:
            if line.startswith(b"data:") and b'"payload"' in line:
                self.numbers.append(int(json.loads(line[5:])["payload"]))

    def close(self) -> None:
        self.socket.shutdown(socket.SHUT_RDWR)
        self.socket.close()


def idle(cluster: Nodes) -> None:
    voters = cluster.voters()
    ordinary = [node for node in cluster.daemons if node not in voters]
    time.sleep(SETTLE_SECONDS)
    before = {node: cluster.seconds_of(node) for node in cluster.daemons}
    time.sleep(cluster.options.seconds)
    used = {node: cluster.seconds_of(node) - before[node] for node in before}
    for name, nodes in ("an idle ordinary node", ordinary), ("an idle supernode", voters):
        figures: dict[str, list[float]] = {
            "connections": [cluster.connections(node) for node in nodes],
            "MB of its own": [cluster.own_memory(node) / 1e6 for node in nodes],
            "% of a core": [used[node] / cluster.options.seconds * 100 for node in nodes],
        }
        for what, values in figures.items():
            print(f"{name}: {statistics.median(values):.1f} {what}, at most {max(values):.1f}")


def subscriptions(cluster: Nodes) -> None:
    nodes = list(cluster.daemons)
    times = []
    for number in range(300):
        subscriber = Subscriber(cluster.port(nodes[number % len(nodes)]), f"ok.{number}")
        times.append(subscriber.seconds * 1000)
        subscriber.close()
    print(f"a subscription's OK: {statistics.median(times):.1f} ms, "
          f"p99 {statistics.quantiles(times, n=100)[98]:.1f} ms")


def stall(cluster: Nodes) -> None:
    """All daemons stand still, as on a paused host. Then all sessions are renewed at once."""
    pids = [pid for daemons in cluster.daemons.values() for pid in daemons]
    for how, seconds in (signal.SIGSTOP, STALL_SECONDS), (signal.SIGCONT, 0):
        for pid in pids:
            os.kill(pid, how)
        time.sleep(seconds)
    began = time.monotonic()
    cluster.wait_until_ok()
    print(f"after all nodes stood still for {STALL_SECONDS} s, the cluster is ok in "
          f"{time.monotonic() - began:.0f} s")
    time.sleep(SETTLE_SECONDS)


def supernodes(cluster: Nodes) -> None:
    """The leader and another supernode are killed while an ordinary node ensures."""
    voters = cluster.voters()
    node = max(set(cluster.daemons) - set(voters))
    longest = 0.0
    for number in range(20):
        began = time.monotonic()
        if number == 5:
            cluster.kill(voters[0])
            cluster.kill(voters[1])
        output_of(cluster.words(node, "es", "ensure", f"exchange-{number}"))
        longest = max(longest, time.monotonic() - began)
    print(f"the longest Ensure while two supernodes are killed: {longest:.2f} s")


def kills(cluster: Nodes) -> None:
    """Ordinary nodes are killed while every node has a subscriber."""
    voters = cluster.voters()
    ordinary = [node for node in cluster.daemons if node not in voters]
    subscribers = {node: Subscriber(cluster.port(node), "kills") for node in cluster.daemons}
    for subscriber in subscribers.values():
        subscriber.start()
    victims = ordinary[1::3][:cluster.options.kills]
    rate = 50
    count = rate * KILL_SECONDS * (len(victims) + 1)
    with subprocess.Popen(cluster.words(ordinary[0], "es", "pub", "kills", "--rate", str(rate)),
                          stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as publisher:
        if publisher.stdin is not None:
            publisher.stdin.write("".join(f"{number}\n" for number in range(count)).encode())
            publisher.stdin.close()
        for victim in victims:
            time.sleep(KILL_SECONDS)
            cluster.kill(victim)
    time.sleep(KILL_SECONDS)
    wrong = [node for node in cluster.daemons if subscribers[node].numbers != list(range(count))]
    if wrong:
        sys.exit(f"the subscribers of these nodes did not get everything in order: {wrong}")
    print(f"while {len(victims)} nodes were killed, the other {len(cluster.daemons)} subscribers "
          f"got all {count} messages in order")


def main() -> None:
    parts = {part.__name__: part for part in (idle, subscriptions, stall, supernodes, kills)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=48, help="at least 9")
    parser.add_argument("--leaves", type=int, default=4)
    parser.add_argument("--seconds", type=float, default=10, help="of the idle time")
    parser.add_argument("--kills", type=int, default=8)
    parser.add_argument("--only", action="append", choices=list(parts))
    parser.add_argument("--programs", default="build/release/bin")
    options = parser.parse_args()
    exit_on_signals()
    with Nodes(options) as cluster:
        print(f"{options.nodes} nodes, leaves={options.leaves}", flush=True)
        for name in options.only or parts:
            parts[name](cluster)
            sys.stdout.flush()


if __name__ == "__main__":
    main()
