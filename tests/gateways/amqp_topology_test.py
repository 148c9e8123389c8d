"""Declaring, binding and deleting AMQP's queues and exchanges, also by many clients at once."""

import re
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from typing import Any

import pika  # type: ignore[import]
from amqp_wire import Wire, message
from gateway_node import PATIENCE, Node, main, wait_for

OPTIONS = "--amqp-port", "0"


def connect(node: Node, login: str = "guest:guest") -> Any:
    return pika.BlockingConnection(pika.URLParameters(node.amqp_url(login)))


def answer(connection: Any, method: str, *words: object, **named: object) -> str:
    """Call a method on a new channel. Return "ok", or the text of the refusal."""
    try:
        with connection.channel() as channel:
            channel.confirm_delivery()
            getattr(channel, method)(*words, **named)
    except pika.exceptions.ChannelClosedByBroker as refusal:
        return str(refusal.reply_text)
    return "ok"


def waiting(channel: Any, queue: str) -> int:
    return int(channel.queue_declare(queue, passive=True).method.message_count)


def at_once(nodes: Sequence[Node], count: int, *steps: Callable[[Any, str], object]) -> list[Any]:
    """Let so many connections begin each step together. Return the results of the last one."""
    barrier = threading.Barrier(count, timeout=PATIENCE)

    def client(number: int) -> object:
        with connect(nodes[number % len(nodes)]) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            for step in steps:
                barrier.wait()
                result = step(channel, str(number))
            barrier.wait()
        return result

    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(client, range(count)))


def race(nodes: Sequence[Node], count: int) -> None:
    counts = at_once(
        nodes,
        count,
        lambda c, _: c.exchange_declare("race", auto_delete=True),
        lambda c, _: c.queue_declare("race", arguments={"x-dead-letter-exchange": "lost"}),
        lambda c, n: c.queue_declare(f"race.{n}", exclusive=True),
        lambda c, n: c.queue_bind("race", "race", n),
        lambda c, n: c.queue_bind(f"race.{n}", "race", n),
        lambda c, n: c.basic_publish("race", n, ""),
        lambda c, n: c.queue_unbind("race", "race", n),
        lambda c, n: c.basic_publish("race", n, ""),
        lambda c, n: (waiting(c, "race"), waiting(c, f"race.{n}")),
    )
    assert counts == [(count, 2)] * count, counts
    owners = at_once(
        nodes, count, lambda c, _: answer(c.connection, "queue_declare", "lock", exclusive=True)
    )
    assert sorted(text[:15] for text in owners) == ["RESOURCE_LOCKED"] * (count - 1) + ["ok"]


def test_declares_and_binds_at_once_all_count_and_one_client_gets_a_lock(node: Node) -> None:
    race([node], 12)


def test_many_clients_of_three_nodes_declare_and_bind_at_once(_: Node) -> None:
    with ExitStack() as stack:
        nodes = [stack.enter_context(Node(*OPTIONS, "--cluster-port", "23700"))]
        token = nodes[0].adminctl("cluster", "token").strip()
        joining = *OPTIONS, "--join", token, "--cluster-port"
        nodes += [stack.enter_context(Node(*joining, port)) for port in ("23800", "23900")]
        nodes[0].adminctl("cluster", "status", "--wait")
        race(nodes, 100)


