"""The rights for native frames. A frame with an `op` or a `kind` has a row for each of its values.

The frames are those of client.proto that frontd's table has.
"""

import re
import socket
from collections.abc import Callable
from functools import partial
from itertools import count
from typing import Any

from gateway_node import HERE, PATIENCE, Node
from rights_model import GROUPS, Need, Rights, Row, Table, Target
from rights_model import anybody, both, either, exchange, group, nobody, role, sees, stream, topic

SOURCE = HERE.parents[1]
PROTO = re.sub(r"//.*", "", (SOURCE / "common/wire/client.proto").read_text())
BLOCKS = dict(re.findall(r"^(?:message|enum) (\w+) \{(\}|.*?^\})", PROTO, re.M | re.S))
FIELDS = {
    name: {field: (kind, int(n)) for kind, field, n in re.findall(r"([\w.]+) (\w+) = (\d+)", block)}
    for name, block in BLOCKS.items()
}
Fields = dict[str, Any]


def enum(message: str, name: str) -> dict[str, int]:
    inner = re.search(rf"enum {name} \{{(.*?)\}}", BLOCKS[message], re.S)
    pairs = re.findall(r"(\w+) = (\d+)", inner[1] if inner else BLOCKS[name])
    return {word.removeprefix("KIND_"): int(number) for word, number in pairs}


ERRORS = {number: word[6:] for word, number in enum("Error", "ErrorCode").items()}


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(message: str, fields: Fields) -> bytes:
    """A repeated field has one value, or a list."""
    out = b""
    for name, value in fields.items():
        if isinstance(value, list):
            out += b"".join(encode(message, {name: each}) for each in value)
            continue
        kind, number = FIELDS[message][name]
        if isinstance(value, dict):
            value = encode(kind, value)
        elif isinstance(value, str):
            value = value.encode() if kind in ("string", "bytes") else enum(message, kind)[value]
        if isinstance(value, bytes):
            out += varint(number << 3 | 2) + varint(len(value)) + value
        elif kind == "fixed64":
            out += varint(number << 3 | 1) + value.to_bytes(8, "little")
        else:
            out += varint(number << 3) + varint(value)
    return out


def decode(message: str, data: bytes) -> Fields:
    """Inner messages stay bytes. Of a repeated field, the last value counts."""
    rest = iter(data)

    def take(first: int) -> int:
        return first if first < 128 else first & 127 | take(next(rest)) << 7

    found: dict[int, Any] = {}
    for tag in map(take, rest):
        size = {1: 8, 5: 4}.get(tag & 7) or take(next(rest))
        found[tag >> 3] = bytes(next(rest) for _ in range(size)) if tag & 7 else size
    return {name: found[number] for name, (_, number) in FIELDS[message].items() if number in found}


def client_address(node: Node) -> tuple[str, int]:
    host, _, port = (node.dir / "run/frontd-0.address").read_text().strip().rpartition(":")
    return node.env["RAILGUN_FRONTD_LISTEN_ADVERTISE"] if node.prefix else host, int(port)


