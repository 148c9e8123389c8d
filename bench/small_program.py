"""The small program of neighbours.py. It stores a record, waits for the answer, and pauses.
Usage: small_program.py railgun|nats|kafka PORT, or disk FILE for a bare write and sync.
A line on standard input starts it. The next stops it, and it prints its waits as JSON."""
import json
import os
import select
import sys
import time
from collections.abc import Callable

import plain_clients

STREAM, PAYLOAD, PAUSE_SECONDS = "small", "x" * 100, 0.005
WARM_UP_RECORDS = 300

Store = Callable[[], None]


def on_disk(path: str) -> Store:
    file = os.open(path, os.O_CREAT | os.O_WRONLY)

    def store() -> None:
        os.pwrite(file, PAYLOAD.encode(), 0)
        os.fdatasync(file)
    return store


def in_railgun(port: str) -> Store:
    link = plain_clients.Native(int(port))
    return lambda: link.call(plain_clients.PUBLISH, {1: STREAM, 2: {1: {1: PAYLOAD}}})


def in_nats(port: str) -> Store:
    link = plain_clients.Nats(int(port), "answers.small")
    return lambda: link.request(STREAM, PAYLOAD)


def in_kafka(port: str) -> Store:
    from confluent_kafka import Producer  # type: ignore[import]
    producer = Producer({"bootstrap.servers": f"127.0.0.1:{port}", "linger.ms": 0,
                         "enable.idempotence": True, "log_level": 3})

    def store() -> None:
        errors: list[object] = []
        producer.produce(STREAM, PAYLOAD, on_delivery=lambda error, _: errors.append(error))
        producer.flush(plain_clients.WAIT_SECONDS_MAX)
        if errors != [None]:
            sys.exit(f"the record was not stored: {errors}")
    return store


def waits_until_input(store: Store) -> list[float]:
    """In ms, the shortest first."""
    waits = []
    while True:
        began = time.monotonic()
        store()
        waits.append((time.monotonic() - began) * 1000)
        if select.select([0], [], [], PAUSE_SECONDS)[0]:
            return sorted(waits)


def main() -> None:
    kinds = {"disk": on_disk, "railgun": in_railgun, "nats": in_nats, "kafka": in_kafka}
    store = kinds[sys.argv[1]](sys.argv[2])
    for _ in range(WARM_UP_RECORDS):
        store()
    while os.read(0, 1):
        print("{}", flush=True)
        waits = waits_until_input(store)
        os.read(0, 1)
        print(json.dumps({"p50": waits[len(waits) // 2], "p99": waits[int(len(waits) * 0.99)],
                          "longest": waits[-1]}), flush=True)


if __name__ == "__main__":
    main()
