"""The name of a Kafka topic means all its partitions: the frames of the native protocol."""

import json
import re
from collections import Counter
from typing import Any

from gateway_node import Node, main, run
from nats_link import Link as NatsLink
from nats_link import is_success
from rights_native import ERRORS, Fields, Link, decode, encode, varint

SHIFT = 40
KEYS = [f"k{i}" for i in range(30)]


def fields_of(data: bytes) -> list[tuple[int, Any]]:
    rest = iter(data)

    def take(first: int) -> int:
        return first if first < 128 else first & 127 | take(next(rest)) << 7

    found = []
    for tag in map(take, rest):
        size = {1: 8, 5: 4}.get(tag & 7) or take(next(rest))
        found.append((tag >> 3, bytes(next(rest) for _ in range(size)) if tag & 7 else size))
    return found


def each(data: bytes, number: int) -> list[Any]:
    return [value for field, value in fields_of(data) if field == number]


def numbers(packed: bytes) -> list[int]:
    found, shift = [0], 0
    for byte in packed:
        found[-1] |= (byte & 127) << shift
        shift = shift + 7 if byte & 128 else 0
        found += [] if byte & 128 else [0]
    return found[:-1]


def batch(*keys: str, value: str = "") -> bytes:
    records = ({"payload": value or key} | ({"key": key} if key else {}) for key in keys)
    return b"".join(encode("RecordBatch", {"records": record}) for record in records)


def payloads(message: Fields) -> list[str]:
    return [decode("Record", one)["payload"].decode() for one in each(message.get("batch", b""), 1)]


def refusal(answer: Fields) -> str:
    error = decode("Error", answer["error"])
    return f"{ERRORS[error['code']]}: {error.get('detail', b'').decode()}"


def publish(link: Link, stream: str, records: bytes, **more: Any) -> Fields:
    fields = {"stream": stream, "batch": records, "atomic": False, "whole_topic": True} | more
    return link.ask("publish", fields)


def topic(node: Node, name: str, partitions: int = 3) -> Link:
    node.adminctl("stream", "ensure", name, "--partitions", str(partitions))
    link = Link(node, "")
    assert "publish_ok" in publish(link, name, batch(*KEYS))
    return link


def grow(node: Node, name: str, partitions: int) -> None:
    node.adminctl("stream", "set", name, "--partitions", str(partitions))


def stored(node: Node, name: str) -> dict[str, tuple[int, int]]:
    """The partition and our offset of each payload, as a Kafka client sees them."""
    lines = run("kcat", "-qeC", "-b", node.address("kafka"), "-X", "fetch.wait.max.ms=10",
                "-t", name, "-f", "%s %p %o\n")  # fmt: skip
    return {text: (int(p), int(o) + 1) for text, p, o in map(str.split, lines.splitlines())}


def group(node: Node, stream: str, name: str) -> Any:
    return json.loads(node.adminctl("group", "info", stream, name, "-o", "json"))


def read(link: Link, stream: str, **fields: Any) -> tuple[list[str], bytes]:
    """Read to the end. Return the payloads and the cursor."""
    found: list[str] = []
    while True:
        answer = link.ask("read", {"stream": stream, "whole_topic": True, **fields})
        assert "read_ok" in answer, refusal(answer)
        page = decode("ReadOk", answer["read_ok"])
        found += payloads(page)
        fields["cursor"] = page["cursor"]
        if page.get("at_end"):
            return found, page["cursor"]


