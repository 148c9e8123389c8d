"""RabbitMQ's management API answers the requests of scripts, frameworks and autoscalers."""

import base64
import json
import signal
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from itertools import repeat
from typing import Any
from urllib.parse import quote

import kafka_acls_test as acls
import pika  # type: ignore[import]
import rights_native
from gateway_node import PATIENCE, Node, main, wait_for
from nats_test import token_of

GUEST = "guest:guest"
QUICK = "disable_stats=true"
COUNTS = "messages", "messages_ready", "messages_unacknowledged", "consumers"


@contextmanager
def channel_of(node: Node, vhost: str = "%2F") -> Iterator[Any]:
    with pika.BlockingConnection(pika.URLParameters(node.amqp_url(vhost=vhost))) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


def ask(http: HTTPConnection, route: str, login: str, body: object = None,
        **headers: str) -> tuple[int, Any]:
    """The route is a path below /api/, perhaps after a method."""
    method, _, path = route.rpartition(" ")
    if login:
        headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
    text = body if body is None or isinstance(body, bytes) else json.dumps(body)
    http.request(method or "GET", f"/api/{path}", text, headers)
    answer = http.getresponse()
    is_json = answer.headers["Content-Type"] == "application/json"
    return answer.status, json.load(answer) if is_json else answer.read()


def get(node: Node, route: str, login: str = GUEST, body: object = None,
        **headers: str) -> tuple[int, Any]:
    with closing(HTTPConnection(node.address("amqp_monitor"), timeout=PATIENCE)) as http:
        return ask(http, route, login, body, **headers)


class Caller:
    def __init__(self, node: Node, login: str = GUEST) -> None:
        self.node, self.login = node, login

    def __call__(self, route: str, status: int = 200, body: object = None, **fields: Any) -> Any:
        """Expect this status, and return the answer."""
        answer = get(self.node, route, self.login, fields or body)
        assert answer[0] == status, (route, answer)
        return answer[1]

    def publish(self, exchange: str, key: str, payload: str = "x", status: int = 200,
                **fields: Any) -> Any:
        fields = {"routing_key": key, "payload": payload, "payload_encoding": "string", **fields}
        return self(f"POST exchanges/{exchange}/publish", status, fields)

    def take(self, queue: str, mode: str = "ack_requeue_false", **fields: Any) -> Any:
        return self(f"POST queues/{queue}/get", 200, {"count": "9", "ackmode": mode, **fields})


def root_of(node: Node, name: str) -> Caller:
    return Caller(node, "any:" + token_of(node, name, "--role=root"))


def names(items: Any) -> list[str]:
    return sorted(item["name"] for item in items)


def test_a_queue_is_counted_under_its_own_name(node: Node) -> None:
    odd = ['a/b "ä"\t%', "celery@" + "x" * 248, "jobs._p1"]
    node.adminctl("stream", "ensure", "native")
    node.adminctl("group", "ensure", "native", "queue")
    with channel_of(node) as channel:
        channel.basic_qos(prefetch_count=2)
        for name in odd:
            channel.queue_declare(name, durable=True)
            for _ in range(5):
                channel.basic_publish("", name, b"x")
            channel.basic_consume(name, lambda *_: None)
            path = f"queues/%2F/{quote(name, safe='')}?{QUICK}"
            wait_for(lambda: [get(node, path)[1][key] for key in COUNTS] == [5, 3, 2, 1])
    for path in "queues", "queues//", "queues/%2f", "queues/default":
        assert names(get(node, f"{path}?{QUICK}")[1]) == odd
    for path in "queues/%2F/native", "queues/%2F/A", "queues/other/jobs._p1", "queues/other":
        assert get(node, path)[0] == 404
    details = get(node, "queues/%2F/jobs._p1")[1]
    assert details["consumer_details"] == []


def test_rates_are_those_of_the_seconds_before_the_request(node: Node) -> None:
    api = Caller(node)

    def rising() -> list[list[bool]]:
        return [[item["message_stats"][f"{way}_details"]["rate"] > 0
                 for way in ("publish", "deliver_get")] for item in api("queues/rates")]

    with channel_of(node, "rates") as channel:
        for name in "busy", "growing", "idle":
            channel.queue_declare(name)
        for name in "busy", "growing", "growing":
            channel.basic_publish("", name, b"x")
        channel.basic_get("busy", auto_ack=True)
    wait_for(lambda: rising() == [[True, True], [True, False], [False, False]])
    assert api("queues/rates/growing")["message_stats"]["publish"] == 2
    wait_for(lambda: api("vhosts/rates")["messages"] == 2)


