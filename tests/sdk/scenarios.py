"""scenarios: what every library must do on one node. Each scenario has its own namespace."""

import json
import re
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cache

from sdk_drivers import WAIT_MS, Driver, Json, Refused, decoded
from sdk_nodes import Node, wait_for

TEXT = "Grüße, 世界 🚂 \ufeff\r\n\0"
BYTES = bytes(range(256))
MIB = 1 << 20


@dataclass
class Scene:
    """What a scenario works with."""

    library: str
    node: Node
    namespace: str
    spare_driver: Callable[[], Driver]
    connected: list[Driver] = field(default_factory=list)

    def client(self, **options: object) -> Driver:
        """Return one more connected driver. The default is the scenario's namespace."""
        driver = self.spare_driver()
        usual = {} if "server" in options else {"namespace": self.namespace}
        driver("connect", **{"server": self.node.address, "timeout_ms": WAIT_MS} | usual | options)
        self.connected.append(driver)
        return driver

    def disconnect(self, driver: Driver) -> None:
        """Close the client of a driver."""
        driver("disconnect")
        self.connected.remove(driver)

    def adminctl(self, *arguments: str) -> str:
        """Run a command in the scenario's namespace."""
        return self.node.adminctl("--namespace", self.namespace, *arguments)

    def group_info(self) -> Json:
        """Return what the server knows of the group g of the stream s."""
        return dict(json.loads(self.adminctl("group", "info", "s", "g", "--output", "json")))

    def filled(self, *keys: str, count: int = 0) -> Driver:
        """Return a client, and fill the stream s: a record for each key, or so many without one."""
        client = self.client()
        client("ensure_stream", stream="s")
        messages = [{"payload": str(n), "key": key} for n, key in enumerate(keys, 1)]
        messages += [{"payload": str(n)} for n in range(1, count + 1)]
        if messages:
            client("publish_batch", stream="s", messages=messages)
        return client

    @contextmanager
    def refusal(self, name: str, cause: str = "") -> Iterator[Json]:
        """Expect an error with this name, its code, a cause and its remedy."""
        error: Json = {}
        try:
            yield error
        except Refused as refused:
            error |= refused.error
        assert error.get("name") == name, f"expected {name}, not {error or 'success'}"
        assert error["code"] == explained(name)["code"], error
        assert error["cause"] and cause in error["cause"], error
        # For remedies, the C library refers to `adminctl explain`.
        assert self.library == "c" or error["remedy"], error


@cache
def explained(name: str) -> Json:
    """Return what adminctl says about an error."""
    return dict(json.loads(subprocess.check_output(["adminctl", "explain", name, "-o", "json"])))


SCENARIOS: list[Callable[[Scene], None]] = []
scenario = SCENARIOS.append


def same(got: object, wanted: object) -> None:
    """Compare two values."""
    assert got == wanted, f"got {got!r:.600}, expected {wanted!r:.600}"


def payloads(records: list[Json]) -> list[bytes]:
    """Return the payloads of records."""
    return [record["payload"] for record in records]


def read_all(client: Driver, stream: str) -> list[Json]:
    """Return all records of a stream."""
    info = client("describe", stream=stream)
    client("read", "all", stream=stream)
    records = client.take("all", info["next_offset"] - info["first_offset"])
    client("close", of="all")
    return records


# --- streams and publishing ---


@scenario
def ensure_creates_once_and_changes_only_with_a_higher_version(scene: Scene) -> None:
    client = scene.client()
    with scene.refusal("ENSURE_FIRST"):
        client("publish", stream="s", message={"payload": "early"})
    client("ensure_stream", stream="s", record_max_bytes=100)
    client("ensure_stream", stream="s", record_max_bytes=100)
    client("ensure_stream", stream="s")
    with scene.refusal("VERSION_CONFLICT", "record_max_bytes"):
        client("ensure_stream", stream="s", record_max_bytes=300)
    for offset in range(1, 11):  # a change holds for the very next publish
        with scene.refusal("TOO_LARGE"):
            client("publish", stream="s", message={"payload": "x" * 200})
        client("ensure_stream", stream="s", version=2 * offset, record_max_bytes=300)
        same(client("publish", stream="s", message={"payload": "x" * 200}), {"offset": offset})
        client("ensure_stream", stream="s", version=2 * offset + 1, record_max_bytes=100)
    same(client("describe", stream="s"), {"first_offset": 1, "next_offset": 11})


@scenario
def publishes_in_the_background_keep_their_order(scene: Scene) -> None:
    client, count = scene.filled(), 3000
    messages = [{"payload": str(n)} for n in range(count)]
    same(client("publish_many", stream="s", messages=messages)["results"], [*range(1, count + 1)])
    same(payloads(read_all(client, "s")), [b"%d" % n for n in range(count)])


