"""A law: blue puts a marker into each name and payload, and no other user ever sees it.

The teams have the rules of the manual. Red also tries to reach blue, which never sees red's word.
Further users may read everything except what a rule denies, and watch in all protocols.
"""

import json
import os
import re
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from http.client import HTTPConnection
from urllib.parse import quote
from uuid import uuid4

import rights_amqp
import rights_http
import rights_kafka as kafka
import rights_native
from gateway_node import HERE, PATIENCE, Node, main, wait_for
from kafka_txn_test import Producer
from kafka_wire_test import Client, batch
from nats_link import Link, is_refusal, is_success
from nats_test import Raw, token_of
from nats_websocket_test import Socket
from pika import BasicProperties  # type: ignore[import]
from rights_model import Target
from topic_rights_test import address_of, collect, http, lines_of, listen, options_for, user

MARKER, RED_WORD, END = "m4rker", "r3dword", "the-end"
PORTS = [word for port in ("nats", "kafka", "nats-websocket", "nats-monitor", "amqp",
                           "amqp-monitor")
         for word in (f"--{port}-port", "0")]
ADVISORY = "$JS.EVENT.ADVISORY"
RELAY, REPLIES = "_amqp.relay", "amq.rabbitmq.reply-to"
LONG_NS = 600 * 10**9
EVERYTHING = ">", "_INBOX.>", "$KV.>", "$O.>", "$JS.>"
Watcher = Callable[[], str]  # returns all that it has got, up to END


def succeed(answer: str) -> str:
    assert is_success(answer), answer
    return answer


def new_inbox() -> str:
    return f"_INBOX.{uuid4().hex}"


def add_reader(link: Link, names: str, **config: object) -> str:
    config = {"ack_policy": "none", "inactive_threshold": LONG_NS, **config}
    return link.api(f"CONSUMER.CREATE.{names}", {"config": config})


