"""The rows for tables, beside the key-value store of NATS and Valkey."""
import glob
import json
import os
import signal
import subprocess
import sys
import time

import peer_programs
import report
from comparison import OURS, Side, Step, compare
from gateways import Gateway
from our_server import Railgun
from peer_servers import PAYLOAD_BYTES, Nats, Valkey
from processes import START_SECONDS_MAX, Command, Options, Run, Server, output_of
from report import Section
from settings import Settings
from single_records import JETSTREAM

KEYS, MANY_KEYS, MANY_PUTS = 100_000, 1_000_000, 10_000_000
PUTS_OF_RUN = 1_000_000
SETTLE_SECONDS = 5
VALUE = "x" * PAYLOAD_BYTES


def with_libnats(server: Server, settings: Settings, port: int, work: str, options: Options) -> Run:
    run = server.measure(Command(settings.load("buckets", work, port, "b", options)))
    if work == "list":
        run["msgs_per_s"] = options["amount"] / run["p50_us"] * 1e6
    return run


class OurBucket(Gateway):
    def run(self, work: str, stream: str, options: Options) -> Run:
        if work.startswith("keys "):
            output_of([*self.ctl(), "stream", "ensure", stream, "--table"])
            return Railgun.run(self, work, stream, options)
        return with_libnats(self, self.settings, int(self.address().split(":")[1]), work, options)


class NatsBucket(Nats):
    def run(self, work: str, stream: str, options: Options) -> Run:
        return with_libnats(self, self.settings, self.ports[0], work, options)


class ValkeyKeys(Valkey):
    def run(self, work: str, stream: str, options: Options) -> Run:
        """The keys are random: after five times as many puts, 99 % of them exist."""
        words = ["SET", "__rand_int__", VALUE] if work == "put" else ["GET", "__rand_int__"]
        count = options["amount"] * 5 if options["ahead"] > 1 else options["amount"] // 5
        return self.benchmark(1, count, ["-P", str(options["ahead"]), "-r", str(options["amount"]),
                                         *words])


def memory_of_key(settings: Settings, side: Side) -> str:
    """How much all processes grow from a tenth of the keys to all."""
    few, many = settings.scaled(KEYS), settings.scaled(MANY_KEYS)
    sizes = []
    with side.server() as server:
        for keys in few, many:
            server.run("put", "", {"clients": 1, "amount": keys, "ahead": 1000})
            sizes.append(server.memory("RssAnon"))
    return f"{(sizes[1] - sizes[0]) / (many - few):,.0f}"


def fill(server: Railgun, keys: int, puts: int) -> None:
    output_of([*server.ctl(), "stream", "ensure", "t", "--table"])
    for done in range(0, puts, PUTS_OF_RUN):
        amount = min(PUTS_OF_RUN, puts - done)
        output_of([server.settings.tool("load_keys"), "fill", f"127.0.0.1:{server.port()}", "t",
                   "1", "0.05", str(amount), str(keys)], os.environ | server.env)


def seconds_until_served(server: Railgun, node: int) -> float:
    began = time.monotonic()
    get = [*server.ctl(node), "get", "t", "key-0"]
    while subprocess.run(get, capture_output=True, check=False).returncode != 0:
        if time.monotonic() - began > START_SECONDS_MAX:
            sys.exit("the table is not served")
    return time.monotonic() - began


def large_tables(settings: Settings, programs: str) -> dict[str, str]:
    keys = settings.scaled(MANY_KEYS)
    cells = {}
    with Railgun(settings, programs) as server:
        fill(server, keys, keys)
        info = json.loads(output_of([*server.ctl(), "stream", "info", "t", "-o", "json"]))
        cells["bytes of `memory.keys` for a key"] = f"{info['keys_bytes'] / keys:.0f}"
        seconds = server.restart() + seconds_until_served(server, 0)
        cells[f"{keys:,} keys are served after a restart"] = f"{seconds:.1f} s"
    with Railgun(settings, programs, nodes=3) as server:
        fill(server, keys, keys)
        leader = server.node_for("t")
        os.kill(server.logd_pids[leader], signal.SIGKILL)
        seconds = seconds_until_served(server, (leader + 1) % server.nodes)
        cells["the same after the leader's crash, with the election"] = f"{seconds:.1f} s"
    keys = settings.scaled(KEYS)
    puts = int(os.environ.get("BENCH_PUTS", settings.scaled(MANY_PUTS)))
    with Railgun(settings, programs) as server:
        fill(server, keys, puts)
        time.sleep(SETTLE_SECONDS * settings.seconds)
        info = json.loads(output_of([*server.ctl(), "stream", "info", "t", "-o", "json"]))
        cells[f"kept after {puts:,} puts to {keys:,} keys"] = f"{info['bytes'] / 2**20:,.1f} MiB"
        for folder in "chunks", "db", "journal":
            files = glob.glob(server.path("data", "logd*", folder, "**"), recursive=True)
            size = sum(os.path.getsize(file) for file in files if os.path.isfile(file))
            cells[f"then on the disk in `{folder}`"] = f"{size / 2**20:,.1f} MiB"
    return cells


def on_one_node(settings: Settings) -> Section:
    if settings.against:
        return Section("Not compared between builds.\n\n")
    options = {"clients": 1, "amount": settings.scaled(KEYS)}
    steps = [Step("put, 1,000 at a time", "put", "", options | {"ahead": 1000}),
             Step("conditional put, 1,000 at a time", "update", "", options | {"ahead": 1000}),
             Step("get, 64 at a time", "get", "", options | {"ahead": 64}),
             Step("get, one at a time", "get", "", options | {"ahead": 1}),
             Step("list keys", "list", "", options | {"longer": 2})]
    native = Step("native put, in batches", "keys put", "t",
                  options | {"ahead": options["amount"], "longer": 2})
    sides = [Side(OURS, lambda: OurBucket(settings, settings.programs, "nats"), [*steps, native]),
             Side(JETSTREAM, lambda: NatsBucket(settings), steps),
             Side(peer_programs.valkey_name(), lambda: ValkeyKeys(settings),
                  [step for step in steps if step.work in ("put", "get")])]
    results = compare(settings, sides[:1], lambda: sides[1:])
    memory = ["bytes of memory for a key", *(memory_of_key(settings, side) for side in sides)]
    return Section(report.rates(results) + report.table(["one round", *results.sides], [memory])
                   + report.by_build(settings, lambda programs: large_tables(settings, programs)),
                   results)