@scenario
def a_known_id_is_stored_once(scene: Scene) -> None:
    client = scene.client()
    client("ensure_stream", stream="s", dedup="required")
    a, b, c = ({"payload": name, "id": name} for name in "abc")
    same([client("publish", stream="s", message=m)["offset"] for m in (a, b, a)], [1, 2, 1])
    other = {"payload": "other", "id": "a"}
    with scene.refusal("DUPLICATE_MISMATCH"):
        client("publish", stream="s", message=other)
    same(client("publish_many", stream="s", messages=[b, other, c])["results"], [2, -417, 3])
    same([record["id"] for record in read_all(client, "s")], [b"a", b"b", b"c"])


@scenario
def a_wrong_expectation_stores_nothing_and_names_the_next_offset(scene: Scene) -> None:
    client, two = scene.filled(), [{"payload": "b"}, {"payload": "c"}]
    same(client("publish", stream="s", message={"payload": "a"}, expect_offset=1)["offset"], 1)
    with scene.refusal("WRONG_OFFSET") as error:
        client("publish_batch", stream="s", messages=two, expect_offset=1)
    same(error["next_offset"], 2)
    with scene.refusal("WRONG_OFFSET"):
        client("publish", stream="s", message={"payload": "x"}, expect_offset=2**32 + 2)
    same(client("publish_batch", stream="s", messages=two, expect_offset=2)["offset"], 2)
    same(payloads(read_all(client, "s")), [b"a", b"b", b"c"])


@scenario
def text_and_bytes_come_back_unchanged(scene: Scene) -> None:
    client, text = scene.filled(), TEXT.encode()
    messages = [
        {"payload": TEXT, "key": TEXT, "id": TEXT, "headers": [["größe", TEXT], ["b", ""]]},
        {"payload": BYTES, "key": BYTES, "id": BYTES[128:], "headers": [["raw", BYTES]]},
        {"payload": "", "headers": [["twice", "1"], ["twice", "2"], ["__proto__", "3"]]},
    ]
    wanted = [
        (text, text, text, [("größe".encode(), text), (b"b", b"")]),
        (BYTES, BYTES, BYTES[128:], [(b"raw", BYTES)]),
        (b"", b"", b"", [(b"twice", b"1"), (b"twice", b"2"), (b"__proto__", b"3")]),
    ]
    same(client("publish_many", stream="s", messages=messages)["results"], [1, 2, 3])
    client("consume", "c", stream="s", group="g")
    for records in read_all(client, "s"), client.take("c", 3):
        same([(r["payload"], r["key"], r["id"], r["headers"]) for r in records], wanted)
    same(client("get", stream="s", key=BYTES)["record"]["offset"], 2)


@scenario
def what_is_beyond_a_limit_is_refused_and_harms_nothing_else(scene: Scene) -> None:
    client, small, largest = scene.filled(), {"payload": "small"}, "x" * (MIB - 4)
    same(client("publish", stream="s", message={"payload": largest})["offset"], 1)
    too_large: list[Json] = [
        {"payload": largest + "x"},
        {"payload": "", "id": "i" * 129},
        {"payload": "", "headers": [[f"h{n}", ""] for n in range(33)]},
    ]
    results = client("publish_many", stream="s", messages=[small, *too_large, small])["results"]
    same(results, [2, -413, -413, -413, 3])
    for batch in [small, too_large[0]], [{"payload": "x" * 5 * MIB}]:
        with scene.refusal("TOO_LARGE"):
            client("publish_batch", stream="s", messages=batch)
    with scene.refusal("TOO_LARGE"):
        client("send", topic="t", payload=largest + "xxxxx")
    same(payloads(read_all(client, "s")), [largest.encode(), b"small", b"small"])


@scenario
def invalid_names_are_refused(scene: Scene) -> None:
    client = scene.filled()
    commands: list[tuple[str, Json]] = [
        ("ensure_stream", {"stream": "two words"}),
        ("ensure_group", {"stream": "s", "group": "a/b"}),
        ("read", {"as": "r", "stream": "s", "filter": "pea*"}),
        ("subscribe", {"as": "t", "matchers": ["a..b"]}),
        ("send", {"topic": "a.*", "payload": ""}),
    ]
    for op, fields in commands:
        error = client.attempt(op, **fields).get("error", {})
        assert error.get("name") in ("BAD_REQUEST", "BAD_CONFIG", "USAGE"), (op, error)
    same(client("publish", stream="s", message={"payload": ""})["offset"], 1)


# --- reading ---


