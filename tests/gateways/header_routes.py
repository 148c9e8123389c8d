"""Headers pass between each pair of protocols, and every route keeps the trace.

    PYTHONPATH=BUILD_DIR/sdk/python header_routes.py BUILD_DIR [WORD...]
"""

import base64
import json
import os
import queue
import re
import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection, HTTPResponse
from http.server import BaseHTTPRequestHandler, HTTPServer
from itertools import product
from typing import Any
from urllib.parse import quote

import pika  # type: ignore[import]
from amqp_monitor_test import channel_of
from confluent_kafka import Consumer, Producer, TopicPartition  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, node_command, wait_for
from mirror_sites import Site

import railgun

Pairs = list[tuple[str, bytes]]

TRACE: Pairs = [("traceparent", b"00-0123456789abcdef0123456789abcdef-0123456789abcdef-01"),
                ("tracestate", b"shop=1,other=a:b")]
TEXTS: Pairs = [*TRACE, ("City", "Köln".encode()), ("twice", b"1"), ("twice", b"2")]
BLOB, ODD = b"\x01\xff%\r\n", "odd näme:"
ALL: Pairs = [*TEXTS, ("blob", BLOB), (ODD, b"v"), ("empty", b"")]
PROPERTIES = {"message_id": "order-7", "correlation_id": "ü", "timestamp": 1700000000,
              "priority": 3, "app_id": "shop", "delivery_mode": 2}
TRACE_OPTIONS = [f"-H{name}={value.decode()}" for name, value in TRACE]


def pairs_of(line: Any) -> Pairs:
    """Return the headers of a record in JSON."""
    return [(each["name"], base64.b64decode(each["value_base64"]) if each.get("value_base64")
             else each["value"].encode()) for each in line.get("headers", [])]


def stored(node: Node, stream: str) -> list[Pairs]:
    lines = node.adminctl("read", stream, "-ojson").splitlines()
    return [pairs_of(json.loads(line)) for line in lines]


def is_traced(pairs: Pairs) -> bool:
    return sorted(pair for pair in pairs if pair[0].startswith("trace")) == TRACE


def native_address(node: Node) -> str:
    return str(json.loads(node.adminctl("auth", "whoami", "-ojson"))["server"])


class Client:
    """A protocol's client. Each method that sends a message sends the headers `sends`."""

    sends = ALL

    def expect(self, sent: Pairs) -> Pairs:
        """Return the form in which this client gets these headers."""
        return sent

    def store(self, stream: str) -> None:
        raise NotImplementedError

    def read(self, stream: str) -> Pairs:
        raise NotImplementedError


class Messenger(Client):
    """A client that also has ephemeral messages."""

    def subscribe(self, topic: str) -> None:
        raise NotImplementedError

    def receive(self) -> Pairs:
        raise NotImplementedError

    def publish(self, topic: str) -> None:
        raise NotImplementedError

    def request(self, topic: str) -> Pairs:
        raise NotImplementedError

    def reply(self) -> None:
        """Answer the last message that was received."""
        raise NotImplementedError

    def expect_reply(self, sent: Pairs) -> Pairs:
        return self.expect(sent)


class Python(Messenger):
    def __init__(self, node: Node, stack: ExitStack) -> None:
        self.client = stack.enter_context(railgun.connect(native_address(node)))

    def store(self, stream: str) -> None:
        self.client.stream(stream).publish("x", key="order.7", headers=ALL)

    def read(self, stream: str) -> Pairs:
        return next(iter(self.client.stream(stream).read())).headers

    def subscribe(self, topic: str) -> None:
        self.subscription = self.client.subscribe(topic)

    def receive(self) -> Pairs:
        delivery = self.subscription.receive(PATIENCE)
        assert delivery is not None
        self.last = delivery
        return delivery.headers

    def publish(self, topic: str) -> None:
        self.client.send(topic, "x", headers=ALL)

    def request(self, topic: str) -> Pairs:
        return self.client.request(topic, "x", headers=ALL, timeout=PATIENCE).headers

    def reply(self) -> None:
        self.last.reply("x", headers=ALL)


class Adminctl(Client):
    def __init__(self, node: Node) -> None:
        self.node = node

    def store(self, stream: str) -> None:
        self.node.adminctl("pub", stream, "x", *(f"-H{n}={os.fsdecode(v)}" for n, v in ALL))

    def read(self, stream: str) -> Pairs:
        return stored(self.node, stream)[0]


