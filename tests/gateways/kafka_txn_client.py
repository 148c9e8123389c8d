"""librdkafka commits, aborts, fences and copies: kafka_txn_client.py ADDRESS GROUP_PROTOCOL"""

import sys
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer  # type: ignore[import]

BROKER = {"bootstrap.servers": sys.argv[1]}
NAME = sys.argv[2]


def start() -> Any:
    producer = Producer({**BROKER, "transactional.id": NAME})
    producer.list_topics(NAME)
    producer.init_transactions()
    return producer


def write(producer: Any, value: bytes) -> None:
    producer.begin_transaction()
    producer.produce(NAME, value)
    producer.flush()


def main() -> None:
    old = start()
    write(old, b"first")
    old.commit_transaction()
    write(old, b"fenced")
    producer = start()
    try:
        old.commit_transaction()
        raise AssertionError("it is not fenced")
    except KafkaException as error:
        assert error.args[0].name() == "_FENCED", error
    settings = {"group.id": NAME, "auto.offset.reset": "earliest", "enable.auto.commit": "false"}
    settings |= {"group.protocol": NAME} if NAME != "classic" else {}
    consumer = Consumer({**BROKER, **settings, "fetch.wait.max.ms": "50"})
    consumer.subscribe([NAME])
    assert consumer.poll().value() == b"first"
    positions = consumer.position(consumer.assignment())
    for end, offset in (producer.abort_transaction, -1001), (producer.commit_transaction, 1):
        write(producer, b"copy")
        producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata())
        end()
        assert consumer.committed(positions)[0].offset == offset
    if NAME != "classic":  # the old library knows no leader epochs
        found = consumer.committed(positions)[0]
        assert found.leader_epoch == positions[0].leader_epoch > 0 and not found.metadata
    assert consumer.poll().offset() == 3
    write(producer, b"last")
    producer.abort_transaction()
    while consumer.position(positions)[0].offset != 5:
        assert consumer.poll(0.02) is None
    consumer.close()


if __name__ == "__main__":
    main()