class Consumer:
    """Checks that it gets no more than its credit."""

    def __init__(self, node: Node, stream: str, name: str, token: str = "", **more: Any) -> None:
        self.link, self.credit = Link(node, token), 0
        self.got: list[tuple[int, str]] = []
        self.attempts: list[bytes] = []
        fields = {"stream": stream, "group": name, "whole_topic": True, "takes_skips": True}
        self.ok = decode("ConsumeOk", self.ask("consume", fields | more)["consume_ok"])

    def receive(self) -> Fields:
        frame = self.link.receive()
        assert frame.get("channel") == 1 or {"ping", "peers"} & set(frame), frame
        if "ping" in frame:
            self.link.send("pong", decode("Ping", frame["ping"]))
        if "deliver" in frame:
            deliver = decode("Deliver", frame["deliver"])
            position = deliver["base_offset"] - 1
            assert deliver.get("partition", 0) == (position + 1) >> SHIFT
            skips = numbers(deliver.get("skips", b"")) or [0] * deliver["count"]
            for skip, text in zip(skips, payloads(deliver), strict=True):
                position += 1 + skip
                self.got.append((position, text))
            self.attempts += each(frame["deliver"], 5)
            self.credit -= deliver["count"]
            assert self.credit >= 0
        return frame

    def ask(self, name: str, fields: Fields) -> Fields:
        corr = next(self.link.numbers)
        self.link.send(name, fields, 1, corr)
        while (frame := self.receive()).get("corr") != corr:
            pass
        return frame

    def grant(self, count: int) -> None:
        self.link.send("credit", {"messages": count}, 1)
        self.credit += count

    def take(self, count: int) -> list[tuple[int, str]]:
        while len(self.got) < count:
            self.receive()
        taken, self.got = self.got[:count], self.got[count:]
        return taken

    def ack(self, messages: list[tuple[int, str]]) -> None:
        for position, _ in messages:
            answer = self.ask("ack", {"ranges": {"first": position, "last": position}, "sync": 1})
            assert answer.get("ack_ok") == b"", answer


def test_a_key_goes_where_a_kafka_producer_puts_it(node: Node) -> None:
    node.adminctl("stream", "ensure", "keys", "--partitions", "3")
    link = Link(node, "")
    ok = decode("PublishOk", publish(link, "keys", batch(*KEYS))["publish_ok"])
    told = dict(zip(KEYS, zip(numbers(ok["partitions"]), numbers(ok["offsets"]))))
    assert told == stored(node, "keys") and ok["count"] == len(KEYS)
    run("kcat", "-P", "-b", node.address("kafka"), "-t", "keys", "-K:", "-X",
        "partitioner=murmur2_random", stdin="".join(f"{key}:+{key}\n" for key in KEYS))  # fmt: skip
    assert "publish_ok" in publish(link, "keys", batch("", value="none"))
    assert "publish_ok" in publish(link, "keys._p0", batch(*KEYS[:1] * 2, value="first"))
    places = stored(node, "keys")
    assert [places[f"+{key}"][0] for key in KEYS] == [told[key][0] for key in KEYS]
    assert places["none"][0] == places["first"][0] == 0
    one = decode("PublishOk", publish(link, "keys", batch("k1"), atomic=True)["publish_ok"])
    assert (one["partition"], one["base_offset"]) == stored(node, "keys")["k1"]


def test_what_needs_one_partition_is_refused_unless_it_names_one(node: Node) -> None:
    link = topic(node, "one")
    before = stored(node, "one")
    offset = {"at": "AT_OFFSET", "offset": 1}
    whole = {"whole_topic": True}
    requests: list[tuple[str, Fields]] = [
        ("publish", {"batch": batch(*KEYS), **whole}),
        ("publish", {"batch": batch(""), "expect": {"no_stream": False}, **whole}),
        ("read", {"start": offset, **whole}),
        ("read", {}),
        ("consume", {"group": "a", "start": offset, **whole}),
        ("consume", {"group": "b"}),
        ("remove", {"key": "none"}),
    ]
    for channel, (frame, fields) in enumerate(requests, 1):
        said = refusal(link.ask(frame, {"stream": "one", **fields}, channel))
        assert said.startswith("BAD_REQUEST: 'one' has 3 partitions") and "one._p0 to" in said, said
    assert stored(node, "one") == before
    for channel, (frame, fields) in enumerate(requests[2:], 1):
        assert f"{frame}_ok" in link.ask(frame, {"stream": "one._p0", **fields}, channel), frame
    info = link.ask("describe", {"kind": "STREAM", "name": "one", "partitions": True})
    names = each(decode("DescribeOk", info["describe_ok"])["stream"], 120)
    assert names == [b"one._p0", b"one._p1", b"one._p2"]