def test_a_script_makes_lists_and_deletes_a_topology(node: Node) -> None:
    api, pair = Caller(node), "bindings/%2Fa%20b/e/events/q/orders"
    api("PUT queues/%2Fa%20b/orders", 404)
    for status in 201, 204:
        api("PUT vhosts/%2Fa%20b", status, default_queue_type="quorum")
        api("PUT exchanges/%2Fa%20b/events", status, type="topic", durable="true")
        api("PUT queues/%2Fa%20b/orders/", status, arguments={"x-message-ttl": 60000})
    assert "inequivalent" in api("PUT queues/%2Fa%20b/orders", 400, durable=False)["reason"]
    for wrong in b"[", b"[]", {"durable": "maybe"}, {"arguments": 5}, {"a": [0] * 100001}:
        api("PUT queues/%2Fa%20b/wrong", 400, wrong)
    api("PUT queues/%2Fa%20b/" + "x" * 256, 400)
    assert api("queues/%2Fa%20b/orders?columns=type,arguments.x-message-ttl,delivery_limit") == {
        "type": "quorum", "arguments": {"x-message-ttl": 60000}, "delivery_limit": 20}
    assert "/a b" in names(api("vhosts/")) and "events" in names(api("exchanges"))
    api(f"POST {pair}", 201, routing_key="order.#")
    api(f"POST {pair}", 201, routing_key="order.#", arguments={"a": 1})
    api("POST bindings/%2Fa%20b/e/amq.fanout/e/events", 201)
    api("POST bindings/%2Fa%20b/e/missing/q/orders", 404)
    plain, special = (each["properties_key"] for each in api(pair))
    assert plain == "order.%23" and api(f"{pair}/{quote(special)}")["arguments"] == {"a": 1}
    for route, sources in (("bindings/%2Fa%20b", ["", "events", "events", "amq.fanout"]),
                           ("queues/%2Fa%20b/orders/bindings", ["", "events", "events"]),
                           ("exchanges/%2Fa%20b/events/bindings/source", ["events", "events"]),
                           ("exchanges/%2Fa%20b/events/bindings/destination", ["amq.fanout"])):
        assert [each["source"] for each in api(route)] == sources
    assert api.publish("%2Fa%20b/amq.fanout", "order.paid") == {"routed": True}
    api("DELETE queues/%2Fa%20b/orders?if-empty=true", 400)
    api("DELETE exchanges/%2Fa%20b/events?if-unused=true", 400)
    api("DELETE queues/%2Fa%20b/orders/contents", 204)
    for status in 204, 404:
        api(f"DELETE {pair}/{quote(special)}", status)
        api(f"DELETE {pair}/order.%23", status)
        api("DELETE bindings/%2Fa%20b/e/amq.fanout/e/events/~", status)
        api("DELETE queues/%2Fa%20b/orders?if-empty=true&if-unused=true", status)
        api("DELETE exchanges/%2Fa%20b/events", status)
    api("PUT exchanges/%2Fa%20b/left", 201)
    with channel_of(node, "%2Fa%20b") as channel:
        channel.queue_declare("own", exclusive=True)
        channel.queue_declare("full", durable=True)
        channel.basic_publish("", "full", b"x")
        for status in 204, 404:
            api("DELETE vhosts/%2Fa%20b", status)
    assert "/a b" not in names(api("vhosts"))
    api("PUT vhosts/%2Fa%20b", 201)
    assert api("queues/%2Fa%20b") == []
    assert "not supported" in api("PUT parameters/shovel/%2F/move", 501)["reason"]


