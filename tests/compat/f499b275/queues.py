"""queues: what programs for RabbitMQ have made in the stored cluster, and must still find."""
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pika  # type: ignore[import]

import gateways
from gateways import amqp_port
from nodes import PATIENCE, Done, expect

RELAY = '_amqp.relay'
# In the order of a restore from files.
STREAMS = (RELAY, 'failed-mails', 'mails', 'urgent', 'reminders', 'history')
DELAY_MS = 120_000  # the cluster is stopped before that


class Cluster(gateways.Cluster):
    def begin(self, number: int, programs: str, *words: str) -> Done:
        return super().begin(number, programs, '--amqp-port', str(amqp_port(number)), *words)


@contextmanager
def opened(number: int) -> Iterator[Any]:
    """Returns a channel with publisher confirms."""
    address = pika.ConnectionParameters('127.0.0.1', amqp_port(number), stack_timeout=PATIENCE)
    with pika.BlockingConnection(address) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


def publish(channel: Any, exchange: str, key: str, body: str, **properties: object) -> None:
    channel.basic_publish(exchange, key, body, pika.BasicProperties(delivery_mode=2, **properties))


def take(channel: Any, queue: str, count: int, reject: bool = False) -> list[tuple[str, Any]]:
    """Returns the bodies and properties of the next messages."""
    taken = []
    channel.basic_qos(prefetch_count=1)
    for method, properties, body in channel.consume(queue, inactivity_timeout=PATIENCE):
        expect((queue, method is not None), (queue, True))
        taken.append((body.decode(), properties))
        if len(taken) == count:
            channel.cancel()  # before the acknowledgement, so that no further message comes
        if reject:
            channel.basic_reject(method.delivery_tag, requeue=False)
        else:
            channel.basic_ack(method.delivery_tag)
        if len(taken) == count:
            break
    return taken


def bodies(channel: Any, queue: str, count: int) -> list[str]:
    return [body for body, _ in take(channel, queue, count)]


def declare(channel: Any) -> None:
    """Declaring them again succeeds only if their arguments are still the same."""
    channel.exchange_declare('shop', 'topic', durable=True)
    channel.exchange_declare('failed', 'fanout', durable=True)
    channel.exchange_declare('by-header', 'headers', durable=True)
    channel.exchange_declare('later', 'x-delayed-message', durable=True,
                             arguments={'x-delayed-type': 'direct'})
    for queue, arguments in {
        'failed-mails': {},
        'mails': {'x-queue-type': 'quorum', 'x-dead-letter-exchange': 'failed'},
        'urgent': {'x-max-priority': 5},
        'reminders': {'x-max-length': 100},
    }.items():
        channel.queue_declare(queue, durable=True, arguments=arguments)


def add(cluster: Cluster) -> None:
    cluster.ctl('stream ensure history')
    with opened(1) as channel:
        declare(channel)
        channel.queue_bind('failed-mails', 'failed')
        channel.queue_bind('mails', 'shop', 'mail.*')
        channel.queue_bind('history', 'shop', '#')
        channel.exchange_bind('by-header', 'shop', 'alarm.#')
        channel.queue_bind('urgent', 'by-header', arguments={'x-match': 'all', 'site': 'north'})
        channel.queue_bind('reminders', 'later', 'cart')
        for number in range(4):
            publish(channel, 'shop', 'mail.eu', f'mail {number}', correlation_id=f'order-{number}')
        expect(bodies(channel, 'mails', 1), ['mail 0'])
        take(channel, 'mails', 1, reject=True)
        for priority in 1, 5, 3:
            publish(channel, '', 'urgent', f'priority {priority}', priority=priority)
        publish(channel, 'later', 'cart', 'delayed', headers={'x-delay': DELAY_MS})


def expect_stored(number: int) -> None:
    """Takes the stored messages, and tries each binding."""
    with opened(number) as channel:
        declare(channel)
        expect(bodies(channel, 'reminders', 1), ['delayed'])
        [(body, properties)] = take(channel, 'failed-mails', 1)
        expect((body, properties.correlation_id), ('mail 1', 'order-1'))
        expect(properties.headers['x-death'][0]['reason'], 'rejected')
        publish(channel, 'shop', 'alarm.fire', 'priority 4', priority=4, headers={'site': 'north'})
        publish(channel, 'shop', 'alarm.fire', 'elsewhere', priority=5, headers={'site': 'south'})
        expect(bodies(channel, 'urgent', 4), [f'priority {priority}' for priority in (5, 4, 3, 1)])
        publish(channel, 'shop', 'mail.us', 'mail 4')
        expect([body for body, _ in take(channel, 'mails', 3, reject=True)],
               ['mail 2', 'mail 3', 'mail 4'])
        expect(bodies(channel, 'failed-mails', 3), ['mail 2', 'mail 3', 'mail 4'])
        expect(channel.queue_declare('reminders', passive=True).method.message_count, 0)


def use(number: int, other: int, name: str) -> None:
    """A queue that one node declares gets the messages and delayed messages of another node."""
    with opened(number) as first, opened(other) as second:
        first.queue_declare(name, durable=True, arguments={'x-max-priority': 2})
        first.queue_bind(name, 'later', name)
        for priority in 0, 2:
            publish(second, '', name, f'priority {priority}', priority=priority)
        expect(bodies(first, name, 2), ['priority 2', 'priority 0'])
        publish(second, 'later', name, 'delayed', headers={'x-delay': 1})
        expect(bodies(first, name, 1), ['delayed'])
        first.queue_delete(name)