def test_jetstream_must_name_a_partition_and_a_deny_holds_for_that_name(node: Node) -> None:
    topic(node, "jet")
    first = next(key for key, place in stored(node, "jet").items() if place == (0, 1))
    peer = NatsLink(node.address("nats"))
    assert "add ~_p0" in str(peer.add_consumer("jet.c", durable_name="c"))
    assert is_success(peer.add_consumer("jet~_p0.c", durable_name="c", ack_policy="explicit"))
    assert str(peer.api("CONSUMER.MSG.NEXT.jet~_p0.c", {"batch": 1})).endswith(first)
    assert is_success(peer.api("STREAM.MSG.GET.jet~_p0", {"seq": 1}))
    rules = "--rule=allow pub,sub,consume stream:#", "--rule=allow pub,sub topic:#"
    for user, more in ("open", ()), ("denied", ("--rule=deny pub,sub,consume stream:jet",)):
        token = re.findall(r"rgt1[^@]*", node.adminctl("user", "add", user, *rules, *more))[0]
        answer = NatsLink(node.address("nats"), token).api("STREAM.MSG.GET.jet~_p0", {"seq": 1})
        assert is_success(answer) == (not more), answer


def test_a_topic_whose_name_is_mapped_is_whole_and_its_groups_follow(node: Node) -> None:
    node.adminctl("stream", "ensure", "odd..name", "--partitions", "2")
    listed = json.loads(node.adminctl("stream", "ls", "--prefix", "odd.", "-o", "json"))
    name = min(one["name"] for one in listed)
    consumer = Consumer(node, name, "g")
    grow(node, "odd..name", 3)
    assert group(node, f"{name}._p2", "g")["lag"] == 0
    publish(Link(node, ""), name, batch(*KEYS))
    consumer.grant(len(KEYS))
    places = {text: divmod(at, 1 << SHIFT) for at, text in consumer.take(len(KEYS))}
    assert places == stored(node, "odd..name")


def test_several_ensures_may_name_the_first_partition(node: Node) -> None:
    link = topic(node, "planned")
    ensure = {"kind": "GROUP", "name": "planned._p0", "group": "g"}
    assert "ensure_all_ok" in link.ask("ensure_all", {"ensures": ensure})
    assert group(node, "planned._p0", "g")["lag"] > 0


def test_a_cursor_reads_each_record_once_also_in_new_partitions(node: Node) -> None:
    link = topic(node, "pages")
    found, cursor = read(link, "pages", max_records=4)
    assert sorted(found) == sorted(KEYS)
    nothing, latest = read(link, "pages", start={"at": "AT_LATEST"})
    assert nothing == []
    waiting = {"stream": "pages", "whole_topic": True, "cursor": cursor, "wait_ms": 60000}
    link.send("read", waiting, corr=99)
    grow(node, "pages", 5)
    publish(Link(node, ""), "pages._p4", batch("late"))
    page = decode("ReadOk", link.receive()["read_ok"])
    assert (payloads(page), page["partition"]) == (["late"], 4)
    assert read(link, "pages", cursor=latest)[0] == ["late"]
    bad = link.ask("read", {"stream": "pages", "whole_topic": True, "cursor": varint(7)})
    assert refusal(bad) == "BAD_REQUEST: the cursor is not one of this topic"


def test_a_key_is_found_in_whichever_partition_has_it(node: Node) -> None:
    link = topic(node, "moved")
    for partition in (2, 0, 1):
        publish(link, f"moved._p{partition}", batch("x", value=f"in {partition}"))
    assert read(link, "moved", key="x")[0] == ["in 2", "in 0", "in 1"]
    assert read(link, "moved", key="x", last_per_key=True)[0] == ["in 1"]
    assert read(link, "moved", key="missing", last_per_key=True)[0] == []


