"""Publishes numbers with each protocol, one at a time, until FOLDER/step says "end". Then reads
them back. Usage: load.py FOLDER NAME HOST NATIVE-PORT NATS-PORT KAFKA-PORT AMQP-PORT

RAILGUN_SERVER has the connection string, and FOLDER/ca.pem the authority. JetStream's stream gets
REPLICAS replicas; with 0, the default, which is one in the last release. For each protocol,
FOLDER/NAME.jsonl gets a line for each step of FOLDER/step, and a last line with the losses."""

import ctypes
import http.client
import json
import os
import ssl
import sys
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

import confluent_kafka  # type: ignore[import]
import pika  # type: ignore[import]
import railgun

FOLDER, NAME, HOST = Path(sys.argv[1]), sys.argv[2], sys.argv[3]
NATIVE_PORT, NATS_PORT, KAFKA_PORT, AMQP_PORT = map(int, sys.argv[4:])
TOKEN = os.environ["RAILGUN_SERVER"].split("//")[1].split("@")[0]
AUTHORITY = str(FOLDER / "ca.pem")
TLS = ssl.create_default_context(cafile=AUTHORITY)
PARTITIONS = 3
HEARTBEAT_S = 5  # as the manual advises; with their defaults, clients miss a dead node for minutes

Send = Callable[[str], object]


def native(stream: str) -> Send:
    return railgun.connect().ensure_stream(stream).publish


def https(stream: str) -> Send:
    """Each request has a new connection, so that it shows whether the service leads to a server."""
    railgun.connect().ensure_stream(stream)
    # The released chart's certificate lacks the service's name. kubernetes.sh checks the names.
    tls = ssl.create_default_context(cafile=AUTHORITY)
    tls.check_hostname = False

    def send(text: str) -> None:
        link = http.client.HTTPSConnection(HOST, NATIVE_PORT, context=tls, timeout=15)
        link.request(
            "POST", f"/v1/streams/{stream}/records", text, {"Authorization": f"Bearer {TOKEN}"}
        )
        answer = link.getresponse()
        assert answer.status == 200, answer.read()
        link.close()

    return send


def nats(stream: str) -> Send:
    library = ctypes.CDLL("libnats.so")
    library.natsMsg_GetData.restype = library.natsStatus_GetText.restype = ctypes.c_char_p
    options, connection = ctypes.c_void_p(), ctypes.c_void_p()

    def call(function: str, *arguments: object) -> None:
        status = getattr(library, function)(*arguments)
        assert status == 0, library.natsStatus_GetText(status)

    def request(subject: str, text: str) -> None:
        reply = ctypes.c_void_p()
        words = connection, subject.encode(), text.encode(), ctypes.c_int64(4000)
        call("natsConnection_RequestString", ctypes.byref(reply), *words)
        answer = json.loads(library.natsMsg_GetData(reply))
        library.natsMsg_Destroy(reply)
        assert "error" not in answer, answer

    call("natsOptions_Create", ctypes.byref(options))
    call("natsOptions_SetURL", options, f"tls://{HOST}:{NATS_PORT}".encode())
    call("natsOptions_SetToken", options, TOKEN.encode())
    call("natsOptions_SetPingInterval", options, ctypes.c_int64(HEARTBEAT_S * 1000))
    call("natsOptions_SetSecure", options, True)
    call("natsOptions_LoadCATrustedCertificates", options, AUTHORITY.encode())
    call("natsConnection_Connect", ctypes.byref(connection), options)
    config = {"name": stream, "subjects": [stream], "num_replicas": int(os.environ["REPLICAS"])}
    request(f"$JS.API.STREAM.CREATE.{stream}", json.dumps(config))
    return lambda text: request(stream, text)


def kafka_settings() -> dict[str, object]:
    return {
        "bootstrap.servers": f"{HOST}:{KAFKA_PORT}",
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": "PLAIN",
        "sasl.username": "any",
        "sasl.password": TOKEN,
        "ssl.ca.location": AUTHORITY,
        "ssl.endpoint.identification.algorithm": "https",
    }


