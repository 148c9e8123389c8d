"""Many consumers on one connection, and a record that is larger than the credit of each."""

import json
import socket

from gateway_node import PATIENCE, Node, main

CONSUMERS = 400  # their copies of the record exceed limits.outbound_total
SIZE = 1_000_000


def test_consumers_of_a_large_record_are_slowed_down_and_not_closed(node: Node) -> None:
    node.adminctl("stream", "ensure", "S")
    host, port = node.address("nats").split(":")
    with socket.create_connection((host, int(port)), PATIENCE) as wire, wire.makefile("rb") as got:

        def receive(size: int) -> None:
            served = set[bytes]()
            while len(served) < CONSUMERS:
                words = got.readline().split()
                assert words and words[0] != b"-ERR", f"closed after {len(served)}: {words}"
                if words[0] == b"MSG" and len(got.read(int(words[-1]) + 2)) == size + 2:
                    served.add(words[2])

        wire.sendall(b'CONNECT {"verbose": false}\r\n')
        for n in range(CONSUMERS):
            config = {"deliver_subject": f"to.{n}", "deliver_group": "g", "ack_policy": "none"}
            body = json.dumps({"stream_name": "S", "config": config})
            create = f"PUB $JS.API.CONSUMER.CREATE.S.c{n} reply {len(body)}\r\n{body}\r\n"
            wire.sendall(f"SUB to.{n} g {n}\r\n{create}".encode())
        for size in 1, SIZE:  # after the first record, all are members
            node.adminctl("pub", "S", stdin="x" * size)
            receive(size)


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
