"""AMQP's hashing and random exchanges. The unit tests of the routes check how keys are spread."""

import tarfile
from collections.abc import Sequence
from typing import Any

import pika  # type: ignore[import]
from amqp_import_test import actions, binding, run_import
from amqp_topology_test import OPTIONS, answer, connect, waiting
from gateway_node import HERE, Node, main, wait_for

HASH = "x-consistent-hash"
KEYS = [f"customer-{number}" for number in range(24)]


def split(channel: Any, name: str, kind: str = HASH, **arguments: object) -> list[str]:
    """Declare an exchange with three queues, and return their names."""
    channel.exchange_declare(name, kind, durable=True, arguments=arguments)
    queues = [f"{name}.{number}" for number in range(3)]
    for queue in queues:
        channel.queue_declare(queue, durable=True)
        channel.queue_bind(queue, name, "1")
    return queues


def collect(channel: Any, queues: Sequence[str]) -> dict[str, str]:
    """Wait for one message for each key. Return the queue of each body."""
    wait_for(lambda: sum(waiting(channel, queue) for queue in queues) == len(KEYS))
    found = {}
    for queue in queues:
        while body := channel.basic_get(queue, auto_ack=True)[2]:
            found[body.decode()] = queue
    assert sorted(found) == sorted(KEYS) and set(found.values()) == set(queues), found
    return found


def test_a_key_has_one_queue_on_every_path(node: Node) -> None:
    with connect(node) as connection:
        channel = connection.channel()
        queues = split(channel, "orders")
        channel.exchange_declare("front", "fanout")
        channel.exchange_bind("orders", "front")
        channel.exchange_declare("dying", "fanout")
        dying = {"x-message-ttl": 0, "x-dead-letter-exchange": "orders"}
        channel.queue_declare("dying", arguments=dying)
        channel.queue_bind("dying", "dying")
        channel.exchange_declare("late", "x-delayed-message", arguments={"x-delayed-type": HASH})
        channel.exchange_bind("orders", "late", "1")
        results = []
        for exchange in "orders", "front", "dying", "late":
            for key in KEYS:
                headers = {"x-delay": 1, "CC": ["other"]}
                channel.basic_publish(exchange, key, key, pika.BasicProperties(headers=headers))
            results.append(collect(channel, queues))
        assert results == results[:1] * 4


def test_a_header_or_a_property_takes_the_place_of_the_key(node: Node) -> None:
    with connect(node) as connection:
        channel = connection.channel()
        for field in "headers", "message_id", "correlation_id", "timestamp":
            arguments = {"hash-header": "who"} if field == "headers" else {"hash-property": field}
            queues = split(channel, field, HASH, **arguments)
            results = []
            for routing_key in "one", "other":
                for number, key in enumerate(KEYS):
                    value = {"headers": {"who": key}, "timestamp": number + 1}.get(field, key)
                    properties = pika.BasicProperties(**{field: value})
                    channel.basic_publish(field, routing_key, key, properties)
                results.append(collect(channel, queues))
            assert results[0] == results[1]
            for key in KEYS:
                channel.basic_publish(field, key, "without the field")
            assert sorted(waiting(channel, queue) for queue in queues) == [0, 0, len(KEYS)]


def test_a_modulus_hash_exchange_takes_any_binding_key(node: Node) -> None:
    with connect(node) as connection:
        channel = connection.channel()
        queues = split(channel, "shards", "x-modulus-hash")
        channel.queue_unbind(queues[0], "shards", "1")
        channel.queue_bind(queues[0], "shards", "")
        results = []
        for _ in range(2):
            for key in KEYS:
                channel.basic_publish("shards", key, key)
            results.append(collect(channel, queues))
        assert results[0] == results[1]


def test_a_random_exchange_gives_equal_messages_to_different_queues(node: Node) -> None:
    def counts() -> list[int]:
        return [waiting(channel, queue) for queue in queues]

    with connect(node) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for kind in "x-random", "x-local-random":
            queues = split(channel, kind, kind)
            for _ in range(90):  # a queue stays empty in one of 10^15 runs
                channel.basic_publish(kind, "key", "body", mandatory=True)
            assert sum(counts()) == 90 and min(counts()) > 0


def test_bad_arguments_and_weights_are_refused_in_the_words_of_the_plugin(node: Node) -> None:
    with connect(node) as connection:
        for arguments, words in (
            ({"hash-header": "a", "hash-property": "timestamp"}, "are mutually exclusive"),
            ({"hash-property": "app_id"}, "Unsupported property: app_id"),
            ({"hash-header": 1}, "for arg 'hash-header'"),
        ):
            assert words in answer(connection, "exchange_declare", "x", HASH, arguments=arguments)
        queue = split(connection.channel(), "strict")[0]
        for key, words in (
            ("1.5", 'must be an integer: <<"1.5">>'),
            ("", "must be an integer: <<>>"),
            ("0", "must be greater than 0"),
            ("-2", "must be greater than 0"),
            ("+" + "9" * 254, "ok"),
        ):
            assert answer(connection, "queue_bind", queue, "strict", key).endswith(words)


def test_an_import_keeps_the_arguments_and_checks_the_weights(node: Node) -> None:
    content = {
        "exchanges": [{"name": "moved", "type": HASH, "arguments": {"hash-header": "who"}}],
        "queues": [{"name": "moved.0"}],
        "bindings": [binding("moved", "moved.0", "heavy")],
    }
    assert "must be an integer" in run_import(node, content).stderr
    actions(node, content | {"bindings": [binding("moved", "moved.0", "3")]})
    alone = {"bindings": [binding("moved", "moved.0", "light")]}
    assert "must be an integer" in run_import(node, alone).stderr
    shown = node.adminctl("exchange", "info", "moved")
    assert HASH in shown and "hash-header=who" in shown, shown


def test_level_6_refuses_the_exchange(_: Node) -> None:
    old = Node(*OPTIONS)
    with tarfile.open(HERE / "../compat/80771a3/data.tar.xz") as archive:
        archive.extractall(old.dir)
    with old as node, connect(node) as connection:
        assert "adminctl cluster upgrade" in answer(connection, "exchange_declare", "new", HASH)
        node.adminctl("cluster", "upgrade")
        assert answer(connection, "exchange_declare", "new", HASH) == "ok"


if __name__ == "__main__":
    main(globals(), *OPTIONS)
