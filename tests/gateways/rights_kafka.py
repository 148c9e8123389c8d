"""The rights for Kafka's requests. Their keys are taken from ApiVersions."""

import io
from collections.abc import Callable
from typing import Any

from gateway_node import Node
from kafka.protocol import admin, commit  # type: ignore[import]
from kafka.record import default_records  # type: ignore[import]
from kafka_consumer_test import array, i32, text
from kafka_txn_test import Producer
from kafka_wire_test import Client, batch
from rights_model import NAMES, RESERVED, Need, Rights, Row, Table, Target
from rights_model import anybody, both, either, group, matches, role, sees, stream

REFUSALS = {29, 30, 31, 53, 54, 100}  # the last: a hidden topic has an unknown ID
NO, YES, NULL, ZERO, NONE, WAIT = b"\0", b"\1", b"\0", i32(0), i32(-1), i32(60_000)
TOPIC, BROKER, GROUP = b"\2", b"\4", b"\x20"
PRODUCER = bytes(10)  # an ID and an epoch that nobody has


def encode(value: Any) -> bytes:
    """A tuple is a structure, and a number has 32 bits."""
    if isinstance(value, tuple):
        return b"".join(map(encode, value)) + b"\0"
    if isinstance(value, list):
        return array([*map(encode, value)])
    if isinstance(value, int):
        return i32(value)
    return text(value) if isinstance(value, str) else bytes(value)


def ask(client: Client, key: int, version: int, *body: Any) -> bytes:
    client.send_bytes(key, version, b"\0" + encode(body))
    return client.receive_bytes()[1:]


def errors(reply: bytes, path: str) -> set[int]:
    """In the path, a number skips bytes, "s" a string, "[" enters an array, and "e" is an error."""
    rest, found = io.BytesIO(reply), set()

    def length() -> int:
        first = rest.read(1)[0]
        return first if first < 128 else first - 128 + 128 * length()

    for step in path.split():
        if step == "e":
            found.add(int.from_bytes(rest.read(2), "big"))
        elif step == "s":
            rest.read(max(length() - 1, 0))
        elif step != "[":
            rest.seek(int(step), io.SEEK_END if int(step) < 0 else io.SEEK_CUR)
        elif length() <= 1:
            break
    return found


def parts(target: Target, *more: Any) -> list[Any]:
    return [(target.name, [(target.partition, *more) if more else target.partition])]


class Link:
    """The user's connection, and an operator's, which prepares what a request needs."""

    def __init__(self, node: Node, token: str) -> None:
        self.node, self.token = node, token
        self.user, self.owner = Client(node).log_in(token), Client(node)
        for name in NAMES:
            assert Producer(node, name, self.owner).init() == 0

    def topic_id(self, target: Target) -> bytes:
        reply = ask(self.owner, 3, 12, [(bytes(16), target.name)], NO, NO)
        return reply.partition(text(target.name))[2][:16]

    def topic(self, target: Target) -> None:
        ask(self.owner, 19, 5, [(target.name, 2, b"\0\1", [], [])], WAIT, NO)

    def classic(self, target: Target) -> None:
        """Let the group have a position only in this partition."""
        ask(self.owner, 42, 2, [target.group])
        assert errors(ask(self.owner, 8, 8, *commit_of(target)), PARTITION) == {0}

    def share(self, target: Target) -> None:
        ask(self.owner, 42, 2, [target.group])
        reply = ask(self.owner, 91, 0, target.group, parts(target, bytes(8)))
        assert errors(reply, "4 e s [ s 16 [ 4 e") == {0}, reply


def requests(node: Node) -> set[str]:
    listed = Client(node).send(admin.ApiVersionRequest[0]()).receive().api_versions
    return {str(key) for key, _, _ in listed}


def has_a_right(rights: Rights, _: Target) -> bool:
    """One for an exchange does not count: Kafka has none."""
    return bool(rights.roles) or any(r.allows and r.kind != "exchange" for r in rights.rules)


def describes(rights: Rights, target: Target) -> bool:
    """Users with only roles are not refused: to them, a hidden group does not exist."""
    return not rights.rules or SEES_GROUP(rights, target)


def joins(verb: str) -> Need:
    return lambda rights, t: any(rights.may(verb, "stream", name, t.group) for name in NAMES)