def test_messages_are_published_and_taken_with_their_properties(node: Node) -> None:
    api = Caller(node)
    dead = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
    api("PUT vhosts/mail", 201)
    api("PUT queues/mail/dead", 201)
    api("PUT queues/mail/box", 201,
        arguments={**dead, "x-max-length": 2, "x-overflow": "reject-publish"})
    properties = {"delivery_mode": 2, "timestamp": 7, "type": "", "user_id": "guest",
                  "headers": {"list": [1.5, None, {"deep": True}], "text": "ä"}}
    large = base64.b64encode(b"\xff" * 1000000).decode()
    api.publish("mail/amq.default", "box", "a\0ä", properties=properties)
    api.publish("mail/", "box", large, payload_encoding="base64")
    api.publish("mail/amq.default", "box", status=400)
    api.publish("mail/amq.direct", "box", status=400, properties={"priority": 256})
    api.publish("mail/missing", "box", status=404)
    assert api.publish("mail/amq.direct", "box") == {"routed": False}
    first, second = api.take("mail/box", "ack_requeue_true")
    assert (first["payload"], first["properties"]) == ("a\0ä", properties)
    assert (second["payload"], second["payload_encoding"]) == (large, "base64")
    [again] = api.take("mail/box", count=1, truncate=1)
    assert (again["payload"], again["payload_bytes"], again["redelivered"]) == ("a", 4, True)
    assert len(api.take("mail/box", "reject_requeue_false")) == 1 and api.take("mail/box") == []
    wait_for(lambda: api("queues/mail/dead")["messages"] == 1)


def test_a_framework_finds_the_version_and_sets_a_policy(node: Node) -> None:
    def state() -> list[object]:
        queue = api("queues/bus/sales")
        return [queue.get("policy"), queue["effective_policy_definition"], queue["delivery_limit"]]

    api = Caller(node)
    policy: dict[str, Any] = {"pattern": "^sales$", "apply-to": "quorum_queues", "priority": 100,
                              "definition": {"delivery-limit": -1}}
    assert api("overview")["rabbitmq_version"].startswith("4.")
    assert "stream_queue" in names(api("feature-flags")) and api("nodes")[0]["running"]
    api("PUT vhosts/bus", 201)
    assert api("aliveness-test/bus") == {"status": "ok"}
    api("health/checks/port-listener/" + node.address("amqp").rpartition(":")[2])
    api("health/checks/protocol-listener/mqtt", 503)
    api("PUT queues/bus/sales", 201, arguments={"x-queue-type": "quorum"})
    api("PUT policies/bus/far", 400, pattern="", definition={"federation-upstream": "x"})
    for status in 201, 204:
        api("PUT policies/bus/nsb", status, policy)
    assert api("policies/bus") == [{"vhost": "bus", "name": "nsb", **policy}]
    assert state() == ["nsb", policy["definition"], "unlimited"]
    for status in 204, 404:
        api("DELETE policies/bus/nsb", status)
    assert state() == [None, {}, 20]


def test_a_user_has_just_the_permissions_that_it_was_given(node: Node) -> None:
    root, app = root_of(node, "granter"), Caller(node, "app@corp:secret")
    some = {"configure": "^app-.*", "write": "^app-.*", "read": "^app-.*|^news$"}
    vhosts = "one", "two", "three"
    Caller(node)("PUT users/app@corp", 401, password="secret")
    for status in 201, 204:
        root("PUT users/app@corp", status, password="secret", tags="management")
    for vhost in vhosts:
        root(f"PUT vhosts/{vhost}", 201)
    root("PUT queues/one/hidden", 201)
    root("PUT exchanges/one/hidden", 201)
    Caller(node)("PUT permissions/one/guest", 204, dict.fromkeys(some, ".*"))
    root("PUT permissions/one/app@corp", 400, {**some, "read": "^[a-f]+$"})
    app("queues/one", 401)
    assert app("queues") == [] and app("whoami")["name"] == "app@corp"
    with ThreadPoolExecutor() as pool:
        list(pool.map(root, [f"PUT permissions/{each}/app@corp" for each in vhosts],
                      repeat(201), repeat(some)))
    assert root("permissions/one/app@corp") == {"user": "app@corp", "vhost": "one", **some}
    assert names(app("vhosts")) == ["/", *sorted(vhosts)]
    app("PUT queues/one/app-jobs", 201)
    app("DELETE queues/one/hidden", 401)
    for route in "queues", "exchanges", "bindings", "queues?page=1&name=hid":
        assert "hidden" not in str(app(route))
    assert app("overview")["object_totals"]["queues"] == 1

    url = f"amqp://app%40corp:secret@{node.address('amqp')}/one"
    channel = pika.BlockingConnection(pika.URLParameters(url)).channel()
    channel.basic_consume("app-jobs", print, consumer_tag="worker")
    root("PUT users/app@corp", 204, password="secret")  # it ends no connection
    with channel_of(node, "one"):
        [connection] = app("connections")
        assert names(root("connections/username/app@corp")) == [connection["name"]]
        assert app("connections/username/guest") == []
        assert len(root("vhosts/one/connections")) == 2
    assert (connection["user"], connection["vhost"]) == ("app@corp", "one")
    for consumers in app("consumers"), app("queues/one/app-jobs")["consumer_details"]:
        assert [each["consumer_tag"] for each in consumers] == ["worker"]
    root(f"DELETE connections/{quote(connection['name'])}", 204)
    wait_for(lambda: get(node, f"connections/{quote(connection['name'])}")[0] == 404)

    for status in 204, 404:
        root("DELETE permissions/one/app@corp", status)
    Caller(node)("DELETE vhosts/two", 401)
    root("DELETE vhosts/two", 204)
    assert [each["vhost"] for each in root("users/app@corp/permissions")] == ["three"]
    for tags, status in (["administrator"], 200), ([], 401):
        root("PUT users/app@corp", 204, tags=tags)
        app("users", status)
    root("DELETE users/app@corp", 204)
    app("whoami", 401)


