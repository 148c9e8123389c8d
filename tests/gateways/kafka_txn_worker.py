"""kafka_txn_worker: copies the topic `in` to `left` and `right` exactly once, with transactions.

    kafka_txn_worker.py TRANSACTIONAL_ID SETTINGS_OF_ALL_CLIENTS SETTINGS_OF_THE_GROUP

Each output is "INPUT TRANSACTION". The worker aborts some transactions on purpose. It prints what
it knows of each transaction: "commits NAME SIZE", then "committed NAME" or "aborted NAME".
"""

import itertools
import json
import os
import random
import sys
import time
from collections.abc import Callable
from typing import Any

import confluent_kafka as rd  # type: ignore[import]

OUTPUTS = "left", "right"


def tell(*words: object) -> None:
    os.write(1, " ".join(map(str, words)).encode() + b"\n")


def retry(call: Callable[..., object], *arguments: object) -> None:
    while True:
        try:
            call(*arguments)
            return
        except rd.KafkaException as failure:
            if not failure.args[0].retriable():
                raise


class Worker:
    def __init__(self, name: str, settings: dict[str, Any], group: dict[str, Any]) -> None:
        own = {"transactional.id": name, "transaction.timeout.ms": 10000, "linger.ms": 0}
        own["compression.type"] = random.choice(["gzip", "snappy", "lz4", "zstd"])
        self.producer = rd.Producer(settings | own)
        retry(self.producer.init_transactions)
        own = {"group.id": "copy", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
        self.consumer = rd.Consumer(settings | group | own | {"fetch.wait.max.ms": 100})
        self.consumer.subscribe(["in"], on_revoke=self.forget, on_lost=self.forget)
        self.inputs: list[Any] = []  # received, and not committed yet

    def forget(self, _: Any, partitions: list[Any]) -> None:
        revoked = {each.partition for each in partitions}
        self.inputs = [each for each in self.inputs if each.partition() not in revoked]

    def receive(self) -> None:
        while (record := self.consumer.poll(0 if self.inputs else 1)) is not None:
            if record.error() is None:
                self.inputs.append(record)

    def try_to_commit(self, name: str) -> bool:
        member = self.consumer.consumer_group_metadata()
        for topic in OUTPUTS:
            for each in self.inputs:
                value = f"{each.value().decode()} {name}"
                # A batch with noise is large enough to be stored packed.
                has_noise = each.partition() == 0 or random.random() < 0.2
                noise = {"noise": random.randbytes(2500) + bytes(2500)} if has_noise else {}
                self.producer.produce(topic, value, partition=each.partition(), headers=noise)
            self.producer.flush()
            time.sleep(0.03)  # late requests shall often find half of a transaction
        ends = {each.partition(): each.offset() + 1 for each in self.inputs}
        offsets = [rd.TopicPartition("in", *each) for each in ends.items()]
        retry(self.producer.send_offsets_to_transaction, offsets, member)
        if random.random() < 0.3:
            return False
        tell("commits", name, len(self.inputs) * len(OUTPUTS))
        retry(self.producer.commit_transaction)
        return True

    def copy(self, name: str) -> None:
        self.producer.begin_transaction()
        try:
            if self.try_to_commit(name):
                tell("committed", name)
                self.inputs = []
                return
        except rd.KafkaException as failure:
            error = failure.args[0]
            if not error.txn_requires_abort() and error.code() != rd.KafkaError._STATE:
                raise
        retry(self.producer.abort_transaction)
        tell("aborted", name)


def main() -> None:
    try:
        worker = Worker(sys.argv[1], json.loads(sys.argv[2]), json.loads(sys.argv[3]))
        for number in itertools.count():
            worker.receive()
            if worker.inputs:
                worker.copy(f"{os.getpid()}-{number}")
    except (rd.KafkaException, SystemError) as failure:  # the latter wraps a fatal error
        tell("fatal", (failure.__cause__ or failure).args[0])
        os._exit(1)


if __name__ == "__main__":
    main()
