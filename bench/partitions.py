"""The rows for librdkafka with records of 1 KiB in many partitions."""
import report
from comparison import OURS, Results, Side, Step, compare
from gateways import MockBroker, gateway_sides
from our_server import Railgun
from report import Section
from settings import Settings

ONE, NATIVE, ALONE = "1 partition", "librailgun, one stream", "one node"
PARTITIONS = {ONE: 1, "100 partitions": 100, "1,000 partitions": 1000}
WORKS = {"produce": "publish", "consume": "read"}


def measure(settings: Settings, nodes: int, count: int) -> Section:
    def steps(name: str, **more: int) -> list[Step]:
        options = {"count": settings.scaled(count), "size": 1024} | more
        return [Step(f"{verb}, {name}", work, "s", options) for verb, work in WORKS.items()]

    ours: list[Side] = []
    others = [Side(NATIVE, lambda: Railgun(settings, settings.programs, nodes=nodes), steps(ONE))]
    if nodes > 1:
        others.append(Side(ALONE, lambda: Railgun(settings, settings.programs), steps(ONE)))
    for name, partitions in PARTITIONS.items():
        work = steps(name, partitions=partitions)
        ours += gateway_sides(settings, "kafka", work, nodes)
        others.append(Side("broker in memory", lambda: MockBroker(settings), work[:1]))
    results = compare(settings, ours, lambda: others)
    results.sides = [side for side in results.sides if side != ALONE]

    # Each row is also compared with the runs of one partition, and of one stream.
    rates, replicas = Results([*results.sides, ONE]), Results([OURS, ALONE])
    for verb in WORKS:
        first = results.runs[f"{verb}, {ONE}"]
        for name in PARTITIONS:
            row = f"{verb}, {name}"
            rates.runs[row] = first | results.runs[row] | {ONE: first[OURS]}
        if ALONE in first:
            replicas.runs[f"{verb}, {NATIVE}"] = {OURS: first[NATIVE], ALONE: first[ALONE]}
    return Section(report.rates(rates) + report.processor_times(results)
                   + (report.rates(replicas) if replicas.runs else ""), results)


def on_one_node(settings: Settings) -> Section:
    return measure(settings, 1, 600_000)


def on_three_nodes(settings: Settings) -> Section:
    return measure(settings, 3, 400_000)
