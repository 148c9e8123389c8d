"""The rows about transactions: one stage of a pipeline, and one commit beside one publish."""
import report
from comparison import OURS, Side, Step, compare
from our_server import Railgun
from report import Section
from settings import Settings

STAGE, COMMIT, PUBLISH = "stage", "commit", "publish"


def on_one_node(settings: Settings) -> Section:
    many = {"count": settings.records(3_000_000), "size": 100}
    single = {"count": settings.records(5_000), "size": 100, "inflight": 1}
    steps = [Step("", "publish", "many", many), Step(STAGE, "commit", "many", many),
             Step(PUBLISH, "publish", "single", single), Step(COMMIT, "commit", "single", single)]
    ours = Side(OURS, lambda: Railgun(settings, settings.programs), steps)
    results = compare(settings, [ours], list)  # another build may have no transactions
    commit, publish = (results.median(row, OURS, "p50_us") for row in (COMMIT, PUBLISH))
    rows = [["one stage, records of 100 bytes a second", f"{results.median(STAGE, OURS):,.0f}"],
            ["one commit, median", f"{commit:,.0f} µs"],
            ["one publish, median", f"{publish:,.0f} µs"]]
    return Section(report.table(["", OURS], rows))
