#!/usr/bin/python3
"""Measures what a node costs with 1, 10 and 100 times the usual number of each thing that users
have many of, idle and for the same work. bench/README.md describes the method."""
import argparse
import contextlib
import os
import resource
import sys
import time

import ageing
import features
import machine
import many_disks
import many_readers
import many_things
import many_timers
import many_waiting
import report
import wide_gateways
from many_things import Node
from processes import exit_on_signals
from settings import Settings

THINGS = many_things.THINGS | many_readers.THINGS | many_waiting.THINGS | wide_gateways.THINGS
STEPS, IDLE_SECONDS, NODES_AT_ONCE = 300, 5, 6
SAVE_SECONDS = 1.2  # by then, logd has saved what has changed
QUIET_KIB, SETTLE_TURNS_MAX = 200, 15
COLUMNS = {"number": ",.0f", "idle, % of a core": ".1f", "idle, KiB written a second": ",.0f",
           "a step, processor µs": ",.0f", "a step, KiB written": ".1f", "memory, MiB": ".0f"}


def used(node: Node) -> tuple[float, float]:
    """Seconds of processor time, and KiB that the daemons have written."""
    written = 0
    for pid in node.pids:
        with open(f"/proc/{pid}/io", encoding="ascii") as file:
            written += int(dict(line.split(": ") for line in file)["wchar"])
    return node.cpu_seconds(), written / 1024


def settle(nodes: list[Node]) -> None:
    """Waits for the saves, and while a journal fills its next file with zeros."""
    for _ in range(SETTLE_TURNS_MAX):
        before = sum(used(node)[1] for node in nodes)
        time.sleep(SAVE_SECONDS)
        if sum(used(node)[1] for node in nodes) - before < QUIET_KIB:
            return


def measure(settings: Settings, names: list[str]) -> list[list[str]]:
    """Each thing has its own node. To save time, the nodes are idle together. They work in turn."""
    figures: dict[str, list[list[float]]] = {name: [] for name in names}
    with contextlib.ExitStack() as stack:
        nodes, growth = {}, {}
        for name in names:
            _, usual, protocol, grow = THINGS[name]
            count = 3 if name == "producers" else 1  # a node alone does not remember them
            nodes[name] = stack.enter_context(Node(settings, settings.programs, protocol, count))
            growth[name] = grow(nodes[name], [range(usual), range(usual, 10 * usual),
                                              range(10 * usual, 100 * usual)])
        for factor in (1, 10, 100):
            steps = {}
            for name in names:
                began = time.monotonic()
                steps[name] = next(growth[name])
                steps[name]()
                print(f"[{name}, {factor} ×: {time.monotonic() - began:.0f} s]", file=sys.stderr)
            settle(list(nodes.values()))
            before = {name: used(node) for name, node in nodes.items()}
            time.sleep(IDLE_SECONDS)
            idle = {name: [(new - old) / IDLE_SECONDS for new, old in zip(used(node), before[name])]
                    for name, node in nodes.items()}
            for name, node in nodes.items():
                cpu, written = used(node)
                for _ in range(STEPS):
                    steps[name]()
                cpu = node.cpu_seconds() - cpu
                time.sleep(SAVE_SECONDS)
                figures[name].append([factor * THINGS[name][1], idle[name][0] * 100, idle[name][1],
                                      cpu / STEPS * 1e6, (used(node)[1] - written) / STEPS,
                                      node.memory("RssAnon") / 2**20])
    return [[THINGS[name][0], *(" / ".join(format(value, form) for value in values)
                                for form, values in zip(COLUMNS.values(), zip(*figures[name])))]
            for name in names]


def main() -> None:
    known = [*THINGS, *ageing.ROWS, *features.SCENES, "timers", "disks"]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", default="build/release/bin", help="the programs to measure")
    parser.add_argument("--timers", type=int, nargs="+", default=many_timers.SIZES, metavar="N",
                        help="how many timers wait; at least 1,000")
    parser.add_argument("--parts", nargs="+", default=many_timers.PARTS, choices=many_timers.PARTS,
                        help="of the timers' table: only setting, one node, three, the urgent job")
    parser.add_argument("--only", metavar="NAME,...", help="some of: " + ", ".join(known))
    arguments = parser.parse_args()
    names = arguments.only.split(",") if arguments.only else known
    if not set(names) <= set(known):
        parser.error(f"--only: choose from {', '.join(known)}")
    exit_on_signals()
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    settings = Settings(os.path.abspath(arguments.bin), "", 1, False)
    things = [name for name in names if name in THINGS]
    aged = [name for name in names if name in ageing.ROWS]
    scenes = [name for name in names if name in features.SCENES]
    rows = [row for first in range(0, len(things), NODES_AT_ONCE)
            for row in measure(settings, things[first:first + NODES_AT_ONCE])]
    tables = [report.table(["", *COLUMNS], rows)] if rows else []
    tables += [ageing.table(settings, aged)] if aged else []
    tables += [features.table(settings, scenes)] if scenes else []
    if "timers" in names:
        tables.append(many_timers.table(settings, arguments.timers, arguments.parts))
    tables += [many_disks.table(settings)] if "disks" in names else []
    print(f"- Machine: {machine.hardware()}\n\n" + "\n".join(tables), end="")


if __name__ == "__main__":
    main()
