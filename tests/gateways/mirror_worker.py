"""mirror_worker: a consumer of Kafka or JetStream that knows nothing of switches.

    mirror_worker.py KIND STREAM SECONDS ADDRESS...

Its group has the name KIND. It works on each message for SECONDS, and prints the payload.
"""

import random
import sys
import time
from contextlib import suppress

import confluent_kafka  # type: ignore[import]
from jetstream_peer import SECOND, Message, Peer

KIND, STREAM, SECONDS, *ADDRESSES = sys.argv[1:]
CLASSIC = {"heartbeat.interval.ms": "200"}
KAFKA = {
    "eager": CLASSIC,
    "cooperative": CLASSIC | {"partition.assignment.strategy": "cooperative-sticky"},
    "manual": CLASSIC | {"enable.auto.commit": "false"},
    "new": {"group.protocol": "consumer"},
}


def work(payload: str) -> None:
    time.sleep(float(SECONDS))
    print(payload, flush=True)


def use_kafka() -> None:
    settings = {"bootstrap.servers": ",".join(ADDRESSES), "group.id": KIND, "log_level": "0"}
    settings |= {"auto.offset.reset": "earliest", "reconnect.backoff.max.ms": "1000"}
    consumer = confluent_kafka.Consumer(settings | KAFKA[KIND])
    consumer.subscribe([STREAM])
    while True:
        if (record := consumer.poll(1)) and not record.error():
            work(record.value().decode())
            if KIND == "manual":
                with suppress(confluent_kafka.KafkaException):
                    consumer.commit(record, asynchronous=False)


def use_jetstream(peer: Peer) -> None:
    def finish(message: Message) -> None:
        if not message.status:
            work(message.payload)
            peer.send(f"PUB {message.reply} 0\r\n")

    config = {"durable_name": KIND, "ack_policy": "explicit", "ack_wait": 20 * SECOND}
    config |= {"max_ack_pending": 20} | ({"deliver_subject": "to"} if KIND == "push" else {})
    request = {"stream_name": STREAM, "config": config}
    assert "error" not in peer.api(f"CONSUMER.CREATE.{STREAM}.{KIND}", request)
    if KIND == "push":
        peer.send("SUB to to")
        while True:
            finish(peer.receive("to"))
    while True:
        for message in peer.pull(f"{STREAM}.{KIND}", 10, expires=SECOND // 2):
            finish(message)


if KIND in KAFKA:
    use_kafka()
while True:
    with suppress(OSError, ValueError, AssertionError):  # a node has failed
        use_jetstream(Peer(random.choice(ADDRESSES)))
    time.sleep(0.2)
