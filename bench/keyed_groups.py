"""The rows about keyed groups and groups with a filter."""
import subprocess

import report
from comparison import Step, compare, our_sides
from our_server import Railgun
from processes import Options, json_run
from report import Section
from settings import Settings

KEYS = 100_000


def with_blocked_key(settings: Settings, records: int, size: int) -> str:
    """Every tenth record has the blocked key. logd's caches are full before the group begins."""
    with Railgun(settings, settings.programs) as node:
        def bench(work: str, *more: str) -> float:
            words = [*node.ctl(), "bench", work, "s", "--json", *more,
                     "--count", str(records), "--size", str(size)]
            return json_run(subprocess.check_output(words, text=True))["msgs_per_s"]  # takes long

        keys = ("--keys", str(KEYS), "--blocked")
        bench("publish", *keys)
        bench("consume", "--group", "plain")
        before = node.memory(pids=node.logd_pids)
        rate = bench("keyed", *keys)
        grown = node.memory("VmHWM", node.logd_pids) - before
    return report.table([f"one blocked key in {records:,} records of {size} bytes", "Railgun"],
                        [["records a second", f"{rate:,.0f}"],
                         ["more memory of logd, at most", f"{grown / 1e6:.0f} MB"]])


def on_one_node(settings: Settings) -> Section:
    many: Options = {"count": settings.records(2_000_000), "size": 100, "keys": KEYS}
    few = many | {"count": settings.records(200_000), "keys": 1000}
    one = many | {"count": settings.records(5000), "keys": 1}
    steps = [Step("", "publish", "s", many),
             Step(f"keyed, {KEYS:,} keys", "keyed", "s", many),
             Step("scanned by a filter that matches 1 in 100", "filtered", "s",
                  many | {"group": 2}),
             Step("", "publish", "few", few), Step("keyed, 1,000 keys", "keyed", "few", few),
             Step("", "publish", "one", one), Step("keyed, one key", "keyed", "one", one)]
    results = compare(settings, our_sides(settings, steps)[:1], list)  # other builds have none
    blocked = with_blocked_key(settings, many["count"], 100)
    return Section(report.rates(results) + report.processor_times(results) + blocked, results)


def long_backlog(settings: Settings) -> Section:
    return Section(with_blocked_key(settings, settings.scaled(100_000_000), 16))
