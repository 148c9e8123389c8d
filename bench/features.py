"""The table of features for scale.py: what each operation costs at a usual size, and at ten times
that size. A scene fills a new node to a size, and yields its operations."""
import base64
import functools
import http.client
import json
import os
import random
import resource
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any, cast

import from_python
import javascript
import plain_clients as plain
import report
from kafka.protocol import commit  # type: ignore[import]
from many_things import PAYLOAD, Node, stored
from pika import spec  # type: ignore[import]
from processes import output_of
from settings import Settings

sys.path.append(os.path.join(os.path.dirname(__file__), "..", "tests", "gateways"))
import amqp_wire  # noqa: E402
from oidc_issuer import Issuer  # noqa: E402

SECONDS, SAMPLES, RATIO_GOAL, MESSAGES = 0.03, 3, 1.5, 2_000
# Its name, the number of items that its cost is divided by, and the operation itself.
Operations = Iterator[tuple[str, int, Callable[[], object]]]


class Site(Node):
    """A node with the gateways for AMQP and Kafka, and with a mock of an OIDC issuer."""

    def start(self) -> None:
        self.issuer = self.cleanup.enter_context(Issuer())
        self.up_options += ["--amqp-port", "0"]
        self.daemon_env |= {"RAILGUN_FRONTD_OIDC_ISSUER": self.issuer.url,
                            "RAILGUN_FRONTD_OIDC_AUDIENCE": "streams",
                            "RAILGUN_LOGD_HTTP_PORT": "0"}
        super().start()
        self.wire = self.log_in()

    def address(self, protocol: str = "kafka") -> str:
        return self.host(f"frontd-15.{protocol}.address")

    def host(self, file: str) -> str:
        with open(self.path("run", file), encoding="ascii") as address:
            return address.read().strip()

    def log_in(self, password: str = "guest") -> amqp_wire.Wire:
        return self.cleanup.enter_context(amqp_wire.Wire(cast(Any, self), password=password))

    def http(self, path: str, method: str = "GET", body: object = None, token: str = "") -> bytes:
        """The path chooses the port: RabbitMQ's API, logd's metrics, or Railgun's API."""
        host, headers = f"127.0.0.1:{self.port()}", {"Content-Type": "application/json"}
        if path.startswith("/api/"):
            host, login = self.address("amqp_monitor"), f"guest:{token or 'guest'}"
            headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
        elif token:
            headers["Authorization"] = f"Bearer {token}"
        link = http.client.HTTPConnection(self.host("logd-0.http") if "/metrics" in path else host)
        link.request(method, path, None if body is None else json.dumps(body), headers)
        with link.getresponse() as answer:
            text = answer.read()
        link.close()
        if answer.status >= 300:
            sys.exit(f"{method} {path}: {answer.status} {text[:300]!r}")
        return text

    def asking(self, questions: dict[str, int]) -> Operations:
        """Each question is a path or a command of adminctl, with the items of its answer."""
        def ask(text: str) -> object:
            return self.http(text) if text[0] == "/" else output_of(self.ctl() + text.split())

        return ((f"`{text}`", items, functools.partial(ask, text))
                for text, items in questions.items())

    def define(self, queues: dict[str, Any], kind: str, keys: list[tuple[str, str]]) -> None:
        """Declares queues, and binds them to the exchange `wide`. The exchange `narrow` gets a
        single binding."""
        bindings = [("narrow", next(iter(queues)), "k"), *(("wide", *key) for key in keys)]
        self.http("/api/definitions/%2F", "POST", {
            "queues": [{"name": name, "durable": True, "arguments": arguments}
                       for name, arguments in queues.items()],
            "exchanges": [{"name": name, "type": type_, "durable": True}
                          for name, type_ in (("wide", kind), ("narrow", "direct"))],
            "bindings": [{"source": source, "destination": queue, "destination_type": "queue",
                          "routing_key": key} for source, queue, key in bindings]})

    def sending(self, exchange: str, keys: list[str], levels: int = 1,
                count: int = MESSAGES) -> Callable[[], None]:
        """Publishes through AMQP with random keys and priorities. The first key names the queue
        whose answer shows that the server has done the work."""
        def send() -> None:
            self.wire.send(frames)
            self.wire.ready(keys[0])

        frames = b"".join(amqp_wire.message(key, PAYLOAD, exchange,
                                            priority=random.randrange(levels))
                          for key in random.choices(keys, k=count))
        return send

    def take(self, count: int) -> None:
        for _ in range(count):
            self.wire.send(spec.Basic.Ack(self.wire.read(spec.Basic.Deliver).delivery_tag))


