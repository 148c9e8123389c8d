"""amqp_loads: the programs of the AMQP storm. Each is a thread that connects to any of three nodes,
and again after each error."""

import itertools
import random
import threading
import time
import traceback
from collections import Counter
from contextlib import ExitStack, suppress
from typing import Any, NamedTuple

import pika  # type: ignore[import]
from gateway_node import SEED

PASSING_CODES = 320, 541  # a gateway stops or has lost its messages; the cluster does not answer


class Message(NamedTuple):
    publisher: str
    session: int
    number: int

    @staticmethod
    def of(body: str) -> "Message":
        publisher, session, number = body.split("/")
        return Message(publisher, int(session), int(number))


def connect(node: int) -> Any:
    try:
        return pika.BlockingConnection(pika.ConnectionParameters(f"10.9.0.{node + 1}"))
    except pika.adapters.utils.connection_workflow.AMQPConnectorStackTimeout as error:
        raise pika.exceptions.AMQPConnectionError("the gateway hangs") from error


def close(connection: Any) -> None:
    with suppress(pika.exceptions.AMQPError):
        connection.close()


class Program(threading.Thread):
    def __init__(self, name: str) -> None:
        super().__init__(name=name, daemon=True)
        self.dice = random.Random(f"{SEED} {name}")
        self.progress = self.session = 0
        self.goes_on = True
        self.failure = ""
        self.errors: Counter[str] = Counter()
        self.owed: set[Message] = set()  # the server has promised to keep them
        self.stack = ExitStack()

    def work(self, channel: Any) -> None:
        """Use one connection for a while."""
        raise NotImplementedError

    def open_channel(self) -> Any:
        connection = connect(self.dice.randrange(3))
        self.stack.callback(close, connection)
        return connection.channel()

    def run(self) -> None:
        errors = pika.exceptions
        lost = errors.AMQPConnectionError, errors.ChannelWrongStateError, errors.NackError
        while self.goes_on and not self.failure:
            self.session += 1
            try:
                with self.stack:
                    self.work(self.open_channel())
            except Exception as error:
                code = getattr(error, "reply_code", None)
                if not isinstance(error, lost) or code not in (None, *PASSING_CODES):
                    self.failure = f"{self.name}: {traceback.format_exc()}"
                self.errors[str(error) if code else type(error).__name__] += 1
                time.sleep(0.2)


class Publisher(Program):
    """Sends bursts. Without confirms, the answer to a later request shows that they are stored."""

    def __init__(self, name: str, exchange: str, key: str, confirms: bool = True) -> None:
        super().__init__(name)
        self.exchange, self.key, self.confirms = exchange, key, confirms
        self.open: set[int] = set()

    def settle(self, numbers: set[int], is_stored: bool) -> None:
        self.open = self.open - numbers
        if is_stored:
            self.owed.update(Message(self.name, self.session, number) for number in numbers)
            self.progress += 1

    def on_confirm(self, frame: Any) -> None:
        tag = frame.method.delivery_tag
        if tag not in self.open:
            self.failure = f"{self.name}: {tag} was confirmed twice"
        numbers = {each for each in self.open if each <= tag} if frame.method.multiple else {tag}
        self.settle(numbers, isinstance(frame.method, pika.spec.Basic.Ack))

    def work(self, channel: Any) -> None:
        self.open = set()
        properties = pika.BasicProperties(headers={"x-delay": 300})
        if self.confirms:  # the blocking channel would wait for each confirm
            channel._impl.confirm_delivery(self.on_confirm, lambda _: None)
            channel.basic_qos()
        for number in range(1, 600):
            if not self.goes_on:
                break
            self.open.add(number)
            body = f"{self.name}/{self.session}/{number}"
            channel.basic_publish(self.exchange, self.key, body, properties)
            if not self.confirms and number % 20 == 0:
                channel.queue_declare("work", durable=True)
                self.settle(self.open, True)
            while len(self.open) > 100 or self.dice.random() < 0.25:
                channel.connection.sleep(0.08)
        if not self.confirms:
            channel.close()
            self.settle(self.open, True)


class Consumer(Program):
    """The only one of its queue. It may publish each message to another, without a confirm."""

    def __init__(self, queue: str, rejects: bool = False, passes_to: str = "") -> None:
        super().__init__(queue)
        self.rejects, self.passes_to = rejects, passes_to
        self.got: list[tuple[Message, bool]] = []  # with `redelivered`

    def work(self, channel: Any) -> None:
        channel.basic_qos(prefetch_count=50)
        deliveries = channel.consume(self.name, inactivity_timeout=0.2)
        for count, (method, _, body) in enumerate(deliveries):
            if method:
                self.got.append((Message.of(body.decode()), method.redelivered))
                self.progress += 1
            if not self.goes_on or count == 2000:
                return
            if method and self.passes_to:
                channel.basic_publish("", self.passes_to, body)
            if method and self.rejects:
                channel.basic_reject(method.delivery_tag, requeue=False)
            elif method:
                channel.basic_ack(method.delivery_tag)
        raise AssertionError("the server has cancelled the consumer")


class Binder(Program):
    """Creates a queue again and again, and at once publishes to it on another connection. It also
    changes the bindings of the queue `work`, as other binders do at the same time."""

    def work(self, channel: Any) -> None:
        queue = f"{self.name}-{self.session}"  # a request of an earlier session may come late
        other = self.open_channel()
        other.confirm_delivery()
        for number in itertools.takewhile(lambda _: self.goes_on, range(10)):
            key = f"{self.name}/{self.session}/{number}"
            channel.queue_declare(queue, durable=True)
            other.basic_publish("", queue, "first", mandatory=True)
            for name in queue, "work":
                channel.queue_bind(name, "amq.direct", key)
            other.basic_publish("amq.direct", key, key, mandatory=True)
            self.owed.add(Message.of(key))
            got = [channel.basic_get(queue)[2] for _ in range(3)]
            assert got == [b"first", key.encode(), None], f"{key}: {got}"
            channel.queue_unbind("work", "amq.direct", key)
            channel.queue_delete(queue)
            self.progress += 1
            channel.connection.sleep(0.3)