@scenario
def a_reader_starts_where_it_is_told_and_follows(scene: Scene) -> None:
    client = scene.filled(count=5)
    starts: list[tuple[object, int]] = [
        ("first", 1),
        ({"offset": 3}, 3),
        ({"last": 2}, 4),
        ("latest", 6),
        ({"time_ms": int(time.time() - 3600) * 1000}, 1),
        ({"time_ms": int(time.time() + 3600) * 1000}, 6),
    ]
    for number, (start, _) in enumerate(starts):
        client("read", f"r{number}", stream="s", start=start)
    same(client.poll("r3"), [])
    scene.adminctl("pub", "s", "new")
    for number, (_, first) in enumerate(starts):
        same(client.offsets(f"r{number}", 7 - first), [*range(first, 7)])


@scenario
def removed_records_and_unknown_streams_cannot_be_read(scene: Scene) -> None:
    client = scene.filled(count=5)
    scene.adminctl("stream", "purge", "s", "--keep", "2", "--yes", "s")
    with scene.refusal("OUT_OF_RANGE"):
        client("read", "r", stream="s", start={"offset": 2})
        client.take("r", 1)
    same(payloads(read_all(client, "s")), [b"4", b"5"])
    with scene.refusal("NOT_FOUND"):
        client("consume", "c", stream="unknown", group="g")


@scenario
def records_are_found_by_key(scene: Scene) -> None:
    client = scene.filled("eu.pear", "us.pear", "eu.plum", "eu.pear")
    same(decoded(client("get", stream="s", key="eu.pear")["record"])["payload"], b"4")
    same(client("get", stream="s", key="fig"), {"record": None})
    client("read", "key", stream="s", key="eu.pear")
    client("read", "filter", stream="s", filter="us.*,*.plum")
    client("read", "last", stream="s", filter="eu.#", last_per_key=True)
    same([client.offsets(name, 2) for name in ("key", "filter", "last")], [[1, 4], [2, 3], [3, 4]])
    later = [{"payload": "", "key": key} for key in ("fig", "eu.pear")]
    client("publish_batch", stream="s", messages=later)
    same([client.offsets(name, 1) for name in ("key", "last")], [[6], [6]])


@scenario
def a_replaced_stream_ends_its_readers_and_consumers(scene: Scene) -> None:
    client = scene.filled(count=1)
    client("read", "r", stream="s")
    client("consume", "c", stream="s", group="g")
    same([client.offsets(name, 1) for name in "rc"], [[1], [1]])
    client("delete_stream", stream="s")
    with scene.refusal("STREAM_DELETED"):
        client("publish", stream="s", message={"payload": "lost"})
    scene.filled(count=3)
    for name in "rc":
        answer = client.attempt("take", of=name, count=1, wait_ms=WAIT_MS)
        same(answer["records"], [])
        ends = ["STREAM_CHANGED", "STREAM_DELETED"] + ["CLOSED"] * (scene.library == "c")
        assert answer.get("error", {}).get("name") in ends, answer
    same(client("publish", stream="s", message={"payload": "new"})["offset"], 4)


# --- groups ---


@scenario
def members_of_a_shared_group_get_each_message_once(scene: Scene) -> None:
    members = [scene.filled(count=100), scene.client()]
    seen: list[int] = []
    for member in members:
        member("consume", "c", stream="s", group="g", mode="shared", prefetch=5)
    for member in members:
        seen += member.offsets("c", 5)
        member("ack", of="c", offsets=seen[-5:])
    while len(seen) < 100:
        for member in members:
            offsets = [record["offset"] for record in member.poll("c", 25)]
            member("ack", of="c", offsets=offsets)
            seen += offsets
    same(sorted(seen), [*range(1, 101)])
    wait_for("the acknowledgements", lambda: scene.group_info()["floor"] == 100)


@scenario
def a_slow_consumer_gets_no_more_than_its_prefetch(scene: Scene) -> None:
    slow, fast = scene.filled(count=500), scene.client()
    slow("consume", "c", stream="s", group="g", prefetch=10)
    same(slow.offsets("c", 1), [1])
    fast("consume", "c", stream="s", group="g")
    fast.take("c", 500 - 1 - 10)


@scenario
def closing_sends_acknowledgements_and_gives_back_the_rest(scene: Scene) -> None:
    first, second = scene.filled(count=4), scene.client()
    first("consume", "c", stream="s", group="g")
    same([(m["offset"], m["attempt"]) for m in first.take("c", 3)], [(1, 1), (2, 1), (3, 1)])
    first("ack", of="c", offsets=[2])
    first("close", of="c")
    second("consume", "c", stream="s", group="g")
    # A shared group redelivers what came back first, and a library may return 4 before it leaves.
    offsets = second.offsets("c", 3)
    assert offsets in ([1, 3, 4], [4, 1, 3]), offsets
    second("ack", of="c", offsets=[1, 4])
    scene.disconnect(second)
    first("consume", "c", stream="s", group="g")
    same([(m["offset"], m["attempt"]) for m in first.take("c", 1)], [(3, 3)])
    first("ack", of="c", offsets=[3], sync=True)
    same(scene.group_info()["floor"], 4)