def queues(site: Site, size: int) -> Operations:
    def declare_and_delete() -> None:
        site.http("/api/queues/%2F/new", "PUT", {"durable": True})
        site.http("/api/queues/%2F/new", "DELETE")

    names = [f"q{n}" for n in range(size)]
    define = functools.partial(site.define, dict.fromkeys(names, {}), "topic",
                               [(name, f"{name}.{n}.*") for name in names for n in range(3)])
    define()
    yield "POST the same definitions", size, define
    yield "PUT and DELETE a queue", 1, declare_and_delete
    yield from site.asking({
        "/api/queues": size, "/api/queues?page=1&page_size=50": 1, "/api/queues/%2F/q7": 1,
        "/api/overview": 1, "/api/consumers": 1, "/api/exchanges": 1, "/api/bindings": size,
        "/api/exchanges/%2F/narrow/bindings/source": 1, "/api/queues/%2F/q7/bindings": 1,
        "/api/definitions": size, "amqp export --no-users": size, "binding ls": size,
        "binding ls --source narrow": 1, "binding ls --destination q7": 1, "es info narrow": 1,
        "es info wide": size, "/v1/exchanges/info?exchange=narrow&destinations=true": 1,
        "/v1/exchanges/info?exchange=wide&destinations=true": size})


def bindings(site: Site, size: int) -> Operations:
    def bind_and_unbind() -> None:
        site.http("/api/bindings/%2F/e/wide/q/q0", "POST", {"routing_key": "new"})
        site.http("/api/bindings/%2F/e/wide/q/q0/new", "DELETE")

    site.define({"q0": {}}, "topic", [("q0", f"device.{n}") for n in range(size)])
    yield "POST and DELETE a binding", 1, bind_and_unbind
    yield from site.asking({
        "/api/bindings": size, "/api/bindings/%2F/e/wide/q/q0/device.99": 1,
        "/api/exchanges/%2F/narrow/bindings/source": 1, "/api/queues/%2F/q0": 1,
        "es info narrow": 1, "es info wide": size,
        "/v1/exchanges/info?exchange=narrow&destinations=true": 1})


def policies(site: Site, size: int) -> Operations:
    site.define({f"q{n}": {} for n in range(100)}, "topic", [])
    site.http("/api/definitions/%2F", "POST", {"policies": [
        {"name": f"p{n}", "pattern": f"^q{n}$", "definition": {"max-length": 1000 + n}}
        for n in range(size)]})
    yield from site.asking({"/api/queues": 1, "/api/policies": size, "policy ls": size})


def chosen_queues(site: Site, size: int) -> Operations:
    names = [f"q{n}" for n in range(size)]
    for kind in "x-consistent-hash", "x-random":
        site.define(dict.fromkeys(names, {}), kind, [(name, "1") for name in names])
        yield f"publish, {kind}", MESSAGES, site.sending("wide", ["q0", *map(str, range(9_999))])
        site.http("/api/exchanges/%2F/wide", "DELETE")
    yield "publish, default exchange", MESSAGES, site.sending("", names)


def consumers(site: Site, size: int) -> Operations:
    def pass_one() -> None:
        site.wire.send(amqp_wire.message("q0", PAYLOAD))
        site.take(1)

    site.define({"q0": {}}, "topic", [])
    others = site.log_in()
    for n in range(size):
        others.call(spec.Basic.Consume(queue="q0", arguments={"x-priority": n % 10}))
    site.wire.call(spec.Basic.Consume(queue="q0", arguments={"x-priority": 10}))
    yield "publish, deliver and acknowledge", 1, pass_one
    yield from site.asking({"/api/consumers": size, "/api/queues": 1})