def test_what_has_just_ended_is_declared_anew_and_keeps_its_new_binding(node: Node) -> None:
    with connect(node) as connection:
        channel = connection.channel()
        for turn in range(12):
            channel.exchange_declare("brief", ("direct", "topic")[turn // 2 % 2], auto_delete=True)
            channel.queue_declare("brief", durable=turn % 4 == 0, auto_delete=True)
            channel.queue_bind("brief", "brief", "key")
            channel.basic_publish("brief", "key", "")
            assert waiting(channel, "brief") == 1
            channel.basic_cancel(channel.basic_consume("brief", print))
            if turn % 3 == 0:
                with suppress(pika.exceptions.ChannelClosedByBroker):
                    channel.queue_bind("brief", "brief", "key")
                assert channel.is_closed
                channel = connection.channel()


def test_a_chain_of_auto_delete_exchanges_ends_with_the_last_binding(node: Node) -> None:
    with connect(node) as connection:
        channel = connection.channel()
        channel.queue_declare("tail")
        for end in "queue_unbind tail inner", "exchange_delete inner", "queue_delete tail":
            channel.exchange_declare("outer", auto_delete=True)
            channel.exchange_declare("inner", auto_delete=True)
            channel.exchange_bind("inner", "outer")
            channel.queue_bind("tail", "inner")
            assert answer(connection, *end.split()) == "ok"
            assert not {"inner", "outer"} & set(node.adminctl("exchange", "ls").split())


def test_a_deleted_exchange_leaves_no_binding_to_its_successor(node: Node) -> None:
    with connect(node) as connection:
        channel = connection.channel()
        channel.exchange_declare("Shop:Old", "fanout")
        channel.queue_declare("heir")
        channel.queue_bind("heir", "Shop:Old")
        channel.queue_bind("heir", "amq.fanout")
        channel.exchange_bind("amq.fanout", "Shop:Old")
        assert "in use" in answer(connection, "exchange_delete", "Shop:Old", if_unused=True)
        channel.exchange_delete("Shop:Old")
        channel.exchange_declare("Shop:Old", "fanout")
        for exchange in "Shop:Old", "Shop:Old", "amq.fanout":
            channel.basic_publish(exchange, "", "")
        assert waiting(channel, "heir") == 1
        assert "not empty" in answer(connection, "queue_delete", "heir", if_empty=True)
        assert channel.queue_delete("heir").method.message_count == 1


def test_an_exclusive_queue_outlives_logd_but_not_its_owner(_: Node) -> None:
    with Node(*OPTIONS) as node:
        with connect(node) as other:
            with connect(node) as owner:
                channel = owner.channel()
                channel.queue_declare("own", exclusive=True)
                assert answer(other, "basic_publish", "", "own", "") == "ok"
                node.kill("logd")
                assert "LOCKED" in answer(other, "queue_declare", "own", exclusive=True)
                assert waiting(channel, "own") == 1
            assert "NOT_FOUND" in answer(other, "basic_get", "own")
        lost = connect(node)
        lost.channel().queue_declare("own", exclusive=True)
        node.kill("frontd-15")
        wait_for(lambda: node.log().count('event="ready"') == 2)
        with connect(node) as heir:
            wait_for(lambda: answer(heir, "queue_declare", "own", durable=True) == "ok")


def test_messages_for_many_queues_share_a_publish_for_each_queue(node: Node) -> None:
    queues, count = [f"fan{number}" for number in range(200)], 100
    with Wire(node) as wire:
        for queue in queues:
            wire.call(pika.spec.Queue.Declare(queue=queue, durable=True))
            wire.call(pika.spec.Queue.Bind(queue=queue, exchange="amq.fanout"))
        wire.call(pika.spec.Confirm.Select())
        before = node.metric("publishes_total", "frontd-15")
        with node.hang_gateway():  # the gateway then reads all messages together
            wire.send(*(message("", number, "amq.fanout") for number in range(count)))
        assert all(wire.confirms(count))
        assert node.metric("publishes_total", "frontd-15") - before <= 10 * len(queues)
        assert {wire.ready(queue) for queue in queues} == {count}
        wire.consume(queues[-1], no_ack=True)
        assert wire.numbers(count) == list(range(count))


def test_native_streams_take_messages_but_are_no_queues(node: Node) -> None:
    node.adminctl("stream", "ensure", "history", "--partitions", "2")
    with connect(node) as connection:
        for name in "history", "history._p1":
            assert answer(connection, "queue_bind", name, "amq.topic", name) == "ok"
            for exchange in "", "amq.topic":
                assert answer(connection, "basic_publish", exchange, name, "kept") == "ok"
            for method in "queue_declare", "queue_purge", "queue_delete", "basic_get":
                assert "not supported by Railgun" in answer(connection, method, name)
        assert node.adminctl("read", "history", "--all-partitions").count("kept") == 4


def test_queues_may_have_the_names_of_the_servers_streams(node: Node) -> None:
    with connect(node) as connection:
        channel = connection.channel()
        channel.queue_declare("dying", arguments={"x-dead-letter-exchange": "lost"})
        for name in "_amqp.relay", "_amqp.relay._timers", "_mirror.a", "__group_settings", "a._p1":
            assert "NOT_FOUND" in answer(connection, "queue_bind", name, "amq.direct")
            channel.queue_declare(name)
            channel.basic_publish("", name, name)
            assert channel.basic_get(name, auto_ack=True)[2] == name.encode()


def test_a_limit_of_0_messages_refuses(node: Node) -> None:
    with connect(node) as connection:
        channel = connection.channel()
        channel.queue_declare("shut", arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
        channel.basic_publish("", "shut", "")
        assert waiting(channel, "shut") == 0


def test_a_consumer_has_queues_of_its_own_and_reaches_no_others(node: Node) -> None:
    node.adminctl("stream", "ensure", "secret", "--partitions", "2")
    rules = "allow consume stream:work", "allow consume exchange:amq.topic", "allow pub stream:#"
    options = [word for rule in (*rules, "deny pub stream:secret") for word in ("--rule", rule)]
    token = re.findall(r"rgt1[\w.-]+", node.adminctl("user", "add", "ann", *options))[0]
    with connect(node, f"ann:{token}") as ann:
        own = ann.channel().queue_declare("", exclusive=True).method.queue
        for call in f"queue_bind {own} amq.topic", f"basic_get {own}", f"queue_delete {own}":
            assert answer(ann, *call.split()) == "ok"
        onward = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "secret._p1"}
        for got, wanted in (
            (answer(ann, "queue_declare", "payroll", exclusive=True), "configure access to queue"),
            (answer(ann, "queue_delete", "work"), "configure access to queue"),
            (answer(ann, "exchange_declare", "mine"), "configure access to exchange"),
            (answer(ann, "queue_purge", "payroll"), "read access to queue"),
            (answer(ann, "queue_bind", "work", "amq.direct"), "read access to exchange"),
            (answer(ann, "queue_bind", "secret._p1", "amq.topic"), "write access to queue"),
            (answer(ann, "basic_publish", "", "secret._p1", ""), "write access to queue"),
            (answer(ann, "queue_declare", "", exclusive=True, arguments=onward), "write access"),
        ):
            assert wanted in got and got.endswith("refused for user 'ann'"), (got, wanted)


def test_adminctl_takes_a_vhost_with_a_slash_anywhere(node: Node) -> None:
    with pika.BlockingConnection(pika.URLParameters(node.amqp_url(vhost="eu%2Fshop"))) as shop:
        shop.channel().queue_declare("parcels")
    assert "parcels" in node.adminctl("-N", "eu/shop", "queue", "ls")


def test_a_delay_between_retries_is_refused(node: Node) -> None:
    with connect(node) as connection:
        for kind, wanted in ("all", "not supported by Railgun"), ("disabled", "ok"):
            given = {"x-queue-type": "quorum", "x-delayed-retry-type": kind}
            got = answer(connection, "queue_declare", "retried", durable=True, arguments=given)
            assert got.endswith(wanted), got


if __name__ == "__main__":
    main(globals(), *OPTIONS)
