#!/usr/bin/env python3
"""Measures Railgun beside Apache Kafka, in turn, with Kafka's own load tools. Prints each result at
once to stderr, and Markdown tables of the medians at the end. Fails if Railgun has not sealed
during a load that produces. bench/README.md says how each row is measured.
BENCH_DIR: where the servers keep their data (/var/tmp). JARS: where Kafka is kept (build/jars)."""
import argparse
import os
import sys
import tempfile
import time
from collections.abc import Callable, Collection, Iterator

import kafka_programs
import machine
import report
from comparison import OURS, Results
from gateways import Gateway
from kafka_loads import LOADS, RECORD_BYTES, Trial, write_records
from kafka_programs import Kafka
from peer_programs import version_of
from processes import Run, data_folder, exit_on_signals
from settings import Settings

SERVERS = {"railgun": OURS, "railgun-burst": f"{OURS}, a burst",
           "kafka": "Kafka, no sync", "kafka-sync": "Kafka, sync"}
PACED = f"produce{LOADS['paced'].suffix}"


def some_of(known: Collection[str]) -> Callable[[str], list[str]]:
    def names(text: str) -> list[str]:
        if not set(text.split(",")) <= set(known):
            raise argparse.ArgumentTypeError(f"choose from {', '.join(known)}")
        return [name for name in known if name in text.split(",")]
    return names


def read_arguments(words: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", default="build/release/bin", help="the programs to measure")
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=1)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--mb", type=int, default=1500, help="MB of records in a load (1500); "
                        "twice as many for lz4, half as many for partitions")
    parser.add_argument("--warm", type=int, default=1000, metavar="MB", help="the least size of a "
                        "warm-up (1000); after a short one, Java still compiles the broker")
    parser.add_argument("--journal", type=int, default=256, metavar="MIB",
                        help="Railgun's history.journal, which the warm-up fills (256)")
    for option, known in (("--loads", list(LOADS)), ("--servers", list(SERVERS))):
        parser.add_argument(option, type=some_of(known), default=known, metavar="NAME,...",
                            help=f"some of: {', '.join(known)}")
    arguments = parser.parse_args(words)
    if min(arguments.rounds, arguments.mb, arguments.journal) < 1:
        parser.error("--rounds, --mb and --journal are at least 1")
    return arguments


def new_server(arguments: argparse.Namespace, name: str) -> Gateway | Kafka:
    if name.startswith("kafka"):
        return Kafka(arguments.nodes, syncs=name == "kafka-sync")
    settings = Settings(os.path.abspath(arguments.bin), "", arguments.rounds, quick=False)
    server = Gateway(settings, settings.programs, "kafka", arguments.nodes)
    if name == "railgun":
        server.daemon_env["RAILGUN_LOGD_HISTORY_JOURNAL"] = f"{arguments.journal}M"
    return server


def rows_of(trial: Trial, loads: list[str]) -> Iterator[tuple[str, Run]]:
    for name in loads:
        load = LOADS[name]
        yield f"produce{load.suffix}", trial.produce(name, load)
        if not load.followers and not load.rate:
            yield f"consume{load.suffix}", trial.consume(name, load)


def measure(arguments: argparse.Namespace, payloads: str) -> Results:
    results = Results([SERVERS[name] for name in arguments.servers])
    began = time.monotonic()
    for name in arguments.servers * arguments.rounds:
        with new_server(arguments, name) as server:
            trial = Trial(server, arguments.nodes, payloads, arguments.mb, arguments.warm,
                          arguments.journal)
            for row, run in rows_of(trial, arguments.loads):
                run = {"mb_per_s": run.pop("msgs_per_s") * RECORD_BYTES / 1e6} | run
                if name == "railgun-burst":  # it may seal after the load
                    run.pop("sealed_mb", None)
                results.runs.setdefault(row, {}).setdefault(SERVERS[name], []).append(run)
                print(f"[{time.monotonic() - began:.0f} s] {name}, {row}:",
                      *(f"{key}={round(value, 2):g}" for key, value in run.items()),
                      file=sys.stderr)
    return results


def tables(results: Results) -> str:
    def table(rows: list[str], corner: str, digits: int, *names: str) -> str:
        def cell(row: str, side: str) -> str:
            text = " / ".join(f"{results.median(row, side, name):,.{digits}f}" for name in names)
            if names[0] in ("mb_per_s", "cpu_s_per_gb") and OURS in results.sides:
                text += report.ratio(results, row, side, names[0])
            return text + report.sealing_note(results, row, side)
        return report.by_side(results.only(rows), corner, cell) if rows else ""

    rows = list(results.runs)
    return (table([row for row in rows if row != PACED], "MB of records a second", 0, "mb_per_s")
            + table([row for row in rows if row == PACED], "ms, p50 / p99", 0, "p50_ms", "p99_ms")
            + table(rows, "the servers' processor seconds for a GB", 1, "cpu_s_per_gb")
            + table([row for row in rows if row.startswith("produce")],
                    "seconds of work after the load", 1, "afterwards_s")
            + table(rows, "for each byte: written by a node / sent", 2, "disk", "network")
            + table(rows, "a node's peak memory so far, MiB", 0, "memory_mib"))


def main(words: list[str]) -> Results:
    arguments = read_arguments(words)
    exit_on_signals()
    ours = version_of([os.path.join(arguments.bin, "adminctl"), "--version"])
    text = (f"- Machine: {machine.hardware()}\n"
            f"- Versions: Railgun {ours}, Kafka {kafka_programs.version()}\n"
            f"- Options: `--nodes {arguments.nodes} --rounds {arguments.rounds} "
            f"--mb {arguments.mb} --warm {arguments.warm} --journal {arguments.journal}`\n\n")
    with tempfile.NamedTemporaryFile(prefix="rgb-", dir=data_folder()) as payloads:
        write_records(payloads.name)
        results = measure(arguments, payloads.name)
    text += tables(results)
    print(text, end="", flush=True)
    if report.NOT_SEALING in text:
        sys.exit("Railgun has not sealed during each load that produces: raise --mb")
    return results


if __name__ == "__main__":
    main(sys.argv[1:])
