#!/usr/bin/python3
"""Measures Railgun beside its peers, with the same work, in turn, and prints Markdown tables.
bench/README.md says how each row is measured. BENCH_DIR: where the servers keep their data
(/var/tmp). BENCH_OUT: a JSON file for the runs of all comparisons.
BENCH_PUTS: after how many puts the disk space of a table is measured (10 million)."""
import argparse
import json
import os
import sys
import time
from collections.abc import Callable

import batches
import by_key
import consensus
import declarations
import erasures
import from_python
import gateways
import history
import idle
import javascript
import key_value
import keyed_groups
import machine
import mirrors
import neighbours
import over_http
import partitions
import production
import pushes
import single_records
import topics
import transactions
from processes import exit_on_signals
from report import Section
from settings import Settings

Plan = dict[str, tuple[str, Callable[[Settings], Section]]]  # by the name for --only

ONE_NODE: Plan = {
    "limits": ("Bare limits", machine.bare_limits),
    "single": ("One record at a time", single_records.on_one_node),
    "batches": ("Batches", batches.on_one_node),
    "neighbours": ("Beside large jobs", neighbours.on_one_node),
    "neighbours3": ("Beside large jobs, three replicas", neighbours.on_three_nodes),
    "keys": ("Reads by key", by_key.on_one_node),
    "tables": ("Tables and key-value stores", key_value.on_one_node),
    "keyed": ("Keyed groups and filters", keyed_groups.on_one_node),
    "transactions": ("Transactions", transactions.on_one_node),
    "kafka-transactions": ("Kafka's transactions", gateways.kafka_transactions),
    "topics": ("Topics", topics.messages),
    "requests": ("Requests", topics.requests),
    "overload": ("An overloaded service", topics.overload),
    "tls": ("Encrypted connections", batches.encrypted),
    "push": ("Pushes", pushes.to_a_counter),
    "http": ("HTTP", over_http.on_one_node),
    "nats": ("NATS clients", gateways.nats_clients),
    "kafka": ("Kafka clients", gateways.kafka_clients),
    "partitions": ("Kafka's partitions, 1 KiB", partitions.on_one_node),
    "python": ("Python", from_python.on_one_node),
    "javascript": ("JavaScript", javascript.on_one_node),
    "history": ("Old records", history.old_records),
    "mirrors": ("Mirrors", mirrors.on_two_nodes),
    "idle": ("Without traffic", idle.on_one_node),
}
CLUSTER: Plan = {
    "single": ("One record at a time, three replicas", single_records.on_three_nodes),
    "rate": ("At a fixed rate, three replicas", single_records.at_fixed_rate),
    "batches": ("Batches, three replicas", batches.on_three_nodes),
    "partitions": ("Kafka's partitions, 1 KiB, three replicas", partitions.on_three_nodes),
    "production": ("With a network and slow disks, three replicas", production.on_three_nodes),
    "idle": ("Without traffic, three nodes", idle.on_three_nodes),
}
ON_REQUEST: Plan = {"raft": ("The consensus core", consensus.in_memory),
                    "blocked": ("A blocked key", keyed_groups.long_backlog),
                    "declare": ("Declaring", declarations.on_one_node),
                    "erase": ("Erasing", erasures.on_one_node)}


def read_arguments() -> tuple[argparse.Namespace, Plan]:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", default="build/release/bin", help="the programs to measure")
    parser.add_argument("--cluster", action="store_true", help="three nodes instead of one")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--quick", action="store_true", help="about a tenth of the work")
    parser.add_argument("--only", metavar="NAME,...", help="some of: " + ", ".join(
        ONE_NODE | ON_REQUEST) + "; with --cluster: " + ", ".join(CLUSTER))
    parser.add_argument("--against", metavar="BIN", default="",
                        help="compare with the programs of another build, not with the peers")
    arguments = parser.parse_args()
    plan = CLUSTER if arguments.cluster else ONE_NODE
    if arguments.rounds < 1:
        parser.error("--rounds is at least 1")
    if arguments.only:
        known = plan | ON_REQUEST
        if not set(arguments.only.split(",")) <= set(known):
            parser.error(f"--only: choose from {', '.join(known)}")
        plan = {name: known[name] for name in arguments.only.split(",")}
    return arguments, plan


def main() -> None:
    arguments, plan = read_arguments()
    settings = Settings(os.path.abspath(arguments.bin),
                        arguments.against and os.path.abspath(arguments.against),
                        arguments.rounds, arguments.quick)
    exit_on_signals()
    text = f"- Machine: {machine.hardware()}\n"
    if plan != ON_REQUEST:
        settings.share = machine.share_of_records(settings)
        versions = machine.versions(settings, arguments.cluster)
        text += f"- Versions: {versions}\n- Rounds: {settings.rounds}\n"
    print(text, flush=True)
    sections: dict[str, Section] = {}
    for name, (title, measure) in plan.items():
        began = time.monotonic()
        sections[name] = measure(settings)
        print(f"[{name}: {time.monotonic() - began:.0f} s]", file=sys.stderr)
        print(f"### {title}\n\n{sections[name].text}", end="", flush=True)
    if path := os.environ.get("BENCH_OUT"):
        with open(path, "w", encoding="utf-8") as file:
            json.dump({name: each.results.runs for name, each in sections.items()}, file, indent=1)


if __name__ == "__main__":
    main()
