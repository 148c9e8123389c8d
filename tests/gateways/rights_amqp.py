"""The rows of AMQP. Each of the model's names is a queue, and an exchange."""

import re
from base64 import b64encode
from collections.abc import Callable
from contextlib import closing
from http.client import HTTPConnection
from typing import Any

import pika  # type: ignore[import]
import rights_native
from gateway_node import HERE, PATIENCE, Node
from pika.exceptions import ChannelClosedByBroker  # type: ignore[import]
from rights_model import NAMES, Need, Rights, Row, Table, Target
from rights_model import anybody, both, either, exchange, sees, stream
from rights_native import other_exchange, second


class Link:
    """A connection. Its `channel` has confirms, and is replaced when the server closes it."""

    def __init__(self, node: Node, secret: str = "guest", name: str = "guest", **more: Any) -> None:
        host, _, port = node.address("amqp").rpartition(":")
        more = {"credentials": pika.PlainCredentials(name, secret), "heartbeat": 0, **more}
        self.connection = pika.BlockingConnection(pika.ConnectionParameters(host, port, **more))
        self.open()

    def open(self) -> None:
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()

    def refusal(self, method: str, *arguments: object, **options: object) -> tuple[int, str]:
        """Return the code and the words; 0 if the method succeeds."""
        try:
            getattr(self.channel, method)(*arguments, **options)
        except ChannelClosedByBroker as error:
            self.open()
            return error.reply_code, error.reply_text
        return 0, ""

    def may(self, method: str, *arguments: object, **options: object) -> bool:
        code, words = self.refusal(method, *arguments, **options)
        assert code in (0, 403), (method, words)
        return code == 0

    def take(self, queue: str) -> bytes | None:
        body: bytes | None = self.channel.basic_get(queue, auto_ack=True)[2]
        return body


class Links:
    def __init__(self, node: Node, token: str) -> None:
        self.owner, self.user = Link(node), Link(node, token)
        self.monitor, self.login = node.address("amqp_monitor"), b64encode(f"x:{token}".encode())
        for name in NAMES:
            rights_native.Link(node, "").ask("delete", {"kind": "STREAM", "name": name})
            self.owner.channel.queue_declare(name)
            self.owner.channel.exchange_declare(name)


def requests(_: Node) -> set[str]:
    """The methods that name a queue or an exchange, and the monitor's routes."""
    monitor = (HERE.parents[1] / "frontd/amqp/monitor/monitor.c").read_text()
    names = re.findall(r"\bAMQP_((?:QUEUE|EXCHANGE|BASIC)_[A-Z]+) =",
                       (HERE.parents[1] / "common/gateways/amqp_method.h").read_text())
    names += re.findall(r'\{"[A-Z]+", "(/[^"]*)"', monitor)
    others = "qos cancel return deliver ack reject recover nack"
    return set(map(str.lower, names)) - {f"basic_{each}" for each in others.split()}


ROWS: dict[str, Row] = {}


def row(key: str, need: Need, arguments: Callable[[Target], tuple[Any, ...]], **more: Any) -> None:
    """With "new" in its key, the object does not exist before."""
    method = key.partition(",")[0]
    kind = method.partition("_")[0]

    def send(links: Links, target: Target) -> bool:
        name = arguments(target)[0]
        if "new" in key:
            assert links.owner.may(f"{kind}_delete", name)
        may = links.user.may(method, *arguments(target), **more)
        if may and "exclusive" in key:
            assert links.user.may("queue_delete", name)
        if may and method == "basic_consume":
            links.user.channel.close()
            links.user.open()
        if "new" in key or (may and "delete" in key):
            assert links.owner.may(f"{kind}_delete", name)
            assert links.owner.may(f"{kind}_declare", name)
        return may

    ROWS[key] = Row(need, send)


def page(path: str, need: Need, shows: str) -> None:
    def send(links: Links, target: Target) -> bool:
        url = path.format(vhost="%2F", queue=target.name) + "?disable_stats=true"
        with closing(HTTPConnection(links.monitor, timeout=PATIENCE)) as http:
            http.request("GET", url, headers={"Authorization": "Basic " + links.login.decode()})
            return shows.format(queue=target.name) in http.getresponse().read().decode()

    ROWS[path] = Row(need, send)


def reads(rights: Rights, target: Target) -> bool:
    return rights.may("consume", "stream", target.name, "queue")


def dead_letters(queue: str, to: str, key: str | None = None) -> tuple[object, ...]:
    route = {} if key is None else {"x-dead-letter-routing-key": key}
    return queue, False, False, False, False, {"x-dead-letter-exchange": to, **route}


CONFIGURES = stream("ensure")
row("queue_declare", CONFIGURES, lambda t: (t.name,))
row("queue_declare, passive", sees, lambda t: (t.name,), passive=True)
row("queue_declare, new and exclusive", either(CONFIGURES, reads), lambda t: (t.name,),
    exclusive=True)
row("queue_declare, new with dead letters", both(CONFIGURES, reads, exchange("pub")),
    lambda t: dead_letters(t.name, t.txn))
row("queue_declare, new with dead letters for a queue", both(CONFIGURES, reads, second("pub")),
    lambda t: dead_letters(t.name, "", t.txn))
row("queue_declare, new with dead letters for any queue",
    both(CONFIGURES, reads, lambda rights, _: rights.may("pub", "stream", "#")),
    lambda t: dead_letters(t.name, ""))
row("queue_delete", CONFIGURES, lambda t: (t.name,))
row("queue_purge", reads, lambda t: (t.name,))
row("exchange_declare", exchange("ensure"), lambda t: (t.txn,))
row("exchange_declare, passive", anybody, lambda t: (t.txn,), passive=True)
row("exchange_declare, new with an alternate",
    both(exchange("ensure"), exchange("consume"), other_exchange("pub")),
    lambda t: (t.txn, "direct", False, False, False, False, {"alternate-exchange": t.name}))
row("exchange_delete", exchange("ensure"), lambda t: (t.txn,))
for verb in "bind", "unbind":
    row(f"queue_{verb}", both(stream("pub"), exchange("consume")), lambda t: (t.name, t.txn))
    row(f"exchange_{verb}", both(other_exchange("pub"), exchange("consume")),
        lambda t: (t.name, t.txn))
row("basic_publish", exchange("pub"), lambda t: (t.txn, t.name, "x"))
row("basic_publish, by the default exchange", stream("pub"), lambda t: ("", t.name, "x"))
row("basic_publish, with a copy", both(stream("pub"), second("pub")),
    lambda t: ("", t.name, "x", pika.BasicProperties(headers={"BCC": [t.txn]})))
row("basic_get", reads, lambda t: (t.name, True))
row("basic_consume", reads, lambda t: (t.name, print))
for end in "", "/", "//", "/{vhost}", "/{vhost}/", "/{vhost}/{queue}":
    page(f"/api/queues{end}", sees, '"name":"{queue}"')
for check in "alarms", "local-alarms", "virtual-hosts", "ready-to-serve-clients":
    page(f"/api/health/checks/{check}", anybody, '"ok"')

TABLE = Table(requests, Links, ROWS)
