"""The rows for declaring streams and groups, one at a time."""
import contextlib
import statistics
import time

import report
from comparison import OTHER_BUILD, OURS, Side, Step, compare
from our_server import Railgun
from plain_clients import ENSURE, Message, Native
from processes import Options, Run
from report import Section
from settings import Settings

STREAM, GROUP = 1, 2  # Ensure.kind


class Declaring(Railgun):
    def run(self, work: str, stream: str, options: Options) -> Run:
        times_us = []
        with contextlib.closing(Native(self.port())) as link:
            for number in range(options["count"]):
                request: Message = {1: STREAM, 2: f"{stream}{number}"}
                began = time.perf_counter()
                link.call(ENSURE, request | {1: GROUP, 3: "g"} if work == "group" else request)
                times_us.append((time.perf_counter() - began) * 1e6)
        percentiles = statistics.quantiles(times_us, n=100)
        return {"p50_us": percentiles[49], "p99_us": percentiles[98]}


def on_one_node(settings: Settings) -> Section:
    options = {"count": settings.scaled(300)}
    steps = [Step("a new stream", "stream", "s", options),
             Step("a stream that exists", "stream", "s", options),
             Step("a new group", "group", "s", options)]
    sides = [Side(OURS, lambda: Declaring(settings, settings.programs), steps)]
    if settings.against:
        sides.append(Side(OTHER_BUILD, lambda: Declaring(settings, settings.against), steps))
    results = compare(settings, sides, list)
    return Section(report.latencies(results), results)