def test_a_change_of_a_user_reaches_only_that_user_and_holds(node: Node) -> None:
    root = root_of(node, "keeper")
    operator = Caller(node, "any:" + token_of(node, "ops", "--role=operator"))
    node.adminctl("user", "bind", "ops", "cert:email:alice@example.com")
    root("PUT users/email:alice@example.com", 400, password="secret")
    root("DELETE users/email:alice@example.com", 404)
    assert "u0000" in root("PUT users/bob", 400, password="a\0b")["reason"]
    for tags, status in ("monitoring", 200), ("management", 401):
        root("PUT users/ops", 204, tags=tags)
        operator("nodes", status)
    root("DELETE users/ops", 204)
    kafka = acls.root_of(node, "default")
    assert acls.create(kafka, acls.acl("fay", acls.ALL, "*")) == [0]
    nothing = {"configure": "", "write": "", "read": ""}
    assert "ACLs" in root("PUT permissions/%2F/fay", 400, nothing)["reason"]
    assert "ACLs" in root("DELETE permissions/%2F/fay", 400)["reason"]
    root("DELETE users/fay", 204)


def test_a_caller_that_has_gone_takes_no_message(node: Node) -> None:
    api = Caller(node)
    api("PUT vhosts/gone", 201)
    api("PUT queues/gone/jobs", 201)
    api.publish("gone/amq.default", "jobs")
    login = {"Authorization": "Basic " + base64.b64encode(GUEST.encode()).decode()}
    http = HTTPConnection(node.address("amqp_monitor"), timeout=PATIENCE)
    with closing(http), node.hang("logd"):
        http.request("POST", "/api/queues/gone/jobs/get", '{"ackmode": "ack_requeue_false"}', login)
        http.sock.shutdown(socket.SHUT_WR)
        with suppress(ConnectionResetError):
            assert http.sock.recv(1) == b""
    wait_for(lambda: api.take("gone/jobs"))


def test_a_binding_is_deleted_by_its_own_properties_key(node: Node) -> None:
    api, pair = Caller(node), "bindings/keys/e/amq.direct/q/jobs"
    api("PUT vhosts/keys", 201)
    api("PUT queues/keys/jobs", 201)
    for key in "~", "%23", "", "#":
        api(f"POST {pair}", 201, routing_key=key)
    for properties in "~", "%23":
        api(f"DELETE {pair}/{quote(properties)}", 204)
    assert sorted(each["routing_key"] for each in api(pair)) == ["%23", "~"]


def test_the_bindings_of_a_source_are_those_of_the_whole_list(node: Node) -> None:
    api = Caller(node)
    api("PUT vhosts/from", 201)
    for kind, name in ("q", "z"), ("e", "b"), ("q", "a ü"), ("e", "a"), ("q", "b"):
        is_queue, name = kind == "q", quote(name)
        api(f"PUT {'queues' if is_queue else 'exchanges'}/from/{name}", 201,
            {} if is_queue else {"type": "direct"})
        for source, key in ("direct", "2"), ("topic", "1"), ("direct", "1"), ("direct", "3"):
            api(f"POST bindings/from/e/amq.{source}/{kind}/{name}", 201, routing_key=key)
    api("DELETE bindings/from/e/amq.direct/q/b/2", 204)
    api("DELETE queues/from/z", 204)
    everything = api("bindings/from")
    for source, count in ("amq.direct", 11), ("amq.topic", 4), ("amq.fanout", 0), ("", 2):
        found = api(f"exchanges/from/{source or 'amq.default'}/bindings/source")
        assert found == [each for each in everything if each["source"] == source]
        assert len(found) == count
    assert api("bindings/from/e/amq.direct/q/b/1") in everything
    api("bindings/from/e/amq.direct/q/b/2", 404)