class Http(Messenger):
    sends = TEXTS

    def __init__(self, node: Node, stack: ExitStack) -> None:
        self.address, self.stack = native_address(node), stack

    def ask(self, method: str, path: str, body: str = "", **more: str) -> HTTPResponse:
        http = self.stack.enter_context(closing(HTTPConnection(self.address, timeout=PATIENCE)))
        http.putrequest(method, f"/v1/{path}")
        for name, value in self.sends if body == "x" else TRACE:
            http.putheader(name if name.startswith("trace") else f"Railgun-Header-{name}",
                           value.decode("latin-1"))
        for name, text in {"Content-Length": str(len(body)), **more}.items():
            http.putheader(name.replace("_", "-"), text)
        http.endheaders(body.encode())
        answer = http.getresponse()
        assert answer.status < 300, answer.read()
        return answer

    def post(self, path: str) -> None:
        self.ask("POST", path, "x")

    def store(self, stream: str) -> None:
        self.post(f"streams/{stream}/records")

    def read(self, stream: str) -> Pairs:
        return pairs_of(json.loads(self.ask("GET", f"streams/{stream}/records").readline()))

    def subscribe(self, topic: str) -> None:
        answer = self.ask("GET", f"topics/{topic}")
        self.events = (json.loads(line[5:]) for line in answer if line.startswith(b"data:"))
        next(self.events)

    def receive(self) -> Pairs:
        self.last = next(self.events)
        return pairs_of(self.last)

    def publish(self, topic: str) -> None:
        self.post(f"topics/{topic}")

    def request(self, topic: str) -> Pairs:
        fields = self.ask("POST", f"requests/{topic}?timeout={PATIENCE}s", "x").getheaders()
        return [(name.removeprefix("Railgun-Header-"), value.encode("latin-1"))
                for name, value in fields if name.startswith("Railgun-Header-")]

    def reply(self) -> None:
        self.ask("POST", f"replies/{quote(self.last['reply_to'], safe='')}", "x")

    def expect_reply(self, sent: Pairs) -> Pairs:
        return [(quote(name), b"%01\xff%%0D%0A" if value == BLOB else value)
                for name, value in sent]


class HttpLines(Http):
    """The trace is in the request, and the other headers are in the line."""

    def post(self, path: str) -> None:
        headers = [{"name": name, "value_base64": base64.b64encode(value).decode()}
                   for name, value in self.sends[len(TRACE):]]
        line = json.dumps({"payload": "x", "headers": headers})
        self.ask("POST", path, line, Content_Type="application/jsonl")


class Kafka(Client):
    def __init__(self, node: Node, stack: ExitStack) -> None:
        settings = {"bootstrap.servers": node.address("kafka")}
        self.producer = Producer(settings)
        self.consumer = stack.enter_context(
            closing(Consumer({**settings, "group.id": "reader", "fetch.wait.max.ms": 10})))

    def store(self, stream: str, *more: tuple[str, bytes]) -> None:
        errors: list[object] = []
        self.producer.produce(stream, "x", headers=[*ALL, *more],
                              on_delivery=lambda error, _: errors.append(error))
        self.producer.flush(PATIENCE)
        assert errors == [None], errors

    def read(self, stream: str) -> Pairs:
        self.consumer.assign([TopicPartition(stream, 0, 0)])
        return [(name, value or b"") for name, value in self.consumer.poll(PATIENCE).headers()]


class Nats(Messenger):
    sends = TEXTS

    def __init__(self, node: Node, stack: ExitStack) -> None:
        command = [*node_command("headers.mjs"), node.address("nats")]
        self.program = stack.enter_context(
            subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))

    def ask(self, operation: str, name: str = "", *more: tuple[str, bytes]) -> Pairs:
        assert self.program.stdin and self.program.stdout
        pairs = [(name, value.decode()) for name, value in [*TEXTS, *more]]
        print(json.dumps([operation, name, pairs]), file=self.program.stdin, flush=True)
        answer = json.loads(self.program.stdout.readline())
        return [(n, v.encode()) for n, v in answer] if isinstance(answer, list) else []

    def expect(self, sent: Pairs) -> Pairs:
        return [(quote(name), b"%01%FF%25%0D%0A" if value == BLOB else value)
                for name, value in sent]

    def store(self, stream: str) -> None:
        self.ask("store", f"{stream}.in")

    def read(self, stream: str) -> Pairs:
        consumed = self.ask("consume", stream)
        assert consumed == self.ask("get", stream)
        assert all(value.isascii() for name, value in consumed if name == "amqp"), consumed
        return consumed

    def subscribe(self, topic: str) -> None:
        self.ask("subscribe", topic)

    def receive(self) -> Pairs:
        return self.ask("receive")

    def publish(self, topic: str) -> None:
        self.ask("publish", topic)

    def request(self, topic: str) -> Pairs:
        return self.ask("request", topic)

    def reply(self) -> None:
        self.ask("reply")