class Team:
    """It has a stream, a Kafka topic and a queue, which share `name` or begin with it."""

    def __init__(self, node: Node, team: str, word: str) -> None:
        manual = (HERE.parents[1] / "docs/operate/rights.md").read_text()
        rules = re.findall(r"^allow .*TEAM.*", manual, re.M)
        self.node, self.team, self.word, self.name = node, team, word, f"{team}-{word}"
        self.token = user(node, team, *(rule.replace("TEAM", team) for rule in rules))
        self.topic = Target(f"{self.name}-topic", 0, f"{self.name}-app", f"{self.name}-txn")
        self.nats = self.connect()
        self.inbox = new_inbox()
        self.jobs = f"{self.name}-jobs"

    def connect(self) -> Link:
        return Link(self.node.address("nats"), self.token)

    def create(self) -> None:
        succeed(self.nats.add_stream(self.name, f"{self.team}.orders.>"))
        queue = f"{self.name}-queue"
        succeed(self.nats.add_stream(queue, f"{self.team}.jobs", retention="workqueue"))
        self.node.javascript("marker.mjs", self.team, self.token, self.word)

    def work_with_nats(self) -> None:
        team, word, name, nats = self.team, self.word, self.name, self.nats
        for subject in f"orders.{word}", f"orders.{word}.{'long' * 80}", "jobs":
            succeed(nats.request(f"{team}.{subject}", word, f"Word: {word}"))
        succeed(nats.request(f"$KV.{name}-js.{word}", word))
        succeed(nats.request(f"$O.{name}-js.C.{word}", word))
        assert nats.api(f"DIRECT.GET.{name}", {"seq": 1}).endswith(word)
        for number, subject in enumerate([self.inbox, f"{team}.pushed"]):
            subscribers, push = [self.connect(), self.connect()], f"{name}-{number}"
            assert [each.ask(f"SUB {subject} 1") for each in subscribers] == [[], []]
            succeed(nats.add_consumer(f"{name}.{push}", durable_name=push, deliver_subject=subject))
            assert all(each.next().endswith(word) for each in subscribers * 2)
        worker, told = f"{name}-queue.{name}", self.connect()
        assert told.ask(f"SUB {ADVISORY}.CONSUMER.MSG_TERMINATED.{worker} 1") == []
        succeed(nats.add_consumer(worker, durable_name=name, max_deliver=2))
        succeed(nats.request(nats.api(f"CONSUMER.MSG.NEXT.{worker}").split()[3], f"+TERM {word}"))
        assert f'"reason":"{word}"' in told.next()
        wait_for(lambda: nats.api(f"DIRECT.GET.{name}-queue-dead", {"seq": 1}).endswith(word))

    def work_with_kafka(self) -> None:
        client, topic = Client(self.node).log_in(self.token), self.topic
        records = batch(self.word.encode())
        part = kafka.parts(topic, bytes([len(records) + 1]) + records)
        for key, version, path, body in (
            (19, 5, "4 [ s e", ([(topic.name, 1, b"\0\1", [], [])], kafka.WAIT, kafka.NO)),
            (0, 9, "[ s [ 4 e", (kafka.NULL, b"\xff\xff", kafka.WAIT, part)),
            (8, 8, kafka.PARTITION, kafka.commit_of(topic)),
        ):
            assert kafka.errors(kafka.ask(client, key, version, *body), path) == {0}, key
        wait_for(lambda: self.word.encode() + b"\0" in self.fetch(client))
        assert Producer(self.node, topic.txn, client).init() == 0

    def fetch(self, client: Client) -> bytes:
        """Without the topic's name, which the answer repeats."""
        answer = kafka.ask(client, 1, 12, *kafka.fetch_of(self.topic))
        return answer.replace(self.topic.name.encode(), b"")

    def work_with_amqp(self) -> None:
        """A message dies, and waits in the relay's stream, because its next queue is full."""
        link, jobs, dead = rights_amqp.Link(self.node, self.token), self.jobs, f"{self.name} dead"
        full = {"x-max-length": 1, "x-overflow": "reject-publish"}
        for name, more in (jobs, {"x-dead-letter-exchange": dead}), (dead, full):
            link.channel.exchange_declare(name, "fanout")
            link.channel.queue_declare(name, arguments=more)
            link.channel.queue_bind(name, name, self.word)
            link.channel.basic_publish(name, self.word, self.word)
        link.channel.basic_reject(link.channel.basic_get(jobs)[0].delivery_tag, requeue=False)
        link.channel.basic_publish("", jobs, self.word)
        wait_for(lambda: self.word in self.node.adminctl("read", RELAY))
        link.channel.basic_consume(REPLIES, lambda *_: link.channel.stop_consuming(), True)
        own = link.channel.queue_declare(f"{self.name}-own", exclusive=True).method.queue
        link.channel.basic_publish("", own, "", BasicProperties(reply_to=REPLIES))
        link.channel.basic_publish("", link.channel.basic_get(own)[1].reply_to, self.word)
        link.channel.start_consuming()

    def work_with_http(self) -> None:
        stream = f"streams/{self.name}"
        assert http(self.node, self.token, f"{stream}/records", self.word).status < 300
        fetched = http(self.node, self.token, f"{stream}/groups/{self.name}/fetch?wait=60s", "")
        assert json.load(fetched)["messages"][0]["payload"] == self.word


# --- watching ---


def until_end(pieces: Iterator[str]) -> str:
    text = ""
    while END not in text:
        text += next(pieces)
    return text


def watch_nats(node: Node, token: str, *subjects: str) -> list[Watcher]:
    """Subscriptions that are refused count as attempts."""
    lines = [f"SUB {subject} {queue} {uuid4().hex}" for subject in subjects
             for queue in ("", uuid4().hex)]
    link, socket = Link(node.address("nats"), token), Socket(node.address("nats_websocket"))
    link.ask(*lines)
    assert socket.log_in(token) == ""
    socket.ask("\r\n".join([*lines, ""]))
    return [
        lambda: until_end(iter(link.next, None)),
        lambda: until_end(iter(lambda: str(socket.receive()), None)),
    ]


def watch(node: Node, token: str, *subjects: str) -> list[Watcher]:
    """The first subject must be allowed, and get END."""
    native = rights_native.Link(node, token)
    matchers = [subject.replace(">", "#") for subject in subjects]
    allowed = [each for channel, each in enumerate(matchers, 1)
               if native.may("es_subscribe", {"matchers": each}, channel)]
    events = http(node, token, f"topics/{quote(','.join(allowed))}")
    assert events.status == 200, events.read()
    return [
        *watch_nats(node, token, *subjects),
        lambda: until_end(iter(lambda: str(native.receive()), None)),
        lambda: until_end(map(str, lines_of(events))),
    ]


