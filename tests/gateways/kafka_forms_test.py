"""What a reader gets never depends on whether batches are stored packed or plain.

Twin streams get the same drawn batches. After each change, every way of reading must give the same
result for both. A new way is a function with `@way`.
"""

import json
import shutil
import signal
import subprocess
import threading
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from random import Random
from typing import Any
from urllib.request import urlopen

from gateway_node import PATIENCE, SEED, Node, main, wait_for
from jetstream_peer import Peer
from kafka.protocol.offset import OffsetRequest  # type: ignore[import]
from kafka_batches import CODECS, ENOUGH_NOISE, JAVA_GREETING, PACKING, Record
from kafka_batches import batches_in, compressed, fetch_request, noise
from kafka_share_client import Worker, configure
from kafka_wire_test import Client

SMALL_FILES = {
    "RAILGUN_LOGD_JOURNAL_FILE_SIZE": "1M",
    "RAILGUN_LOGD_JOURNAL_RESERVE": "4M",
    "RAILGUN_LOGD_JOURNAL_RELEASE_INTERVAL": "50ms",
    "RAILGUN_LOGD_HISTORY_JOURNAL": "2M",
    "RAILGUN_LOGD_LIMITS_BATCH_SIZE": "256K",
    "RAILGUN_LOGD_RETENTION_INTERVAL": "50ms",
    "RAILGUN_LOGD_DB_SAVE_INTERVAL": "100ms",
}
NAMES = "packed", "plain"
KEYS = [f"{place}.{number}" for place in ("eu", "us") for number in range(6)]
BEGIN_MS = 1_700_000_000_000


def ask(node: Node, words: str) -> Any:
    return json.loads(node.adminctl(*words.split(), "-o", "json"))


def exit_code(node: Node, *words: str) -> int:
    command = node.command(*words)
    return subprocess.run(command, capture_output=True, timeout=PATIENCE, check=False).returncode


def lines(text: str) -> list[Any]:
    return [json.loads(line) for line in text.splitlines()]


def timeless(records: list[Any]) -> list[Any]:
    """Leave out what comes from the server's clock."""
    times = "ts_us", "time", "epoch"
    return [{name: each[name] for name in each if name not in times} for each in records]


def java(node: Node) -> Client:
    client = Client(node)
    client.send_bytes(*JAVA_GREETING)
    client.receive_bytes()
    return client


def fetch(client: Client, topic: str, offset: int, size: int = 1 << 20) -> Iterator[bytes]:
    """Yield the replies from the offset to the end."""
    parts: list[Any] = []

    def is_answered() -> bool:
        parts[:] = client.send(fetch_request(topic, offset, size)).receive().topics[0][1][0]
        return bool(parts[1] == 0 and parts[-1])

    while not parts or offset < parts[2]:
        wait_for(is_answered)
        yield parts[-1]
        last = batches_in(parts[-1])[-1]
        offset = last.base_offset + last.last_offset_delta + 1


def seal(*nodes: Node) -> None:
    """Publish to another stream, until none of the journals' present files is left."""
    files = [file for node in nodes for file in node.dir.glob("data/logd/journal/*.jnl")]
    nodes[0].adminctl("stream", "ensure", "busy")

    def turn() -> bool:
        nodes[0].adminctl("pub", "busy", stdin=f"{'x' * 60_000}\n" * 20)
        return not any(file.exists() for file in files)

    wait_for(turn)


class Receiver(BaseHTTPRequestHandler):
    records: dict[str, dict[int, Any]] = defaultdict(dict)  # by path and offset

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.records[self.path].update({each["offset"]: each for each in body["records"]})
        self.send_response(204)
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        pass