def kafka(topic: str) -> Send:
    producer = confluent_kafka.Producer(kafka_settings() | {"enable.idempotence": True})

    def send(text: str) -> None:
        outcomes: list[object] = []
        partition = int(text) % PARTITIONS
        producer.produce(
            topic, text, partition=partition, on_delivery=lambda error, _: outcomes.append(error)
        )
        producer.flush()
        assert outcomes == [None], outcomes

    return send


def read_as_group(topic: str) -> list[str]:
    """A group needs its coordinator, so this fails if a broker has a wrong address."""
    settings = {"group.id": topic, "auto.offset.reset": "earliest", "enable.partition.eof": True}
    consumer = confluent_kafka.Consumer(kafka_settings() | settings)
    consumer.subscribe([topic])
    texts: list[str] = []
    ended: set[int] = set()
    while len(ended) < PARTITIONS and (message := consumer.poll(60)) is not None:
        if message.error():
            ended.add(message.partition())
        else:
            texts.append(message.value().decode())
    consumer.close()
    return texts


def amqp(queue: str) -> Send:
    """AMQP's clients do not reconnect by themselves: the program does, and publishes again."""
    where = pika.URLParameters(f"amqps://any:{TOKEN}@{HOST}:{AMQP_PORT}/%2F")
    where.heartbeat = HEARTBEAT_S
    where.ssl_options = pika.SSLOptions(TLS, HOST)

    def connect() -> Any:
        opened = pika.BlockingConnection(where).channel()
        opened.confirm_delivery()
        return opened

    channel = connect()
    channel.queue_declare(queue, durable=True)

    def send(text: str) -> None:
        nonlocal channel
        channel = channel if channel.is_open else connect()
        channel.basic_publish("", queue, text.encode(), pika.BasicProperties(delivery_mode=2), True)

    return send


@dataclass
class Step:
    acknowledged: int = 0
    pause: float = 0
    errors: dict[str, int] = field(default_factory=dict)


def note(**fields: object) -> None:
    with (FOLDER / f"{NAME}.jsonl").open("a") as file:
        file.write(json.dumps({"from": NAME, **fields}) + "\n")


def drive(start: Callable[[str], Send]) -> None:
    protocol = start.__name__
    stream = f"{NAME}-{protocol}"
    send = start(stream)
    (FOLDER / f"{stream}.runs").touch()
    acknowledged: set[str] = set()
    steps: dict[str, Step] = {}
    number, last = 0, time.monotonic()
    while (name := (FOLDER / "step").read_text().strip()) != "end":
        step = steps.setdefault(name, Step())
        number += 1
        try:
            send(str(number))
        except Exception as error:
            text = repr(error)[:100]
            step.errors[text] = step.errors.get(text, 0) + 1
            print(time.strftime("%T"), stream, text, flush=True)
        else:
            acknowledged.add(str(number))
            step.acknowledged += 1
        pause = time.monotonic() - last
        step.pause = max(step.pause, round(pause, 1))
        if str(number) in acknowledged:
            last = time.monotonic()
            if pause > 2:
                print(time.strftime("%T"), stream, f"has paused for {pause:.1f} s", flush=True)
        time.sleep(0.1)
    for name, step in steps.items():
        note(protocol=protocol, step=name, **asdict(step))
    if start is kafka:
        found = Counter(read_as_group(stream))
    else:
        records = railgun.connect().stream(stream).read(start="first")
        found = Counter(record.text for record in records)
    lost, repeated = len(acknowledged - set(found)), found.total() - len(found)
    note(protocol=protocol, acknowledged=len(acknowledged), lost=lost, repeated=repeated)


with ThreadPoolExecutor(5) as pool:
    list(pool.map(drive, [native, https, nats, kafka, amqp]))