def test_a_source_lists_bindings_that_amqp_cannot_use(_: Node) -> None:
    with Node("--amqp-port", "0") as node:
        api, link = Caller(node), rights_native.Link(node, "")
        api("PUT queues/%2F/jobs", 201, {})
        api("POST bindings/%2F/e/amq.topic/q/jobs", 201, routing_key="a")
        for kind, name in ("exchange", "native"), ("stream", "_amqp.other"):
            named = {"kind": kind.upper(), "name": name}
            answer = link.ask("ensure", named | {kind: {"bindings": "amq.topic #"}})
            assert "ensure_ok" in str(answer), answer
            found = api("exchanges/%2F/amq.topic/bindings/source")
            assert found == [each for each in api("bindings") if each["source"] == "amq.topic"]
            assert {each["destination"] for each in found} == {"jobs", name}
            if kind == "exchange":
                assert api(f"bindings/%2F/e/amq.topic/e/{name}") == found[1:]
            assert link.may("delete", named)


def test_a_source_lists_more_destinations_than_are_sorted_at_once(_: Node) -> None:
    wanted = [f"e{n:04}" for n in range(2001)]
    with Node("--amqp-port", "0") as node:
        api = Caller(node)
        get(node, "POST definitions/%2F", body={
            "exchanges": [{"name": name, "type": "direct", "durable": True} for name in wanted],
            "bindings": [{"source": source, "destination": name, "destination_type": "exchange",
                          "routing_key": "k"}
                         for name in wanted for source in ("amq.direct", "amq.topic")]})
        for count in 2001, 2000, 1999:
            found = api("exchanges/%2F/amq.direct/bindings/source")
            assert [each["destination"] for each in found] == wanted[:count]
            api(f"DELETE exchanges/%2F/{wanted[count - 1]}", 204)


def test_definitions_go_out_and_come_back(node: Node) -> None:
    def of_vhost(definitions: Any) -> Any:
        sections = "permissions", "policies", "queues", "exchanges", "bindings"
        return {name: [each for each in definitions[name] if each["vhost"] == "site"]
                for name in sections}

    root = root_of(node, "mover")
    items: dict[str, dict[str, Any]] = {
        "permissions": {"user": "web", "configure": "", "write": "^in$", "read": ""},
        "policies": {"name": "short", "pattern": "", "apply-to": "queues", "priority": 0,
                     "definition": {"max-length": 5}},
        "queues": {"name": "jobs ü", "type": "classic", "durable": True, "auto_delete": False,
                   "arguments": {"x-max-priority": 3, "x-queue-type": "classic"}},
        "exchanges": {"name": "in", "type": "topic", "durable": True, "auto_delete": False,
                      "internal": False, "arguments": {}},
        "bindings": {"source": "in", "destination": "jobs ü", "destination_type": "queue",
                     "routing_key": "#", "arguments": {}},
    }
    given = {name: [{"vhost": "site", **item}] for name, item in items.items()}
    whole = {**given, "users": [{"name": "web", "password": "web"}]}
    Caller(node)("POST definitions", 401, whole)
    root("POST definitions", 400, {**whole, "parameters": [{"name": "a", "component": "shovel"}]})
    root("vhosts/site", 404)
    assert "1500000 values" in root("POST definitions", 400, queues=[{}] * 800000)["reason"]
    root("POST definitions", 204, whole)
    assert Caller(node, "web:web").publish("site/in", "a") == {"routed": True}
    with channel_of(node, "site") as channel:
        channel.queue_declare("own", exclusive=True)
        channel.queue_bind("own", "in")
        exported = root("definitions")
    assert of_vhost(exported) == given and names(exported["users"]) == ["web"]
    root("POST bindings/site/e/in/q/jobs%20%C3%BC", 201, routing_key="later")
    root("POST definitions", 204, exported)
    assert [each["routing_key"] for each in root("exchanges/site/in/bindings/source")
            if each["destination"] != "own"] == ["#", "later"]
    assert Caller(node)("definitions")["users"] == []
    root("PUT vhosts/copy", 201)
    root("POST definitions/copy", 204, root("definitions/site"))
    assert root("definitions/copy") == root("definitions/site")


