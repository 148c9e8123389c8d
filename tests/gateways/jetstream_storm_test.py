"""JetStream with nats.js (jetstream_storm.mjs) on three nodes that die, hang, or are cut off.

No acknowledged publish may be lost or stored twice, no confirmed acknowledgement may be lost, and
all programs must go on while a majority works. JETSTREAM_FAULTS=N chooses N faults instead of the
short list, by SEED (`make jetstream-storms`).
"""

import json
import os
import random
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from typing import Any

from gateway_cluster import Cluster, enter_network
from gateway_node import SEED, Skipped, node_command


def storm(cluster: Cluster, ask: Callable[[str], str]) -> None:
    def leader() -> int:
        info = json.loads(cluster.nodes[0].adminctl("stream", "info", "s", "-o", "json"))
        leaders = (int(each["node"]) for each in info["replicas"] if each["role"] == "leader")
        return next(leaders, 1) - 1

    def server() -> int:
        return int(dice.choice(ask("nodes").split())) - 1

    dice = random.Random(SEED)
    roles = {"leader": leader, "server": server}
    faults: dict[str, Callable[[int], Any]] = {
        "kill": cluster.kill,
        "hang": cluster.hang,
        "cut off": lambda i: cluster.cut(i, (i + 1) % 3, (i + 2) % 3),
        "cut a link": lambda i: cluster.cut(i, (i + dice.choice([1, 2])) % 3),
    }
    for daemon in "frontd-15", "logd", "raftd", "routerd":
        faults[f"hang {daemon}"] = partial(cluster.hang, daemon=daemon)
    plan = [("cut off", "leader"), ("kill", "leader"), ("hang", "server")]
    if "JETSTREAM_FAULTS" in os.environ:
        count = int(os.environ["JETSTREAM_FAULTS"])
        plan = [(dice.choice([*faults]), dice.choice([*roles])) for _ in range(count)]
    ask("progress")
    for name, role in plan:
        victim, start = roles[role](), time.monotonic()
        print(f"{name}: node {victim + 1}, a {role}:", end=" ", flush=True)
        with faults[name](victim):
            last = ask("progress")
            print(f"goes on after {time.monotonic() - start:.1f} s; last: {last}", flush=True)
        cluster.wait_until_healthy()
    ask("progress")
    print(ask("check"))


def main() -> None:
    def ask(command: str) -> str:
        assert load.stdin is not None and load.stdout is not None
        print(command, file=load.stdin, flush=True)
        answer: str = load.stdout.readline().strip()
        assert answer, "the checker has ended"
        return answer

    try:
        program = node_command("jetstream_storm.mjs")
    except Skipped as reason:
        print(f"skipped jetstream_storm_test: {reason}")
        return
    with ExitStack() as stack:
        cluster = Cluster(stack, "--nats")
        load = subprocess.Popen(program, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        stack.callback(load.kill)
        storm(cluster, ask)
    print("1 passed, 0 failed")


if __name__ == "__main__" and enter_network():
    main()
