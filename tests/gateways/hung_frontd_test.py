"""A deletion that waits in the socket of a hung frontd is not begun after its client has given up.

Each test lets a client wait in vain, wakes the frontd, and then deletes with the same protocol.
That second deletion finds its object only if the first one has not acted.
"""

import json
import os
import select
import socket

from amqp_wire import Wire
from gateway_node import PATIENCE, Node, main, wait_for
from kafka.protocol import admin  # type: ignore[import]
from kafka_wire_test import Client
from nats_test import Raw
from pika import spec  # type: ignore[import]
from rights_native import ERRORS, Fields, Link, client_address, decode, encode

REQUEST_S = 3  # timeouts.request
GIVE_UP_MS = 500


def wait_in_vain(connection: socket.socket, seconds: float = GIVE_UP_MS / 1000) -> None:
    """Wait for an answer for as long as the client would."""
    assert select.select([connection], [], [], seconds)[0] == []


def deletion(name: str) -> Fields:
    return {"kind": "STREAM", "name": name}


def test_a_client_that_states_its_timeout_is_told_that_nothing_was_done(node: Node) -> None:
    node.adminctl("stream", "ensure", "stated")
    link = Link(node, "")
    frame = encode("Frame", {"corr": 9, "timeout_ms": GIVE_UP_MS, "delete": deletion("stated")})
    with node.hang("frontd"):
        link.socket.sendall(len(frame).to_bytes(4, "little") + frame)
        link.send("publish", {"stream": "stated", "batch": {"records": {"payload": b"a"}}}, corr=10)
        wait_in_vain(link.socket)
    answers = {answer["corr"]: answer for answer in (link.receive(), link.receive())}
    assert ERRORS[decode("Error", answers[9]["error"])["code"]] == "NO_QUORUM", answers
    assert "publish_ok" in answers[10], answers
    assert "delete_ok" in link.ask("delete", deletion("stated"))


def test_a_client_without_a_timeout_gives_up_by_closing(node: Node) -> None:
    node.adminctl("stream", "ensure", "closed")
    link = Link(node, "")
    with node.hang("frontd"):
        link.send("delete", deletion("closed"), corr=9)
        wait_in_vain(link.socket)
        link.socket.shutdown(socket.SHUT_WR)
    link.input.read()
    assert "delete_ok" in Link(node, "").ask("delete", deletion("closed"))


def test_http_requests_on_connections_that_were_not_accepted_yet(node: Node) -> None:
    def send() -> socket.socket:
        connection = socket.create_connection(client_address(node), PATIENCE)
        connection.sendall(b"DELETE /v1/streams/web HTTP/1.1\r\nHost: localhost\r\n\r\n")
        return connection

    node.adminctl("stream", "ensure", "web")
    with node.hang("frontd"):
        connections = [send() for _ in range(40)]  # frontd accepts them in several turns
        wait_in_vain(connections[-1], REQUEST_S + 0.1)
    assert {connection.recv(12) for connection in connections} == {b"HTTP/1.1 503"}
    assert send().recv(12) == b"HTTP/1.1 200"


def test_a_nats_client_gives_up_silently(node: Node) -> None:
    client = Raw(node)
    assert "error" not in client.request("$JS.API.STREAM.CREATE.jet", {"name": "jet"})
    client.ask()  # a subscription that times out during the hang would end the connection
    with node.hang_gateway():
        client.send("PUB $JS.API.STREAM.DELETE.jet _INBOX.api 0\r\n\r\n")
        wait_in_vain(client.socket, REQUEST_S + 0.1)
    assert (line := client.line()).startswith("MSG _INBOX.api"), line
    assert json.loads(client.line())["error"]["code"] == 503
    assert Raw(node).request("$JS.API.STREAM.DELETE.jet")["success"]


def test_a_kafka_request_ends_with_its_own_timeout(node: Node) -> None:
    def delete(timeout_ms: int) -> Client:
        return client.send(admin.DeleteTopicsRequest[0](["topic"], timeout_ms))

    client = Client(node)
    create = admin.CreateTopicsRequest[0]([("topic", 1, 1, [], [])], 60000)
    assert client.send(create).receive().topic_errors == [("topic", 0)]
    with node.hang_gateway():
        delete(1000)
        wait_in_vain(client.socket, 1.1)
    assert client.receive().topic_error_codes != [("topic", 0)]
    assert delete(60000).receive().topic_error_codes == [("topic", 0)]


def test_an_amqp_client_gives_up_by_closing(node: Node) -> None:
    wire = Wire(node)
    wire.declare("queue", ["kept"])
    wait_for(lambda: wire.ready("queue") == 1)
    with node.hang_gateway():
        wire.send(spec.Queue.Delete(queue="queue"))
        wait_in_vain(wire.socket)
        wire.socket.shutdown(socket.SHUT_WR)
    wire.file.read()
    with Wire(node) as other:
        assert other.call(spec.Queue.Delete(queue="queue")).message_count == 1


if __name__ == "__main__":
    os.environ["RAILGUN_FRONTD_TIMEOUTS_REQUEST"] = f"{REQUEST_S}s"
    main(globals(), "--nats-port", "0", "--kafka-port", "0", "--amqp-port", "0")
