"""A list that selects a few streams or groups has the same items as the whole list has for them."""

import json
from typing import Any
from unittest import mock

from amqp_monitor_test import channel_of
from gateway_node import Node, main, wait_for
from kafka import KafkaConsumer, OffsetAndMetadata, TopicPartition  # type: ignore[import]
from kafka.admin import KafkaAdminClient, NewTopic  # type: ignore[import]
from nats_test import token_of
from rights_native import Fields, Link, decode


def pages(link: Link, **fields: Any) -> list[Fields]:
    """Returns the items of a list, which is read one item at a time."""
    items: list[Fields] = []
    while True:
        page = decode("ListOk", link.ask("list", {"limit": 1, **fields})["list_ok"])
        items += [decode("ListItem", page["items"])] if "items" in page else []
        if not page.get("more"):
            return items
        fields["after"] = b"/".join(items[-1][part] for part in ("name", "group")
                                    if part in items[-1])


def test_a_list_has_only_the_bindings_from_one_exchange(node: Node) -> None:
    def bound(source: str, token: str = "", **fields: str) -> dict[bytes, bytes]:
        return {item["name"]: decode("StreamSpec", item["spec"])["bindings"] for item in
                pages(Link(node, token), kind="STREAM", routes=True, bound_to=source, **fields)}

    link = Link(node, "")
    for name, lines in {"a": "in k\nout in\nin l", "b": "inner k", "c": "", "d": ' "\\x69n" m',
                        "e": '"in k"'}.items():
        assert "ensure_ok" in link.ask("ensure", {"kind": "STREAM", "name": name,
                                                  "stream": {"bindings": lines}})
    assert bound("in") == {b"a": b"in k\nin l", b"d": b' "\\x69n" m'}
    assert list(bound("in k")) == [b"e"]
    assert list(bound("in", prefix="d")) == [b"d"]
    assert bound("k") == bound("i") == bound("") == {}
    token = token_of(node, "narrow", "--rule", "allow consume stream:d")
    assert list(bound("in", token)) == [b"d"]


def test_an_exchange_with_any_name_shows_its_destinations(node: Node) -> None:
    # Without this check, pika also sends names that are bytes.
    with channel_of(node, "odd") as channel, mock.patch("pika.validators.require_string"):
        for n, name in enumerate(("grüße an alle", b"caf\xe9", b"a\0b")):
            channel.exchange_declare(name)
            channel.queue_declare(f"q{n}", durable=True)
            channel.queue_bind(f"q{n}", name, "k")
    listed = json.loads(node.adminctl("-N", "odd", "es", "ls", "--output=json"))
    names = [each["name"] for each in listed]
    found = [json.loads(node.adminctl("-N", "odd", "es", "info", name, "--output=json"))
             for name in names if name]
    assert sorted(each["destination"] for info in found
                  for each in info.get("destinations", [])) == ["q0", "q1", "q2"]


def test_groups_with_a_prefix_are_those_of_the_whole_list(node: Node) -> None:
    def groups(**fields: str) -> list[tuple[bytes, bytes]]:
        return [(item["name"], item["group"]) for item in
                pages(Link(node, ""), kind="GROUP", details=True, sums=True, **fields)]

    servers = node.address("kafka")
    KafkaAdminClient(bootstrap_servers=servers).create_topics(
        [NewTopic(f"t{n}", 6, 1) for n in range(6)])
    for group, topic, partition in ("shop", "t4", 5), ("shop", "t1", 0), ("shop", "t1", 3), \
            ("shop2", "t1", 2), ("other", "t2", 0):
        KafkaConsumer(bootstrap_servers=servers, group_id=group).commit(
            {TopicPartition(topic, partition): OffsetAndMetadata(0, "")})
    reader = KafkaConsumer("t3", bootstrap_servers=servers, group_id="shop3",
                           enable_auto_commit=False)
    wait_for(lambda: (reader.poll(50), len(groups()) == 5)[1])
    assert groups(prefix="shop") == [each for each in groups() if each[1] != b"other"]
    assert [name for _, name in groups(prefix="shop")] == [b"shop", b"shop2", b"shop3", b"shop"]
    assert groups(prefix="none") == []
    reader.close()


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0", "--kafka-port", "0")