def by_name(*verbs: str) -> Need:
    """A rule that names only some streams and no group does not count."""

    def need(rights: Rights, target: Target) -> bool:
        allows = [each for each in rights.rules if each.allows]
        named = Rights(rights.roles, tuple(it for it in allows if it.group or it.pattern == "#"))
        uses = either(*map(joins, verbs))
        return uses(named, target) and uses(rights, target)

    return need


def uses_id(wanted: str, *verbs: str) -> Need:
    """An ID that nobody has reserved is open to users with one of these verbs for some stream."""

    def need(rights: Rights, target: Target) -> bool:
        verdicts = rights.verdicts(wanted, "txn", target.txn)
        verdicts += filter(None, rights.verdicts("pub", "txn", target.txn))  # it includes sub
        if verdicts or rights.has("operate"):
            return all(verdicts)
        allows = [each for each in rights.rules if each.allows]
        given = {verb for each in allows if each.kind == "stream" for verb in each.verbs}
        return (
            not matches(RESERVED, target.txn)
            and all(each.kind != "txn" or "pub" not in each.verbs for each in allows)
            and any(rights.has(verb) or verb in given for verb in verbs)
        )

    return need


def is_open_id(rights: Rights, target: Target) -> bool:
    return not matches(RESERVED, target.txn) and all(rights.verdicts("pub", "txn", target.txn))


ROWS: dict[str, Row] = {}
PARTITION, FIRST, WHOLE = "4 [ s [ 4 e", "4 [ e", "4 e"
TRANSACTS, SEES_ID = uses_id("pub", "pub"), uses_id("sub", "pub", "manage")
MEMBER = joins("consume")
SEES_GROUP = either(MEMBER, joins("manage"))
SEES_POSITION = either(group("consume"), group("manage"))
Body = Callable[[Target], tuple[Any, ...]]
Step = Callable[[Link, Target], None]


def row(name: str, version: int, need: Need, path: str, body: Body, **steps: Step) -> None:
    """Instead of a path to the errors, a listing names the member of the target that it shows."""

    def send(link: Link, target: Target) -> bool:
        if "before" in steps:
            steps["before"](link, target)
        reply = ask(link.user, int(name.partition(",")[0]), version, *body(target))
        if "after" in steps:
            steps["after"](link, target)
        if hasattr(target, path):
            return text(getattr(target, path)) in reply
        return not errors(reply, path) & REFUSALS

    ROWS[name] = Row(need, send)


def produce_of(target: Target, txn: str | bytes = NULL) -> tuple[Any, ...]:
    builder = default_records.DefaultRecordBatchBuilder(2, 0, 1, 7, 0, 0, 999)
    builder.append(0, 1000, None, b"x", [])
    records = batch(b"x") if txn == NULL else bytes(builder.build())
    return txn, b"\0\1", WAIT, parts(target, bytes([len(records) + 1]) + records)


def fetch_of(target: Target) -> tuple[Any, ...]:
    return -1, 0, 0, 999, NO, 0, -1, parts(target, -1, bytes(8), -1, bytes(8), 999), [], ""


def commit_of(target: Target) -> tuple[Any, ...]:
    return target.group, -1, "", NULL, parts(target, bytes(8), -1, "")


def deletes_offset(link: Link, target: Target) -> bool:
    link.classic(target)
    request = commit.OffsetFetchRequest[1](target.group, [(target.name, [target.partition])])
    link.user.send_bytes(47, 0, request.encode())  # both have the same form
    return not errors(link.user.receive_bytes(), "e -2 e") & REFUSALS


def shares(key: int) -> Row:
    def send(link: Link, target: Target) -> bool:
        link.share(target)
        topic, acks = link.topic_id(target), [(bytes(16), [YES])]
        asked = 0, 0, 999, 0, 0, [(topic, [(target.partition, list[Any]())])], NULL
        found = errors(ask(link.user, 78, 1, target.group, "m", 0, *asked), "4 e s 4 [ 16 [ 4 e")
        reply = ask(link.user, 79, 1, target.group, "m", -1, [(topic, [(target.partition, acks)])])
        return not (found if key == 78 else errors(reply, "4 e s [ 16 [ 4 e")) & REFUSALS

    return Row(group("consume"), send)


def aborts(link: Link, target: Target) -> bool:
    producer = Producer(link.node, target.txn, link.owner)
    assert producer.init() == 0
    producer.write(b"x", target.name)
    ask(link.user, 27, 1, [(producer.who(), NO, [(target.name, [0])], 0)])
    return producer.end() != 0


