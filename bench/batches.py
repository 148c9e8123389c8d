"""The rows for programs that have many records in flight."""
import peer_programs
import report
from comparison import OURS, Results, Side, Step, compare, our_sides
from our_server import Railgun
from peer_servers import Nats, Valkey
from processes import Options
from report import Section
from settings import Settings
from single_records import JETSTREAM

PUBLISH, CONSUME, READ = "publish", "consume and acknowledge", "read in order"
MEMBERS = f"{CONSUME}, 4 members"


def stream_steps(options: Options, suffix: str = "", stream: str = "s") -> list[Step]:
    return [Step(PUBLISH + suffix, "publish", stream, options),
            Step(CONSUME + suffix, "consume", stream, options)]


def member_steps(options: Options) -> list[Step]:
    return [Step(MEMBERS, "consume", "s", options | {"members": 4, "group": 4})]


def section(results: Results) -> Section:
    return Section(report.rates(results) + report.processor_times(results), results)


def on_one_node(settings: Settings) -> Section:
    def steps(options: Options, suffix: str = "") -> list[Step]:
        return [*stream_steps(options, suffix), Step(READ + suffix, "read", "s", options)]

    ours = {"count": settings.records(12_000_000), "size": 100}
    theirs = {"count": settings.records(250_000), "size": 100}
    sides = our_sides(settings, steps(ours) + member_steps(ours))
    variants: dict[str, Options] = {"with message IDs": {"ids": True},
                                    f"to {settings.scaled(10_000):,} streams":
                                    {"streams": settings.scaled(10_000)}}
    for row, options in variants.items():
        sides += our_sides(settings, [Step(f"{PUBLISH} {row}", "publish", "s", ours | options)])
    sides += our_sides(settings, steps({"count": settings.records(900_000), "size": 1000},
                                       ", 1,000 bytes"))
    return section(compare(settings, sides, lambda: [
        Side(peer_programs.valkey_name(), lambda: Valkey(settings),
             steps(theirs | {"pipeline": 512})),
        Side(JETSTREAM, lambda: Nats(settings), steps(theirs) + member_steps(theirs))]))


def on_three_nodes(settings: Settings) -> Section:
    ours = stream_steps({"count": settings.records(5_000_000), "size": 100})
    theirs = stream_steps({"count": settings.records(120_000), "size": 100})
    return section(compare(settings, our_sides(settings, ours, nodes=3), lambda: [
        Side(f"{OURS}, through another node",
             lambda: Railgun(settings, settings.programs, nodes=3, indirect=True), ours),
        Side(JETSTREAM, lambda: Nats(settings, nodes=3), theirs)]))


def encrypted(settings: Settings) -> Section:
    ours: list[Step] = []
    theirs: list[Step] = []
    for name, size, our_count, their_count in (("100 B", 100, 8_000_000, 120_000),
                                               ("1 KiB", 1024, 900_000, 70_000)):
        for steps, count in ((ours, our_count), (theirs, their_count)):
            options = {"count": settings.records(count), "size": size}
            steps += stream_steps(options, f", {name}", f"s{size}")
            steps.append(Step(f"topic to 1 subscriber, {name}", "ephemeral", "e",
                              options | {"count": 3 * options["count"]}))
    results = compare(settings, our_sides(settings, ours, tls=True),
                      lambda: [Side("NATS", lambda: Nats(settings, tls=True), theirs)])
    return Section(report.rates(results), results)
