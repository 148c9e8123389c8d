"""AMQP's logins, quotas and audit log, and what other protocols may do with its streams."""

import hashlib
import json
import re
import struct
from base64 import b64encode
from collections.abc import Callable
from typing import Any

import pika  # type: ignore[import]
import rights_native
from amqp_limits_test import letters
from amqp_wire import Wire, raw
from gateway_node import Node, main, run, wait_for
from kafka_test import kcat_fails
from nats_link import Link as NatsLink
from nats_link import is_success
from nats_test import token_of
from pika.exceptions import AMQPError  # type: ignore[import]
from pika.spec import Connection, Queue  # type: ignore[import]
from rights_amqp import Link, dead_letters
from rights_native import BATCH, RECEIPT
from topic_rights_test import http, user
from user_rights import replace_rights

RELAY = "_amqp.relay"
ALL = "allow pub,consume,ensure stream:#", "allow pub,consume,ensure exchange:#"


def salted(password: str, algorithm: str = "sha256") -> str:
    digest = hashlib.new(algorithm, b"salt" + password.encode()).digest()
    return b64encode(b"salt" + digest).decode()


def fails_with(words: str, call: Callable[[], object]) -> bool:
    try:
        call()
    except AMQPError as error:
        assert words in repr(error), repr(error)
        return True
    return False


def is_turned_away(code: int, node: Node, *login: str, **more: Any) -> bool:
    return fails_with(f"({code})", lambda: Link(node, *login, **more))


def bind(node: Node, name: str, login: str, secret: str, *options: str) -> None:
    node.adminctl("user", "bind", name, f"password:{login}", "--secret-file=-", *options,
                  stdin=secret)


class AmqPlain(pika.PlainCredentials):  # type: ignore[misc]
    def response_for(self, _: object) -> tuple[str, bytes]:
        pieces: list[bytes] = []
        pika.data.encode_table(pieces, {"LOGIN": self.username, "PASSWORD": self.password})
        return "AMQPLAIN", b"".join(pieces)[4:]


def test_passwords_hashes_and_tokens_log_in_and_prove_the_user_id(node: Node) -> None:
    token = user(node, "till", "allow pub stream:sales")
    bind(node, "till", "plain", "pässword")
    for algorithm in "sha256", "sha512":
        bind(node, "till", algorithm, salted("pässword", algorithm), "--hashed")
    links = [(name, Link(node, "pässword", name)) for name in ("plain", "sha256", "sha512")]
    links += [("till", Link(node, token, "boss"))]
    links += [("sha512", Link(node, credentials=AmqPlain("sha512", "pässword")))]
    for name, link in links:
        for claim, code in (name, 0), ("boss", 406):
            signed = pika.BasicProperties(user_id=claim)
            assert link.refusal("basic_publish", "", "sales", "x", signed)[0] == code
        assert not link.may("basic_publish", "", "other", "x")
    for login in ("wrong", "sha256"), (salted("pässword"), "sha256"), ("", "till"), ("x", "guest"):
        assert is_turned_away(403, node, *login)
    root = rights_native.Link(node, token_of(node, "boss", "--role=root"))
    shown = root.ask("access", {"op": "USERS"})["access_ok"]
    assert b"password:sha256" in shown and b"salt" not in shown
    assert "pässword" not in node.log() and token not in node.log()


def test_guest_has_only_the_role_of_local_programs(_: Node) -> None:
    with Node("--amqp-port", "0", env={"RAILGUN_FRONTD_LISTEN_LOCAL": "none"}) as node:
        assert is_turned_away(403, node)
        user(node, "visitor", "allow ensure stream:lobby")
        bind(node, "visitor", "guest", "guest")
        link = Link(node)
        assert link.may("queue_declare", "lobby") and not link.may("queue_declare", "office")


def test_any_password_is_no_login_only_while_logins_are_off(node: Node) -> None:
    assert is_turned_away(403, node, "secret", "app")
    env = {"RAILGUN_FRONTD_INSECURE_LISTEN": "true"}
    with Node("--amqp-port", "0", env=env) as trial:
        signed = pika.BasicProperties(user_id="app")
        assert Link(trial, "secret", "app").may("basic_publish", "", "any", "x", signed)
        url = f"app:secret@{trial.address('amqp_monitor')}/api/queues"
        run("curl", "-sf", "--noproxy", "*", url)
        token = user(trial, "visitor", "allow ensure stream:lobby")
        bind(trial, "visitor", "app", "secret")
        assert is_turned_away(403, trial, "wrong", "app")
        for link in Link(trial, "secret", "app"), Link(trial, token, "unbound"):
            assert not link.may("queue_declare", "office")
    with Node("--amqp-port", "0", env=env | {"RAILGUN_FRONTD_LISTEN_LOCAL": "none"}) as closed:
        assert is_turned_away(403, closed, "secret", "app")


