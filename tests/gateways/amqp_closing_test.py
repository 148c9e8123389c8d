"""What an AMQP client can rely on when the server closes its connection or its channel."""

import select
import signal
import subprocess

from amqp_wire import Wire, message, method
from gateway_node import Node, main, wait_for
from pika.spec import Basic, Channel, Connection, Queue, Tx  # type: ignore[import]


def exists(wire: Wire, queue: str) -> bool:
    """A queue that is locked exists, too."""
    wire.call(Channel.Open(), 2)
    wire.send(method(Queue.Declare(queue=queue, passive=True), 2))
    answer = wire.read()
    if isinstance(answer, Channel.Close):
        wire.send(method(Channel.CloseOk(), 2))
    else:
        wire.send(method(Channel.Close(200, "", 0, 0), 2))
        wire.read(Channel.CloseOk)
    return getattr(answer, "reply_code", 0) != 404


def takes_messages(node: Node, queue: str) -> bool:
    """A queue that has ended refuses them at once, but the catalogue lists it a moment longer."""
    done = subprocess.run(node.command("pub", queue, "x"), capture_output=True, check=False)
    return done.returncode == 0


def subscribe(wire: Wire) -> None:
    wire.call(Queue.Declare(queue="events", auto_delete=True))
    wire.call(Queue.Declare(queue="own", exclusive=True))
    wire.call(Basic.Consume(queue="events"))


def test_the_queues_of_a_connection_end_before_it_hears_of_its_mistake(node: Node) -> None:
    with Wire(node) as wire, Wire(node) as other:
        subscribe(wire)
        with node.hang("logd"):
            wire.send(Channel.Flow(False))
            for _ in range(3):
                other.call(Basic.Qos())
            assert select.select([wire.socket], [], [], 0)[0] == []
        assert wire.read(Connection.Close).reply_code == 540
        assert not exists(other, "events") and not exists(other, "own")


def test_the_queues_of_a_connection_end_before_it_hears_of_a_stop(_: Node) -> None:
    env = {"RAILGUN_FRONTD_TIMEOUTS_DRAIN_GRACE": "1m"}
    with Node("--amqp-port", "0", env=env) as node, Wire(node) as wire:
        subscribe(wire)
        wire.declare("last")
        assert takes_messages(node, "own")
        node.kill("frontd-15", signal.SIGTERM)
        assert wire.read(Connection.Close).reply_code == 320
        assert not takes_messages(node, "events") and not takes_messages(node, "own")
        wire.send(Queue.Declare(queue="late", exclusive=True), message("last", "kept"))
        wait_for(lambda: node.adminctl("read", "last", "-f", "%p") == "kept")
        assert "late" not in node.adminctl("queue", "ls")


def test_a_client_hears_of_the_close_even_if_its_queues_cannot_end(_: Node) -> None:
    with Node("--amqp-port", "0") as node, Wire(node) as wire:
        subscribe(wire)
        with node.hang("logd"):
            wire.send(Channel.Flow(False))
            assert wire.read(Connection.Close).reply_code == 540


def test_a_transaction_is_refused_by_the_limit_that_it_has_met(node: Node) -> None:
    tiny, large = message("tx", "x"), message("tx", bytes(13 << 20))
    with Wire(node) as wire:
        wire.declare("tx")
        wire.call(Tx.Select())
        wire.send(tiny)
        wire.call(Tx.Commit())
        for publishes, words in (tiny * 250_001, "250000 messages"), (large * 5, "64 MiB"):
            wire.send(publishes)
            assert f"more than {words} in" in wire.read(Channel.Close).reply_text
            wire.send(Channel.CloseOk())
            wire.call(Channel.Open())
            wire.call(Tx.Select())


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0")