def test_definitions_change_the_users_that_exist(node: Node) -> None:
    def of(user: str, vhost: str, read: str) -> dict[str, str]:
        return {"user": user, "vhost": vhost, "configure": "", "write": "", "read": read}

    root = root_of(node, "deploying")
    root("PUT users/boss", 201, password="old", tags="administrator")
    boss = Caller(node, "boss:old")
    users = [{"name": "shop", "password": "old"}, {"name": "idle", "password": "old"}]
    Caller(node)("POST definitions", 401, users=users)
    boss("POST definitions", 204, users=users, vhosts=[{"name": "east"}, {"name": "west"}],
         permissions=[of("shop", "east", "^a$"), of("shop", "west", "^a$")])
    assert root("users/idle/permissions") == []
    refused = boss("POST definitions", 400, users=[{"name": "boss", "tags": []}])
    assert "another role" in refused["reason"]
    users = [{"name": name, "password": "new"} for name in ("boss", "shop", "idle")]
    boss("POST definitions", 204, users=users,
         permissions=[of("shop", "west", "^b$"), of("idle", "east", "^c$")])
    for name in "boss", "shop", "idle":
        Caller(node, f"{name}:old")("whoami", 401)
        Caller(node, f"{name}:new")("whoami")
    assert root("users/shop/permissions") == [of("shop", "east", "^a$"), of("shop", "west", "^b$")]
    assert root("users/idle/permissions") == [of("idle", "east", "^c$")]
    for name in "boss", "shop", "idle":
        root(f"DELETE users/{name}", 204)


def test_an_import_can_be_repeated_and_changes_all_users_or_none(node: Node) -> None:
    root = root_of(node, "repeating")
    content = {
        "users": [{"name": name, "password": "old"} for name in ("router", "worker")],
        "exchanges": [{"vhost": "again", "name": "orders", "type": "fanout"}],
        "queues": [{"vhost": "again", "name": "jobs"}],
        "permissions": [
            {"user": "router", "vhost": "again", "configure": "", "write": "^o", "read": "^o"},
            {"user": "worker", "vhost": "again", "configure": "", "write": "^orders$",
             "read": "^jobs$"}],
    }
    for _ in range(2):
        root("POST definitions", 204, content)
    root("POST definitions", 204, root("definitions"))
    assert {"router", "worker"} <= {*names(root("definitions")["users"])}
    worker = Caller(node, "worker:old")
    assert worker.publish("again/orders", "") == {"routed": False}
    worker.publish("again/amq.default", "jobs", status=401)
    assert worker.take("again/jobs") == []
    changed, twice = {"name": "worker", "password": "new"}, {"name": "twin", "password": "x"}
    root("POST definitions", 400, users=[changed, twice, twice])
    topics = {"user": "worker", "vhost": "again", "exchange": "orders", "write": "^a", "read": ""}
    root("POST definitions", 400, users=[changed], topic_permissions=[topics])
    worker("whoami")
    for name in "router", "worker":
        root(f"DELETE users/{name}", 204)


def test_a_right_for_the_root_vhost_never_reaches_another_one(node: Node) -> None:
    root, everything = root_of(node, "rooted"), dict.fromkeys(("configure", "write", "read"), ".*")
    root("POST definitions", 204, users=[{"name": "both", "password": "x"}],
         queues=[{"vhost": each, "name": "twins"} for each in ("/", "side")],
         permissions=[{"user": "both", "vhost": "side", **everything}])
    both = Caller(node, "both:x")
    both.publish("%2F/amq.default", "twins", status=401)
    root("POST definitions", 204, permissions=[{"user": "both", "vhost": "/", **everything}])
    both.publish("%2F/amq.default", "twins")
    assert [root(f"queues/{each}/twins")["messages"] for each in ("%2F", "side")] == [1, 0]
    root("POST definitions", 204, users=[{"name": "late", "password": "x"}],
         vhosts=[{"name": "side"}, {"name": "default"}],
         permissions=[{"user": "late", "vhost": at, **everything} for at in ("side", "default")])
    assert sorted(each["vhost"] for each in root("users/late/permissions")) == ["/", "side"]
    node.adminctl("-N", "side", "user", "add", "tenant", "--role", "read")
    root("PUT permissions/%2F/tenant", 400, everything)
    root("PUT users/tenant", 400, tags="administrator")
    for route in "users/both", "users/late", "users/tenant", "queues/%2F/twins", "vhosts/side":
        root(f"DELETE {route}", 204)


