"""The rows for ephemeral messages and requests."""
import report
from comparison import Side, Step, compare, our_sides
from peer_servers import Mosquitto, Nats
from report import Section
from settings import Settings

ONE_SUBSCRIBER, REQUEST = "1 subscriber, 100 B", "request and reply, 100 B"
OVERLOAD = "a handler of 10 ms, 200 requests a second, callers wait 1 s"
CAPACITY = 100  # requests a second
# The row, its options, and how many thousand messages Railgun, NATS and Mosquitto get.
ROWS = [
    ("1 subscriber, 16 B", {"size": 16}, (16_000, 2_500, 80)),
    (ONE_SUBSCRIBER, {"size": 100}, (12_000, 2_000, 80)),
    ("1 subscriber, 1 KiB", {"size": 1024}, (3_000, 700, 60)),
    ("4 subscribers, 100 B", {"size": 100, "subs": 4}, (4_000, 500, 20)),
    ("100,000 topics, 10,000 wildcard subscriptions, 100 B",
     {"size": 100, "subs": 10_000, "topics": 100_000}, (3_000, 600, 40)),
]


def messages(settings: Settings) -> Section:
    ours, nats, mosquitto = (
        [Step(row, "ephemeral", "e", options | {"count": settings.records(counts[side] * 1000)})
         for row, options, counts in ROWS] for side in range(3))
    results = compare(settings, our_sides(settings, ours), lambda: [
        Side("NATS", lambda: Nats(settings), nats),
        Side("Mosquitto", lambda: Mosquitto(settings), mosquitto)])
    return Section(report.rates(results) + report.processor_times(results), results)


def requests(settings: Settings) -> Section:
    steps = [Step(REQUEST, "request", "r", {"count": settings.records(10_000), "size": 100})]
    results = compare(settings, our_sides(settings, steps),
                      lambda: [Side("NATS", lambda: Nats(settings), steps)])
    return Section(report.latencies(results), results)


def overload(settings: Settings) -> Section:
    """A service is offered twice its capacity. Measuring begins once its backlog has built up."""
    steps = [Step(OVERLOAD, "overload", "o", {"clients": 2, "amount": 2 * CAPACITY, "longer": 5})]
    results = compare(settings, our_sides(settings, steps),
                      lambda: [Side("NATS", lambda: Nats(settings), steps)])
    return Section(report.by_side(results, "share of the capacity that is answered in time",
                                  lambda row, side: f"{results.median(row, side) / CAPACITY:.2f}"),
                   results)