@scenario
def a_new_group_starts_where_it_is_told(scene: Scene) -> None:
    client = scene.filled(count=5)
    client("consume", "new", stream="s", group="new", start="latest")
    client("consume", "four", stream="s", group="four", start={"offset": 4})
    client("publish", stream="s", message={"payload": ""})
    same([client.offsets("new", 1), client.offsets("four", 3)], [[6], [4, 5, 6]])


@scenario
def an_exclusive_group_keeps_strict_order_and_has_a_standby(scene: Scene) -> None:
    active, standby = scene.filled(count=5), scene.client()
    for member in active, standby:
        member("consume", "c", stream="s", group="g", mode="exclusive")
    same(active.offsets("c", 3), [1, 2, 3])
    active("nack", of="c", offset=2)
    same(active.offsets("c", 4), [2, 3, 4, 5])
    active("ack", of="c", offsets=[3], sync=True)
    same(standby.poll("c"), [])
    active("close", of="c")
    same(standby.offsets("c", 2), [4, 5])


@scenario
def a_relaxed_group_acknowledges_each_message_by_itself(scene: Scene) -> None:
    active, standby = scene.filled(count=3), scene.client()
    for member in active, standby:
        member("consume", "c", stream="s", group="g", mode="relaxed")
    same(active.offsets("c", 3), [1, 2, 3])
    active("ack", of="c", offsets=[2], sync=True)
    same(standby.poll("c"), [])
    active("close", of="c")
    same(standby.offsets("c", 2), [1, 3])


@scenario
def a_keyed_group_holds_back_only_the_same_key(scene: Scene) -> None:
    client = scene.filled("ann", "ann", "bob", "bob")
    client("consume", "c", stream="s", group="g", mode="keyed")
    same(client.offsets("c", 2), [1, 3])
    client("nack", of="c", offset=1, delay_ms=3_600_000)
    client("ack", of="c", offsets=[3])
    same(client.offsets("c", 1), [4])
    scene.adminctl("group", "release", "s", "g")
    while client.offsets("c", 1) != [1]:  # 4 comes again, too
        pass
    client("ack", of="c", offsets=[1])
    while (offsets := client.offsets("c", 1)) != [2]:
        same(offsets, [4])


@scenario
def a_group_with_a_filter_gets_only_its_keys(scene: Scene) -> None:
    client = scene.filled("eu.de", "us.ny", "eu.fr", "us.la")
    client("ensure_group", stream="s", group="us", filter="us.*", mode="keyed")
    client("consume", "us", stream="s", group="us")
    client("consume", "eu", stream="s", group="g", filter="eu.#")
    same([client.offsets("eu", 2), client.offsets("us", 2)], [[1, 3], [2, 4]])
    client("ack", of="eu", offsets=[1, 3], sync=True)
    wait_for("the floor", lambda: scene.group_info()["floor"] == 4)


@scenario
def a_nacked_message_comes_again_after_its_delay(scene: Scene) -> None:
    client = scene.filled(count=3)
    client("consume", "c", stream="s", group="g")
    client.take("c", 3)
    client("nack", of="c", offset=1, delay_ms=3_600_000)
    client("nack", of="c", offset=2)
    same([(m["offset"], m["attempt"]) for m in client.take("c", 1)], [(2, 2)])
    client("nack", of="c", offset=3, delay_ms=100)
    same([(m["offset"], m["attempt"]) for m in client.take("c", 1)], [(3, 2)])
    same(scene.group_info()["delayed"], 1)


@scenario
def the_library_extends_the_deadline_of_a_message_that_is_held(scene: Scene) -> None:
    holder, other = scene.filled(count=1), scene.client()
    holder("ensure_group", stream="s", group="g", ack_wait_ms=2000)
    holder("consume", "c", stream="s", group="g")
    holder.take("c", 1)
    other("consume", "c", stream="s", group="g")
    same(other("take", of="c", count=1, wait_ms=2500)["records"], [])
    holder("ack", of="c", offsets=[1], sync=True)


@scenario
def failed_and_rejected_messages_become_dead_letters(scene: Scene) -> None:
    client = scene.filled(count=2)
    client("ensure_group", stream="s", group="g", dlq_stream="dead", dlq_max_failed=2)
    client("consume", "c", stream="s", group="g")
    client("read", "dead", stream="dead")
    client.take("c", 2)
    client("nack", of="c", offset=2, reject=True, reason="schön kaputt")
    letter = client.take("dead", 1)[0]
    same(letter["payload"], b"2")
    assert "schön kaputt".encode() in dict(letter["headers"]).values(), letter
    client("nack", of="c", offset=1)
    same(client.offsets("c", 1), [1])
    client("nack", of="c", offset=1)
    same(payloads(client.take("dead", 1)), [b"1"])
    scene.adminctl("dlq", "replay", "s", "g", "2")
    same(client.offsets("c", 1), [2])
    client("ack", of="c", offsets=[2], sync=True)