def test_a_user_has_the_vhost_of_its_namespace_with_its_quota(node: Node) -> None:
    token = token_of(node, "tenant", "--namespace=shop", *(f"--rule={each}" for each in ALL))
    assert is_turned_away(530, node, token, virtual_host="default")
    node.adminctl("quota", "set", "shop", "--streams=2", "--connections=2")
    first, second = Link(node, token), Link(node, token, virtual_host="shop")
    assert is_turned_away(530, node, token)
    first.channel.queue_declare("orders")
    assert second.may("queue_declare", "orders", passive=True)
    assert Link(node).refusal("queue_declare", "orders", passive=True)[0] == 404
    assert "quota" in first.refusal("queue_declare", *dead_letters("with-relay", "x"))[1]
    for _ in range(3):  # a queue that has ended does not count
        first.channel.queue_delete(first.channel.queue_declare("", exclusive=True).method.queue)
    first.channel.queue_declare("second")
    assert "quota" in first.refusal("queue_declare", "third")[1]


def test_a_connection_counts_only_for_the_quota_of_its_vhost(node: Node) -> None:
    token = token_of(node, "commuter", "--namespace=home", "--rule=allow ensure work/stream:a")
    node.adminctl("quota", "set", "home", "--connections=1")
    at_home = Link(node, token)
    assert is_turned_away(530, node, token)
    assert Link(node, token, virtual_host="work").may("queue_declare", "a")
    assert at_home.connection.is_open


def test_a_consumer_ends_only_with_its_right_and_a_connection_with_its_login(node: Node) -> None:
    owner, rules = Link(node), ["allow consume stream:kept@queue", "allow consume stream:lost"]
    user(node, "worker", *rules)
    bind(node, "worker", "worker", salted("one"), "--hashed")
    link, got = Link(node, "one", "worker"), []
    own = link.channel.queue_declare("", exclusive=True).method.queue
    for queue in "kept", "lost":
        owner.channel.queue_declare(queue)
    for queue in own, "kept", "lost":
        link.connection.channel().basic_consume(queue, lambda *all: got.append(all[3].decode()))
    owner.channel.basic_publish("", "lost", "held")
    wait_for(lambda: link.connection.process_data_events() or got)
    node.adminctl("user", "set", "worker", "--rule", rules[0])
    for queue in "lost", own, "kept":
        owner.channel.basic_publish("", queue, queue)
    wait_for(lambda: link.connection.process_data_events() or len(got) >= 3)
    assert sorted(got) == [own, "held", "kept"]
    wait_for(lambda: owner.channel.queue_declare("lost").method.message_count == 2)
    bind(node, "worker", "worker", salted("two"), "--hashed")
    wait_for(lambda: fails_with("(320)", link.connection.process_data_events))
    assert is_turned_away(403, node, "one", "worker")


def test_a_connection_takes_another_token_only_of_its_own_user(node: Node) -> None:
    def update(secret: str) -> None:  # pika does not know connection.update-secret
        wire.send(raw(1, struct.pack(">HHI", 10, 70, len(secret)) + secret.encode() + b"\0", 0))

    old, strangers = user(node, "renewer", *ALL), user(node, "stranger", *ALL)
    (listed,) = json.loads(node.adminctl("user", "token", "ls", "renewer", "-o", "json"))
    new = re.findall(r"rgt1[^@]*", node.adminctl("user", "token", "add", "renewer"))[0]
    with Wire(node, password=old) as wire:
        update(new)
        assert wire.file.read(12) == raw(1, struct.pack(">HH", 10, 71), 0)
        node.adminctl("user", "token", "revoke", "renewer", listed["id"])
        assert is_turned_away(403, node, old)
        wire.call(Queue.Declare(queue="renewed"))
        update(strangers)
        assert wire.read(Connection.Close).reply_code == 530


