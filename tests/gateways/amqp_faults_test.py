"""What AMQP's clients see while daemons hang, die and stop."""

import signal

from amqp_wire import Wire, message, method
from gateway_node import Node, main, wait_for
from pika.spec import Basic, Channel, Confirm, Connection


def test_what_was_read_is_stored_after_the_publisher_is_gone(node):
    with Wire(node) as other:
        other.declare("orphans")
        with Wire(node) as wire:
            node.kill("raftd", signal.SIGSTOP)
            wire.send(*(message("orphans", n, "amq.direct") for n in range(100)))
            wire.call(Channel.Open(), 2)
        other.call(Basic.Qos())
        node.kill("raftd", signal.SIGCONT)
        other.consume("orphans")
        assert other.numbers(100) == list(range(100))


def test_the_default_exchange_needs_no_catalogue(node):
    with Wire(node) as wire:
        wire.declare("direct")
        wire.call(Confirm.Select())
        raftd = node.pid("raftd")
        node.kill("raftd", signal.SIGSTOP)
        wire.send(message("direct", 1))
        assert wire.confirms(1) == [True] and node.pid("raftd") == raftd
        node.kill("raftd", signal.SIGCONT)


def test_publishes_are_stored_once_and_in_order_across_crashes_of_logd(node):
    with Wire(node) as wire:
        wire.declare("once")
        wire.call(Confirm.Select())
        for n in range(2000):
            wire.send(message("once", n))
            if n == 1000:
                node.kill("logd")
        assert all(wire.confirms(2000)) and wire.ready("once") == 2000
        wire.consume("once")
        assert wire.numbers(2000) == list(range(2000))


def test_tags_stay_valid_and_closed_acks_last_across_crashes_of_logd(node):
    with Wire(node) as wire:
        wire.declare("kept", range(10))
        wire.call(Basic.Qos(prefetch_count=3))
        wire.consume("kept")
        assert wire.numbers(3) == [0, 1, 2]
        for command in "pause", "resume":  # each waits until the log has the group's state
            node.adminctl("group", command, "kept", "queue")
        node.kill("logd")
        wire.send(Basic.Ack(2, multiple=True))
        assert wire.numbers(2) == [3, 4]
        wire.call(Basic.Cancel("kept"))
        wire.send(Basic.Ack(5))
        wire.call(Channel.Close(200, "", 0, 0))
        node.kill("logd")
        wire.call(Channel.Open())
        wire.consume("kept")
        assert sorted(wire.numbers(7)) == [2, 3, 5, 6, 7, 8, 9]


def test_a_quota_blocks_publishers_until_consumers_make_room(node):
    with Wire(node) as wire, Wire(node) as worker:
        wire.declare("quota", [b"0" * 4000] * 500)
        node.adminctl("quota", "set", "default", "--bytes", "1M")
        wire.call(Confirm.Select())
        sent = 0
        while True:  # until the bytes are counted
            sent += 1
            wire.send(message("quota", sent))
            if isinstance(wire.read((Basic.Ack, Connection.Blocked)), Connection.Blocked):
                break
        worker.consume("quota", no_ack=True)
        assert worker.numbers(500 + sent) == [0] * 500 + list(range(1, sent + 1))
        assert {type(wire.read()), type(wire.read())} == {Basic.Ack, Connection.Unblocked}
        node.adminctl("quota", "set", "default", "--bytes", "0")


def test_a_stopping_gateway_still_takes_what_is_on_its_way(_):
    env = {"RAILGUN_FRONTD_TIMEOUTS_DRAIN_GRACE": "10s"}
    with Node("--amqp-port", "0", env=env) as node, Wire(node) as wire:
        wire.declare("last", ["done"])
        wire.call(Basic.Get(queue="last"))
        node.kill("frontd-15", signal.SIGTERM)
        assert wire.read(Connection.Close).reply_code == 320
        late = message("last", "late", "amq.direct")
        wire.send(Basic.Ack(1), late, method(Connection.CloseOk(), 0))
        wait_for(lambda: node.adminctl("read", "last", "-f", "%p") == "late")


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0")