@scenario
def a_sync_acknowledgement_fails_if_the_message_was_taken_back(scene: Scene) -> None:
    client = scene.filled(count=1)
    client("consume", "c", stream="s", group="g")
    client.take("c", 1)
    scene.adminctl("group", "pause", "s", "g")
    scene.adminctl("group", "release", "s", "g")
    error = client.attempt("ack", of="c", offsets=[1], sync=True).get("error", {})
    assert error.get("name") in ("STALE_DELIVERY", "NOT_DELIVERED"), error
    scene.adminctl("group", "resume", "s", "g")
    same(client.offsets("c", 1), [1])


# --- transactions ---


@scenario
def a_commit_acknowledges_and_publishes(scene: Scene) -> None:
    client = scene.filled(count=4)
    for stream in "a", "b":
        client("ensure_stream", stream=stream)
    client("consume", "c", stream="s", group="g", transactional=True)
    client.take("c", 4)
    full: Json = {"stream": "a", "payload": BYTES, "key": "k", "headers": [["h", "v"]]}
    commits = [
        {"offsets": [1, 2], "outputs": [full, {"stream": "b", "payload": "b1"}]},
        {"offsets": [3], "outputs": []},
        {"offsets": [4], "outputs": [{"stream": "a", "payload": "a2"}]},
    ]
    same(client("commit", of="c", commits=commits)["results"], [0, 0, 0])
    outputs = [(r["payload"], r["key"], r["headers"]) for r in read_all(client, "a")]
    same(outputs, [(BYTES, b"k", [(b"h", b"v")]), (b"a2", b"", [])])
    same(payloads(read_all(client, "b")), [b"b1"])
    same(scene.group_info()["floor"], 4)


@scenario
def after_a_failed_commit_nothing_is_stored_and_the_message_comes_again(scene: Scene) -> None:
    client = scene.filled(count=1)
    client("ensure_stream", stream="a")
    scene.adminctl("group", "ensure", "s", "g", "--backoff", "10ms")
    client("consume", "c", stream="s", group="g", transactional=True)
    commits = [{"offsets": [1], "outputs": [{"stream": s, "payload": s} for s in ("a", "late")]}]
    client.take("c", 1)
    same(client("commit", of="c", commits=commits)["results"], [-428])
    client("ensure_stream", stream="late")
    same([(m["offset"], m["attempt"]) for m in client.take("c", 1)], [(1, 2)])
    same(client("commit", of="c", commits=commits)["results"], [0])
    same(payloads(read_all(client, "a") + read_all(client, "late")), [b"a", b"late"])


# --- topics and requests ---


@scenario
def a_subscriber_gets_the_matching_topics_in_order(scene: Scene) -> None:
    publisher, subscriber = scene.client(), scene.client()
    subscriber("subscribe", "t", matchers=["fleet.*.position", "fleet.bus.#"])
    topics = ["fleet.tram.position", "fleet.tram.alarm", "fleet.bus.position", "x", "fleet.bus"]
    for topic in topics * 10:
        publisher("send", topic=topic, payload=BYTES, headers=[["h", TEXT]])
    scene.disconnect(publisher)  # sends what is queued
    data: Json = {"payload": BYTES, "headers": [(b"h", TEXT.encode())]}
    same(subscriber.take("t", 30), [{"topic": topic, **data} for topic in topics[::2] * 10])


@scenario
def subscribers_in_a_group_share_the_messages(scene: Scene) -> None:
    client = scene.client()
    for name in "ab":
        client("subscribe", name, matchers=["t"], group="g")
    client("subscribe", "all", matchers=["t"])
    for number in range(20):
        client("send", topic="t", payload=f"{number:02}")
    everything = payloads(client.take("all", 20))
    shared: list[bytes] = []

    def all_have_come() -> bool:
        shared.extend(payloads(client.poll("a") + client.poll("b")))
        return len(shared) >= 20

    wait_for("the messages", all_have_come)
    same(sorted(shared), everything)


@scenario
def a_request_gets_its_reply_or_the_reason_why_not(scene: Scene) -> None:
    requester, responder = scene.client(), scene.client()
    with scene.refusal("NO_RESPONDERS"):
        requester("request", topic="t", payload="", timeout_ms=WAIT_MS)
    responder("subscribe", "t", matchers=["t"], group="workers")
    with ThreadPoolExecutor() as pool:
        reply = pool.submit(requester, "request", topic="t", payload=TEXT, timeout_ms=WAIT_MS)
        same(payloads(responder.take("t", 1)), [TEXT.encode()])
        responder("reply", of="t", payload=BYTES)
        same(reply.result(), {"payload": BYTES.hex()})
        with scene.refusal("RS_TIMEOUT"):
            requester("request", topic="t", payload="", timeout_ms=100)
        reply = pool.submit(requester, "request", topic="t", payload="last", timeout_ms=WAIT_MS)
        while payloads(responder.take("t", 1)) != [b"last"]:
            pass
        scene.disconnect(responder)
        with scene.refusal("RESPONDER_LOST"):
            reply.result()


