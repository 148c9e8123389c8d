"""A member of a group can give back the messages that it got, and no others."""

from gateway_node import Node, main
from nats_test import token_of
from rights_native import Fields, Link, decode, encode

MEMBER = {"matchers": "jobs.#", "group": "workers"}
JOB: Fields = {
    "topic": "jobs.a",
    "payload": "pay 5",
    "key": "k",
    "headers": {"name": "to", "value": "ann"},
}


def join(node: Node, token: str) -> Link:
    link = Link(node, token)
    assert "error" not in link.ask("es_subscribe", MEMBER, 1)
    return link


def next_message(link: Link) -> bytes:
    return bytes(decode("EsDeliver", link.receive()["es_deliver"])["messages"])


def is_passed_on(giver: Link, other: Link, message: Fields, group: str = "workers") -> bool:
    giver.ask("es_return", {"group": group, "messages": message})
    other.send("es_publish", {"messages": {"topic": "jobs.end"}})
    first = next_message(other)
    if first == encode("EsMessage", message):
        first = next_message(other)
        assert b"jobs.end" in first
        return True
    assert b"jobs.end" in first, first
    return False


def test_a_subscriber_returns_only_what_it_got_and_only_once(node: Node) -> None:
    reader = join(node, token_of(node, "reader", "--role", "read"))
    Link(node, "").ask("es_publish", {"messages": JOB})
    assert next_message(reader) == encode("EsMessage", JOB)
    reader.ask("cancel", {}, 1)
    other = join(node, "")
    forgeries: list[Fields] = [
        {"topic": "jobs.b"},
        {"payload": "pay 9"},
        {"key": "l"},
        {"headers": {"name": "to", "value": "eve"}},
        {"headers": {"name": "cc", "value": "ann"}},
    ]
    for change in forgeries:
        assert not is_passed_on(reader, other, JOB | change), change
    assert not is_passed_on(Link(node, reader.token), other, JOB)
    assert is_passed_on(reader, other, dict(reversed(JOB.items())))  # in another encoding
    assert not is_passed_on(reader, other, JOB)
    other.ask("cancel", {}, 1)


def test_a_message_goes_back_only_to_its_own_group(node: Node) -> None:
    reader = Link(node, token_of(node, "spy", "--role", "read"))
    reader.ask("es_subscribe", MEMBER | {"group": "spies"}, 1)
    Link(node, "").ask("es_publish", {"messages": JOB})
    next_message(reader)
    other = join(node, "")
    assert not is_passed_on(reader, other, JOB)
    other.ask("cancel", {}, 1)


def test_a_long_backlog_goes_back_whole(node: Node) -> None:
    def send_all(link: Link, frame: str, head: Fields) -> None:
        message = "EsReturn" if head else "EsPublish"
        body = encode(message, head) + b"".join(encode(message, {"messages": j}) for j in jobs)
        link.send(frame, body)  # type: ignore[arg-type]

    def receive_all(link: Link) -> bytes:
        got = b""
        while encode("EsMessage", jobs[-1]) not in got:
            got += link.receive()["es_deliver"]
        return got

    jobs = [{"topic": "jobs.a", "payload": f"job {number}."} for number in range(3000)]
    reader = join(node, token_of(node, "slow", "--role", "read"))
    send_all(Link(node, ""), "es_publish", {})
    delivered = receive_all(reader)
    reader.ask("cancel", {}, 1)
    other = join(node, "")
    send_all(reader, "es_return", {"group": "workers"})
    assert receive_all(other) == delivered
    other.ask("cancel", {}, 1)


if __name__ == "__main__":
    main(globals())
