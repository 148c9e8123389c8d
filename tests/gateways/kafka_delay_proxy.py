"""kafka_delay_proxy: a proxy that makes requests of Kafka's transactions arrive late.

It listens on 10.9.1.N for the gateway on 10.9.0.N, and changes these addresses in all answers.
To delay a request, it closes the client's connection, and passes the request on later. By then,
the client has repeated the request on a new connection, and may be in its next transaction.
"""

import random
import socket
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress

from gateway_node import run

PORT = 9092
BROKERS = "10.9.1.1,10.9.1.2,10.9.1.3"
REQUESTS = {
    0: "Produce",
    24: "AddPartitionsToTxn",
    25: "AddOffsetsToTxn",
    26: "EndTxn",
    28: "TxnOffsetCommit",
}


def in_thread(function: Callable[..., None], *arguments: object) -> None:
    threading.Thread(target=function, args=arguments, daemon=True).start()


def frames(connection: socket.socket) -> Iterator[bytes]:
    with connection.makefile("rb") as file:
        while len(size := file.read(4)) == 4:
            yield size + file.read(int.from_bytes(size, "big"))


class Proxy:
    """`share` of the requests are delayed; `delayed` counts them."""

    def __init__(self, seed: int) -> None:
        self.dice = random.Random(seed)
        self.share = 0.0
        self.delayed: Counter[str] = Counter()
        for number in 1, 2, 3, 4:
            run("ip", "addr", "add", f"10.9.1.{number}/32", "dev", "lo")
            in_thread(self.accept, socket.create_server((f"10.9.1.{number}", PORT)), number)

    def accept(self, listener: socket.socket, number: int) -> None:
        while True:
            in_thread(self.pass_requests, listener.accept()[0], f"10.9.0.{number}")

    def pass_requests(self, client: socket.socket, host: str) -> None:
        with client, suppress(OSError), socket.create_connection((host, PORT)) as gateway:
            for connection in client, gateway:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            in_thread(self.pass_answers, gateway, client)
            for request in frames(client):
                name = REQUESTS.get(request[5])
                if name and self.dice.random() < self.share / (4 if name == "Produce" else 1):
                    client.shutdown(socket.SHUT_RDWR)
                    time.sleep(self.dice.choice([0, 1, 3]) * self.dice.random())
                    gateway.sendall(request)
                    self.delayed[name] += 1
                    time.sleep(1)  # the gateway shall not notice that the client has left
                    break
                gateway.sendall(request)
            gateway.shutdown(socket.SHUT_RDWR)

    @staticmethod
    def pass_answers(gateway: socket.socket, client: socket.socket) -> None:
        with suppress(OSError):
            for answer in frames(gateway):
                client.sendall(answer.replace(b"10.9.0.", b"10.9.1."))
        with suppress(OSError):
            client.shutdown(socket.SHUT_RDWR)