# --- connections ---


@scenario
def namespaces_share_neither_streams_nor_topics(scene: Scene) -> None:
    here, there = scene.filled(count=2), scene.client(namespace=f"{scene.namespace}-2")
    with scene.refusal("ENSURE_FIRST"):
        there("publish", stream="s", message={"payload": "there"})
    there("ensure_stream", stream="s")
    same(there("publish", stream="s", message={"payload": "there"})["offset"], 1)
    for client, name in (here, "here"), (there, "there"):
        client("subscribe", "t", matchers=["#"])
        client("send", topic="t", payload=name)
        same(payloads(client.take("t", 1)), [name.encode()])
    here("send", topic="t", payload="last")
    same(payloads(here.take("t", 1)), [b"last"])


@scenario
def a_connection_string_gives_encryption_and_the_rights_of_its_user(scene: Scene) -> None:
    operator = scene.filled()
    server = scene.adminctl("user", "add", scene.namespace, "--role", "write")
    user = scene.client(server=server)
    same(user("publish", stream="s", message={"payload": "secret"})["offset"], 1)
    same(payloads(read_all(operator, "s")), [b"secret"])
    with scene.refusal("DENIED"):
        user("consume", "c", stream="s", group="g")
    scene.disconnect(user)
    scene.adminctl("user", "delete", scene.namespace, "--yes", scene.namespace)
    with scene.refusal("AUTH_FAILED") as error:
        scene.client(server=server)
    assert re.split("//|@", server)[1] not in str(error), "the error shows the token"


@scenario
def a_node_with_another_pin_is_not_trusted(scene: Scene) -> None:
    if scene.library != "chromium":  # a browser trusts its own authorities, and knows no pins
        server = f"railgun://{scene.node.address}/?ca={'a' * 52}"
        error = scene.spare_driver().attempt("connect", server=server, timeout_ms=1000)["error"]
        assert re.search("pin|certificate|authority", error["cause"]), error


@scenario
def the_first_node_that_answers_is_used(scene: Scene) -> None:
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        nobody = f"127.0.0.1:{unused.getsockname()[1]}"
        with scene.refusal("CLOSED", nobody):
            scene.client(server=nobody, timeout_ms=300)
        client = scene.client(server=f"{nobody},{scene.node.address}", namespace=scene.namespace)
    client("ensure_stream", stream="s")


@scenario
def after_a_restart_of_the_node_everything_goes_on(scene: Scene) -> None:
    client = scene.filled(count=2)
    client("read", "r", stream="s")
    client("consume", "c", stream="s", group="g")
    client("subscribe", "t", matchers=["t"])
    same([client.offsets(name, 2) for name in "rc"], [[1, 2], [1, 2]])
    client("ack", of="c", offsets=[1], sync=True)
    scene.node.kill()
    scene.node.start()
    same(client("publish", stream="s", message={"payload": ""})["offset"], 3)
    same([client.offsets("r", 1), client.offsets("c", 1)], [[3], [3]])
    client("ack", of="c", offsets=[2, 3], sync=True)  # the member has kept its message
    wait_for("the subscription", lambda: client("send", topic="t", payload="") or client.poll("t"))


# --- tables ---


@scenario
def a_lock_in_a_table_has_one_holder_until_its_lease_ends(scene: Scene) -> None:
    client = scene.client()
    client("ensure_stream", stream="s", table=True, per_key=5)
    client("put", stream="s", key=BYTES, payload="ann", if_offset=0)
    for key, wrong, right in (BYTES, 0, 1), (BYTES, 2, 1), (b"other", 1, 0):
        with scene.refusal("WRONG_OFFSET") as error:
            client("put", stream="s", key=key, if_offset=wrong)
        same(error["key_offset"], right)
    client("put", stream="s", key=BYTES, payload="ann", if_offset=1, ttl_ms=1)
    wait_for("the lease's end", lambda: client("get", stream="s", key=BYTES)["record"] is None)
    client("put", stream="s", key=BYTES, payload="bob", if_offset=0, ttl_ms=600_000)
    same(client("get", stream="s", key=BYTES)["record"]["ttl_ms"], 600_000)
    with scene.refusal("USAGE"):
        client("put", stream="s", key="", payload="x")


