"""The rows for clients of NATS and Kafka. The same NATS client works with Railgun and with NATS."""
import functools

import report
from batches import CONSUME, PUBLISH, READ
from comparison import OTHER_BUILD, OURS, Results, Side, Step, compare
from our_server import Railgun
from peer_servers import Nats, nats_client
from processes import Command, Options, Run, Server
from report import Section
from settings import Settings

ONE_REQUEST = "one request at a time"


def kafka_client(settings: Settings, address: str, work: str, topic: str,
                 options: Options) -> Command:
    return Command([settings.tool("kafka"), work, address, topic, str(options["count"]),
                    str(options["size"]), str(options.get("partitions", 1))])


class MockBroker(Server):
    """librdkafka's broker in memory, which runs in the client's process."""

    def __init__(self, settings: Settings) -> None:
        super().__init__()
        self.settings = settings

    def start(self) -> None:
        pass

    def run(self, work: str, stream: str, options: Options) -> Run:
        return self.measure(kafka_client(self.settings, "mock", work, stream, options))


class Gateway(Railgun):
    """Nodes whose clients use the protocol "nats", "kafka" or "amqp"."""

    def __init__(self, settings: Settings, programs: str, protocol: str, nodes: int = 1) -> None:
        super().__init__(settings, programs, nodes=nodes)
        self.protocol = protocol
        self.up_options = [f"--{protocol}-port", "0"]

    def address(self) -> str:
        with open(self.path("run", f"frontd-15.{self.protocol}.address"), encoding="ascii") as file:
            return file.read().strip()

    def run(self, work: str, stream: str, options: Options) -> Run:
        if self.protocol == "nats":
            return self.measure(Command(nats_client(
                self.settings, [f"nats://{self.address()}"], {}, work, stream, options)))
        return self.measure(kafka_client(self.settings, self.address(), work, stream, options))


def gateway_sides(settings: Settings, protocol: str, steps: list[Step],
                  nodes: int = 1) -> list[Side]:
    builds = {OURS: settings.programs, OTHER_BUILD: settings.against}
    return [Side(name, functools.partial(Gateway, settings, programs, protocol, nodes), steps)
            for name, programs in builds.items() if programs]


def beside_nats(settings: Settings, steps: list[Step]) -> Results:
    return compare(settings, gateway_sides(settings, "nats", steps),
                   lambda: [Side("NATS", lambda: Nats(settings), steps)])


def nats_clients(settings: Settings) -> Section:
    def work(count: int, size: int = 100, **more: int) -> Options:
        return {"count": settings.records(count), "size": size} | more

    subjects = work(1_200_000)
    many = beside_nats(settings, [
        Step("to a subscriber, 100 B", "ephemeral", "e", work(4_000_000)),
        Step("to a subscriber, 1 KiB", "ephemeral", "e", work(1_500_000, 1024)),
        Step("to a subscriber, a new subject each", "ephemeral", "e",
             subjects | {"topics": subjects["count"]}),
        Step("requests, 64 at a time", "request", "r", work(200_000, clients=64)),
        Step(f"JetStream: {PUBLISH}", "publish", "s", work(1_500_000)),
        Step(f"JetStream: {CONSUME}", "consume", "s", work(1_500_000))])
    single = beside_nats(settings, [Step(ONE_REQUEST, "request", "r", work(20_000))])
    return Section(report.rates(many) + report.processor_times(many) + report.latencies(single),
                   Results(many.sides, many.runs | single.runs))


def kafka_clients(settings: Settings) -> Section:
    work: Options = {"count": settings.records(4_000_000), "size": 100}
    steps = [Step(PUBLISH, "publish", "s", work), Step(READ, "read", "s", work)]
    results = compare(settings, gateway_sides(settings, "kafka", steps), lambda: [
        Side("with librailgun", lambda: Railgun(settings, settings.programs), steps)])
    return Section(report.rates(results) + report.processor_times(results), results)


def kafka_transactions(settings: Settings) -> Section:
    many: Options = {"count": settings.records(4_000_000), "size": 100}
    few: Options = {"count": settings.records(2000), "size": 100}
    steps = [Step("batches, idempotent", "publish", "a", many),
             Step("batches, a commit every 100 ms", "txn-publish", "b", many),
             Step("one publish at a time", "single", "c", few),
             Step("one record and one position in each transaction", "txn-single", "d", few)]
    results = compare(settings, gateway_sides(settings, "kafka", steps), list)
    return Section(report.rates(results) + report.processor_times(results), results)