class Amqp(Client):
    sends = [pair for pair in ALL if pair not in (("twice", b"1"), ("blob", BLOB))]

    def __init__(self, node: Node, stack: ExitStack) -> None:
        self.channel = stack.enter_context(channel_of(node))

    def publish(self, exchange: str, key: str, reply_to: str | None = None, **more: int) -> None:
        headers = {name: value.decode() for name, value in self.sends} | {"bytes": BLOB, "n": 7}
        headers |= {name.replace("_", "-"): value for name, value in more.items()}
        properties = pika.BasicProperties(headers=headers, reply_to=reply_to, **PROPERTIES)
        self.channel.basic_publish(exchange, key, "x", properties)

    def store(self, stream: str) -> None:
        self.channel.queue_bind(stream, "amq.direct", stream)
        self.publish("amq.direct", stream)

    def expect(self, sent: Pairs) -> Pairs:
        return list(dict(sent).items())

    def read(self, stream: str, rejects: bool = False) -> Pairs:
        method, self.properties, _ = next(self.channel.consume(stream, inactivity_timeout=PATIENCE))
        (self.channel.basic_reject(method.delivery_tag, requeue=False) if rejects
         else self.channel.basic_ack(method.delivery_tag))
        self.channel.cancel()
        return [(name, value.encode() if isinstance(value, str) else value)
                for name, value in self.properties.headers.items()
                if name not in ("bytes", "n") and not name.startswith("x-")]

    def has_all_properties(self) -> bool:
        """Is the last message complete, with what only AMQP's clients can read?"""
        return bool({name: getattr(self.properties, name) for name in PROPERTIES} == PROPERTIES
                    and self.properties.headers.items() >= {"bytes": BLOB, "n": 7}.items())


def check(got: Pairs, wanted: Pairs, *clients: Client) -> None:
    """Headers of one name must keep their order. Others are added on the way."""
    got = [pair for pair in got if pair[0] not in ("amqp", "Nats-Msg-Id")]
    assert sorted(got, key=lambda pair: pair[0]) == sorted(wanted, key=lambda pair: pair[0]), (
        [type(client).__name__ for client in clients], got)


def test_each_protocol_reads_the_records_of_each_other(node: Node) -> None:
    with ExitStack() as stack:
        amqp = Amqp(node, stack)
        clients = [Python(node, stack), Adminctl(node), Http(node, stack), HttpLines(node, stack),
                   Kafka(node, stack), Nats(node, stack), amqp]
        for number, writer in enumerate(clients):
            stream, jobs = f"log{number}", f"jobs{number}"
            node.adminctl("stream", "ensure", stream, "--subjects", f"{stream}.in")
            amqp.channel.queue_declare(jobs, durable=True)
            writer.store(stream)
            for reader in clients[:-1]:
                wanted = reader.expect(writer.sends)
                if isinstance(reader, Nats) and isinstance(writer, Python):  # its key is a subject
                    wanted[ALL.index(("blob", BLOB))] = "blob", "\x01\ufffd%%0D%0A".encode()
                check(reader.read(stream), wanted, writer, reader)
            if isinstance(writer, Nats):  # a queue has no subjects
                node.adminctl("pipe", stream, "-g", "copy", "--to", jobs, "-n", "1")
            else:
                writer.store(jobs)
            check(amqp.read(jobs), amqp.expect(writer.sends), writer, amqp)
        assert amqp.has_all_properties()


def messengers(node: Node, stack: ExitStack) -> list[Messenger]:
    return [kind(node, stack) for kind in (Python, Http, HttpLines, Nats)]


def test_each_protocol_gets_the_messages_requests_and_replies_of_each_other(node: Node) -> None:
    with ExitStack() as stack, ThreadPoolExecutor(1) as pool:
        pairs = product(messengers(node, stack), messengers(node, stack))
        for number, (sender, receiver) in enumerate(pairs):
            receiver.subscribe(f"tell.{number}")
            sender.publish(f"tell.{number}")
            check(receiver.receive(), receiver.expect(sender.sends), sender, receiver)
            receiver.subscribe(f"ask.{number}")
            asking = pool.submit(sender.request, f"ask.{number}")
            check(receiver.receive(), receiver.expect(sender.sends), sender, receiver)
            receiver.reply()
            check(asking.result(), sender.expect_reply(receiver.sends), receiver, sender)