def levels(site: Site, size: int) -> Operations:
    def over_http() -> None:
        fetched = json.loads(site.http("/v1/streams/s/groups/http/fetch?limit=100&wait=9s", "POST"))
        site.http("/v1/streams/s/groups/http/ack", "POST",
                  {"receipts": [each["receipt"] for each in fetched["messages"]]})

    site.define({"q0": {"x-max-priority": size}}, "topic", [])
    site.sending("", ["q0"], size, 5 * MESSAGES)()
    yield "AMQP, publish", MESSAGES, site.sending("", ["q0"], size)
    site.wire.call(spec.Basic.Qos(prefetch_count=100))
    site.wire.consume("q0")
    yield "AMQP, consume", MESSAGES, lambda: site.take(MESSAGES)
    site.link.call(plain.ENSURE, {1: 1, 2: "s"})
    site.link.call_all(plain.PUBLISH, [
        {1: "s", 2: {1: [{1: PAYLOAD, 13: random.randrange(size)} for _ in range(100)]}}
        for _ in range(300)])
    for group in "http", "python", "javascript":
        output_of([*site.ctl(), "group", "ensure", "s", group, "--priorities", "strict"])
    yield "HTTP, fetch 100 and acknowledge", 100, over_http
    address = f"127.0.0.1:{site.port()}"
    python = f"""import itertools, railgun
with railgun.connect("{address}") as client, client.stream("s").consume("python") as consumer:
    for message in itertools.islice(consumer, {MESSAGES}): message.ack()"""
    script = f"""import {{ connect }} from "{javascript.built_library()}";
        const client = await connect("{address}");
        let left = {MESSAGES};
        for await (const message of await client.stream("s").consume({{group: "javascript"}})) {{
          message.ack();
          if (--left === 0) break;
        }}
        await client.close();"""
    env = os.environ | {"PYTHONPATH": from_python.library(site.settings.programs)}
    yield "Python, consume", MESSAGES, lambda: output_of([sys.executable, "-c", python], env)
    yield "JavaScript, consume", MESSAGES, lambda: output_of(["node", "-e", script])


def limits(site: Site, size: int) -> Operations:
    full = {"bytes": {"x-max-length-bytes": size * len(PAYLOAD)},
            "priorities": {"x-max-length": size, "x-max-priority": 10},
            "quorum": {"x-max-length": size, "x-queue-type": "quorum"},
            "reject-publish": {"x-max-length": size, "x-overflow": "reject-publish"},
            "reject-publish-dlx": {"x-max-length": size, "x-overflow": "reject-publish-dlx",
                                   "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q0"}}
    site.define({"q0": {}} | full, "topic", [])
    for name in full:
        site.sending("", [name], 10, size)()
        yield f"publish, {name}", 500, site.sending("", [name], 10, 500)