class Twins:
    def __init__(self, node: Node) -> None:
        self.node, self.dice = node, Random(SEED)
        self.kept: dict[int, Record] = {}  # by Railgun's offset
        self.middles: list[int] = []  # an offset inside each packed batch
        self.end, self.looks = 1, 0
        self.receiver = ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
        threading.Thread(target=self.receiver.serve_forever, daemon=True).start()
        node.adminctl("stream", "ensure", "packed")
        node.adminctl("stream", "ensure", "plain", "--recompress", "true")

    def do(self, words: str) -> None:
        for name in NAMES:
            self.node.adminctl(*words.replace("NAME", name).split())

    def draw_record(self, size: int) -> Record:
        dice = self.dice
        key = dice.choice([None, b"", *(key.encode() for key in KEYS)])
        value = (noise(dice, size or 20) + "again " * dice.randrange(100)).encode()
        headers = [(dice.choice("hi"), dice.choice([None, b"", b"v"])) for _ in range(3)]
        return Record(
            BEGIN_MS + 10 * self.end + dice.randrange(-200, 200),
            key,
            value if size else dice.choice([None, b"", value, value, value]),
            tuple(headers[: dice.randrange(4)]),
        )

    def send(self, codec: str, records: list[Record]) -> None:
        client, batch = Client(self.node), compressed(codec, records)
        for name in NAMES:
            assert client.produce(name, batch) == (0, self.end - 1)
        self.kept |= dict(enumerate(records, self.end))
        self.end += len(records)

    def write(self) -> None:
        """Send a large batch with each codec, and some small ones."""
        before = self.node.metric("packed_batches_total")
        plan = [(codec, ENOUGH_NOISE) for codec in CODECS] + [("lz4", 0), ("none", 0)]
        for codec, size in self.dice.sample(plan, len(plan)):
            count = self.dice.randrange(6, 20) if size else 2
            records = [self.draw_record(0) for _ in range(count - 1)]
            records.insert(self.dice.randrange(count), self.draw_record(size))
            if size and codec in PACKING:
                self.middles.append(self.end + self.dice.randrange(2, count - 2))
            self.send(codec, records)
        assert self.node.metric("packed_batches_total") == before + len(PACKING)

    def remove(self, first: int, last: int) -> None:
        self.do(f"stream remove NAME --offsets {first}-{last} --yes NAME")
        self.kept = {at: each for at, each in self.kept.items() if not first <= at <= last}

    def wait_for_first(self, first: int) -> None:
        for name in NAMES:
            wait_for(lambda: ask(self.node, f"stream info {name}")["first_offset"] >= first)
        self.kept = {at: each for at, each in self.kept.items() if at >= first}

    def restart(self) -> None:
        self.node.adminctl("down")
        self.node.up()

    def compare(self, step: str) -> None:
        """The order is drawn, because only the first reader finds the caches empty."""
        for read in self.dice.sample(WAYS, len(WAYS)):
            self.looks += 1
            seed = self.dice.random()
            packed, plain = (read(Look(self, name, Random(seed))) for name in NAMES)
            wrong = [pair for pair in zip(packed, plain, strict=True) if pair[0] != pair[1]]
            assert packed and not wrong, f"{step}, {read.__name__}: {wrong[:1]}"

    def expect_packed(self) -> None:
        """Look after the last removed record, because a reply with a gap is plain."""
        offset = max(set(range(self.end)) - self.kept.keys())
        for name, wanted in ("packed", set(range(len(CODECS)))), ("plain", {0}):
            replies = b"".join(fetch(java(self.node), name, offset))
            assert {each.compression_type for each in batches_in(replies)} == wanted


