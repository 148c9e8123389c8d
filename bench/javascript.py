"""The rows about the library for JavaScript, beside nats.js with JetStream."""
import functools
import os

import report
from batches import CONSUME, PUBLISH
from comparison import OURS, Side, Step, compare
from our_server import Railgun
from peer_servers import Nats
from processes import Command, Options, Run, output_of
from report import Section
from settings import Settings

LOAD = os.path.join(os.path.dirname(os.path.abspath(__file__)), "javascript_load")
PACKAGE = os.path.join(LOAD, "..", "..", "sdk", "js")
OUR_IN_FLIGHT, THEIR_IN_FLIGHT = 4096, 512


def install(folder: str) -> None:
    if not os.path.isdir(os.path.join(folder, "node_modules")):
        output_of(["npm", "ci", "--prefix", folder])


@functools.cache
def built_library() -> str:
    """Builds our library. Returns the file that a program imports."""
    install(PACKAGE)
    output_of(["npm", "run", "--prefix", PACKAGE, "build"])
    return os.path.join(PACKAGE, "dist", "node.js")


def load(library: str, work: str, port: int, options: Options) -> Command:
    return Command(["node", os.path.join(LOAD, "load.mjs"), library, work, str(port),
                    str(options["count"]), str(options["inflight"])])


class RailgunFromNode(Railgun):
    def run(self, work: str, stream: str, options: Options) -> Run:
        return self.measure(load("railgun", work, self.port(), options))


class NatsFromNode(Nats):
    def run(self, work: str, stream: str, options: Options) -> Run:
        return self.measure(load("nats", work, self.ports[0], options))


def on_one_node(settings: Settings) -> Section:
    def steps(count: int, in_flight: int) -> list[Step]:
        options = {"count": settings.records(count), "inflight": in_flight}
        return [Step(PUBLISH, "publish", "s", options), Step(CONSUME, "consume", "s", options)]

    install(LOAD)
    built_library()
    ours = Side(OURS, lambda: RailgunFromNode(settings, settings.programs),
                steps(3_000_000, OUR_IN_FLIGHT))
    results = compare(settings, [ours], lambda: [
        Side("nats.js, JetStream", lambda: NatsFromNode(settings),
             steps(150_000, THEIR_IN_FLIGHT))])
    return Section(report.rates(results) + report.processor_times(results), results)
