"""Queues, exchanges, bindings and messages, through AMQP."""

from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import Any

from amqp_wire import message
from laws.verdict import eventually, tolerating
from pika.spec import Basic, Confirm, Connection, Exchange, Queue, Tx  # type: ignore[import]

from ..clients import Amqp
from ..cluster import FAR, Node
from ..scene import Case, Scene, operation

NOT_FOUND = "AMQP 404"


def connect(scene: Scene) -> Amqp:
    return scene.cleanup.enter_context(closing(Amqp(scene.here, scene.patience)))


def send(node: Node, *methods: Any) -> None:
    """Send methods and messages on a new connection, and wait until they are in effect."""
    with closing(Amqp(node)) as client:
        for each in methods:
            if isinstance(each, bytes):
                client.send(each)
            else:
                client.call(each)
        client.finish()


def declare(queue: str, **options: Any) -> Any:
    return Queue.Declare(queue=queue, durable=True, **options)


def new_queue(scene: Scene, messages: int = 0, suffix: str = "", **options: Any) -> str:
    """Its messages are "1", "2" and so on."""
    queue = scene.name + suffix
    bodies = range(1, messages + 1)
    send(scene.there, declare(queue, **options), *(message(queue, body) for body in bodies))
    return queue


def exchange_name(scene: Scene, suffix: str = "") -> str:
    name = scene.name + suffix
    delete = partial(send, scene.there, Exchange.Delete(exchange=name))
    scene.cleanup.callback(lambda: eventually(delete))
    return name


def new_exchange(scene: Scene, *queues: str, suffix: str = "", **options: Any) -> str:
    name = exchange_name(scene, suffix)
    bindings = (Queue.Bind(queue=queue, exchange=name) for queue in queues)
    send(scene.there, Exchange.Declare(exchange=name, type="fanout", **options), *bindings)
    return name


def ready(queue: str, node: Node) -> int | None:
    """Return the number of messages that wait, or None if the queue is absent."""
    with closing(Amqp(node)) as client, tolerating(NOT_FOUND):
        return int(client.ready(queue))
    return None


def ready_in(queues: list[str], node: Node) -> list[int | None]:
    return [ready(queue, node) for queue in queues]


def has_exchange(name: str, node: Node) -> bool:
    with closing(Amqp(node)) as client, tolerating(NOT_FOUND):
        return bool(client.call(Exchange.Declare(exchange=name, type="", passive=True)))
    return False


def is_bound(kind: str, name: str, node: Node) -> bool:
    return bool(node.describe(kind, name)["spec"].get("bindings"))


def asking(scene: Scene, *methods: Any, field: str = "NAME") -> Callable[[], object]:
    """Return an act that sends all at once, and returns a field of the only answer."""
    client = connect(scene)

    def act() -> object:
        client.send(*methods)
        return getattr(client.read(), field)

    return act


def confirming(scene: Scene, *methods: Any) -> Callable[[], object]:
    """Return an act that sends all at once, and returns whether each message was stored."""
    client = connect(scene)
    client.call(Confirm.Select())

    def act() -> object:
        client.send(*methods)
        return client.confirms(sum(isinstance(each, bytes) for each in methods))

    return act


def get(client: Amqp, queue: str, **options: Any) -> Any:
    client.send(Basic.Get(queue=queue, **options))
    return client.read()


def body_of(answer: Any) -> object:
    return int(answer.body) if isinstance(answer, Basic.GetOk) else answer.NAME


# --- queues ---


@operation()
def amqp_declare(scene: Scene) -> Case:
    queue = scene.name
    return Case(
        act=asking(scene, declare(queue), field="queue"),
        answer=queue,
        look=partial(ready, queue),
        state=0,
        undo=lambda node: send(node, declare(queue), Queue.Delete(queue=queue)),
    )


@operation()
def amqp_declare_again(scene: Scene) -> Case:
    return Case(asking(scene, declare(new_queue(scene, 3)), field="message_count"), 3)