class Look:
    """One way of reading, at one of the twins."""

    def __init__(self, twins: Twins, name: str, dice: Random) -> None:
        self.twins, self.node, self.kept = twins, twins.node, twins.kept
        self.name, self.dice, self.group = name, dice, f"{name}{twins.looks}"
        self.offset = dice.choice(list(self.kept))
        self.rest = sum(at >= self.offset for at in self.kept)

    def run(self, words: str) -> str:
        words = words.replace("NAME", self.name).replace("GROUP", self.group)
        return self.node.adminctl(*words.split(), "-o", "json")

    def records(self, words: str) -> list[Any]:
        return timeless(lines(self.run(words)))

    def get(self, query: str) -> list[Any]:
        port = (self.node.dir / "run/frontd-0.port").read_text().strip()
        url = f"http://127.0.0.1:{port}/v1/streams/{self.name}/records?{query}"
        with urlopen(url, timeout=PATIENCE) as answer:
            return lines(answer.read().decode())

    def expect_sent(self, records: list[Any], first: int = 0) -> list[Any]:
        """Compare what a Kafka client has got with what was produced."""
        found = [(r.offset + 1, (r.timestamp, r.key, r.value, tuple(r.headers))) for r in records]
        assert found == [each for each in self.kept.items() if each[0] >= first], self.name
        return found


Way = Callable[[Look], list[Any]]
WAYS: list[Way] = []


def way(function: Way) -> Way:
    WAYS.append(function)
    return function


@way
def natively(look: Look) -> list[Any]:
    records = look.records("read NAME")
    assert [each["offset"] for each in records] == list(look.kept)
    return records


@way
def over_http_by_offset_and_key(look: Look) -> list[Any]:
    queries = [f"from={look.offset}&limit=1", f"from={look.offset}&limit=9", "from=-5"]
    queries += [f"key={look.dice.choice(KEYS)}", "key=none", "filter=eu.*", "last_per_key"]
    return [timeless(look.get(query)) for query in queries]


@way
def by_time_of_storing(look: Look) -> list[Any]:
    records = look.get("")
    chosen = look.dice.choice(records)
    time = datetime(1970, 1, 1) + timedelta(microseconds=chosen["ts_us"])
    found = look.get(f"from=@{time.isoformat()}Z")
    assert found == [each for each in records if each["ts_us"] >= chosen["ts_us"]]
    return timeless(records)


@way
def by_time_of_the_producer(look: Look) -> list[Any]:
    client, found = Client(look.node), []
    for record in look.dice.choices(list(look.kept.values()), k=5):
        request = OffsetRequest[1](-1, [(look.name, [(0, record.time_ms)])])
        found.append(client.send(request).receive().topics[0][1][0])
        first = min(at for at, each in look.kept.items() if each.time_ms >= record.time_ms)
        assert found[-1] == (0, 0, look.kept[first].time_ms, first - 1), (look.name, found, first)
    return found


@way
def in_groups(look: Look) -> list[Any]:
    mode, prefetch = look.dice.choice(["shared", "exclusive", "keyed"]), look.dice.choice([7, 500])
    options = f"--mode {mode} --prefetch {prefetch} --from {look.offset} -n {look.rest}"
    records = look.records(f"consume NAME -g GROUP {options}")
    count = sum((each.key or b"").startswith(b"us.") for each in look.kept.values())
    filtered = look.records(f"consume NAME -g GROUP-us --filter us.* -n {count}")
    return sorted(records, key=lambda each: int(each["offset"])) + filtered


@way
def as_dead_letters(look: Look) -> list[Any]:
    look.run(f"group ensure NAME GROUP --dlq GROUP --from {look.offset}")
    look.run(f"consume NAME -g GROUP --reject -n {look.rest}")
    letters = look.records(f"read GROUP --follow -n {look.rest}")
    for each in letters:
        each["headers"] = [h for h in each["headers"] if not h["name"].startswith("rg-dlq-")]
        each.pop("id", None)
    return letters


@way
def as_a_push(look: Look) -> list[Any]:
    Receiver.records.clear()  # an earlier test may have used the same path
    look.run(f"push ensure NAME GROUP -u http://127.0.0.1:{look.twins.receiver.server_port}/GROUP")
    pushed = Receiver.records[f"/{look.group}"]
    wait_for(lambda: len(pushed) >= len(look.kept))
    look.run("push delete NAME GROUP --yes GROUP")
    return timeless(list(pushed.values()))