@scenario
def a_watcher_of_a_table_gets_its_state_and_then_deletions(scene: Scene) -> None:
    client = scene.client()
    client("ensure_stream", stream="s", table=True)
    client("read", "empty", stream="s", last_per_key=True)
    same(client("catch_up", of="empty")["records"], [])
    for key, value in ("a", "1"), ("b", "2"), ("b", ""), ("c", "4"):
        client("put", stream="s", key=key, payload=value)
    client("put", stream="s", key="c")
    client("read", "w", stream="s", last_per_key=True)
    same(payloads(client("catch_up", of="w")["records"]), [b"1", b""])
    client("put", stream="s", key="a")
    same([(r["key"], r["is_null"]) for r in client.take("w", 1)], [(b"a", True)])
    client("consume", "c", stream="s", group="g")
    same([r["offset"] for r in client.take("c", 3) if r["is_null"]], [5, 6])


@scenario
def a_watcher_that_has_missed_a_deletion_is_told(scene: Scene) -> None:
    client = scene.client()
    client("ensure_stream", stream="s", table=True)
    client("put", stream="s", key="a", payload="1")
    client("put", stream="s", key="a")
    scene.adminctl("stream", "purge", "s", "--keep", "1", "--yes", "s")  # 2 is the first offset
    client("remove", stream="s", offset=2)
    client("read", "late", stream="s", last_per_key=True, start={"offset": 2})
    client("read", "new", stream="s", last_per_key=True)
    client("put", stream="s", key="b", payload="2")
    same(client.offsets("new", 1), [3])
    same(client.attempt("take", of="late", count=2, wait_ms=30000)["error"]["name"], "OUT_OF_RANGE")


@scenario
def removed_records_are_neither_read_nor_delivered(scene: Scene) -> None:
    client = scene.filled("a", "b", "x.1", "x.2", "x.3", "b", "a")
    same(client("remove", stream="s", key="a")["removed"], 2)
    same(client("remove", stream="s", filter="x.*", keep=1)["removed"], 2)
    same(client("remove", stream="s", offset=6)["removed"], 1)
    client("read", "r", stream="s")
    same(payloads(client("catch_up", of="r")["records"]), [b"2", b"5"])
    client("consume", "c", stream="s", group="g", mode="exclusive", transactional=True)
    same(client.offsets("c", 2), [2, 5])
    same(client("commit", of="c", commits=[{"offsets": [2, 5], "outputs": []}])["results"], [0])


@scenario
def an_erasure_needs_a_choice_and_can_be_awaited(scene: Scene) -> None:
    client = scene.filled("a", "b", "a")
    same(client.attempt("erase", stream="s")["error"]["name"], "USAGE")
    same(client("erase", stream="s", key="a", wait=True)["removed"], 2)
    same(json.loads(scene.adminctl("erasure", "status", "-o", "json"))["state"], "done")
    client("read", "r", stream="s")
    same(payloads(client("catch_up", of="r")["records"]), [b"2"])


# --- timers, priorities and rates ---

DAY_MS = 86_400_000
YEAR_2100_MS = 4_102_444_800_000


def with_timers(scene: Scene) -> tuple[Driver, Callable[..., Json]]:
    """Return a client with the reader r of the stream s, and a function that sets a timer."""
    client = scene.client()
    client("ensure_stream", stream="s", timers=True)
    client("read", "r", stream="s")

    def schedule(message: Json, **when: object) -> Json:
        return client("schedule", stream="s", message=message, when=when)

    return client, schedule


def timer_names(client: Driver) -> list[str]:
    """Return the names of the timers that wait in the stream s."""
    return sorted(timer["name"] for timer in client("timers", stream="s")["timers"])


@scenario
def a_timer_waits_until_it_is_moved_or_cancelled(scene: Scene) -> None:
    client, schedule = with_timers(scene)
    message = {"payload": BYTES, "key": "k", "headers": [["h", "v"]], "priority": 200}
    timer = schedule(message, name="größe", at_ms=YEAR_2100_MS)
    same((timer["name"], timer["change"], timer["runs"]), ("größe", "created", [YEAR_2100_MS]))
    names = [schedule({"payload": "x"}, after_ms=DAY_MS)["name"] for _ in range(2)]
    same(timer_names(client), sorted([*names, "größe"]))
    waiting = decoded(client("timer", stream="s", name="größe")["record"])
    for name in names:
        same(client("cancel", stream="s", name=name), {"run_on_its_way": False})
    same(schedule(message, name="größe", after_ms=0)["change"], "moved")
    for run in waiting, *client.take("r", 1):
        same((run["payload"], run["key"], run["priority"]), (BYTES, b"k", 200))
        same(dict(run["headers"])[b"h"], b"v")
    for op in "cancel", "timer":
        with scene.refusal("NOT_FOUND"):
            client(op, stream="s", name="größe")
    same(timer_names(client), [])


