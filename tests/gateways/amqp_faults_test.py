"""What AMQP's clients see while daemons hang, die and stop."""
# mypy: allow-untyped-defs, no-check-untyped-defs

import os
import signal

from amqp_wire import Wire, message, method
from gateway_node import Node, main, wait_for
from pika.spec import Basic, Channel, Confirm, Connection, Queue, Tx  # type: ignore[import]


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


def test_a_blocked_publisher_makes_room_with_its_own_acks(_):
    result = message("results", b"1" * 100_000)
    with Node("--amqp-port", "0") as node, Wire(node) as wire:
        wire.declare("jobs", [b"0" * 4000] * 500)
        wire.declare("results")
        wire.consume("jobs")
        wire.numbers(500)
        node.adminctl("quota", "set", "default", "--bytes", "1M")
        wire.call(Confirm.Select())
        wire.send(result)
        while isinstance(wire.read((Basic.Ack, Connection.Blocked)), Basic.Ack):
            wire.send(result)  # until it has spent what its jobs allow
        wire.send(Basic.Ack(500, multiple=True))
        wire.read(Basic.Ack, skipped=Connection.Unblocked)


def test_a_stopping_gateway_still_takes_what_is_on_its_way(_):
    env = {"RAILGUN_FRONTD_TIMEOUTS_DRAIN_GRACE": "10s"}
    with Node("--amqp-port", "0", env=env) as node, Wire(node) as wire:
        wire.declare("last", ["done"] * 2)
        for _ in range(2):
            wire.call(Basic.Get(queue="last"))
        node.kill("frontd-15", signal.SIGTERM)
        assert wire.read(Connection.Close).reply_code == 320
        late = message("last", "late", "amq.direct")
        wire.send(Basic.Ack(1), late, Basic.Ack(2), method(Connection.CloseOk(), 0))
        wait_for(lambda: node.adminctl("read", "last", "-f", "%p") == "late")


def test_a_stop_waits_beyond_its_grace_for_what_was_read(_):
    env = {"RAILGUN_FRONTD_TIMEOUTS_DRAIN_GRACE": "1s"}
    with Node("--amqp-port", "0", env=env) as node, Wire(node) as wire, Wire(node) as idle:
        wire.declare("read")
        node.kill("raftd", signal.SIGSTOP)
        wire.send(message("read", "kept", "amq.direct"))
        wire.call(Channel.Open(), 2)
        node.kill("frontd-15", signal.SIGTERM)
        idle.file.read()  # until the grace is over
        node.kill("raftd", signal.SIGCONT)
        wire.send(method(Connection.CloseOk(), 0))
        wire.file.read()
        assert node.adminctl("read", "read", "-f", "%p") == "kept"


def test_a_lost_acknowledgement_gets_no_commit_ok_or_close_ok(node):
    for last in Tx.Commit(), Channel.Close(200, "", 0, 0):
        with Wire(node) as wire, Wire(node) as other:
            wire.declare(last.NAME, ["job"])
            if isinstance(last, Tx.Commit):
                wire.call(Tx.Select())
            logd = node.pid("logd")
            wire.call(Basic.Get(queue=last.NAME))
            os.kill(logd, signal.SIGKILL)  # most likely before the log knows who holds the job
            wire.send(Basic.Ack(1), last)
            assert isinstance(wire.read(), Connection.Close) or other.ready(last.NAME) == 0


def test_a_job_ends_only_when_its_result_is_stored(_):
    with Node("--amqp-port", "0") as node:
        with Wire(node) as wire:
            wire.declare("jobs", range(4))
            wire.declare("results")
            node.adminctl("stream", "freeze", "results")
            wire.call(Channel.Open(), 2)
            wire.consume("jobs")
            wire.numbers(4)
            result = message("results", "done", channel=2)
            wire.send(Basic.Ack(1), result, Basic.Ack(2), Basic.Reject(3, requeue=False))
            wire.read(Connection.Blocked)
            wire.send(Basic.Reject(4, requeue=True))  # it waits for nothing
            assert wire.numbers(1) == [3]
            node.kill("frontd-15")
        wait_for(lambda: node.log().count('event="ready"') == 2)
        with Wire(node) as wire:
            wait_for(lambda: wire.ready("jobs"))
            assert wire.ready("jobs") == 3
            wire.consume("jobs")
            assert wire.numbers(3) == [1, 2, 3]
            wire.send(message("results", "done"), Basic.Ack(3, multiple=True))
            wire.send(Channel.Close(200, "", 0, 0))
            wire.read(Connection.Blocked)
            node.adminctl("stream", "freeze", "results", "--undo")
            wire.read(Channel.CloseOk, skipped=Connection.Unblocked)
        with Wire(node) as wire:
            assert (wire.ready("jobs"), wire.ready("results")) == (0, 1)


