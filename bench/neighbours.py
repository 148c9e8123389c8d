"""The rows for a small program that publishes while its neighbours do large jobs."""
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

import large_jobs
import report
import small_program
from comparison import OTHER_BUILD, OURS, Results
from gateways import Gateway
from kafka_programs import Kafka
from large_jobs import DELETE, PUBLISH, PURGE, READ, Jobs, sizes_of
from peer_servers import Nats
from processes import Run, Server, json_run
from report import Section
from settings import Settings
from single_records import JETSTREAM

NOTHING = "nothing else runs"
GATEWAY, KAFKA = f"{OURS}, Kafka's clients", "Kafka, no sync"
LOGD = {"RAILGUN_LOGD_MEMORY_KEYS": "1G", "RAILGUN_LOGD_HISTORY_JOURNAL": "256M"}
REST_SECONDS = 2  # for work that a server does after it has answered
PEERS_SHARE = 0.1  # of the keys, IDs and streams


class SmallProgram:
    """It ends before the server."""

    def __init__(self, server: Server, kind: str, place: object) -> None:
        self.process = server.cleanup.enter_context(subprocess.Popen(
            [sys.executable, "-B", small_program.__file__, kind, str(place)], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True))
        server.cleanup.callback(self.process.kill)

    def start_or_stop(self) -> Run:
        assert self.process.stdout
        print(file=self.process.stdin, flush=True)
        return json_run(self.process.stdout.readline() or sys.exit("the small program has failed"))


def seconds_of(job: Callable[[], object]) -> float:
    began = time.monotonic()
    job()
    return time.monotonic() - began


def rows_of(server: Server, jobs: Jobs) -> Iterator[tuple[str, Run]]:
    publisher = SmallProgram(server, jobs.protocol, jobs.port)
    disk = SmallProgram(server, "disk", os.path.join(server.folder, "bare"))
    for row, job in [(NOTHING, lambda: None), *jobs.by_row.items()]:
        run = Run()
        if row == READ:
            time.sleep(REST_SECONDS)
            run["seconds_alone"] = seconds_of(job)
        publisher.start_or_stop()
        disk.start_or_stop()
        run["seconds"] = seconds_of(job)
        if row in (NOTHING, DELETE, PURGE):
            time.sleep(REST_SECONDS)
        yield row, run | publisher.start_or_stop() | {"disk": disk.start_or_stop()["longest"]}


def one_round(settings: Settings, side: str, nodes: int, share: float) -> dict[str, Run]:
    fewer = sizes_of(share, PEERS_SHARE)
    if side == JETSTREAM:
        with Nats(settings, nodes=nodes) as nats:
            return dict(rows_of(nats, large_jobs.with_jetstream(nats, fewer)))
    if side == KAFKA:
        with Kafka(nodes, syncs=False) as kafka:
            return dict(rows_of(kafka, large_jobs.with_librdkafka(kafka, fewer)))
    programs = settings.against if side == OTHER_BUILD else settings.programs
    server = Gateway(settings, programs, "kafka", nodes)
    server.daemon_env |= LOGD
    with server:
        return dict(rows_of(server, large_jobs.with_librdkafka(server, fewer) if side == GATEWAY
                            else large_jobs.with_adminctl(server, sizes_of(share))))


def tables(results: Results, megabytes: float) -> str:
    def usual(row: str, side: str) -> str:
        return " / ".join(f"{results.median(row, side, name):,.1f}" for name in ("p50", "p99"))

    def longest(row: str, side: str) -> str:
        return " / ".join(f"{results.median(row, side, name):,.0f}" for name in ("longest", "disk"))

    def rates(row: str, name: str) -> list[str]:
        return [f"{megabytes / results.median(row, side, name):,.0f}" for side in results.sides]

    return (report.by_side(results, "its wait in ms, p50 / p99, while", usual)
            + report.by_side(results, "longest wait in ms, its / the bare disk's, while", longest)
            + report.table(["the neighbour's MB a second", *results.sides],
                           [["publishing", *rates(PUBLISH, "seconds")],
                            ["reading", *rates(READ, "seconds")],
                            ["reading without the small program", *rates(READ, "seconds_alone")]]))


def measure(settings: Settings, nodes: int) -> Section:
    share = (0.1 if settings.quick else 1) / nodes
    results = Results([OURS, OTHER_BUILD] if settings.against
                      else [OURS, JETSTREAM, GATEWAY, KAFKA])
    for side in results.sides * settings.rounds:
        for row, run in one_round(settings, side, nodes, share).items():
            results.runs.setdefault(row, {}).setdefault(side, []).append(run)
    text = "A small program publishes one record at a time."
    if share < 1:
        text += f" Each job has {share * 100:.0f} % of its stated size."
    if not settings.against:
        text += "\nThe last three columns have a tenth of the first one's keys, IDs and streams."
    megabytes = sizes_of(share).records * large_jobs.RECORD_BYTES / 1e6
    return Section(f"{text}\n\n{tables(results, megabytes)}", results)


def on_one_node(settings: Settings) -> Section:
    return measure(settings, 1)


def on_three_nodes(settings: Settings) -> Section:
    return measure(settings, 3)
