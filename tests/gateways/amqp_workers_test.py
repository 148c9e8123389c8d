"""How AMQP's workers share slow jobs, and come back after their gateway has died."""
# mypy: allow-untyped-defs, no-check-untyped-defs

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from amqp_wire import Wire, message
from gateway_node import Node, main, wait_for
from pika.spec import Basic, Channel, Exchange, Queue  # type: ignore[import]

NEWS = Exchange.Declare(exchange="news", type="fanout", auto_delete=True)


def test_idle_workers_get_equal_parts_of_a_burst(node):
    with ExitStack() as stack:
        workers = [stack.enter_context(Wire(node)) for _ in range(4)]
        workers[0].declare("slow", range(100))
        node.adminctl("group", "pause", "slow", "queue")
        for worker in workers:
            worker.consume("slow")
            assert worker.ready("slow") == 100
        node.adminctl("group", "resume", "slow", "queue")
        assert sorted(n for worker in workers for n in worker.numbers(25)) == list(range(100))


def join(wire, queue, priority, prefetch=0, **options):
    wire.call(Basic.Qos(prefetch_count=prefetch))
    wire.call(Basic.Consume(queue=queue, arguments={"x-priority": priority}, **options))


def burst(node, wire, queue, bodies):
    """Let the queue find all these messages at once."""
    node.adminctl("group", "pause", queue, "queue")
    wire.declare(queue, bodies)
    assert wire.ready(queue) == len(bodies)
    node.adminctl("group", "resume", queue, "queue")


def test_lower_priorities_take_turns_at_what_the_highest_has_no_room_for(node):
    for kind in "classic", "quorum":
        with Wire(node) as first, Wire(node) as second, Wire(node) as best, Wire(node) as wire:
            wire.declare(kind, **{"x-queue-type": kind})
            join(first, kind, -1, 9)
            join(second, kind, -1, 9)
            join(best, kind, 0, 2)
            wire.send(*(message(kind, n) for n in range(3)))
            assert best.numbers(2) + first.numbers(1) == [0, 1, 2]
            best.send(Basic.Reject(2, requeue=True))
            assert best.numbers(1) == [1]
            wire.send(message(kind, 3))
            assert second.numbers(1) == [3]


def test_a_higher_priority_displaces_the_single_consumer_of_a_quorum_queue_only(node):
    for kind in "classic", "quorum":
        queue = f"single.{kind}"
        with Wire(node) as standby, Wire(node) as best, Wire(node) as wire:
            wire.declare(queue, [0], **{"x-queue-type": kind, "x-single-active-consumer": True})
            join(standby, queue, 0)
            assert standby.numbers(1) == [0]
            join(best, queue, 10)
            wire.send(message(queue, 1))
            if kind == "classic":
                assert standby.numbers(1) == [1]
                continue
            assert wire.ready(queue) == 1
            standby.send(Basic.Ack(1))
            assert best.numbers(1) == [1]
            best.send(Basic.Ack(1))
            join(wire, queue, 20)
            standby.send(message(queue, 2))
            assert wire.numbers(1) == [2]


def test_a_priority_covers_a_burst_that_is_larger_than_the_credit(node):
    # The prefetch of py-amqp is global, so an idle consumer has credit for one message.
    for queue, product, prefetch, no_ack, count in (
        ("unlimited", "test", 0, False, 4500),
        ("unasked", "test", 1, True, 4500),
        ("shared", "py-amqp", 10, False, 10),
    ):
        with Wire(node) as standby, Wire(node, product) as best, Wire(node) as wire:
            wire.declare(queue)
            wire.declare("idle")
            join(standby, queue, 1)
            best.consume("idle")
            join(best, queue, 2, prefetch, no_ack=no_ack)
            burst(node, wire, queue, range(count))
            assert best.numbers(count) == list(range(count))
            if queue == "shared":
                wire.send(message(queue, count))
                assert standby.numbers(1) == [count]


def test_a_priority_ends_when_its_consumer_stops_reading(node):
    with Wire(node) as standby, Wire(node) as stuck, Wire(node) as wire:
        wire.declare("heavy")
        join(standby, "heavy", 0, 1)
        join(stuck, "heavy", 1)
        wire.send(*[message("heavy", bytes(1 << 20))] * 24)
        standby.read(Basic.Deliver)


def test_priorities_outlast_the_leader(node):
    with Wire(node) as standby, Wire(node) as best, Wire(node) as wire:
        wire.declare("led")
        join(standby, "led", 0)
        join(best, "led", 1)
        for command in "pause", "resume":  # each waits until the log has the group's state
            node.adminctl("group", command, "led", "queue")
        node.kill("logd")
        wire.send(message("led", 0))
        assert best.numbers(1) == [0]
        burst(node, wire, "led", range(4500))
        assert best.numbers(4500) == list(range(4500))


def test_an_exchange_that_goes_between_declare_and_bind_comes_back(node):
    with Wire(node) as old, Wire(node) as new:
        old.call(NEWS)
        old.call(Queue.Declare(queue="old", exclusive=True))
        old.call(Queue.Bind(exchange="news"))
        new.call(NEWS)
        old.call(Queue.Delete(queue="old"))
        new.call(Queue.Declare(queue="new", exclusive=True))
        new.call(Queue.Bind(exchange="news"))
        new.send(message("any", 1, "news"))
        assert new.ready("new") == 1
        new.call(Exchange.Delete(exchange="news"))
        new.send(Queue.Bind(exchange="news"))
        assert new.read(Channel.Close).reply_code == 404


def test_a_declare_waits_a_moment_for_the_old_owner_to_leave(node):
    def takes_over():  # a busy machine may miss the moment
        with Wire(node) as new:
            with Wire(node) as old:
                queue = f"port-{old.socket.getsockname()[1]}"
                old.call(Queue.Declare(queue=queue, exclusive=True))
                new.send(Queue.Declare(queue=queue, exclusive=True))
                assert [old.ready(queue), old.ready(queue)] == [0, 0]
            return isinstance(new.read(), Queue.DeclareOk)

    wait_for(takes_over)


def test_a_worker_is_not_locked_out_by_its_dead_connection(_):
    def work(queue):
        wire = stack.enter_context(Wire(node))
        wire.call(Queue.Declare(queue=queue, exclusive=queue == "own"))
        wire.call(Basic.Consume(queue=queue, exclusive=True))
        wire.send(message(queue, 1))
        return wire.numbers(1)

    with Node("--amqp-port", "0") as node, ExitStack() as stack, ThreadPoolExecutor() as pool:
        assert list(pool.map(work, ["own", "shared"])) == [[1], [1]]
        node.kill("frontd-15")
        wait_for(lambda: node.log().count('event="ready"') == 2)
        assert list(pool.map(work, ["own", "shared"])) == [[1], [1]]


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0")