class Link:
    """A connection. Without a token, it is an operator's."""

    def __init__(self, node: Node, token: str, **hello: str) -> None:
        self.node, self.token, self.numbers = node, token, count(1)
        self.socket = socket.create_connection(client_address(node), PATIENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        self.auth = {"mechanism": "token", "data": token}
        fields: Fields = {"version_min": 1, "version_max": 1, **hello}
        fields |= {"auth": self.auth} if token else {}
        self.is_in = "hello_ok" in self.ask("hello", fields)

    def send(self, frame: str, fields: Fields, channel: int = 0, corr: int = 0) -> None:
        data = encode("Frame", {"channel": channel, "corr": corr, frame: fields})
        self.socket.sendall(len(data).to_bytes(4, "little") + data)

    def receive(self) -> Fields:
        size = self.input.read(4)
        assert size, "the connection was closed"
        return decode("Frame", self.input.read(int.from_bytes(size, "little")))

    def ask(self, frame: str, fields: Fields, channel: int = 0) -> Fields:
        corr = next(self.numbers)
        self.send(frame, fields, channel, corr)
        while True:
            answer = self.receive()
            if answer.get("corr") == corr or (frame == "hello" and "error" in answer):
                return answer
            assert "error" not in answer, (frame, fields, answer)

    def may(self, frame: str, fields: Fields, channel: int = 0) -> bool:
        answer = self.ask(frame, fields, channel)
        codes = [decode(name, answer.get(name.lower(), b"")) for name in ("Error", "Result")]
        return all(ERRORS[each.get("code", 0)] != "DENIED" for each in codes)

    def ensure(self, target: Target) -> None:
        """Create the stream with all groups."""
        self.ask("ensure", {"kind": "STREAM", "name": target.stream, **CREATE})
        for name in GROUPS:
            fields = {"kind": "GROUP", "name": target.stream, "group": name, **CREATE}
            assert "ensure_ok" in self.ask("ensure", fields)


def requests(_: Node) -> set[str]:
    names = set()
    for frame in re.findall(r"\[BODY\((\w+)\)\] =", (SOURCE / "frontd/rgp/kinds.c").read_text()):
        message = FIELDS["Frame"][frame.lower()][0]
        choice = FIELDS[message].get("op") or FIELDS[message].get("kind")
        values = [word for word, n in enum(message, choice[0]).items() if n] if choice else [""]
        names |= {f"{frame.lower()} {value}".strip() for value in values}
    return names


ROWS: dict[str, Row] = {}
CREATE = {"mode": "MODE_CREATE_ONLY"}
BATCH = {"records": {"payload": "x"}}
RECEIPT = {"lease": bytes(16), "offset": 1}
TRANSACTIONS = "__transaction_state"
RANGE = {"first": 1, "last": 1}
OPERATOR, ROOT = role("operate"), role("root")
About = Callable[[Target], Fields]


def nothing(_: Target) -> Fields:
    return {}


def of_stream(target: Target) -> Fields:
    return {"stream": target.stream}


def of_group(target: Target) -> Fields:
    return {"stream": target.stream, "group": target.group}


def named(target: Target) -> Fields:
    """The group must not count in a request about the stream."""
    return {"name": target.stream, "group": target.group}


def by_name(target: Target) -> Fields:
    return {"name": target.stream}


def row(key: str, need: Need, about: About = nothing, **more: Any) -> None:
    """The key has the frame, and any number of its ops or kinds."""
    head, comma, variant = key.partition(",")
    frame, *values = head.split()
    choice = "op" if "op" in FIELDS[FIELDS["Frame"][frame][0]] else "kind"

    def sender(fixed: Fields) -> Callable[[Link, Target], bool]:
        def send(link: Link, target: Target) -> bool:
            opens = frame in ("consume", "watch", "es_subscribe")
            may = link.may(frame, about(target) | fixed, int(opens))
            if may and opens:
                link.ask("cancel", {}, 1)
            if may and "dead letters" in variant:  # or denies would follow them in other rows
                owner = Link(link.node, "")
                owner.ask("delete", named(target) | {"kind": "GROUP"})
                owner.ensure(target)
            if may and frame == "delete":
                Link(link.node, "").ensure(target)
            return may

        return send

    for value in values or [""]:
        fixed = more | ({choice: value} if value else {})
        ROWS[f"{frame} {value}".strip() + comma + variant] = Row(need, sender(fixed))


def unanswered(frame: str, channel: int = 0) -> Row:
    def send(link: Link, _: Target) -> bool:
        link.send(frame, {}, channel)
        return link.may("access", {"op": "WHOAMI"})

    return Row(anybody, send)


def lists(kind: str) -> Row:
    def send(link: Link, target: Target) -> bool:
        name = encode("ListItem", {"name": target.stream})
        return name in link.ask("list", {"kind": kind})["list_ok"]

    return Row(sees, send)


def ensures_all(link: Link, target: Target) -> bool:
    ensure = {"kind": "STREAM", "name": target.stream, **CREATE}
    answer = decode("EnsureAllOk", link.ask("ensure_all", {"ensures": ensure})["ensure_all_ok"])
    return "refusal" not in decode("EnsureOutcome", answer["outcomes"])


def gives_back(link: Link, target: Target) -> bool:
    """A refused message is dropped, so another member must look for it."""
    other = Link(link.node, "")
    channel = next(link.numbers)
    member = {"matchers": target.name, "group": f"queue{channel}"}
    back = {"messages": {"topic": target.name, "payload": "back"}}
    if "error" not in link.ask("es_subscribe", member, channel):
        other.ask("es_publish", back)
        link.ask("cancel", {}, channel)
    other.ask("es_subscribe", member, 1)
    link.ask("es_return", {"group": member["group"], **back})
    other.send("es_publish", {"messages": {"topic": target.name}})
    return b"back" in other.receive()["es_deliver"]


def holds(link: Link, _: Target) -> bool:
    may = link.may("cluster", {"op": "HOLD"})
    if may:
        link.ask("cluster", {"op": "RESUME"})
    return may


def can(verb: str) -> Row:
    def send(link: Link, target: Target) -> bool:
        asked = {"op": "CAN", "verb": verb, "resource": f"stream:{target.stream}@{target.group}"}
        return bool(decode("AccessOk", link.ask("access", asked)["access_ok"])["allowed"])

    return Row(group(verb), send)


def second(verb: str) -> Need:
    return lambda rights, target: rights.may(verb, "stream", target.txn)


def other_exchange(verb: str) -> Need:
    return lambda rights, target: rights.may(verb, "exchange", target.name)


def with_route(route: Fields, target: Target) -> Fields:
    return {"name": target.txn, "exchange": {k: v.format(target.name) for k, v in route.items()}}


def sends_dead_letters(rights: Rights, target: Target) -> bool:
    reads_source = either(stream("sub"), group("consume"))(rights, target)
    return (
        rights.may("ensure", "stream", target.txn)
        and all(rights.verdicts("pub", "stream", target.txn))
        and (reads_source or not rights.sees(target.txn, ("sub", "consume")))
    )


# The connection, and what it has opened.
ROWS["hello"] = Row(OPERATOR, lambda link, _: Link(link.node, link.token, namespace="x").is_in)
ROWS["auth"] = Row(anybody, lambda link, _: "auth_ok" in link.ask("auth", link.auth))
ROWS |= {frame: unanswered(frame) for frame in ("ping", "pong", "request_cancel")}
ROWS |= {frame: unanswered(frame, 9) for frame in ("credit", "pull", "ack", "extend", "cancel")}

# Records.
row("publish", stream("pub"), of_stream, batch=BATCH)
row("publish, to the table of transactions",
    both(OPERATOR, lambda rights, _: rights.may("pub", "stream", TRANSACTIONS)),
    stream=TRANSACTIONS, batch=BATCH)
row("timers SET CANCEL", stream("pub"), of_stream)
row("timers GET LIST", stream("sub"), of_stream)
row("read", stream("sub"), of_stream)
row("read_state", stream("sub"), of_stream)
row("trace", stream("sub"), of_stream, sought={"value": "k"})
row("purge", stream("manage"), of_stream)
row("preview", stream("manage"), lambda t: {"purge": of_stream(t)})
row("preview, of a seek", group("manage"),
    lambda t: {"group_control": of_group(t) | {"op": "SEEK", "to": {"at": "AT_FIRST"}}})
row("remove", stream("manage"), of_stream, ranges=RANGE)
row("erase", stream("manage"), of_stream)
row("erase, of a key", stream("manage"), of_stream, keys="k")
row("erasures", stream("manage"), of_stream)
row("erasures, of all streams", OPERATOR)
row("dedup", stream("manage"), of_stream)
row("restore", stream("manage"), of_stream)
row("copy", OPERATOR, of_stream)
row("verify", OPERATOR, of_stream, node=1)
row("transact OPEN", both(OPERATOR, stream("pub")), of_stream)
row("transact COMMIT ABORT", both(OPERATOR, stream("manage")), of_stream)
row("transact LIST", stream("sub"), of_stream)

# Groups.
row("consume", group("consume"), of_group)
row("consume, without a group", stream("consume"), of_stream)
row("consume, with dead letters", both(group("consume"), sends_dead_letters),
    lambda t: {"stream": f"{t.name}._p{t.partition}", "group": t.group,
               "spec": {"dlq": {"stream": t.txn}}})
row("pending", group("consume"), of_group)
row("settle ACK NACK REJECT EXTEND", group("consume"), of_group, receipts=RECEIPT)
row("txn", group("consume"), of_group, receipts=RECEIPT)
row(
    "txn, with an output",
    both(group("consume"), second("pub")),
    lambda t: of_group(t) | {"receipts": RECEIPT, "outputs": {"stream": t.txn, "batch": BATCH}},
)
row("group_control PAUSE RESUME SEEK RELEASE END DISCARD", group("manage"), of_group)
row("group_control REPORT", nobody, of_group)
row("group_control SET_FLOOR", group("consume"), of_group)
row("dead_letters LIST REPLAY DROP", group("manage"), of_group)
row("watch", stream("sub"), of_stream)
row("watch, a group", group("sub"), of_group)
row("watch, all", lambda rights, _: rights.may("sub", "stream", "#"))

# Topics.
row("es_publish", topic("pub"), lambda t: {"messages": {"topic": t.name}})
row("es_subscribe", topic("sub"), lambda t: {"matchers": t.name})
row("request", topic("pub"), lambda t: {"message": {"topic": t.name}}, timeout_ms=1)
row("reply", topic("pub"), lambda t: {"reply_to": t.name}, message={"payload": "x"})
ROWS["es_return"] = Row(topic("sub"), gives_back)

# The catalogue. A kind that a frame does not take is checked like a stream, and then fails.
OTHER_KINDS = "NODE NAMESPACE CLUSTER CONNECTIONS"
for change, right in ("ensure", "ensure"), ("delete", "manage"), ("lock", "manage"):
    row(f"{change} STREAM {OTHER_KINDS}", stream(right), named)
    row(f"{change} GROUP", group(right), named)
    row(f"{change} EXCHANGE", exchange(right), lambda t: {"name": t.txn})
row("ensure STREAM, with a binding", both(stream("ensure"), stream("pub"), exchange("consume")),
    lambda t: by_name(t) | {"stream": {"bindings": t.txn}}, **CREATE)
for route, its_own, the_others in (
    ({"bindings": "{}"}, "pub", "consume"),
    ({"gateway": "amqp.type=direct\namqp.arguments=alternate-exchange={}"}, "consume", "pub"),
):
    row(f"ensure EXCHANGE, with {[*route][0]}",
        both(exchange("ensure"), exchange(its_own), other_exchange(the_others)),
        partial(with_route, route), mode="MODE_CHECK")
row(
    "ensure GROUP, a push",
    both(group("ensure"), either(stream("sub"), group("consume"))),
    named,
    group_spec={"push": {"url": "no address", "secret": "x"}},
    **CREATE,
)
row("ensure GROUP, with dead letters", both(group("ensure"), sends_dead_letters),
    lambda t: named(t) | {"group_spec": {"dlq": {"stream": t.txn}}}, **CREATE)
row("ensure STREAM, with subjects",
    both(stream("ensure"), either(topic("sub"), lambda rights, _: not rights.rules)),
    lambda t: by_name(t) | {"stream": {"subjects": t.name}}, **CREATE)
ROWS["ensure_all"] = Row(stream("ensure"), ensures_all)
row("undelete", stream("manage"), by_name)
row("undelete, under another name", both(stream("manage"), stream("sub"), second("ensure")),
    lambda t: by_name(t) | {"new_name": t.txn})
row("describe STREAM GROUP", sees, named)
row("describe NODE CLUSTER CONNECTIONS", OPERATOR)
row("describe EXCHANGE NAMESPACE", anybody)
ROWS |= {"list STREAM": lists("STREAM"), "list GROUP": lists("GROUP")}
row("list GROUP, of one stream", sees, of_stream)
row("list STREAM, of another namespace", OPERATOR, namespace="x")
row(f"list EXCHANGE {OTHER_KINDS}", anybody)

# Users and the cluster. The requests name nothing that exists.
row("access WHOAMI", anybody)
ROWS |= {f"access CAN, {verb}": can(verb) for verb in ("consume", "ensure", "manage")}
row("access CAN USERS ADD_USER SET_ROLES DELETE_USER ADD_TOKEN REVOKE_TOKEN", ROOT, user="?")
row("access QUOTAS SET_QUOTA BIND UNBIND ADD_ACLS DELETE_ACLS SET_SCRAM", ROOT, user="?")
row("cluster STATUS AUTHORITIES STORE CHECK_STORE PLAN SET CLOSE_CONNECTION", OPERATOR)
row("cluster REMOVE_NODE KEEP_NODE DRAIN_NODE UNDRAIN_NODE", OPERATOR, node=9)
row("cluster MOVE_STREAM STEP_DOWN REPAIR_STREAM", OPERATOR)
row("cluster INVITE TOKENS REVOKE ADD_AUTHORITY RETIRE_AUTHORITY UPGRADE RESUME", ROOT)
row("cluster SET_STORE UNSET_STORE STORE_KEY STORE_LIST STORE_READ ROTATE_KEY NOTE_RESTORE", ROOT)
row("cluster MIRROR_REPORT", ROOT)
ROWS["cluster HOLD"] = Row(ROOT, holds)
row("cluster RECOVER", nobody)

TABLE = Table(requests, Link, ROWS)