def logs_in(link: Link, _: Target) -> bool:
    client = Client(link.node).log_in(link.token)
    return bool(client.send(admin.ApiVersionRequest[0]()).receive().error_code == 0)


ROWS |= dict.fromkeys(
    ["17, SaslHandshake", "36, SaslAuthenticate", "18, ApiVersions"], Row(anybody, logs_in)
)

# Topics.
row("0, Produce", 9, stream("pub"), "[ s [ 4 e", produce_of)
row("1, Fetch", 12, stream("sub"), "10 [ s [ 4 e", fetch_of)
row("2, ListOffsets", 6, sees, PARTITION, lambda t: (-1, NO, parts(t, -1, NONE * 2)))
row("2, by time", 6, stream("sub"), PARTITION, lambda t: (-1, NO, parts(t, -1, bytes(8))))
row("3, Metadata", 12, sees, "name", lambda t: (NULL, NO, NO))
row("3, by name", 9, sees, "4 [ 4 s 4 s 1 s 4 [ e", lambda t: ([(t.name,)], NO, NO, NO))
row("23, OffsetForLeaderEpoch", 4, sees, "4 [ s [ e", lambda t: (-1, parts(t, -1, 0)))
row("75, DescribeTopicPartitions", 0, sees, FIRST, lambda t: ([(t.name,)], 9, b"\xff"))
row("19, CreateTopics", 5, stream("ensure"), "4 [ s e",
    lambda t: ([(t.name, 2, b"\0\1", [], [])], WAIT, NO))
row("37, CreatePartitions", 2, stream("ensure"), "4 [ s e",
    lambda t: ([(t.name, 3, NULL)], WAIT, YES))
row("20, DeleteTopics", 4, stream("manage"), "4 [ s e", lambda t: ([t.name], WAIT),
    after=Link.topic)
row("21, DeleteRecords", 2, stream("manage"), "4 [ s [ 12 e", lambda t: (parts(t, bytes(8)), WAIT))
row("35, DescribeLogDirs", 3, sees, "name", lambda t: (NULL,))
row("43, ElectLeaders", 2, sees, "4 e [ s [ 4 e", lambda t: (NO, parts(t), WAIT))
row("45, AlterPartitionReassignments", 0, stream("ensure"), "4 e s [ s [ 4 e",
    lambda t: (WAIT, parts(t, [1])))
row("46, ListPartitionReassignments", 0, has_a_right, WHOLE, lambda t: (WAIT, NULL))


def forget_settings(link: Link, target: Target) -> None:
    ask(link.owner, 33, 2, [(TOPIC, target.name, [])], NO)


# Settings.
row("32, DescribeConfigs", 4, sees, FIRST, lambda t: ([(TOPIC, t.name, NULL)], NO, NO))
row("32, of a group", 4, SEES_GROUP, FIRST, lambda t: ([(GROUP, t.group, NULL)], NO, NO))
row("32, of brokers", 4, has_a_right, FIRST, lambda t: ([(BROKER, "", NULL)], NO, NO))
row("74, ListConfigResources", 1, sees, "name", lambda t: ([TOPIC],))
row("33, AlterConfigs", 2, stream("ensure"), FIRST, lambda t: ([(TOPIC, t.name, [])], NO))
row("44, IncrementalAlterConfigs", 1, both(stream("ensure"), stream("manage")), FIRST,
    lambda t: ([(TOPIC, t.name, [("retention.ms", NO, "3600000")])], NO), after=forget_settings)
row("44, of a group", 1, by_name("manage"), FIRST, lambda t: ([(GROUP, t.group, [])], YES))
row("44, of brokers", 1, lambda rights, _: rights.may("ensure", "stream", "#"), FIRST,
    lambda t: ([(BROKER, "", [])], YES))

# Groups. No request leaves a member behind.
row("10, FindCoordinator", 3, anybody, WHOLE, lambda t: (t.group, NO))
row("11, JoinGroup", 6, MEMBER, WHOLE, lambda t: (t.group, WAIT, WAIT, "m", NULL, "c", [("p", "")]))
row("12, Heartbeat", 4, MEMBER, WHOLE, lambda t: (t.group, 1, "m", NULL))
row("13, LeaveGroup", 4, MEMBER, WHOLE, lambda t: (t.group, [("m", NULL)]))
row("14, SyncGroup", 4, MEMBER, WHOLE, lambda t: (t.group, 1, "m", NULL, []))
row("68, ConsumerGroupHeartbeat", 1, MEMBER, WHOLE,
    lambda t: (t.group, "m", 1, NULL, NULL, -1, NULL * 4))
