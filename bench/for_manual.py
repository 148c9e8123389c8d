"""Measures one part of the manual's figures, and saves its medians for pages.py."""
import argparse
import json
import os
import statistics

import beside_kafka
import beside_rabbit
import gateways
import kafka_programs
import machine
import startup
from comparison import Results
from pages import FOLDER, PARTS
from peer_programs import nats_server, rabbitmq_version, version_of
from processes import Run, exit_on_signals
from settings import Settings

ROUNDS = 3


def measure(part: str, programs: str, megabytes: int) -> tuple[Results, str]:
    """Also returns the versions of the other system and of its client."""
    system, _, nodes = part.partition("-")
    words = ["--bin", programs, "--rounds", str(ROUNDS)]
    if system == "kafka":
        sizes = f"--mb {megabytes} --warm 600 --journal 64"
        words += f"--nodes {nodes} --loads plain,lz4 --servers railgun,kafka {sizes}".split()
        return beside_kafka.main(words), f"Kafka {kafka_programs.version()} (`{sizes}`)"
    if system == "rabbit":
        comparison = beside_rabbit.Comparison(beside_rabbit.read_arguments(words))
        beside_rabbit.enter_own_network()
        return comparison.measure(int(nodes)), (
            f"RabbitMQ {rabbitmq_version(comparison.rabbit)}, PerfTest {beside_rabbit.PERF_TEST}")
    if system == "nats":
        settings = Settings(programs, "", ROUNDS, quick=False)
        versions = (f"nats-server {version_of([nats_server(), '--version'])}, "
                    f"nats.go {version_of([settings.tool('nats'), 'version'])}")
        settings.share = machine.share_of_records(settings)
        return gateways.nats_clients(settings).results, versions
    return startup.compare(programs, ROUNDS), ""


def medians(runs: list[Run]) -> Run:
    """But the least of `sealed_mb`, so that a round without sealing still marks the figure."""
    figures = {name: [run[name] for run in runs if name in run] for name in runs[0]}
    return {name: min(values) if name == "sealed_mb" else statistics.median(values)
            for name, values in figures.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("part", choices=PARTS)
    parser.add_argument("--bin", default="build/release/bin", help="the programs to measure")
    parser.add_argument("--mb", type=int, default=400, help="MB in a load beside Kafka (400)")
    arguments = parser.parse_args()
    exit_on_signals()
    FOLDER.mkdir(parents=True, exist_ok=True)
    path, programs = FOLDER / f"{arguments.part}.json", os.path.abspath(arguments.bin)
    path.unlink(missing_ok=True)  # if this run fails, older figures must not stand in for it
    about = {"machine": machine.hardware(), "sync_us": machine.sync_us(),
             "railgun": version_of([os.path.join(programs, "adminctl"), "--version"])}
    results, versions = measure(arguments.part, programs, arguments.mb)
    runs = {row: {side: [medians(rounds)] for side, rounds in sides.items()}
            for row, sides in results.runs.items()}
    path.write_text(json.dumps(about | {"versions": versions, "sides": results.sides, "runs": runs},
                               indent=1), encoding="utf-8")
    print(f"saved {path}")


if __name__ == "__main__":
    main()