def test_changes_and_refusals_are_audited_under_the_users_name(node: Node) -> None:
    link = Link(node, user(node, "clerk", *(each.replace("#", "desk*") for each in ALL)))
    link.channel.exchange_declare("desks")
    for _ in range(2):
        link.channel.queue_declare("desk")
        link.channel.queue_bind("desk", "desks", "key")
    link.channel.queue_bind("desk", "desks", "another.key.with.many.words")
    link.channel.queue_unbind("desk", "desks", "key")
    link.channel.queue_purge("desk")
    link.channel.queue_delete("desk")
    link.channel.exchange_delete("desks")
    assert not link.may("basic_publish", "amq.topic", "", "x")
    wait_for(lambda: re.search('user=clerk.* verb=pub exchange="amq.topic"', node.log()))
    lines = "\n".join(line for line in node.log().splitlines() if "audit=1 user=clerk" in line)
    for words in ('"ensure desks" result=created', '"ensure desk" result=created', "desk@queue END",
                  '"bindings: +desks key"', '"bindings: +desks another.key.with.many.words"',
                  '"bindings: -desks key"', "desk@queue DISCARD", '"delete desks"'):
        assert lines.count(words) == 1, (words, lines)


def test_a_prefix_covers_names_that_are_stored_in_another_form(node: Node) -> None:
    rules = [each.replace("#", "odd.*.#") for each in ALL]
    allowed = user(node, "odd", *rules)
    denied = user(node, "even", *ALL, *(each.replace("allow", "deny") for each in rules))
    for kind, native in ("queue", "STREAM"), ("exchange", "EXCHANGE"):
        for name in "odd.a@host b", "odd.a._p1", "odd." + "ü" * 120:
            assert not Link(node, denied).may(f"{kind}_declare", name)
            assert Link(node, allowed).may(f"{kind}_declare", name)
        noun = "stream" if kind == "queue" else "es"
        listed = node.adminctl(noun, "ls", "--prefix=_b64", "-ojson")
        names = [each["name"] for each in json.loads(listed)]
        assert len(names) == 3
        for token in allowed, denied:
            link = rights_native.Link(node, token)
            for name in names:
                assert link.may("ensure", {"kind": native, "name": name}) == (token == allowed)


def test_not_even_an_operator_writes_to_the_relay(node: Node) -> None:
    amqp, link = Link(node), rights_native.Link(node, "")
    amqp.channel.queue_declare(*dead_letters("mortal", "amq.fanout"))
    source, group = {"stream": "mortal", "group": "queue"}, {"name": "mortal", "group": "other"}
    cancel = {"stream": RELAY, "op": "CANCEL", "name": "x"}  # only an operator may do that
    assert link.may("timers", cancel)
    user = rights_native.Link(node, token_of(node, "program", "--role=write,consume"))
    assert not user.may("timers", cancel)
    for name in RELAY, f"{RELAY}._timers":
        records, dead = {"stream": name, "batch": BATCH}, {"dlq": {"stream": name}}
        assert not link.may("publish", records)
        assert not link.may("txn", source | {"receipts": RECEIPT, "outputs": records})
        assert not link.may("consume", source | {"group": "other", "spec": dead}, 1)
        assert not link.may("ensure", {"kind": "GROUP", **group, "group_spec": dead})
        for spec in {"bindings": "amq.fanout"}, {"subjects": "relayed"}:
            change = {"kind": "STREAM", "name": name, "version": 9, "stream": spec}
            assert not link.may("ensure", change)
        writer = token_of(node, f"w{name}", "--role=write")
        assert http(node, writer, f"streams/{name}/records", "x").status == 403
        refusal = kcat_fails(node, "-P", "-t", name, stdin="x")
        assert "Delivery failed" in refusal or "Failed to produce" in refusal, refusal
        assert amqp.refusal("queue_bind", name, "amq.fanout")[0] in (403, 404)
        amqp.refusal("basic_publish", "", name, "x")
    config = {"name": "_amqp~relay", "subjects": ["relayed"]}
    assert not is_success(NatsLink(node.address("nats")).api("STREAM.UPDATE._amqp~relay", config))
    for name in RELAY, f"{RELAY}._timers":
        assert json.loads(node.adminctl("stream", "info", name, "-ojson"))["next_offset"] == 1