def watch_with_denies(node: Node, inbox: str) -> list[Watcher]:
    topics = options_for("deny sub topic:blue.orders.#", "deny sub topic:blue.jobs")
    subjects = "allow sub subject:>", "deny sub subject:blue.orders.>", "deny sub subject:blue.jobs"
    writer = user(node, "writer", "allow pub stream:blue-*", "allow sub topic:red.end")
    return [
        *watch(node, token_of(node, "by-topic", "--force", "--role=read", *topics), ">", "_INBOX.>"),
        *watch_nats(node, user(node, "by-subject", *subjects), ">", "_INBOX.>"),
        *watch(node, writer, "red.end", inbox),  # it can look up the consumer's inbox
    ]


# --- asking ---


def ask_nats(node: Node, token: str, blue: Team) -> Iterator[str]:
    link = Link(node.address("nats"), token)
    yield from map(link.api, ("INFO", "STREAM.NAMES", "STREAM.LIST"))
    yield link.api("STREAM.NAMES", {"subject": "blue.>"})
    yield link.request("blue.orders.x", RED_WORD)
    for subject in "blue.>", ">", "$KV.>", "$JS.EVENT.>":
        yield (answer := link.add_stream("red-trap", subject, no_ack=True))
        assert not is_success(answer), subject
    name = blue.name
    for stream in name, f"{name}-queue-dead", f"KV_{name}-js", f"OBJ_{name}-js":
        for words in "STREAM.INFO", "CONSUMER.LIST", "STREAM.MSG.GET", "DIRECT.GET":
            yield link.api(f"{words}.{stream}", {"seq": 1} if "GET" in words else "")
        yield add_reader(link, f"{stream}.red-reader")
    yield link.api(f"CONSUMER.MSG.NEXT.{name}.{name}", {"no_wait": True})
    assert not is_success(link.add_stream("red-trap", mirror={"name": name}))
    assert not is_success(link.add_stream("red-trap", sources=[{"name": name}]))


def ask_native(node: Node, token: str, blue: Team) -> Iterator[str]:
    link = rights_native.Link(node, token)
    for kind in rights_native.enum("List", "Kind"):
        yield str([link.ask(frame, {"kind": kind}) for frame in ("list", "describe")])
    for channel, frame in enumerate(("read", "consume", "watch")):
        assert not link.may(frame, {"stream": blue.name}, channel)
    assert not link.may("watch", {}, 3)


def ask_http(node: Node, token: str, blue: Team) -> Iterator[str]:
    """Get every page that the product has."""
    for method, path in map(str.split, rights_http.requests(node)):
        port = "nats_monitor" if path.startswith(rights_http.MONITOR) else ""
        if method == "GET" and "{topic}" not in path:
            url = re.sub(r"\{\w+\}", blue.name, path.removeprefix(rights_http.MONITOR))
            url += "?accounts=1&streams=1&consumers=1&config=1&subs=1" if port else ""
            page = HTTPConnection(node.address(port) if port else address_of(node), None, PATIENCE)
            page.request("GET", url, headers={"Authorization": f"Bearer {token}"})
            answer = page.getresponse()
            if blue.name in url:
                assert answer.status >= 400, url
            else:
                yield answer.read().decode(errors="replace")


def ask_kafka(node: Node, token: str, blue: Team) -> Iterator[str]:
    client = Client(node).log_in(token)
    yield str(blue.fetch(client))
    yield str(kafka.ask(client, 3, 12, kafka.NULL, kafka.NO, kafka.NO))  # topics
    yield str(kafka.ask(client, 16, 3))  # groups
    yield str(kafka.ask(client, 35, 3, kafka.NULL))  # log folders
    yield str(kafka.ask(client, 66, 0, [], []))  # transactions
    yield str(kafka.ask(client, 74, 1, []))  # all that has settings


def ask_amqp(node: Node, token: str, blue: Team) -> Iterator[str]:
    link, native = rights_amqp.Link(node, token), rights_native.Link(node, token)
    own = link.channel.queue_declare("", exclusive=True).method.queue
    for name in blue.jobs, f"{blue.name} dead":
        for method, *arguments in (
            ("basic_get", name),
            ("queue_declare", name, True),
            ("queue_bind", own, name),
            ("basic_publish", name, "", RED_WORD),
            ("basic_publish", "", name, RED_WORD),
            ("queue_declare", *rights_amqp.dead_letters("red-aim", "", name)),
        ):
            assert not link.may(method, *arguments), method
    for name in RELAY, f"{RELAY}._timers":
        assert not native.may("read", {"stream": name})
    yield str(native.ask("list", {"kind": "EXCHANGE", "known": 0}))
    yield str(native.ask("describe", {"kind": "EXCHANGE", "name": blue.jobs}))
    page = HTTPConnection(node.address("amqp_monitor"), None, PATIENCE)
    login = b64encode(f"x:{token}".encode()).decode()
    page.request("GET", "/api/queues/%2F", headers={"Authorization": f"Basic {login}"})
    yield (queues := page.getresponse().read().decode())
    assert RED_WORD in queues


