"""The rows of AMQP. Each of the model's names is a queue, and an exchange."""

import json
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
from rights_model import anybody, both, either, exchange, role, sees, stream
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
        self.tried: set[str] = set()
        for name in NAMES:
            rights_native.Link(node, "").ask("delete", {"kind": "STREAM", "name": name})
            self.owner.channel.queue_declare(name)
            self.owner.channel.exchange_declare(name)


def requests(_: Node) -> set[str]:
    """The methods that name a queue or an exchange, and the monitor's routes."""
    monitor = (HERE.parents[1] / "frontd/amqp/monitor/monitor.c").read_text()
    names = re.findall(r"\bAMQP_((?:QUEUE|EXCHANGE|BASIC)_[A-Z]+) =",
                       (HERE.parents[1] / "common/gateways/amqp_method.h").read_text())
    names += map(" ".join, re.findall(r'^ +(GET|PUT|POST|DELETE)\("([^"]*)"', monitor, re.M))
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


def route(key: str, need: Need, body: object = None, shows: str = "") -> None:
    """The caller may use the route if the answer has `shows` with the name in it, or else if the
    status is not 401. A route for anybody is tried only by the first user."""
    method, path = key.split()
    of_exchange = path.startswith("exchanges")

    def send(links: Links, target: Target) -> bool:
        if need is anybody and key in links.tried:
            return True
        links.tried.add(key)
        name = target.txn if of_exchange else target.name
        url = "/api/" + path.format(
            VHOST="%2F", NAME=name, QUEUE=target.name, EXCHANGE=target.name, SOURCE=target.txn,
            USER="nobody", PROPERTIES="none", PORT=1, PROTOCOL="amqp", COMPONENT="shovel",
            key="none")
        with closing(HTTPConnection(links.monitor, timeout=PATIENCE)) as http:
            http.request(method, url, None if body is None else json.dumps(body),
                         {"Authorization": "Basic " + links.login.decode()})
            answer = http.getresponse()
            text = answer.read().decode()
        if method == "DELETE" and answer.status == 204 and path.endswith("{NAME}"):
            assert links.owner.may("exchange_declare" if of_exchange else "queue_declare", name)
        return shows.format(target.name) in text if shows else answer.status != 401

    ROWS[key.lower()] = Row(need, send)


def routes(need: Need, method: str, paths: str, body: object = None, shows: str = "") -> None:
    for path in paths.split():
        route(f"{method} {path}", need, body, shows)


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

# The management API. amqp_monitor_test.py tries what its other lists show.
PAIR = "bindings/{VHOST}/e/{SOURCE}"
routes(sees, "GET", "queues queues// queues/detailed queues/{VHOST} queues/{VHOST}/{NAME}",
       shows='"name":"{}"')
routes(sees, "GET", "bindings bindings/{VHOST} queues/{VHOST}/{QUEUE}/bindings",
       shows='"destination":"{}","destination_type":"queue"')
routes(CONFIGURES, "PUT", "queues/{VHOST}/{NAME}", {"durable": False})
routes(CONFIGURES, "DELETE", "queues/{VHOST}/{NAME}")
routes(reads, "DELETE", "queues/{VHOST}/{NAME}/contents")
routes(reads, "POST", "queues/{VHOST}/{NAME}/get", {"ackmode": "ack_requeue_true"})
routes(exchange("ensure"), "PUT", "exchanges/{VHOST}/{NAME}", {"durable": False})
routes(exchange("ensure"), "DELETE", "exchanges/{VHOST}/{NAME}")
MESSAGE = {"routing_key": "", "payload": "x", "payload_encoding": "string"}
routes(exchange("pub"), "POST", "exchanges/{VHOST}/{NAME}/publish", MESSAGE)
routes(anybody, "POST", "exchanges/{VHOST}//publish", MESSAGE)  # to no queue
routes(both(stream("pub"), exchange("consume")), "POST", PAIR + "/q/{QUEUE}")
routes(both(other_exchange("pub"), exchange("consume")), "POST", PAIR + "/e/{EXCHANGE}")
routes(anybody, "DELETE", f"{PAIR}/q/{{QUEUE}}/{{PROPERTIES}} {PAIR}/e/{{EXCHANGE}}/{{PROPERTIES}}")
routes(role("operate"), "GET", "nodes nodes/{NAME} definitions definitions/{VHOST}")
routes(role("operate"), "PUT", "vhosts/{VHOST} policies/{VHOST}/{NAME} permissions/{VHOST}/{USER}")
routes(role("operate"), "POST", "definitions definitions/{VHOST}")
routes(role("operate"), "PUT", "operator-policies/{VHOST}/{NAME}")
routes(role("operate"), "DELETE", """policies/{VHOST}/{NAME} operator-policies/{VHOST}/{NAME}
    connections/{NAME} connections/username/{USER} vhost-limits/{VHOST}/{NAME}
    user-limits/{USER}/{NAME}""")
routes(role("operate"), "DELETE", "vhosts/{VHOST}", "a wrong body")
routes(anybody, "GET",
       "connections connections/{NAME} connections/username/{USER} vhosts/{VHOST}/connections")
routes(role("root"), "GET", """users users/{USER} users/{USER}/permissions permissions
    permissions/{VHOST}/{USER} vhosts/{VHOST}/permissions users/without-permissions""")
routes(role("root"), "PUT", "users/{USER}", {"password": 1})
routes(role("root"), "DELETE", "users/{USER} permissions/{VHOST}/{USER}")
routes(anybody, "GET", f"""overview whoami cluster-name feature-flags aliveness-test/{{VHOST}}
    vhosts vhosts/{{VHOST}} consumers consumers/{{VHOST}} policies policies/{{VHOST}}
    policies/{{VHOST}}/{{NAME}} exchanges exchanges/{{VHOST}} exchanges/{{VHOST}}/{{NAME}}
    exchanges/{{VHOST}}/{{SOURCE}}/bindings/source {PAIR}/q/{{QUEUE}} {PAIR}/e/{{EXCHANGE}}
    exchanges/{{VHOST}}/{{EXCHANGE}}/bindings/destination {PAIR}/q/{{QUEUE}}/{{PROPERTIES}}
    {PAIR}/e/{{EXCHANGE}}/{{PROPERTIES}} healthchecks/node parameters global-parameters
    operator-policies operator-policies/{{VHOST}} operator-policies/{{VHOST}}/{{NAME}}
    topic-permissions vhost-limits user-limits vhost-limits/{{VHOST}} user-limits/{{USER}}
    parameters/{{COMPONENT}} parameters/{{COMPONENT}}/{{VHOST}} users/{{USER}}/topic-permissions
    vhosts/{{VHOST}}/topic-permissions""")
for check in """metadata-store/initialized alarms local-alarms virtual-hosts ready-to-serve-clients
        is-in-service port-listener/{PORT} protocol-listener/{PROTOCOL}""".split():
    route(f"GET health/checks/{check}", anybody)
for verb in "GET", "PUT", "POST", "DELETE":
    route(verb + " {key}", anybody)

TABLE = Table(requests, Links, ROWS)
