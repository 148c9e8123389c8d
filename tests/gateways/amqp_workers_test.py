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
