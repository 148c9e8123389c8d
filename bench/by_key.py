"""The rows for reads by key."""
import report
from comparison import Side, Step, compare, our_sides
from peer_servers import Nats
from report import Section
from settings import Settings
from single_records import JETSTREAM


def steps(prefix: str, amount: int) -> list[Step]:
    options = {"clients": 1, "amount": amount}
    return [*(Step(f"scanned by a filter that matches 1 in {each}", prefix + "filter", "s",
                   options | {"ahead": each}) for each in (10, 100)),
            Step("last record of a key, one at a time", prefix + "get", "s", options)]


def on_one_node(settings: Settings) -> Section:
    amount = settings.records(2_000_000)
    ours = [*steps("keys ", amount), Step("record at an offset, one at a time", "keys offset", "s",
                                          {"clients": 1, "amount": amount})]
    results = compare(settings, our_sides(settings, ours), lambda: [
        Side(JETSTREAM, lambda: Nats(settings), steps("", settings.records(200_000)))])
    return Section(report.rates(results), results)