row("76, ShareGroupHeartbeat", 1, MEMBER, WHOLE, lambda t: (t.group, "m", -1, NULL, NULL))
row("15, DescribeGroups", 5, describes, FIRST, lambda t: ([t.group], NO))
row("69, ConsumerGroupDescribe", 1, describes, FIRST, lambda t: ([t.group], NO))
row("77, ShareGroupDescribe", 1, SEES_GROUP, FIRST, lambda t: ([t.group], NO))
row("16, ListGroups", 3, either(SEES_POSITION, by_name("consume", "manage")), "group",
    lambda t: (), before=Link.classic)
row("8, OffsetCommit", 8, group("consume"), PARTITION, commit_of, before=Link.classic)
row("9, OffsetFetch", 6, SEES_POSITION, "4 [ s [ 16 s e", lambda t: (t.group, parts(t)))
row("9, of all topics", 6, SEES_POSITION, "name", lambda t: (t.group, NULL), before=Link.classic)
row("42, DeleteGroups", 2, group("manage"), "4 [ s e", lambda t: ([t.group],), before=Link.classic)
ROWS["47, OffsetDelete"] = Row(group("manage"), deletes_offset)
ROWS |= {"78, ShareFetch": shares(78), "79, ShareAcknowledge": shares(79)}
row("90, DescribeShareGroupOffsets", 0, SEES_POSITION, "name", lambda t: ([(t.group, NULL)],),
    before=Link.share)
row("91, AlterShareGroupOffsets", 0, group("manage"), "4 e s [ s 16 [ 4 e",
    lambda t: (t.group, parts(t, bytes(8))), before=Link.share)
row("92, DeleteShareGroupOffsets", 0, group("manage"), "4 e s [ s 16 e",
    lambda t: (t.group, [(t.name,)]), before=Link.share)

# Transactions.
row("10, of an ID", 3, SEES_ID, WHOLE, lambda t: (t.txn, YES))
row("22, InitProducerId", 2, TRANSACTS, WHOLE, lambda t: (t.txn, WAIT))
row("22, without an ID", 2, has_a_right, WHOLE, lambda t: (NULL, WAIT))
row("24, AddPartitionsToTxn", 3, both(TRANSACTS, stream("pub")), PARTITION,
    lambda t: (t.txn, PRODUCER, parts(t)))
row("0, with an ID", 9, both(TRANSACTS, stream("pub")), "[ s [ 4 e", lambda t: produce_of(t, t.txn))
row("25, AddOffsetsToTxn", 3, both(TRANSACTS, MEMBER), WHOLE, lambda t: (t.txn, PRODUCER, t.group))
row("28, TxnOffsetCommit", 3, both(TRANSACTS, group("consume")), PARTITION,
    lambda t: (t.txn, t.group, PRODUCER, *commit_of(t)[1:]))
row("26, EndTxn", 3, TRANSACTS, WHOLE, lambda t: (t.txn, PRODUCER, NO))
ROWS["27, WriteTxnMarkers"] = Row(both(stream("manage"), either(TRANSACTS, is_open_id)), aborts)
row("61, DescribeProducers", 0, sees, PARTITION, lambda t: (parts(t),))
row("65, DescribeTransactions", 0, SEES_ID, FIRST, lambda t: ([t.txn],))
row("66, ListTransactions", 0, SEES_ID, "txn", lambda t: ([], []))

# The cluster and its users.
ROOT = role("root")
ACL = TOPIC, "none", b"\3", "User:nobody", "*", b"\3\3"
row("60, DescribeCluster", 0, anybody, WHOLE, lambda t: (NO,))
row("48, DescribeClientQuotas", 1, has_a_right, WHOLE, lambda t: ([], NO))
row("29, DescribeAcls", 2, ROOT, WHOLE, lambda t: ACL)
row("30, CreateAcls", 2, ROOT, FIRST, lambda t: ([ACL],))
row("31, DeleteAcls", 2, ROOT, FIRST, lambda t: ([ACL],))
row("50, DescribeUserScramCredentials", 0, ROOT, WHOLE, lambda t: (NULL,))
row("51, AlterUserScramCredentials", 0, ROOT, "4 [ s e", lambda t: ([("nobody", YES)], []))

TABLE = Table(requests, Link, ROWS)