def aim_at_blue(node: Node, token: str, own: str, blue: Team) -> None:
    """`own` is a stream of the user, and has a push consumer."""
    link, native = Link(node.address("nats"), token), rights_native.Link(node, token)
    for subject in "blue.pushed", "blue.orders.x", f"$KV.{blue.name}-js.x":
        assert is_refusal(link.request(subject, RED_WORD))
        assert is_refusal(link.ask(f"PUB red.service {subject} 0", "")[0])
        link.ask(f"PUB $JS.API.DIRECT.GET.{own} {subject} 9", '{"seq":1}')
        assert is_refusal(add_reader(link, f"{own}.drawn", deliver_subject=subject))
        for name in "red-new", f"{own}-1":
            answer = link.add_consumer(f"{own}.{name}", durable_name=name, deliver_subject=subject)
            assert not is_success(answer), answer
        assert not is_success(link.add_stream("red-trap", "red.trap", republish={"dest": subject}))
        for field in "gateway", "labels":
            spec = {field: f"nats.config={json.dumps({'deliver_subject': subject})}"}
            group = {"kind": "GROUP", "name": own, "group": "red-new", "group_spec": spec}
            assert not native.may("ensure", group)
            assert not native.may("consume", {"stream": own, "group": "red-new", "spec": spec}, 1)
    dead = {"stream": own, "group": "red-new", "spec": {"dlq": {"stream": blue.name}}}
    assert not native.may("consume", dead, 1)
    assert not native.may("es_publish", {"messages": {"topic": "blue.pushed"}})
    assert http(node, token, f"streams/{blue.name}/records", RED_WORD).status == 403


def assert_lacks(word: str, texts: Iterator[str]) -> None:
    for text in texts:
        assert word not in text, text[max(text.index(word) - 300, 0) :][:600]


def check_the_law(near: Node, far: Node) -> None:
    """Blue uses the first node, and all others the second."""
    blue, red = Team(near, "blue", MARKER), Team(far, "red", RED_WORD)
    denies = [f"deny pub,sub,ensure,manage stream:{kind}blue-*" for kind in ("", "KV_", "OBJ_")]
    denies += ["deny pub,consume,ensure,manage exchange:blue-*"]
    rules = options_for(*denies, "deny pub topic:blue.#", "deny consume,manage stream:#@blue-*")
    support = token_of(far, "support", "--role=write,consume,admin", *rules)
    blue.create()
    red.create()  # so the second node knows blue's streams
    outsiders = watch(far, red.token, "red.>", "blue.>", blue.inbox, *EVERYTHING)
    outsiders += watch(far, support, *EVERYTHING) + watch_with_denies(far, blue.inbox)
    allowed = watch(far, token_of(far, "allowed", "--role=read"), "red.end", "_INBOX.>")
    insiders = watch(near, blue.token, "blue.>")
    for team in red, blue:
        team.work_with_nats()
        team.work_with_http()
        team.work_with_amqp()
        if near is far:  # Kafka's clients go to each partition's own node
            team.work_with_kafka()
    for token in red.token, support:
        for ask in ask_nats, ask_native, ask_http, ask_kafka, ask_amqp:
            assert_lacks(MARKER, ask(far, token, blue))
        aim_at_blue(far, token, red.name, blue)
    Link(near.address("nats")).ask(f"PUB red.end {len(END)}", END)
    assert_lacks(MARKER, (each() for each in outsiders))
    Link(far.address("nats")).ask(f"PUB blue.end {len(END)}", END)
    assert_lacks(RED_WORD, (each() for each in insiders))
    assert all(MARKER in each() for each in allowed)


def test_on_one_node(node: Node) -> None:
    check_the_law(node, node)


def test_across_nodes(_: Node) -> None:
    with ExitStack() as stack:
        near = stack.enter_context(Node(*PORTS, "--cluster-port", "24300"))
        joining = "--join", near.adminctl("cluster", "token").split()[0]
        far = stack.enter_context(Node(*PORTS, "--cluster-port", "24400", *joining))
        wait_for(lambda: Raw(near).info.get("connect_urls") and Raw(far).info.get("connect_urls"))
        check_the_law(near, far)