def test_amqp_keeps_all_in_dead_letters_delays_and_direct_replies(node: Node) -> None:
    with ExitStack() as stack:
        amqp, native = Amqp(node, stack), Python(node, stack)
        channel = amqp.channel
        channel.queue_declare("failed", durable=True)
        channel.queue_declare("work", durable=True, arguments={
            "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "failed"})
        for writer in native, amqp:
            writer.store("work")
            amqp.read("work", rejects=True)
            check(amqp.read("failed"), amqp.expect(writer.sends), writer)
        assert amqp.has_all_properties()
        channel.exchange_declare("later", "x-delayed-message",
                                 arguments={"x-delayed-type": "fanout"})
        channel.queue_bind("work", "later")
        amqp.publish("later", "", x_delay=1)
        check(amqp.read("work"), amqp.sends)
        assert amqp.has_all_properties()
        asker = Amqp(node, stack)
        replies: list[Any] = []
        asker.channel.basic_consume("amq.rabbitmq.reply-to",
                                    lambda *parts: replies.append(parts[2]), auto_ack=True)
        asker.publish("", "work", reply_to="amq.rabbitmq.reply-to")
        amqp.read("work")
        amqp.publish("", amqp.properties.reply_to)
        wait_for(lambda: asker.channel.connection.process_data_events() or replies)
        assert replies[0].headers == amqp.properties.headers


def test_the_timers_of_each_protocol_keep_the_trace(node: Node) -> None:
    node.adminctl("stream", "ensure", "due", "--timers", "--subjects", "due.*")
    with ExitStack() as stack:
        node.adminctl("pub", "due", "x", "--after", "1ms", *TRACE_OPTIONS)
        Http(node, stack).ask("POST", "streams/due/timers", "x", Railgun_After="1ms")
        Kafka(node, stack).store("due._timers", ("railgun-after", b"1ms"))
        nats = Nats(node, stack)
        nats.ask("store", "due.in", ("Nats-Schedule", b"@at 2020-01-01T00:00:00Z"),
                 ("Nats-Schedule-Target", b"due.out"))
        wait_for(lambda: len(stored(node, "due")) == 4)
        assert all(map(is_traced, stored(node, "due"))) and is_traced(nats.ask("consume", "due"))


def test_dead_letters_pipes_exports_and_mirrors_keep_all_headers(node: Node) -> None:
    for stream in "first", "piped", "imported":
        node.adminctl("stream", "ensure", stream)
    node.adminctl("group", "ensure", "first", "g", "--dlq", "first.dead", "--dlq-max-failed", "1")
    with ExitStack() as stack:
        native = Python(node, stack)
        native.store("first")
        with native.client.stream("first").consume("g") as consumer:
            next(consumer).nack(reject=True)
        wait_for(lambda: stored(node, "first.dead"))
    assert stored(node, "first.dead")[0][:len(ALL)] == ALL
    node.adminctl("pipe", "first", "-g", "pipe", "--to", "piped", "--exec", "cat", "-n", "1")
    node.adminctl("stream", "import", "imported", stdin=node.adminctl("stream", "export", "piped"))
    assert stored(node, "imported") == [ALL]
    with Node("--listen", "127.0.0.1") as source:
        east, west = Site(source, "sites"), Site(node, "sites")
        east.do("stream ensure copy")
        east.do("stream import copy", node.adminctl("stream", "export", "imported"))
        west.mirror(east)
        west.wait("copy", end=2)
        assert pairs_of(json.loads(west.records("copy"))) == ALL


def test_a_commit_over_http_gives_its_trace_to_outputs_that_have_none(node: Node) -> None:
    node.adminctl("stream", "ensure", "inputs")
    node.adminctl("stream", "ensure", "outputs", "--timers", "--record-max", "1k")
    node.adminctl("group", "ensure", "inputs", "g")
    node.adminctl("pub", "inputs", "x")
    full = {f"h{number}": "" for number in range(31)}
    records = [{"payload": "x"}, {"payload": "x", "headers": {"Traceparent": "own"}},
               {"payload": "x", "headers": full}, {"payload": "x" * 1000}]
    timers = [{"after": "1ms", "record": records[0]}, {"cancel": "none"}]
    with ExitStack() as stack:
        http = Http(node, stack)
        fetched = json.load(http.ask("POST", "streams/inputs/groups/g/fetch?wait=60s"))
        http.ask("POST", "streams/inputs/groups/g/commit", json.dumps({
            "receipts": [fetched["messages"][0]["receipt"]],
            "outputs": [{"stream": "outputs", "records": records},
                        {"stream": "outputs", "timers": timers}]}))
    wait_for(lambda: len(stored(node, "outputs")) == 5)
    outputs = stored(node, "outputs")
    runs = [pairs for pairs in outputs if "railgun-timer" in dict(pairs)]
    assert len(runs) == 1 and is_traced(runs[0])
    outputs.remove(runs[0])
    assert outputs == [TRACE, [("Traceparent", b"own")], [(name, b"") for name in full], []]


@contextmanager
def receiver(on_request: Callable[[Any, bytes], None]) -> Iterator[str]:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            on_request(self.headers, self.rfile.read(int(self.headers["content-length"])))
            self.send_response_only(204)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()


def test_pushes_keep_all_headers(node: Node) -> None:
    node.adminctl("stream", "ensure", "pushed")
    Adminctl(node).store("pushed")
    requests: queue.Queue[tuple[Any, bytes]] = queue.Queue()
    with receiver(lambda fields, body: requests.put((fields, body))) as url:
        node.adminctl("push", "ensure", "pushed", "one", "--url", url, "--format", "single")
        fields = requests.get(timeout=PATIENCE)[0]
        assert [(name, fields[name].encode()) for name, _ in TRACE] == TRACE
        assert fields["Railgun-Header-blob"] == "%01%FF%25%0D%0A"
        assert fields.get_all("Railgun-Header-twice") == ["1", "2"]
        assert fields[f"Railgun-Header-{quote(ODD)}"] == "v"
        node.adminctl("push", "ensure", "pushed", "many", "--url", url)
        while not (records := json.loads(requests.get(timeout=PATIENCE)[1])["records"]):
            pass
        assert pairs_of(records[0]) == ALL
    node.adminctl("stream", "delete", "pushed", "--yes", "pushed")


def test_commands_get_the_headers_and_their_replies_keep_the_trace(node: Node) -> None:
    def variables(printed: str) -> dict[str, str]:
        lines = (line.partition("=") for line in printed.split("\n"))
        return {name: value for name, _, value in lines
                if "HEADER" in name or name.startswith("TRACE")}

    wanted = {"RAILGUN_HEADER_CITY": "Köln", "RAILGUN_HEADER_TWICE": "2",
              "RAILGUN_HEADER_EMPTY": "",
              "RAILGUN_HEADER_BLOB_BASE64": base64.b64encode(BLOB).decode(),
              "RAILGUN_HEADER_ODD_N__ME_": "v", "RAILGUN_OMITTED_HEADERS": "1"}
    for name, value in TRACE:
        wanted[name.upper()] = wanted[f"RAILGUN_HEADER_{name.upper()}"] = value.decode()
    node.adminctl("stream", "ensure", "commands")
    with ExitStack() as stack:
        native = Python(node, stack)
        native.store("commands")
        Kafka(node, stack).store("commands", ("huge", b"x" * 200_000))
        command = node.command("consume", "commands", "-g", "g", "-n", "1", "--exec", "env")
        for omitted in "1", "2":
            printed = subprocess.check_output(command, text=True, timeout=PATIENCE,
                                              env={**os.environ, "RAILGUN_HEADER_OUTER": "1"})
            assert variables(printed) == {**wanted, "RAILGUN_OMITTED_HEADERS": omitted}, printed
        command = node.command("reply", "service", "--exec", "env", "-n", "1")
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as service:
            assert service.stderr and service.stderr.readline()  # it has subscribed
            reply = native.client.request("service", "x", headers=ALL, timeout=PATIENCE)
        assert reply.headers == TRACE and variables(reply.payload.decode()) == wanted


def test_a_command_never_gets_an_earlier_header_in_place_of_the_last(node: Node) -> None:
    node.adminctl("stream", "ensure", "repeated")
    headers = [("a", b"old"), ("a", b"\xff"), ("b", b"\xff"), ("b", b"new"), ("c", b"old"),
               ("c", b"x" * 70_000)]
    with ExitStack() as stack:
        Kafka(node, stack).store("repeated", *headers)
    printed = node.adminctl("consume", "repeated", "-g", "g", "-n", "1", "--exec", "env")
    assert set(re.findall(r"^RAILGUN_HEADER_([ABC](?:_BASE64)?=.*)", printed, re.MULTILINE)) == {
        "A_BASE64=/w==", "B=new"}
    assert "RAILGUN_OMITTED_HEADERS=5\n" in printed


if __name__ == "__main__":
    main(globals(), "--nats-port", "0", "--kafka-port", "0", "--amqp-port", "0",
         "--listen", "127.0.0.1")