def test_a_postponed_ack_keeps_its_place_in_the_prefetch(node):
    with Wire(node) as wire, Wire(node) as other:
        wire.declare("steps", range(2))
        wire.declare("paused")
        node.adminctl("stream", "freeze", "paused")
        wire.call(Basic.Qos(prefetch_count=1))
        wire.consume("steps")
        wire.numbers(1)
        wire.send(message("paused", "done"), Basic.Ack(1))
        wire.read(Connection.Blocked)
        assert other.ready("steps") == 1
        node.adminctl("stream", "freeze", "paused", "--undo")
        assert wire.read(Basic.Deliver, skipped=Connection.Unblocked).body == b"1"


def test_an_ack_does_not_pass_a_result_that_is_only_late(_):
    with Node("--amqp-port", "0") as node:
        with Wire(node) as wire:
            wire.declare("jobs", range(2))
            wire.declare("results")
            wire.call(Channel.Open(), 2)
            wire.consume("jobs")
            wire.numbers(2)
            with node.hang("raftd"):
                wire.send(message("results", "done", "amq.direct", channel=2), Basic.Ack(1))
                wire.read(Connection.Blocked)
                wire.send(Basic.Reject(2, requeue=True))  # an ack that has passed goes before it
                assert wire.numbers(1) == [1]
                node.kill("frontd-15")
        wait_for(lambda: node.log().count('event="ready"') == 2)
        with Wire(node) as wire:
            wait_for(lambda: wire.ready("jobs"))
            assert wire.ready("jobs") == 2


def test_a_postponed_ack_holds_back_no_other_message_of_a_closing_channel(node):
    with Wire(node) as wire, Wire(node) as other:
        wire.declare("left", range(5))
        wire.declare("stopped")
        node.adminctl("stream", "freeze", "stopped")
        wire.consume("left")
        wire.numbers(5)
        wire.send(message("stopped", "done"), Basic.Ack(1), Channel.Close(200, "", 0, 0))
        other.consume("left", no_ack=True)
        assert other.numbers(4) == [1, 2, 3, 4]
        node.adminctl("stream", "freeze", "stopped", "--undo")
        wire.read(Channel.CloseOk, skipped=(Connection.Blocked, Connection.Unblocked))
        assert (other.ready("left"), other.ready("stopped")) == (0, 1)


def test_an_unread_ack_is_in_time(_):
    env = {"RAILGUN_FRONTD_AMQP_CONSUMER_TIMEOUT": "3s"}
    with Node("--amqp-port", "0", env=env) as node, Wire(node) as wire:
        wire.declare("jobs", [1])
        wire.declare("results")
        node.adminctl("stream", "freeze", "results")
        wire.call(Channel.Open(), 2)
        result = message("results", bytes(15 << 20), channel=2)  # it fills the window
        with Wire(node) as witness:
            witness.declare("witness", [1])
            wire.call(Basic.Get(queue="jobs"))
            wire.send(result, Basic.Ack(1))
            witness.call(Basic.Get(queue="witness"))
            assert witness.read(Channel.Close).reply_code == 406
        node.adminctl("stream", "freeze", "results", "--undo")
        wire.send(Channel.Close(200, "", 0, 0))
        wire.read(Channel.CloseOk, skipped=(Connection.Blocked, Connection.Unblocked))


def test_an_ack_makes_room_for_the_publish_after_it(node):
    with Wire(node) as wire:
        wire.declare("short", range(3), **{"x-overflow": "reject-publish", "x-max-length": 3})
        wire.call(Confirm.Select())
        wire.call(Basic.Get(queue="short"))
        wire.send(Basic.Ack(1), message("short", "again"))
        assert wire.confirms(1) == [True]


def test_many_bindings_of_a_queue_need_little_disk(_):
    with Node("--amqp-port", "0") as node, Wire(node) as wire:
        wire.declare("many")
        for n in range(800):  # all versions of its bindings have 80 MB
            wire.call(Queue.Bind(queue="many", exchange="amq.direct", routing_key=f"{n:0240}"))
        assert len(list(node.dir.glob("data/raftd/db/log.*"))) < 40  # of 1 MiB each