def test_queues_in_definitions_get_the_default_type_and_keep_their_arguments(node: Node) -> None:
    api = Caller(node)
    arguments: dict[str, object] = {"x-delivery-limit": 3, "x-owner": "billing"}
    content = {
        "vhosts": [{"name": "typed", "default_queue_type": "quorum"}],
        "queues": [{"vhost": "typed", "name": "plain", "arguments": arguments},
                   {"vhost": "typed", "name": "classic", "type": "classic"},
                   {"vhost": "typed", "name": "wordy", "arguments": {"x-note": "a" * 9000}}],
    }
    for _ in range(2):
        api("POST definitions", 204, content)
    assert {each["name"]: each["arguments"] for each in api("queues/typed")} == {
        "plain": arguments | {"x-queue-type": "quorum"},
        "classic": {"x-queue-type": "classic"}, "wordy": {"x-queue-type": "quorum"}}


def test_a_filter_may_look_ahead_and_behind(node: Node) -> None:
    api = Caller(node)
    api("POST definitions", 204,
        queues=[{"vhost": "filtered", "name": name} for name in ("foo", "goo", "tmp.1")])
    for pattern, found in (r"^(?!tmp\.).*$", "foo goo"), ("(?<!g)oo", "foo"), ("^(?=fo)", "foo"):
        page = api(f"queues/filtered?page=1&use_regex=true&name={quote(pattern)}")
        assert names(page["items"]) == found.split()


def test_an_operator_policy_limits_the_other_policy(node: Node) -> None:
    def effective() -> Any:
        return api("queues/capped/jobs")["effective_policy_definition"]

    api = Caller(node)
    usual = {"max-length": 9, "message-ttl": 60000, "overflow": "drop-head"}
    limits: dict[str, object] = {"max-length": 1, "message-ttl": 90000,
                                 "overflow": "reject-publish"}
    api("PUT vhosts/capped", 201)
    api("PUT queues/capped/jobs", 201)
    api("PUT policies/capped/all", 201, pattern="", definition=usual)
    api("PUT operator-policies/capped/all", 400, pattern="", definition={"alternate-exchange": "a"})
    api("PUT operator-policies/capped/all", 201, pattern="", definition=limits)
    assert effective() == limits | {"message-ttl": 60000}
    assert api("policies/capped/all")["definition"] == usual
    with channel_of(node, "capped") as channel:
        channel.basic_publish("", "jobs", "first")
        with suppress(pika.exceptions.NackError):
            channel.basic_publish("", "jobs", "second")
    assert [each["payload"] for each in api.take("capped/jobs")] == ["first"]
    exported = api("definitions/capped")
    api("DELETE operator-policies/capped/all", 204)
    assert effective() == usual and api("operator-policies/capped") == []
    exported["parameters"][0]["value"]["definition"] = list(limits.items())  # RabbitMQ's form
    api("POST definitions/capped", 204, exported)
    assert api("operator-policies/capped/all")["definition"] == limits


def test_a_new_timeout_reaches_a_running_consumer(node: Node) -> None:
    api = Caller(node)
    api("PUT vhosts/timed", 201)
    api("PUT queues/timed/jobs", 201)
    api.publish("timed/amq.default", "jobs")
    with channel_of(node, "timed") as channel:
        assert channel.basic_get("jobs")[2] == b"x"
        api("PUT policies/timed/short", 201, pattern="", definition={"consumer-timeout": 1})
        wait_for(lambda: api("queues/timed/jobs")["messages_ready"] == 1)


def test_all_connections_of_a_user_are_closed(node: Node) -> None:
    root = root_of(node, "closing")
    root("PUT users/noisy", 201, password="x")
    assert "noisy" in names(root("users/without-permissions"))
    root("PUT permissions/%2F/noisy", 201, configure=".*", write="", read=".*")
    with channel_of(node) as bystander:
        parameters = pika.URLParameters(node.amqp_url())
        parameters.credentials = pika.PlainCredentials("noisy", "x")
        connections = [pika.BlockingConnection(parameters) for _ in range(2)]
        channel = connections[0].channel()
        channel.queue_declare("own", exclusive=True)
        channel.queue_declare("shared", auto_delete=True)
        channel.basic_consume("shared", print)
        root("DELETE connections/username/noisy", 204)
        for connection in connections:
            with suppress(pika.exceptions.ConnectionClosedByBroker):
                connection.sleep(PATIENCE)
            assert connection.is_closed
        bystander.queue_declare("own", exclusive=True)
        bystander.queue_declare("shared", auto_delete=True, arguments={"x-max-length": 1})
        bystander.queue_delete("shared")
    root("DELETE users/noisy", 204)