@operation(layouts=(FAR,))
def amqp_declare_expiring_again(scene: Scene) -> Case:
    options = {"arguments": {"x-expires": 3_600_000}}
    queue = new_queue(scene, 3, "", **options)
    return Case(asking(scene, declare(queue, **options), field="message_count"), 3)


@operation()
def amqp_purge(scene: Scene) -> Case:
    queue = new_queue(scene, 3)
    return Case(
        act=asking(scene, Queue.Purge(queue=queue), field="message_count"),
        answer=3,
        look=partial(ready, queue),
        state=0,
        undo=lambda node: send(node, Queue.Purge(queue=queue), message(queue, 4)),
        undone=1,
    )


@operation()
def amqp_delete(scene: Scene) -> Case:
    queue = new_queue(scene, 3)
    return Case(
        act=asking(scene, Queue.Delete(queue=queue), field="message_count"),
        answer=3,
        look=partial(ready, queue),
        undo=lambda node: send(node, Queue.Delete(queue=queue), declare(queue), message(queue, 4)),
        undone=1,
    )


@operation(layouts=(FAR,))
def amqp_delete_if_empty(scene: Scene) -> Case:
    queue = new_queue(scene)
    delete = Queue.Delete(queue=queue, if_empty=True, if_unused=True)
    return Case(asking(scene, delete, field="message_count"), 0, partial(ready, queue))


@operation()
def amqp_exclusive_queue(scene: Scene) -> Case:
    queue, client = scene.name, connect(scene)

    def act() -> object:
        client.call(Queue.Declare(queue=queue, exclusive=True))
        send(scene.there, message(queue, 1))
        return body_of(get(client, queue, no_ack=True))

    return Case(act, 1)


@operation()
def amqp_close_with_exclusive_queue(scene: Scene) -> Case:
    queue, client = scene.name, connect(scene)
    client.call(Queue.Declare(queue=queue, exclusive=True))
    return Case(
        act=lambda: client.call(Connection.Close(200, "", 0, 0), 0).NAME,
        answer="Connection.CloseOk",
        look=partial(ready, queue),
    )


@operation()
def amqp_cancel_last_consumer(scene: Scene) -> Case:
    queue, client = new_queue(scene, auto_delete=True), connect(scene)

    def act() -> object:
        client.call(Basic.Consume(queue=queue, consumer_tag="c"))
        return client.call(Basic.Cancel(consumer_tag="c")).NAME

    return Case(act, "Basic.CancelOk", partial(ready, queue))


# --- exchanges and bindings ---


@operation()
def amqp_declare_exchange(scene: Scene) -> Case:
    name = exchange_name(scene)
    method = Exchange.Declare(exchange=name, type="fanout")
    return Case(
        act=asking(scene, method),
        answer="Exchange.DeclareOk",
        look=partial(has_exchange, name),
        state=True,
        undo=lambda node: send(node, method, Exchange.Delete(exchange=name)),
        undone=False,
    )


@operation()
def amqp_delete_exchange(scene: Scene) -> Case:
    queue = new_queue(scene)
    name = new_exchange(scene, queue)
    method = Exchange.Delete(exchange=name)
    anew = Exchange.Declare(exchange=name, type="fanout"), Queue.Bind(queue=queue, exchange=name)
    return Case(
        act=asking(scene, method),
        answer="Exchange.DeleteOk",
        look=lambda node: (has_exchange(name, node), is_bound("stream", queue, node)),
        state=(False, False),
        undo=lambda node: send(node, method, *anew),
        undone=(True, True),
    )


def rebinding(scene: Scene, method: Any, opposite: Any, kind: str, name: str) -> Case:
    binds = method.NAME.endswith(".Bind")
    if not binds:
        send(scene.there, opposite)
    return Case(
        act=asking(scene, method),
        answer=f"{method.NAME}Ok",
        look=partial(is_bound, kind, name),
        state=binds,
        undo=lambda node: send(node, method, opposite),
        undone=not binds,
    )