def test_a_consumer_gets_all_records_within_its_credit(node: Node) -> None:
    topic(node, "work")
    places = stored(node, "work")
    for name, mode, credit in (("a", "SHARED", 1), ("b", "EXCLUSIVE", 2), ("c", "KEYED", 5)):
        consumer = Consumer(node, "work", name, spec={"mode": f"MODE_{mode}"})
        assert consumer.ok["partitions"] == 3
        got = []
        for _ in range(len(KEYS) // credit):
            consumer.grant(credit)
            got += consumer.take(credit)
            consumer.ack(got[-credit:])
        assert sorted(got) == sorted((p << SHIFT | o, key) for key, (p, o) in places.items())
        assert "cancel_ok" in consumer.ask("cancel", {"drain": True})
        assert [group(node, f"work._p{i}", name)["lag"] for i in range(3)] == [0, 0, 0]


def test_a_busy_consumer_leaves_the_other_records_to_others(node: Node) -> None:
    topic(node, "fair")
    slow, other = Consumer(node, "fair", "g"), Consumer(node, "fair", "g")
    slow.grant(1)
    held = slow.take(1)
    other.grant(100)
    rest = other.take(len(KEYS) - 1)
    assert sorted(text for _, text in held + rest) == sorted(KEYS)
    assert all(decode("Redelivered", one)["attempt"] == 1 for one in other.attempts)


def test_a_pull_takes_what_all_partitions_have(node: Node) -> None:
    topic(node, "pull")
    consumer = Consumer(node, "pull", "g", spec={"filter": "k1,k2,k3,k4,k5,k6,k7,k8,k9"})
    consumer.credit = 4
    ok = decode("PullOk", consumer.ask("pull", {"messages": 4, "wait_ms": 60000})["pull_ok"])
    assert ok["messages"] == len(consumer.got) == 4
    consumer.credit = 5
    consumer.ask("pull", {"messages": 5, "wait_ms": 60000})
    places = stored(node, "pull")
    assert {text: divmod(at, 1 << SHIFT) for at, text in consumer.got} == {
        key: places[key] for key in KEYS[1:10]
    }
    assert decode("PullOk", consumer.ask("pull", {"messages": 5})["pull_ok"])["messages"] == 0


def test_a_consumer_follows_a_plain_stream_into_partitions(node: Node) -> None:
    node.adminctl("stream", "ensure", "grows")
    consumer = Consumer(node, "grows", "g", start={"at": "AT_LATEST"})
    old = Link(node, "")
    assert "consume_ok" in old.ask("consume", {"stream": "grows", "group": "old"}, 1)
    consumer.grant(100)
    link = Link(node, "")
    publish(link, "grows", batch("before"))
    held = consumer.take(1)
    for partitions in (2, 4):
        grow(node, "grows", partitions)
        publish(link, "grows", batch(*KEYS))
        got = consumer.take(len(KEYS))
        assert sorted(text for _, text in got) == sorted(KEYS)
        assert len(Counter(position >> SHIFT for position, _ in got)) == partitions
        consumer.ack(got)
    consumer.ack(held)
    assert b"grows._p0 to" in decode("Cancel", old.receive()["cancel"])["detail"]


def test_a_consumer_ends_with_any_of_its_groups(node: Node) -> None:
    link = topic(node, "ends")
    consumer = Consumer(node, "ends", "g")
    assert "delete_ok" in link.ask("delete", {"kind": "GROUP", "name": "ends._p2", "group": "g"})
    assert ERRORS[decode("Cancel", consumer.receive()["cancel"])["code"]] == "NOT_FOUND"
    assert group(node, "ends._p1", "g")["members"] == []


def test_a_nack_in_strict_order_rewinds_only_its_partition(node: Node) -> None:
    topic(node, "strict")
    consumer = Consumer(node, "strict", "g", spec={"mode": "MODE_EXCLUSIVE"})
    consumer.grant(1000)
    got = sorted(consumer.take(len(KEYS)))
    again = [message for message in got if message[0] >> SHIFT == 1][1:]
    span = {"first": again[0][0], "last": again[0][0]}
    consumer.link.send("ack", {"nacks": {"range": span, "delay_ms": 0}}, 1)
    event = decode("GroupEvent", consumer.receive()["group_event"])
    assert (event["partition"], decode("OffsetRange", event["range"])["first"]) == (1, again[0][0])
    assert consumer.take(len(again)) == again
    consumer.ack([max(each for each in got if each[0] >> SHIFT == i) for i in (0, 1)])
    lags = [group(node, f"strict._p{i}", "g")["lag"] for i in range(3)]
    assert lags == [0, 0, sum(position >> SHIFT == 2 for position, _ in got)]


def test_a_consumer_goes_on_after_a_restart_of_logd(node: Node) -> None:
    link = topic(node, "restart")
    consumer = Consumer(node, "restart", "g")
    consumer.grant(10)
    seen = consumer.take(10)
    node.kill("logd")
    consumer.grant(1000)
    while len(set(seen)) < len(KEYS):
        seen += consumer.take(1)
    assert sorted({text for _, text in seen}) == sorted(read(link, "restart")[0])


def test_an_in_memory_group_resumes_in_each_partition(node: Node) -> None:
    topic(node, "memory")
    places = stored(node, "memory")
    consumer = Consumer(node, "memory", "", resume=varint(3) + varint(5))
    assert numbers(consumer.ok["floors"]) == [2, 4, 0]
    rest = [key for key, (partition, offset) in places.items() if offset >= (3, 5, 1)[partition]]
    consumer.grant(1000)
    assert sorted(text for _, text in consumer.take(len(rest))) == sorted(rest)


def test_a_topic_does_not_grow_beyond_the_quota_for_its_groups(node: Node) -> None:
    node.adminctl("-N", "small", "stream", "ensure", "limited", "--partitions", "2")
    node.adminctl("-N", "small", "group", "ensure", "limited", "g")
    node.adminctl("quota", "set", "small", "--groups", "3")
    link = Link(node, "", namespace="small")
    fields = {"kind": "STREAM", "name": "limited", "version": 9}
    for name in "limited._p2", "limited._p3":
        assert "ensure_ok" in link.ask("ensure", fields | {"name": name})
    said = refusal(link.ask("ensure", fields | {"stream": {"partitions": 4}}))
    assert said.startswith("QUOTA"), said
    assert "ensure_ok" in link.ask("ensure", fields | {"stream": {"partitions": 3}})


def test_a_transaction_sends_its_outputs_by_key(node: Node) -> None:
    topic(node, "inputs")
    node.adminctl("stream", "ensure", "outputs", "--partitions", "3")
    consumer = Consumer(node, "inputs", "g", transactional=True)
    consumer.grant(len(KEYS))
    position = max(consumer.take(len(KEYS)))[0]
    outputs = {"outputs": {"stream": "outputs", "batch": batch(*KEYS)}, "whole_topic": True}
    spanning = consumer.ask("txn", {"ranges": {"first": 1, "last": position}, **outputs})
    assert "one partition" in refusal(spanning)
    done = consumer.ask("txn", {"ranges": {"first": position, "last": position}, **outputs})
    assert "txn_ok" in done and stored(node, "outputs") == stored(node, "inputs")


def test_groups_of_the_whole_topic_follow_it_with_their_settings(node: Node) -> None:
    link = topic(node, "follow", 2)
    spec = {"ack_wait_ms": 7000, "start": {"at": "AT_LATEST"}}

    def ensure(partition: int, name: str) -> str:
        fields = {"kind": "GROUP", "name": f"follow._p{partition}", "group": name, "version": 1}
        answer = link.ask("ensure", fields | {"group_spec": spec})
        return refusal(answer) if "error" in answer else ""

    assert ensure(0, "all") == ensure(1, "all") == ensure(0, "part") == ""
    for name, more in (("follow._p2", {}), ("follow", {"partitions": 3})):
        fields = {"kind": "STREAM", "name": name, "version": 9, "stream": more}
        assert "ensure_ok" in link.ask("ensure", fields)
    publish(link, "follow._p2", batch("new"))
    assert group(node, "follow._p2", "all")["spec"]["ack_wait_ms"] == 7000
    assert "error" in link.ask("describe", {"kind": "GROUP", "name": "follow._p2", "group": "part"})
    assert ensure(2, "all") == ""
    consumer = Consumer(node, "follow", "all", start={"at": "AT_LATEST"})
    consumer.grant(1)
    assert consumer.take(1) == [(2 << SHIFT | 1, "new")]


if __name__ == "__main__":
    main(globals())
