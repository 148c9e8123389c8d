"""A user's test, which needs only the wheels."""

from importlib import import_module
from typing import Any

import railgun

kafka = import_module("kafka")  # it has no types


def test_a_record_from_kafka_reaches_both_clients(railgun_node: Any) -> None:
    with railgun.connect(railgun_node.address) as client:
        orders = client.ensure_stream("orders")
        producer = kafka.KafkaProducer(bootstrap_servers=railgun_node.kafka)
        producer.send("orders", b"pear").get(60)
        producer.close()
        assert next(iter(orders.read())).text == "pear"
    consumer = kafka.KafkaConsumer(
        "orders",
        bootstrap_servers=railgun_node.kafka,
        group_id="shop",
        auto_offset_reset="earliest",
        consumer_timeout_ms=60_000,
    )
    assert next(consumer).value == b"pear"
    consumer.close()