@way
def through_nats(look: Look) -> list[Any]:
    with closing(Peer(look.node.address("nats"))) as peer:
        one = peer.api(f"STREAM.MSG.GET.{look.name}", {"seq": look.offset})["message"]
        one["subject"] = one["subject"].replace(look.name, "NAME")
        return [*timeless([one]), *peer.listing(peer.watch(look.name, "eu.*", "all")[0])]


@way
def through_kafka(look: Look) -> list[Any]:
    found = []
    for client in Client(look.node), java(look.node):
        for first, size in (min(look.kept), 1 << 20), (look.offset, look.dice.choice([1, 5000])):
            batches = batches_in(b"".join(fetch(client, look.name, first - 1, size)))
            assert all(each.validate_crc() for each in batches if each.compression_type)
            found += look.expect_sent([record for each in batches for record in each], first)
    return found


@way
def in_a_share_group(look: Look) -> list[Any]:
    settings = {"share_auto_offset_reset": "earliest", "share_record_lock_duration_ms": 3_600_000}
    assert configure(Client(look.node), look.group, **settings) == 0
    worker, records = Worker(java(look.node), look.group).join(look.name), []

    def has_all() -> bool:
        worker.fetch(wait_ms=500)
        records.extend(worker.records)
        return len(records) >= len(look.kept)

    wait_for(has_all)
    worker.close()
    return look.expect_sent(records)


@way
def as_an_operator(look: Look) -> list[Any]:
    look.run("stream verify NAME")
    info = json.loads(look.run("stream info NAME"))
    return [(name, info[name]) for name in ("first_offset", "next_offset", "records")]


@way
def from_a_backup(look: Look) -> list[Any]:
    look.run(f"stream backup NAME {look.node.dir}/GROUP.tar")
    look.run(f"stream restore {look.node.dir}/GROUP.tar --as GROUP")
    assert lines(look.run("read GROUP")) == look.get("")
    return [json.loads(look.run("stream info GROUP"))["bytes"]]


def set_store(node: Node) -> None:
    (node.dir / "store").mkdir()
    node.adminctl("store", "set", f"dir:{node.dir}/store")


def test_readers_get_the_same_from_memory_journal_and_chunks(_: Node) -> None:
    with Node(env=SMALL_FILES) as node:
        twins = Twins(node)
        for _round in range(3):
            twins.write()
        twins.compare("in memory")
        journal = [ask(node, f"inspect {file}") for file in node.dir.glob("data/logd/*/*.jnl")]
        assert {each["packed"] for file in journal for each in file["frames"]} == {"", *PACKING}
        twins.remove(twins.middles[2], twins.middles[2])
        twins.do(f"stream purge NAME --before {twins.middles[0]} --yes NAME")
        twins.wait_for_first(twins.middles[0])
        twins.restart()
        twins.compare("in the journal")
        seal(node)
        twins.remove(twins.middles[4], twins.middles[6])
        twins.restart()
        twins.compare("sealed")
        twins.expect_packed()


def test_the_first_search_by_key_reads_a_large_batch_in_one_step(_: Node) -> None:
    dice = Random(SEED)
    records = [Record(BEGIN_MS, b"k%d" % at, noise(dice, 50).encode() * 400) for at in range(200)]
    with Node() as node:
        node.adminctl("stream", "ensure", "t")
        assert Client(node).produce("t", compressed("zstd", records)) == (0, 0)
        set_store(node)
        node.adminctl("store", "ship", "--wait")  # which seals it
        node.adminctl("down")
        shutil.rmtree(node.dir / "data/logd/keys", ignore_errors=True)
        node.up()
        assert node.adminctl("read", "t", "--key", "k190", "-f", "%o") == "191"
        assert node.metric("key_tables_built_total") <= 1