@operation()
def amqp_bind(scene: Scene) -> Case:
    ends = {"queue": new_queue(scene), "exchange": new_exchange(scene)}
    return rebinding(scene, Queue.Bind(**ends), Queue.Unbind(**ends), "stream", ends["queue"])


@operation(layouts=(FAR,))
def amqp_unbind(scene: Scene) -> Case:
    ends = {"queue": new_queue(scene), "exchange": new_exchange(scene)}
    return rebinding(scene, Queue.Unbind(**ends), Queue.Bind(**ends), "stream", ends["queue"])


@operation(layouts=(FAR,))
def amqp_bind_exchange(scene: Scene) -> Case:
    ends = {"destination": new_exchange(scene), "source": "amq.fanout"}
    return rebinding(scene, Exchange.Bind(**ends), Exchange.Unbind(**ends), "exchange", scene.name)


@operation(layouts=(FAR,))
def amqp_unbind_exchange(scene: Scene) -> Case:
    ends = {"destination": new_exchange(scene), "source": "amq.fanout"}
    return rebinding(scene, Exchange.Unbind(**ends), Exchange.Bind(**ends), "exchange", scene.name)


@operation(layouts=(FAR,))
def amqp_unbind_last_queue(scene: Scene) -> Case:
    queue = new_queue(scene)
    name = new_exchange(scene, queue, auto_delete=True)
    act = asking(scene, Queue.Unbind(queue=queue, exchange=name))
    return Case(act, "Queue.UnbindOk", partial(has_exchange, name), False)


# --- publishing ---


@operation()
def amqp_publish(scene: Scene) -> Case:
    queue = new_queue(scene)
    act = confirming(scene, message(queue, 1), message(queue, 2))
    return Case(act, [True, True], partial(ready, queue), 2)


@operation(layouts=(FAR,))
def amqp_publish_to_two_queues(scene: Scene) -> Case:
    queues = [new_queue(scene, suffix=suffix) for suffix in "ab"]
    act = confirming(scene, message("", 1, new_exchange(scene, *queues)))
    return Case(act, [True], partial(ready_in, queues), [1, 1])


@operation(layouts=(FAR,))
def amqp_publish_after_a_bind_elsewhere(scene: Scene) -> Case:
    queue, name = new_queue(scene), new_exchange(scene)
    publish = confirming(scene, message("", 1, name))

    def act() -> object:
        send(scene.there, Queue.Bind(queue=queue, exchange=name))
        return publish()

    return Case(act, [True], partial(ready, queue), 1)


@operation()
def amqp_publish_and_close(scene: Scene) -> Case:
    queue, client = new_queue(scene), connect(scene)

    def act() -> None:
        client.send(message(queue, 1))
        client.finish()

    return Case(act, None, partial(ready, queue), 1)


# --- consuming ---


@operation()
def amqp_get_and_ack(scene: Scene) -> Case:
    queue, client = new_queue(scene, 3), connect(scene)

    def act() -> object:
        got = get(client, queue)
        client.send(Basic.Ack(delivery_tag=1))
        client.finish()
        return body_of(got)

    return Case(act, 1, partial(ready, queue), 2)


@operation(layouts=(FAR,))
def amqp_get_without_ack(scene: Scene) -> Case:
    queue, client = new_queue(scene, 1), connect(scene)

    def act() -> object:
        got = [body_of(get(client, queue, no_ack=True)) for _ in range(2)]
        client.finish()
        return got

    return Case(act, [1, "Basic.GetEmpty"], partial(ready, queue), 0)


@operation()
def amqp_consume_and_cancel(scene: Scene) -> Case:
    queue, client = new_queue(scene, 3), connect(scene)

    def act() -> object:
        client.consume(queue)
        bodies = client.numbers(3)
        client.send(Basic.Ack(delivery_tag=2, multiple=True))
        client.call(Basic.Cancel(consumer_tag=queue))
        client.send(Basic.Ack(delivery_tag=3))
        client.finish()
        return bodies

    return Case(act, [1, 2, 3], partial(ready, queue), 0)


