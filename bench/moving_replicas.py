"""Measures moving replicas with real daemons. Exit code 1 if a limit is missed.

  heal   one of four nodes dies: how long after repair_after are its 300 streams whole again?
  grow   three loaded nodes become six: when are the loads even, and what do publishers notice?
"""
import argparse
import contextlib
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

from our_server import Railgun
from processes import Run, exit_on_signals, json_run, output_of
from settings import Settings

HEAL_STREAMS, HEAL_SECONDS_MAX = 400, 30  # the dead node has three quarters of the streams
GROW_STREAMS, GROW_SECONDS_MAX = 60, 120
LOAD_PERCENT_MAX, P99_FACTOR_MAX = 15, 2
REPAIR_AFTER_SECONDS = 10
PATIENCE_SECONDS = 300
RECORDS_PER_SECOND = 1000

Plan = dict[str, Any]


def read_plan(cluster: Railgun) -> Plan:
    plan: Plan = json.loads(output_of([*cluster.ctl(), "cluster", "plan", "-o", "json"]))
    return plan


def wait_for(cluster: Railgun, is_reached: Callable[[Plan], bool]) -> Plan:
    end = time.monotonic() + PATIENCE_SECONDS
    while not is_reached(plan := read_plan(cluster)):
        if time.monotonic() > end:
            sys.exit(output_of([*cluster.ctl(), "cluster", "plan"]))
        time.sleep(0.5)
    return plan


def fill(cluster: Railgun, streams: int, kilobytes: int) -> None:
    cluster.make_streams("s", streams)
    output_of([*cluster.ctl(), "bench", "publish", "s", "--streams", str(streams), "--size", "1000",
               "--batch", "50", "--inflight", "5000", "--count", str(streams * kilobytes)])
    output_of([*cluster.ctl(), "cluster", "status", "--wait"])


def crash(cluster: Railgun, node: int) -> None:
    """Kills the node's supervisor, then its daemons."""
    status = json.loads(output_of([*cluster.ctl(node), "status", "-o", "json"]))
    pids = [daemon["pid"] for daemon in status["daemons"]]
    with open(f"/proc/{pids[0]}/stat", encoding="ascii") as file:
        supervisor = int(file.read().rpartition(")")[2].split()[1])
    for pid in (supervisor, *pids):
        with contextlib.suppress(ProcessLookupError):  # it has ended with its supervisor
            os.kill(pid, signal.SIGKILL)


def heal(settings: Settings) -> bool:
    with Railgun(settings, settings.programs, nodes=4) as cluster:
        output_of([*cluster.ctl(), "cluster", "set", f"repair_after={REPAIR_AFTER_SECONDS}s"])
        targets_at = time.monotonic() + 35  # a node gets replicas when it has been up for 30 s
        fill(cluster, HEAL_STREAMS, 250)
        time.sleep(max(0, targets_at - time.monotonic()))
        replicas = read_plan(cluster)["nodes"][3]["replicas"]
        crash(cluster, 3)
        began = time.monotonic() + REPAIR_AFTER_SECONDS
        wait_for(cluster, lambda plan: plan["nodes"][3]["replicas"] == 0 and not is_moving(plan))
        seconds = time.monotonic() - began
    print(f"heal: {replicas} streams of 250 kB are whole {seconds:.1f} s after repair_after "
          f"(at most {HEAL_SECONDS_MAX})")
    return seconds <= HEAL_SECONDS_MAX


def publish(cluster: Railgun, seconds: float, meanwhile: Callable[[], object] | None = None) -> Run:
    """Publishes at a fixed rate to all streams, for `seconds` or until `meanwhile` returns."""
    words = [cluster.settings.tool("load_railgun"), "paced", f"127.0.0.1:{cluster.port()}", "s",
             "1", str(seconds), str(RECORDS_PER_SECOND), str(GROW_STREAMS)]
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as load:
        assert load.stdout is not None
        load.stdout.readline()
        if meanwhile is not None:
            try:
                meanwhile()
            finally:
                load.send_signal(signal.SIGUSR1)
        said = load.stdout.read()
    if load.returncode != 0:
        sys.exit("the publisher has failed")
    return json_run(said)


def spread(plan: Plan) -> int:
    """By how many percent the load of a node differs from the mean, at most."""
    return max(abs(int(node["load"]) - 100) for node in plan["nodes"])


def is_moving(plan: Plan) -> bool:
    return bool(plan["moving"])


def is_even(plan: Plan) -> bool:
    return not is_moving(plan) and spread(plan) <= LOAD_PERCENT_MAX


def grow(settings: Settings) -> bool:
    with Railgun(settings, settings.programs, nodes=3) as cluster:
        fill(cluster, GROW_STREAMS, 2000)
        before = publish(cluster, 10)
        began = time.monotonic()
        for node in range(3, 6):
            cluster.start_node(node)
        # Only the time in which replicas move counts for the latency.
        publish(cluster, PATIENCE_SECONDS, lambda: wait_for(cluster, is_moving))
        during = publish(cluster, PATIENCE_SECONDS, lambda: wait_for(cluster, is_even))
        seconds = time.monotonic() - began
        percent = spread(read_plan(cluster))
    factor: float = during["p99_us"] / before["p99_us"]
    print(f"grow: {GROW_STREAMS} streams of 2 MB, {RECORDS_PER_SECOND} records/s; loads within "
          f"{percent} % after {seconds:.0f} s (at most {GROW_SECONDS_MAX})")
    print(f"grow: publishers' p99 {before['p99_us'] / 1000:.1f} ms before, "
          f"{during['p99_us'] / 1000:.1f} ms in the {during['seconds']:.0f} s of moves "
          f"(at most {P99_FACTOR_MAX} times as much)")
    return seconds <= GROW_SECONDS_MAX and factor <= P99_FACTOR_MAX


def main() -> int:
    works = {"heal": heal, "grow": grow}
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=works)
    parser.add_argument("--programs", default="build/release/bin", help="the folder with adminctl")
    options = parser.parse_args()
    exit_on_signals()
    settings = Settings(os.path.abspath(options.programs), "", 1, False)
    results = [work(settings) for name, work in works.items() if options.only in (None, name)]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