def test_max_bytes_and_compaction_keep_the_same_records(_: Node) -> None:
    def sizes() -> list[int]:
        return [ask(node, f"stream info {name}")["bytes"] for name in NAMES]

    def offsets(name: str) -> list[int]:
        return [int(word) for word in node.adminctl("read", name, "-f", "%o ").split()]

    with Node(env=SMALL_FILES) as node:
        twins = Twins(node)
        for change in lambda: None, twins.restart, lambda: seal(node), twins.restart:
            twins.do("stream set NAME --max-bytes 0")
            twins.write()
            size = sizes()[1]
            change()
            wait_for(lambda: sizes() == [size, size])
            limit = size - twins.dice.randrange(5000, 10000)
            twins.do(f"stream set NAME --max-bytes {limit}B --allow-data-loss")
            wait_for(lambda: max(sizes()) <= limit)
            assert offsets("packed") == offsets("plain") and sizes()[0] > limit - 2 * ENOUGH_NOISE
        twins.wait_for_first(offsets("plain")[0])
        twins.do("stream set NAME per_key=1 --allow-data-loss")
        last = {each.key: at for at, each in twins.kept.items()}
        twins.kept = {at: r for at, r in twins.kept.items() if r.key is None or last[r.key] == at}
        wait_for(lambda: offsets("packed") == offsets("plain") == list(twins.kept))


def test_readers_get_the_same_from_the_store_and_after_a_restore(_: Node) -> None:
    env = SMALL_FILES | {"RAILGUN_RAFTD_STORE_MAX_LAG": "2s", "RAILGUN_LOGD_HISTORY_LOCAL": "1"}
    with Node(env=env) as lost, Node() as new:
        twins = Twins(lost)
        for _round in range(2):
            twins.write()
        set_store(lost)
        lost.adminctl("store", "ship", "--wait")
        twins.send("none", [twins.draw_record(0)])  # the last record is never evicted
        wait_for(lambda: lost.metric("chunk_bytes") < 10_000)
        twins.restart()
        count = sum(at >= twins.middles[0] for at in twins.kept)
        twins.do(f"stream set NAME --max-records {count} --allow-data-loss")
        twins.wait_for_first(twins.middles[0])
        twins.do("stream set NAME --max-records 0")
        twins.remove(twins.middles[2], twins.middles[2])
        twins.compare("evicted")
        twins.expect_packed()
        assert lost.metric("ship_fetches_total") > 0

        lost.adminctl("store", "ship", "--wait")
        twins.write()
        twins.remove(twins.middles[9], twins.middles[9])
        wait_for(lambda: lost.metric("store_pending_streams") == 0)
        (new.dir / "key").write_text(lost.adminctl("store", "key"))
        lost.signal_all(signal.SIGKILL)
        new.adminctl("restore", "--from", f"dir:{lost.dir}/store", "--key", f"{new.dir}/key")
        new.adminctl("cluster", "resume")  # pushes wait while the cluster is on hold
        twins.node = new
        twins.compare("restored")


def test_a_repair_takes_recent_batches_from_the_store(_: Node) -> None:
    with Node(env=SMALL_FILES | {"RAILGUN_RAFTD_STORE_MAX_LAG": "2s"}) as node:
        twins = Twins(node)
        twins.write()
        twins.do(f"stream purge NAME --before {twins.middles[0]} --yes NAME")
        twins.wait_for_first(twins.middles[0])
        set_store(node)
        wait_for(lambda: node.metric("ship_recent_objects_total"))
        twins.write()
        wait_for(lambda: node.metric("store_pending_streams") == 0)
        node.adminctl("down")
        shutil.rmtree(node.dir / "data/logd")
        node.up()
        wait_for(lambda: exit_code(node, "stream", "repair", "--all", "--accept-loss") == 0)
        twins.expect_packed()
        through_kafka(Look(twins, "packed", twins.dice))


if __name__ == "__main__":
    main(globals())