def test_a_users_own_stream_with_the_relays_name_stays_ordinary(node: Node) -> None:
    token = token_of(node, "early", "--namespace=early", *(f"--rule={each}" for each in ALL))
    link, amqp = rights_native.Link(node, token), Link(node, token)
    stream = {"kind": "STREAM", "name": RELAY}
    marked = stream | {"version": 2, "stream": {"gateway": "amqp.relay=true"}}
    assert not link.may("ensure", marked)
    assert "ensure_ok" in link.ask("ensure", stream)
    assert "ensure_ok" in link.ask("ensure", {"kind": "GROUP", "name": RELAY, "group": "relay"})
    amqp.channel.queue_declare("plain")
    assert "publish_ok" in link.ask("publish", {"stream": RELAY, "batch": BATCH})
    assert "an ordinary stream" in str(link.ask("ensure", marked))
    assert "an ordinary stream" in amqp.refusal("queue_declare", *dead_letters("mortal", "x"))[1]
    assert node.adminctl("consume", RELAY, "-grelay", "-n1", "-f%o", "--namespace=early") == "1"


def test_reading_the_relay_needs_all_streams_or_its_name(node: Node) -> None:
    link = rights_native.Link(node, user(node, "curious", "allow sub stream:x"))
    for may, *rights in (
        (True, "--role=consume,admin"),
        (True, f"--rule=allow sub,consume stream:{RELAY}"),
        (False, "--rule=allow sub stream:*.*"),
        (False, "--role=read", "--rule=deny sub stream:long-gone"),
        (False, "--role=read", "--rule=deny consume exchange:later"),
    ):
        replace_rights(node, "curious", *map(str, rights))
        assert link.may("read", {"stream": RELAY}) == may, rights
        assert not link.may("consume", {"stream": RELAY, "group": "relay"}, 1)
        assert not link.may("purge", {"stream": RELAY})


def test_native_changes_of_a_queue_need_the_rights_of_their_effect(node: Node) -> None:
    def with_note(note: str) -> str:
        spec = {"dlq": {"stream": RELAY, "note": note}}
        return str(link.ask("ensure", group | {"version": 2, "group_spec": spec}))

    Link(node).channel.queue_declare(*dead_letters("own", "theirs"))
    rules = "allow pub,consume,ensure stream:own", "allow manage stream:own@queue"
    link = rights_native.Link(node, user(node, "keeper", *rules, "allow pub exchange:ours"))
    group = {"kind": "GROUP", "name": "own", "group": "queue"}
    assert not link.may("delete", group)
    assert not link.may("group_control", {"stream": "own", "group": "queue", "op": "END"})
    assert not link.may("ensure", group | {"version": 2, "group_spec": {"inactive_ttl_ms": 9}})
    assert "needs pub for the exchange 'other'" in with_note("queue=own exchange=other")
    assert "must be `queue=NAME" in with_note("ours")
    assert "ensure_ok" in with_note("queue=own exchange=ours")
    stream = {"kind": "STREAM", "name": "own"}
    Link(node).channel.queue_bind("own", "amq.topic", "a")
    answers = {'amq.topic "a"': "ensure_ok", "amq.topic #": "needs consume", 'x\n"': "line 2"}
    for lines, words in answers.items():
        assert words in str(link.ask("ensure", stream | {"stream": {"bindings": lines}}))


def test_only_the_gateway_says_which_waiting_letters_a_purge_drops(node: Node) -> None:
    channel = Link(node).channel
    channel.queue_declare("full", arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
    dying = {"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "full"}
    channel.queue_declare("swept", arguments=dying)
    for queue in "full", "swept":
        channel.basic_publish("", queue, "x")
    wait_for(lambda: letters(node, "swept") == 1)
    reader = Link(node, user(node, "skimmer", "allow consume stream:swept"))
    assert reader.may("queue_purge", "swept") and letters(node, "swept") == 0
    rules = "allow consume,manage stream:swept", "allow manage stream:swept@queue"
    link = rights_native.Link(node, user(node, "sweeper", *rules))
    purge = {"stream": "swept", "group": "queue", "op": "DISCARD"}
    assert link.may("group_control", purge)
    assert not link.may("group_control", purge | {"letters": {"relay": 1, "end": 2**64 - 1}})


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0", "--nats-port", "0", "--kafka-port", "0")
