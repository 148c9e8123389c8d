"""Three machines with two disks each lose a disk, heal, and lose a machine. Native clients,
librdkafka and nats.js must go on, and every acknowledged record must stay. SEED chooses the victims.
"""

import itertools
import json
import os
import shutil
import signal
import subprocess
import tempfile
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import kafka_storm_test
from gateway_cluster import Cluster, enter_network
from gateway_node import PATIENCE, SEED, Node, Skipped, build_dir, node_command, wait_for


class Machines(Cluster):
    """Machine i has the nodes 2i + 1 and 2i + 2."""

    def __init__(self, stack: ExitStack) -> None:
        self.disks = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="rg-")))
        os.environ["XDG_STATE_HOME"] = str(self.disks / "state")
        super().__init__(stack, "--nats", "--kafka", "--port", "7470")

    def make_node(self, number: int, *joining: str) -> Node:
        disk = self.disks / str(number - 1)
        disk.mkdir()
        return super().make_node(number, *joining, f"--disk={disk}", f"--machine=m{number - 1}")

    def ask(self, machine: int, *words: str) -> Any:
        return json.loads(self.nodes[machine].adminctl("-o", "json", *words))

    def nodes_of(self, machine: int, stream: str) -> list[int]:
        """Return nothing while the replicas change."""
        info = self.ask(machine, "stream", "info", stream, "--partition=0")
        return [] if info["copying"] else sorted(each["node"] for each in info["replicas"])

    def wait_for_replica(self, machine: int, stream: str, node: int) -> list[int]:
        """Return the first settled nodes of the stream that include this one."""
        def has_it() -> bool:
            nodes[:] = self.nodes_of(machine, stream)
            return node in nodes

        nodes: list[int] = []
        wait_for(has_it)
        return nodes

    def kill_second_node(self, machine: int) -> None:
        first = (self.disks / f"{machine}/lock").read_text().strip()
        for pid in first, *Path(f"/proc/{first}/task/{first}/children").read_text().split():
            with suppress(ProcessLookupError):
                os.kill(int(pid), signal.SIGKILL)


class Talk:
    """A program that gets lines and prints lines."""

    def __init__(self, stack: ExitStack, *command: str) -> None:
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True)
        stack.callback(self.process.kill)

    def say(self, line: object) -> None:
        print(line, file=self.process.stdin, flush=True)

    def hear(self) -> str:
        assert self.process.stdout is not None
        line: str = self.process.stdout.readline().strip()
        assert line, f"{self.process.args!r} has ended"
        return line


class Loads:
    """The native clients begin on the machine `first`."""

    def __init__(self, stack: ExitStack, first: int) -> None:
        servers = ",".join(f"10.9.0.{(first + i) % 3 + 1}:7470" for i in range(3))
        native = str(build_dir() / "bin/adminctl"), "-s", servers, "--timeout", f"{PATIENCE}s"
        self.publisher = Talk(stack, *native, "pub", "n", "--once")
        self.worker = Talk(stack, *native, "consume", "n", "-g", "g")
        self.sent = 0
        self.nats = Talk(stack, *node_command("jetstream_storm.mjs"))
        self.kafka = kafka_storm_test.Load()
        stack.callback(self.kafka.close)

    def go_on(self, after: str) -> None:
        missing = set(range(self.sent, self.sent + 100))
        self.sent += len(missing)
        self.publisher.say("\n".join(map(str, sorted(missing))))
        self.nats.say("progress")
        self.kafka.wait_for_progress()
        self.nats.hear()
        while missing:
            missing.discard(int(self.worker.hear()))
        print("all go on after", after, flush=True)

    def check(self, node: Node) -> None:
        self.kafka.check(node)
        self.nats.say("check")
        print(self.nats.hear())
        assert node.adminctl("read", "n").split() == list(map(str, range(self.sent)))


def check_drains(cluster: Machines, one: int, other: int) -> None:
    def drained() -> list[int]:
        return [each["node"] for each in cluster.ask(0, "node", "ls") if each["is_drained"]]

    assert cluster.ask(0, "node", "drain", "--machine", f"m{one}")["unavailable_streams"] == 0
    second = cluster.nodes[other].command("node", "drain", "--machine")
    refused = subprocess.run(second, capture_output=True, text=True, check=False)
    assert refused.returncode != 0 and "no majority" in refused.stderr, refused
    wait_for(lambda: drained() == [2 * one + 1, 2 * one + 2])  # each node answers from its copy
    cluster.ask(0, "node", "undrain", "--machine", f"m{one}")
    wait_for(lambda: drained() == [])


def storm(stack: ExitStack) -> None:
    # Seed 1 loses the first node, which would decide a tie between three nodes and three.
    lost, damaged, sound = list(itertools.permutations(range(3)))[(SEED - 1) % 6]
    cluster = Machines(stack)
    cluster.ask(sound, "stream", "ensure", "n")
    loads = Loads(stack, lost)
    loads.go_on("the start")
    check_drains(cluster, sound, lost)
    for name in "n", "s", "t":
        cluster.ask(sound, "stream", "move", name, "--to", "2,4,6")
        wait_for(lambda: cluster.nodes_of(sound, name) == [2, 4, 6])
    loads.go_on("moves within the machines")

    cluster.ask(sound, "cluster", "set", "repair_after=3s")
    cluster.kill_second_node(damaged)
    shutil.rmtree(cluster.disks / f"{damaged}/data", ignore_errors=True)
    loads.go_on("the loss of a disk")
    for name in (each["name"] for each in cluster.ask(sound, "stream", "ls")):
        nodes = cluster.wait_for_replica(sound, name, 2 * damaged + 1)
        assert [(node - 1) // 2 for node in nodes] == [0, 1, 2], nodes
    wait_for(lambda: cluster.ask(sound, "node", "ls")[2 * damaged]["is_voter"])
    wait_for(lambda: not cluster.ask(sound, "node", "ls")[2 * damaged + 1]["is_voter"])

    cluster.nodes[lost].signal_all(signal.SIGKILL)
    cluster.kill_second_node(lost)
    loads.go_on("the loss of a machine")
    loads.kafka.start_something_new("new")
    loads.check(cluster.nodes[damaged])


if __name__ == "__main__" and enter_network():
    try:
        node_command("jetstream_storm.mjs")
        with ExitStack() as outer:
            storm(outer)
        print("1 passed, 0 failed")
    except Skipped as reason:
        print(f"skipped machines_storm_test: {reason}")