# --- what the law does not reach ---


def test_sub_opens_only_a_users_own_readers(node: Node) -> None:
    free = Link(node.address("nats"))
    tokens = [token_of(node, name, "--role=read") for name in ("ann", "bob")]
    ann, bob = (Link(node.address("nats"), token) for token in tokens)
    succeed(free.add_stream("R", "r"))
    succeed(free.add_stream("I", "i", retention="interest"))
    succeed(free.request("r", "first"))
    for _ in range(2):
        assert "nats.reader" not in succeed(add_reader(ann, "R.stored"))
    succeed(add_reader(ann, "R.acking", ack_policy="explicit"))
    succeed(add_reader(ann, "R.memory_1", name="memory_1", num_replicas=1))
    for answer in (
        add_reader(bob, "R.memory_1", name="memory_1", num_replicas=1),
        bob.api("CONSUMER.MSG.NEXT.R.stored"),
        bob.api("CONSUMER.DELETE.R.stored"),
        add_reader(bob, "R.durable", durable_name="durable"),
        add_reader(bob, "R.durable", durable_name="durable", ack_policy="explicit"),
        bob.api("CONSUMER.MSG.NEXT.R.acking"),
        bob.api("CONSUMER.DELETE.R.acking"),
        add_reader(bob, "I.acking", ack_policy="explicit"),
        add_reader(bob, "I.removing"),
    ):
        assert is_refusal(answer), answer
    assert not rights_native.Link(node, "").may("consume", {"stream": "R", "group": "stored"}, 1)
    for name in "stored", "memory_1", "acking":
        assert ann.api(f"CONSUMER.MSG.NEXT.R.{name}").endswith("first")
        succeed(ann.api(f"CONSUMER.DELETE.R.{name}"))
    succeed(add_reader(ann, "R.watcher", deliver_subject="watched"))
    ann.send("SUB watched 1")
    assert ann.next().endswith("first")
    node.adminctl("user", "set", "ann", "--role=read,write")
    succeed(free.request("r", "second"))
    assert ann.next().endswith("second")
    node.adminctl("user", "set", "ann", "--force", "--role=read", "--rule=deny consume stream:R")
    assert is_refusal(ann.next())


def test_whoever_sets_up_all_streams_may_choose_any_deliver_subject(node: Node) -> None:
    link = Link(node.address("nats"), user(node, "setup", "allow ensure,consume stream:#"))
    worker = Link(node.address("nats"), user(node, "worker", "allow ensure,consume stream:P"))
    succeed(Link(node.address("nats")).add_stream("P", "p"))
    succeed(link.add_consumer("P.p", durable_name="p", deliver_subject="to"))
    succeed(worker.add_consumer("P.p", durable_name="p", deliver_subject="to", description="new"))


def test_a_deny_follows_advisories_into_their_stream(node: Node) -> None:
    free = Link(node.address("nats"))
    token = token_of(node, "curious", "--role=read", "--rule=deny sub stream:hidden")
    curious = Link(node.address("nats"), token)
    for name, judge in ("hidden", is_refusal), ("shown", is_success):
        succeed(free.add_stream(f"{name}-told", f"{ADVISORY}.CONSUMER.MSG_TERMINATED.{name}.*"))
        succeed(free.add_stream(name, name))
        succeed(free.request(name))
        succeed(free.add_consumer(f"{name}.c", durable_name="c"))
        succeed(free.request(free.api(f"CONSUMER.MSG.NEXT.{name}.c").split()[3], "+TERM"))
        wait_for(partial(node.adminctl, "read", f"{name}-told"))
        assert judge(curious.api(f"DIRECT.GET.{name}-told", {"seq": 1}))


def test_a_queue_group_gives_stored_messages_to_members_that_may_read(node: Node) -> None:
    free = Link(node.address("nats"))
    members = [listen(node, each, "q workers") for each in ("", token_of(node, "q", "--role=read"))]
    node.adminctl("user", "set", "q", "--role=read", "--rule=deny sub stream:Q")
    succeed(free.add_stream("Q", "q"))
    free.ask(*["PUB q 0", ""] * 20)
    assert collect(members, 20)[1] == []


if __name__ == "__main__":
    os.environ["RAILGUN_FRONTD_TIMEOUTS_HEARTBEAT"] = "60s"  # the watchers answer no pings
    main(globals(), *PORTS)