def groups(per_stream: bool, site: Site, size: int) -> Operations:
    pairs = [(f"s{n}" if per_stream else "s0", f"g{n}") for n in range(size)]
    site.link.call_all(plain.ENSURE, [{1: 1, 2: name} for name in dict(pairs)])
    site.link.call_all(plain.ENSURE, [{1: 2, 2: name, 3: group} for name, group in pairs])
    site.link.call_all(plain.PUBLISH, [
        {1: name, 2: {1: [{1: PAYLOAD, 2: f"key-{name}-{n}"} for n in range(10)]}}
        for name in dict(pairs)])
    member = site.native()
    for channel, (name, group) in enumerate(pairs[:size // 2], 1):  # these hold a message
        member.call(plain.CONSUME, {1: name, 2: group, 5: {1: 1, 2: 1 << 20}, 61: 1}, channel)
    yield from site.asking({
        "group ls": size, "/v1/groups?sums=true&limit=1000": min(size, 1000),
        "/metrics/detailed": size,
        "/v1/groups?limit=50": 1, "group info s0 g0": 1, "/v1/streams/s0/groups/g0": 1,
        "/v1/streams/s0/groups/g0/history": 1, "trace key-s0-5": size,
        "/v1/trace?value=key-s0-5": size, "trace key-s0-5 --stream s0": 1 if per_stream else size})


def connections(site: Site, size: int) -> Operations:
    for _ in range(size):
        site.log_in()
    one = json.loads(site.http("/api/connections"))[0]["name"]
    yield "`/api/connections/NAME`", 1, lambda: site.http(
        "/api/connections/" + one.replace(" ", "%20").replace(">", "%3E"))
    yield from site.asking({
        "connection ls": size, "connection ls 127.0.0.1:1": 1, "/v1/connections": size,
        "/api/connections": size, "/api/overview": 1})


def kafka_group(is_in_all: bool, site: Site, size: int) -> Operations:
    link = site.keep(plain.Kafka(site.gateway_port()))
    for n in range(size):
        site.topic(f"t{n}", 6)
        stored(link.call(commit.OffsetCommitRequest[2](
            "shop" if is_in_all or n == 0 else f"g{n}", -1, "", -1,
            [(f"t{n}", [(each, 0, "") for each in range(6)])])))
    yield from site.asking({"/v1/groups?prefix=shop&parts=true": size if is_in_all else 1,
                            "group ls": size, "group info t0 shop": 1})


def logins(site: Site, token: str) -> Operations:
    def through_amqp() -> None:
        with amqp_wire.Wire(cast(Any, site), password=token):
            pass

    yield "log in, HTTP", 1, lambda: site.http("/v1/can-i?verb=sub&resource=stream:s", token=token)
    yield "log in, AMQP", 1, through_amqp
    yield "log in, management API", 1, lambda: site.http("/api/queues/%2F", token=token)


def add_users(site: Site, size: int, rules: list[str]) -> str:
    """Returns a token of the last user."""
    root = site.keep(plain.Native(site.path("run", "clients-0.sock")))
    root.call_all(plain.ACCESS, [
        {1: 3, 2: f"u{n}", 3: "default", 4: "read", 7: rules} for n in range(size)])
    root.call_all(plain.ACCESS, [
        {1: 11, 2: f"u{n}", 11: {1: f"claim:groups=team{n}", 5: site.issuer.url}}
        for n in range(size)])
    return str(site.issuer.token(groups=["staff", f"team{size - 1}"]))


def users(site: Site, size: int) -> Operations:
    yield from logins(site, add_users(site, size, []))
    yield from site.asking({"user ls": size, "user bindings": size, "whoami": 1})


def namespaces(site: Site, size: int) -> Operations:
    rules = [f"allow {verbs} n{n}/stream:#" for n in range(size) for verbs in ("pub", "consume")]
    token = add_users(site, 1, [*rules, "allow pub stream:q0"])
    site.define({"q0": {}}, "topic", [])
    site.wire = site.log_in(token)
    yield from logins(site, token)
    yield "AMQP, publish", MESSAGES, site.sending("", ["q0"])
    yield "`/api/vhosts`", size, lambda: site.http("/api/vhosts", token=token)


# By the name for --only: what the size counts, the usual size, and the scene.
SCENES: dict[str, tuple[str, int, Callable[[Site, int], Operations]]] = {
    "amqp-queues": ("queues with 3 bindings", 200, queues),
    "amqp-bindings": ("bindings of one queue", 1_000, bindings),
    "amqp-policies": ("policies, 100 queues", 10, policies),
    "amqp-hash": ("queues that share the messages", 20, chosen_queues),
    "amqp-consumers": ("consumers with priorities", 100, consumers),
    "amqp-limits": ("messages in a full queue", 2_000, limits),
    "amqp-connections": ("AMQP connections", 45, connections),
    "levels": ("levels of priority", 25, levels),
    "listed-groups": ("groups of one stream", 200, functools.partial(groups, False)),
    "listed-streams": ("streams with a group", 200, functools.partial(groups, True)),
    "kafka-topics": ("topics of a Kafka group", 20, functools.partial(kafka_group, True)),
    "kafka-others": ("topics of other Kafka groups", 20, functools.partial(kafka_group, False)),
    "logins": ("users with a claim", 200, users),
    "namespaces": ("namespaces in a user's rules", 40, namespaces),
}


def sample(site: Site, operation: Callable[[], object], items: int) -> list[float]:
    """Returns the processor µs of the servers and of the client, for one item."""
    def clocks() -> tuple[float, float]:
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        return site.cpu_seconds(), time.process_time() + children.ru_utime + children.ru_stime

    before, repeats = clocks(), 0
    while sum(clocks()) - sum(before) < SECONDS:
        operation()
        repeats += 1
    return [(now - then) / repeats / items * 1e6 for now, then in zip(clocks(), before)]


def costs(settings: Settings, name: str, size: int) -> dict[str, tuple[int, list[float]]]:
    """The cheapest sample counts, because others include the node's periodic work."""
    with Site(settings, settings.programs, "kafka") as site:
        return {title: (items, min(sample(site, operation, items) for _ in range(SAMPLES)))
                for title, items, operation in SCENES[name][2](site, size)}


def table(settings: Settings, names: list[str]) -> str:
    rows = []
    for name in names:
        title, usual, _ = SCENES[name]
        small, large = (costs(settings, name, size) for size in (usual, 10 * usual))
        begin = [title, f"{usual:,} / {10 * usual:,}"]
        for operation, (items, before) in small.items():
            more_items, after = large[operation]
            ratios = after[0] / before[0], sum(after) / sum(before)
            rows.append([*begin, operation + (", each item" if more_items > items else ""),
                         *(f"{one:,.1f} / {other:,.1f}" for one, other in zip(before, after)),
                         *(f"**{r:.1f}**" if r > RATIO_GOAL else f"{r:.1f}" for r in ratios)])
            begin = ["", ""]
    return report.table(["", "number", "operation", "servers, µs", "client, µs", "ratio, servers",
                         "ratio, all"], rows)