@scenario
def a_timer_that_is_set_again_with_its_id_fires_once(scene: Scene) -> None:
    client, schedule = with_timers(scene)
    name = schedule({"payload": "once", "id": "a"}, after_ms=1)["name"]
    client.take("r", 1)
    same(schedule({"payload": "once", "id": "a"}, after_ms=1)["name"], name)
    schedule({"payload": "next"}, after_ms=1)
    same(payloads(client.take("r", 1)), [b"next"])


@scenario
def a_timer_with_a_schedule_tells_its_next_runs(scene: Scene) -> None:
    client, schedule = with_timers(scene)
    nightly = {"name": "n", "cron": "30 2 * * *", "zone": "Asia/Tokyo", "at_ms": YEAR_2100_MS}
    runs = [YEAR_2100_MS + 63_000_000 + day * DAY_MS for day in range(3)]
    for change in "created", "unchanged":
        timer = schedule({"payload": "report"}, **nightly)
        same((timer["change"], timer["runs"]), (change, runs))
    [timer] = client("timers", stream="s")["timers"]
    same((timer["cron"], timer["zone"], timer["runs"][0]), ("30 2 * * *", "Asia/Tokyo", runs[0]))
    same(schedule({"payload": "tick"}, name="t", every_ms=1000)["every_ms"], 1000)
    same(payloads(client.take("r", 1)), [b"tick"])
    client("cancel", stream="s", name="t")


@scenario
def a_wrong_timer_is_refused_with_the_reason(scene: Scene) -> None:
    client, schedule = with_timers(scene)
    wrong: list[tuple[str, str, Json]] = [
        ("USAGE", "needs a name", {"every_ms": 1000}),
        ("USAGE", "not both", {"after_ms": 1, "at_ms": YEAR_2100_MS}),
        ("USAGE", "empty", {"name": "", "after_ms": 1}),
        ("USAGE", "empty", {"name": "n", "cron": ""}),
        ("BAD_REQUEST", "hour", {"name": "n", "cron": "0 25 * * *"}),
        ("BAD_REQUEST", "zone", {"name": "n", "cron": "0 2 * * *", "zone": "Mars/Base"}),
    ]
    for error, cause, when in wrong:
        with scene.refusal(error, cause):
            schedule({"payload": "x"}, **when)
    client("ensure_stream", stream="plain")
    with scene.refusal("BAD_CONFIG", "--timers"):
        client("schedule", stream="plain", message={"payload": "x"}, when={"after_ms": 1})


@scenario
def a_commit_sets_and_cancels_timers(scene: Scene) -> None:
    client, schedule = with_timers(scene)
    schedule({"payload": "x"}, name="old", after_ms=DAY_MS)
    client("publish", stream="s", message={"payload": "input"})
    client("consume", "c", stream="s", group="g", transactional=True)
    names = [f"t{number:04}" for number in range(1001)]  # more than one page
    outputs: list[Json] = [{"payload": "", "timer": {"name": n, "after_ms": DAY_MS}} for n in names]
    outputs += [{"cancel": "old"}, {"cancel": "unknown"}, {"payload": "now"}]
    outputs += [{"payload": "later", "key": "k", "timer": {"after_ms": 1}}]
    commit = {"offsets": client.offsets("c", 1), "outputs": [o | {"stream": "s"} for o in outputs]}
    same(client("commit", of="c", commits=[commit])["results"], [0])
    same({r["payload"]: r["key"] for r in client.take("c", 2)}, {b"now": b"", b"later": b"k"})
    same(timer_names(client), names)


@scenario
def a_job_with_a_higher_priority_waits_behind_nothing_that_was_prefetched(scene: Scene) -> None:
    client = scene.filled(count=50)
    with scene.refusal("USAGE", "255"):
        client("publish", stream="s", message={"payload": "x", "priority": 256})
    for mode in "shared", "relaxed":
        client("ensure_group", stream="s", group=mode, mode=mode, priorities="strict")
        client("consume", mode, stream="s", group=mode, prefetch=None)
        for _ in range(3):
            client("ack", of=mode, offsets=client.offsets(mode, 3), sync=True)
    messages = [{"payload": "x", "priority": priority} for priority in (1, 2)]
    client("publish_many", stream="s", messages=messages)
    for mode in "shared", "relaxed":
        same([record["priority"] for record in client.take(mode, 3)], [2, 1, 0])


@scenario
def a_group_with_a_rate_delivers_no_more_whatever_the_priority(scene: Scene) -> None:
    client = scene.filled(count=3)
    client("ensure_group", stream="s", group="g", priorities=[1, 3], rate=2, rate_per_ms=DAY_MS)
    client("consume", "c", stream="s", group="g")
    client("ack", of="c", offsets=client.offsets("c", 1), sync=True)
    same(client.poll("c"), [])