def test_a_web_page_changes_nothing(node: Node) -> None:
    login = root_of(node, "browsing").login
    own = "http://" + node.address("amqp_monitor")
    for header in {"Origin": own}, {"Origin": "null"}, {"Sec-Fetch-Site": "same-origin"}:
        assert get(node, "PUT vhosts/forged", login, None, **header)[0] == 403
    assert get(node, "PUT vhosts/forged", "")[0] == 401
    assert get(node, "vhosts/forged")[0] == 404


def test_queues_are_chosen_by_a_part_of_their_names_and_come_in_pages(node: Node) -> None:
    def page(query: str) -> tuple[list[str], int]:
        status, answer = get(node, f"queues/pages?pagination=false&{QUICK}&{query}")
        assert status == 200, answer
        return names(answer["items"]), answer["page_count"]

    with channel_of(node, "pages") as channel:
        for name in "a.mail", "a-mail", "b", "c.Mail.1", "mail@x":
            channel.queue_declare(name)
    node.adminctl("-N", "pages", "group", "ensure", "b", "queue2")
    assert page("page=1&name=.mail") == (["a.mail", "c.Mail.1"], 1)
    assert page("page=1&use_regex=true&name=%5Email|%5Cd%24") == (["c.Mail.1", "mail@x"], 1)
    assert page("page=1&use_regex=true&name=none") == ([], 0)
    assert page("page=2&page_size=3") == (["b", "c.Mail.1"], 2)
    assert page("page=2&page_size=2&sort=name&sort_reverse=true") == (["a.mail", "b"], 3)
    wrong = "0", "2", "x", "1&page_size=0", "1&page_size=501", "1&use_regex=true&name=("
    for query in *wrong, "1&name=" + "x" * 1025:
        assert get(node, f"queues/pages?page={query}")[0] == 400, query


def test_each_request_has_its_own_login_and_sees_only_its_queues(node: Node) -> None:
    with channel_of(node, "shop") as channel:
        channel.queue_declare("mail")
        channel.queue_declare("secret")
    rule = "allow consume stream:mail"
    bind = "user", "bind", "--secret-file=-", "keda"
    url = node.adminctl("-N", "shop", "user", "add", "keda", "--rule", rule)
    token = url.partition("//")[2].partition("@")[0]
    node.adminctl(*bind, "password:scaler", stdin="a long:password\n")
    with closing(HTTPConnection(node.address("amqp_monitor"), timeout=PATIENCE)) as http:
        for login in "scaler:a long:password", f"any:{token}":
            assert names(ask(http, f"queues/shop?{QUICK}", "guest:guest")[1]) == ["mail", "secret"]
            assert names(ask(http, f"queues/%2F?{QUICK}", login)[1]) == ["mail"]
            assert ask(http, "queues/shop/secret", login)[0] == 404
            assert ask(http, "queues/default", login)[0] == 401
    for login in "scaler:wrong", "guest:wrong", ":", "":
        assert get(node, "queues", login)[0] == 401
    assert get(node, "queues", Via="1.1 proxy")[0] == 401
    assert get(node, "queues", Origin="https://site.example")[0] == 403
    node.adminctl(*bind, "password:guest", stdin="another password\n")
    assert get(node, "queues")[0] == 401
    node.adminctl("user", "unbind", "keda", "password:guest")


def test_an_unknown_count_is_an_error(node: Node) -> None:
    with channel_of(node, "hung") as channel:
        channel.queue_declare("jobs", durable=True)
    for check in "alarms", "local-alarms", "virtual-hosts", "ready-to-serve-clients":
        assert get(node, f"health/checks/{check}") == (200, {"status": "ok"})
    node.kill("logd", signal.SIGSTOP)
    try:
        with ThreadPoolExecutor() as pool:
            paths = "queues/hung", "queues/hung/jobs", "queues/hung?page=1"
            assert list(pool.map(lambda path: get(node, path)[0], paths)) == [503] * 3
    finally:
        node.kill("logd", signal.SIGCONT)


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0", "--kafka-port", "0")