def test_refusals_spare_their_neighbours_and_cost_little(node):
    with Wire(node) as wire:
        wire.declare("picky")
        node.adminctl("stream", "ensure", "picky", "--version", "2", "--record-max", "1K")
        wire.declare("tight", **{"x-overflow": "reject-publish", "x-max-length-bytes": 12000})
        wire.send(message("tight", "0" * 8000))
        assert wire.ready("tight") == 1
    for queue, old in ("picky", []), ("tight", [0]):
        with Wire(node) as wire:
            before = node.metric("publishes_total", "frontd-15")
            wire.call(Confirm.Select())
            wire.send(*(message(queue, "x" * 5000 if n % 2 else n) for n in range(200)))
            assert wire.confirms(200) == [True, False] * 100
            assert node.metric("publishes_total", "frontd-15") - before < 1000
            wire.consume(queue, no_ack=True)
            bodies = [wire.read(Basic.Deliver).body[:9] for _ in range(len(old) + 100)]
            assert list(map(int, bodies)) == [*old, *range(0, 200, 2)]


def test_a_later_batch_does_not_overtake_one_that_is_split(node):
    with Wire(node) as wire:
        wire.declare("split", **{"x-overflow": "reject-publish", "x-max-length-bytes": 1000})
        first = message("split", 1), message("split", "x" * 2000)
        wire.send(*first, Confirm.Select(nowait=True), message("split", 2))  # two batches
        assert wire.confirms(1) == [True]
        wire.consume("split", no_ack=True)
        assert wire.numbers(2) == [1, 2]


def test_a_publish_whose_answer_is_late_is_stored_once(_):
    env = {"RAILGUN_FRONTD_TIMEOUTS_REQUEST": "1s"}
    with Node("--amqp-port", "0", env=env) as node, Wire(node) as wire:
        wire.declare("late")
        wire.call(Confirm.Select())
        node.kill("logd", signal.SIGSTOP)
        wire.send(message("late", 1), message("nowhere", 2), message("nowhere", 3))
        first = wire.read(Basic.Ack)
        wait_for(lambda: node.metric("publishes_total", "frontd-15") > 1)
        node.kill("logd", signal.SIGCONT)
        assert (first.delivery_tag, first.multiple) == (2, False)
        assert wire.read(Basic.Ack).delivery_tag == 3
        assert wire.confirms(1) == [True] and wire.ready("late") == 1


def test_dead_letters_move_on_although_they_fill_the_quota(_):
    with Node("--amqp-port", "0") as node, Wire(node) as wire:
        onward = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "second"}
        wire.declare("second")
        wire.declare("first", [b"0" * 4000] * 500, **onward)
        wire.consume("first")
        wire.numbers(500)
        node.adminctl("quota", "set", "default", "--bytes", "1M")
        wire.send(Basic.Nack(500, multiple=True, requeue=False))
        wire.consume("second", no_ack=True)
        assert wire.numbers(500) == [0] * 500


def test_a_copy_for_a_replaced_queue_keeps_its_place_beside_one_that_waits(node):
    with Wire(node) as wire:
        for queue in "replaced", "frozen":
            wire.declare(queue)
            node.adminctl("stream", "freeze", queue)
        wire.send(message("replaced", 1, headers={"CC": ["frozen"]}), message("replaced", 2))
        wire.call(Basic.Qos())
        with node.hang_gateway():
            node.adminctl("stream", "delete", "replaced", "--yes", "replaced")
            node.adminctl("stream", "ensure", "replaced")
        wait_for(lambda: "2" in node.adminctl("read", "replaced", "-f", "%p"))
        node.adminctl("stream", "freeze", "frozen", "--undo")
        wait_for(lambda: node.adminctl("read", "frozen", "-f", "%p") == "1")
        assert node.adminctl("read", "replaced", "-f", "%p") == "12"


def test_a_dead_letter_that_waits_outlasts_a_stop_of_its_relay(_):
    env = {"RAILGUN_FRONTD_TIMEOUTS_DRAIN_GRACE": "10ms"}
    with Node("--amqp-port", "0", env=env) as node:
        with Wire(node) as wire:
            wire.declare("shut")
            node.adminctl("stream", "freeze", "shut")
            onward = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "shut"}
            wire.declare("brief", ["letter"], **onward, **{"x-message-ttl": 0})
        wait_for(lambda: node.metric("publishes_total", "frontd-15") > 1)
        node.kill("frontd-15", signal.SIGTERM)
        wait_for(lambda: node.log().count('event="starting"') == 2)
        node.adminctl("stream", "freeze", "shut", "--undo")
        wait_for(lambda: node.adminctl("read", "shut", "-f", "%p") == "letter")


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0")