@operation(layouts=(FAR,))
def amqp_ack_and_close_the_connection(scene: Scene) -> Case:
    queue, client = new_queue(scene, 2), connect(scene)
    client.consume(queue)
    client.numbers(2)

    def act() -> object:
        client.send(Basic.Ack(delivery_tag=1))
        return client.call(Connection.Close(200, "", 0, 0), 0).NAME

    return Case(act, "Connection.CloseOk", partial(ready, queue), 1, lags=True)


def giving_back(scene: Scene, method: Any) -> Case:
    queue, client = new_queue(scene, 1), connect(scene)
    client.consume(queue)
    client.numbers(1)

    def act() -> object:
        client.send(method)
        again = client.read(Basic.Deliver, skipped=Basic.RecoverOk)
        client.send(Basic.Ack(delivery_tag=again.delivery_tag))
        client.finish()
        return int(again.body), again.redelivered

    return Case(act, (1, True), partial(ready, queue), 0)


@operation()
def amqp_requeue(scene: Scene) -> Case:
    return giving_back(scene, Basic.Nack(delivery_tag=1, requeue=True))


@operation(layouts=(FAR,))
def amqp_recover(scene: Scene) -> Case:
    return giving_back(scene, Basic.RecoverAsync(requeue=True))


@operation(layouts=(FAR,))
def amqp_dead_letter(scene: Scene) -> Case:
    """The manual allows a dead letter to arrive twice."""
    target = new_queue(scene, suffix="dead")
    arguments = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": target}
    queue, client = new_queue(scene, 1, arguments=arguments), connect(scene)
    get(client, queue)

    def act() -> None:
        client.send(Basic.Reject(delivery_tag=1, requeue=False))
        client.finish()

    def look(node: Node) -> object:
        return ready(queue, node), bool(ready(target, node))

    return Case(act, None, look, (0, True), lags=True)


def transaction(scene: Scene, end: Any, state: list[int]) -> Case:
    queues, client = [new_queue(scene, 2), new_queue(scene, suffix="out")], connect(scene)
    client.call(Tx.Select())
    get(client, queues[0])

    def act() -> None:
        client.send(Basic.Ack(delivery_tag=1), message(queues[1], 1))
        client.call(end)
        client.finish()

    return Case(act, None, partial(ready_in, queues), state, lags=isinstance(end, Tx.Rollback))


@operation()
def amqp_commit(scene: Scene) -> Case:
    return transaction(scene, Tx.Commit(), [1, 1])


@operation(layouts=(FAR,))
def amqp_rollback(scene: Scene) -> Case:
    return transaction(scene, Tx.Rollback(), [2, 0])


# --- commands that do not wait for the answer to the previous one ---


@operation()
def amqp_purge_then_publish(scene: Scene) -> Case:
    queue = new_queue(scene, 3)
    act = confirming(scene, Queue.Purge(queue=queue, nowait=True), message(queue, 4))
    return Case(act, [True], partial(ready, queue), 1)


@operation(layouts=(FAR,))
def amqp_publish_then_purge(scene: Scene) -> Case:
    queue = new_queue(scene, 3)
    act = asking(scene, message(queue, 4), Queue.Purge(queue=queue), field="message_count")
    return Case(act, 4, partial(ready, queue), 0)


@operation(layouts=(FAR,))
def amqp_declare_then_bind_then_publish(scene: Scene) -> Case:
    queue, name = scene.name, new_exchange(scene)
    bind = Queue.Bind(queue=queue, exchange=name, nowait=True)
    act = confirming(scene, declare(queue, nowait=True), bind, message("", 1, name))
    return Case(act, [True], partial(ready, queue), 1)


@operation(layouts=(FAR,))
def amqp_delete_then_declare_then_publish(scene: Scene) -> Case:
    queue = new_queue(scene, 3)
    anew = Queue.Delete(queue=queue, nowait=True), declare(queue, nowait=True)
    return Case(confirming(scene, *anew, message(queue, 4)), [True], partial(ready, queue), 1)
