"""`subject:` rules are the permissions of NATS. Tests with @on_both hold on nats-server, too."""

import json
import subprocess
from collections.abc import Callable

from gateway_node import Node, main, run, wait_for
from jetstream_peer import SECOND, nats_server, recent_server
from nats_link import Link, is_refusal, is_success
from nats_test import token_of
from user_rights import replace_rights

INBOXES = "allow sub _INBOX.>"
ANSWERS = "allow pub $REPLY"
VIOLATION = "-ERR 'Permissions Violation for "
Story = Callable[[Link, Link], None]


def options_of(*rules: str) -> list[str]:
    return ["--rule={} {} subject:{}".format(*rule.split(" ", 2)) for rule in rules]


def links(node: Node, name: str, *rules: str) -> tuple[Link, Link]:
    """Return the connections of an operator, and of a new user."""
    address = node.address("nats")
    return Link(address), Link(address, token_of(node, name, *options_of(*rules)))


def on_both(*rules: str) -> Callable[[Story], Callable[[Node], None]]:
    permissions: dict[str, dict[str, list[str]]] = {"pub": {}, "sub": {}}
    for effect, verb, subject in (rule.split(" ", 2) for rule in rules):
        permissions[verb].setdefault(effect, []).append(subject)
    answers: dict[str, object] = {"allow_responses": ANSWERS in rules}
    limited = {"user": "limited", "password": "p", "permissions": answers | permissions}
    config = {"authorization": {"users": [{"user": "free", "password": "p"}, limited]}}

    def run_both(story: Story, node: Node) -> None:
        story(*links(node, story.__name__[:40], *rules))
        (node.dir / "peer.conf").write_text(json.dumps(config, indent=1))
        with nats_server("-c", str(node.dir / "peer.conf"), program=recent_server()) as address:
            story(Link(address, "p", "free"), Link(address, "p", "limited"))

    return lambda story: lambda node: run_both(story, node)


def succeed(*answers: str) -> None:
    assert all(map(is_success, answers)), answers


def add_bucket(link: Link, name: str) -> None:
    config = {"max_msgs_per_subject": 5, "allow_rollup_hdrs": True, "allow_direct": True}
    succeed(link.add_stream(f"KV_{name}", f"$KV.{name}.>", **config))
    succeed(link.request(f"$KV.{name}.blue.key", "secret"))


@on_both("allow pub a.>", "deny pub a.no", "allow sub a.>", "deny sub a.hidden", "allow sub b q")
def test_refusals_have_the_words_of_nats_server(free: Link, user: Link) -> None:
    assert user.ask("PUB a.no 0", "", 'PUB x"y 0', "", "SUB a.hidden 1", "SUB b other 2") == [
        VIOLATION + 'Publish to "a.no"\'',
        VIOLATION + 'Publish to "x\\"y"\'',
        VIOLATION + 'Subscription to "a.hidden"\'',
        VIOLATION + 'Subscription to "b" using queue "other"\'',
    ]
    assert len(user.ask(f"SUB {free.inbox}.* 3", f"PUB {free.inbox}.1 0", "", "SUB b 4")) == 3
    assert user.ask("SUB a.* 5", "SUB b q 6") == free.ask("SUB a.ask.me 1") == []
    assert user.ask("PUB a.ask.me any.reply 0", "") == []
    assert free.next() == "MSG a.ask.me 1 any.reply 0\r\n"
    free.ask("PUB a.hidden 0", "", "PUB a.seen 0", "")
    assert user.next() == "MSG a.seen 5 0\r\n"


@on_both("allow sub service", ANSWERS)
def test_a_service_answers_once_and_only_what_it_got(free: Link, service: Link) -> None:
    assert is_refusal(service.ask("SUB service 1", "PUB back.1 0", "")[0])
    free.ask("SUB back.* 1", "PUB service back.1 0", "")
    assert service.next() == "MSG service 1 back.1 0\r\n"
    assert service.ask("PUB back.2 0", "", "PUB back.1 1", "a", "PUB back.1 1", "b") == [
        f'{VIOLATION}Publish to "back.{number}"\'' for number in (2, 1)
    ]
    assert free.next() == "MSG back.1 1 1\r\na"


@on_both("allow pub >", "allow sub >", "deny sub veil.x", "deny sub work q")
def test_an_overlapping_subscription_hides_stored_messages(free: Link, user: Link) -> None:
    succeed(free.add_stream("VEIL", "veil.*"), free.request("veil.x"), free.request("veil.y"))
    for name, seen in ("before", "xy"), ("after", "y"):
        assert user.ask(f"SUB {name} {name}") == []
        succeed(free.add_consumer(f"VEIL.{name}", durable_name=name, deliver_subject=name))
        assert [user.next().split()[1] for _ in seen] == [f"veil.{each}" for each in seen]
        assert user.ask(f"SUB work other {name}2") == []


@on_both("allow pub long.>", "deny pub long.*.no", "allow sub long.>", "deny sub long.*.hidden")
def test_long_subjects_are_judged_as_they_were_sent(_free: Link, user: Link) -> None:
    start = "long." + "x" * 300
    assert user.ask("SUB long.> 1", f"PUB {start}.no 0", "") == [
        f'{VIOLATION}Publish to "{start}.no"\''
    ]
    user.send(f"PUB {start}.hidden 0", "", f"PUB {start}.seen 0", "")
    assert user.next() == f"MSG {start}.seen 1 0\r\n"


@on_both(
    "allow pub $KV.teams.red.>",
    "allow pub $JS.API.DIRECT.GET.KV_teams.$KV.teams.red.>",
    "allow pub $JS.API.CONSUMER.CREATE.KV_teams.*.$KV.teams.red.>",
    INBOXES,
)
def test_a_bucket_is_divided_by_keys(free: Link, red: Link) -> None:
    add_bucket(free, "teams")
    own, other, get = "$KV.teams.red.key", "$KV.teams.blue.key", "DIRECT.GET.KV_teams"
    succeed(red.request(own, "old"), red.request(own, "mine", "Nats-Rollup: sub"))
    assert red.api(f"{get}.{own}").endswith("mine")
    assert is_refusal(red.request(other)) and is_refusal(red.api(f"{get}.{other}"))
    for body in {"last_by_subj": other}, {"seq": 1}, {"next_by_subj": ">"}, {"multi_last": [other]}:
        assert is_refusal(red.api(get, body))
        assert "secret" not in red.api(f"{get}.{own}", body)
    for key in f"{own},{other}", f"$KV.teams.red.*,{other}", f"$KV.teams.red.*.x,{other}":
        assert not is_success(red.api(f"{get}.{key}"))
    names = "KV_teams.watch.$KV.teams.red.>"
    for wider in "", ">", other:
        assert '"err_code":10131' in red.add_consumer(names, filter_subject=wider)
    assert not is_success(red.add_consumer(names, filter_subjects=[own, other]))
    watcher = {"deliver_subject": "_INBOX.red", "deliver_policy": "last_per_subject"}
    succeed(red.add_consumer(names, filter_subject="$KV.teams.red.>", **watcher))
    red.send("SUB _INBOX.red 1")
    assert (first := red.next()).endswith("mine"), first


@on_both("allow pub $JS.API.CONSUMER.CREATE.N", "allow pub $JS.API.CONSUMER.*.N.own", INBOXES)
def test_a_body_cannot_name_another_consumer(free: Link, user: Link) -> None:
    succeed(free.add_stream("N", "n"), user.add_consumer("N"))
    succeed(user.add_consumer("N.own", durable_name="own"))
    assert '"err_code":10020' in user.add_consumer("N", durable_name="other")
    assert '"err_code":10017' in user.add_consumer("N.own", durable_name="other")
    succeed(user.api("CONSUMER.DELETE.N.own"))


@on_both("allow pub $JS.ACK.P.push.>", "allow sub pushed", INBOXES)
def test_a_push_worker_needs_only_its_subject_and_acks(free: Link, worker: Link) -> None:
    succeed(free.add_stream("P", "p", retention="workqueue"), free.request("p", "job"))
    config = {"durable_name": "push", "deliver_subject": "pushed", "max_deliver": 3}
    succeed(free.add_consumer("P.push", **config))
    worker.send("SUB pushed 1")
    succeed(worker.request(worker.next().split()[3], "+ACK"))


@on_both("allow pub $O.o.>", "allow pub $JS.API.STREAM.*.OBJ_o", INBOXES)
def test_an_object_store_needs_only_its_subjects(_free: Link, user: Link) -> None:
    succeed(user.add_stream("OBJ_o", "$O.o.C.>", "$O.o.M.>", allow_rollup_hdrs=True))
    assert '"err_code":10056' in user.api("STREAM.CREATE.OBJ_o", {"name": "OBJ_other"})
    succeed(user.request("$O.o.C.1", "chunk"), user.request("$O.o.M.a", "{}", "Nats-Rollup: sub"))
    assert '"purged":1' in user.api("STREAM.PURGE.OBJ_o", {"filter": "$O.o.C.1"})
    assert '"$O.o.M.a":1' in user.api("STREAM.INFO.OBJ_o", {"subjects_filter": ">"})
    succeed(user.api("STREAM.DELETE.OBJ_o"))


@on_both("allow pub $JS.API.CONSUMER.*.Q.w", "allow pub $JS.API.CONSUMER.MSG.NEXT.Q.w", INBOXES)
def test_dead_letters_need_no_permission(free: Link, worker: Link) -> None:
    succeed(free.add_stream("Q", "q", retention="workqueue"), free.request("q", "job"))
    succeed(worker.add_consumer("Q.w", durable_name="w", max_deliver=1))
    succeed(worker.add_consumer("Q.w", durable_name="w", max_deliver=1, description="changed"))
    assert worker.api("CONSUMER.MSG.NEXT.Q.w").endswith("job")


def test_a_rollup_of_all_spares_the_keys_of_others(node: Node) -> None:
    free, user = links(node, "roller", INBOXES)
    add_bucket(free, "r")
    for is_allowed, rules in (
        (False, ["allow pub $KV.r.red"]),
        (False, ["allow pub $KV.r.*"]),
        (False, ["allow pub $KV.r.>", "deny pub $KV.r.blue.>"]),
        (True, ["allow pub $KV.r.>"]),
        (True, ["allow pub $KV.r.red", "allow pub $JS.API.STREAM.PURGE.KV_r"]),
    ):
        replace_rights(node, "roller", *options_of(INBOXES, *rules))
        assert is_success(user.request("$KV.r.red", "", "Nats-Rollup: all")) == is_allowed, rules


def test_a_denied_request_has_no_other_spelling(node: Node) -> None:
    words = "STREAM.*.D", "STREAM.*.d:e", "CONSUMER.*.D.a~b", "CONSUMER.MSG.NEXT.D.a~b"
    denies = [f"deny pub $JS.API.{each}" for each in words]
    free, user = links(node, "speller", "allow pub >", "deny pub $KV.>", INBOXES, *denies)
    succeed(free.add_stream("D", "d", retention="workqueue"), free.add_stream("d:e", "de"))
    succeed(free.add_consumer("D.a~b", durable_name="a~b", max_deliver=1), free.request("d"))
    succeed(user.api("CONSUMER.NAMES.D"), user.api("CONSUMER.NAMES.d:e"))
    for each in (
        *(f"STREAM.INFO.{name}" for name in ("D.x", "D.", "D-dead", "_b64-ZDpl")),
        *("CONSUMER.INFO.D.a~b.x", "CONSUMER.MSG.NEXT.D.a.b"),
    ):
        assert not is_success(user.api(each)), each
        succeed(free.api(each))
    assert user.request("$JS.hub.API.STREAM.INFO.D").endswith('"$JS.API.STREAM.INFO.D"\'')
    assert is_refusal(user.api("$KV.any.key"))
    assert is_refusal(user.ask("PUB service $JS.API.STREAM.DELETE.D 0", "")[0])
    assert 'subject="$JS.API.STREAM.INFO.D"' in node.log()


def test_all_subjects_open_nothing_beyond_nats(node: Node) -> None:
    token = token_of(node, "wide", *options_of("allow pub,sub >"))
    user = Link(node.address("nats"), token)
    node.adminctl("stream", "ensure", "native")
    succeed(user.add_stream("W", "w"), user.request("w"), user.api("INFO"))
    assert '"W"' in (names := user.api("STREAM.NAMES")) and "native" not in names
    assert is_refusal(user.api("STREAM.UPDATE.native", {"name": "native", "subjects": ["mine"]}))
    for name in "native", "native~_p1", "__transaction_state", "__group_settings", "_mirror~m":
        assert is_refusal(user.add_stream(name, "mine")), name
    address = (node.dir / "run/frontd-0.address").read_text().strip()
    env = {"RAILGUN_SERVER": f"railgun://{token}@{address}"}
    assert "wide" in run(node.program, "auth", "whoami", env=env)
    for words in "read W", "pub W x", "es pub w x", f"es pub {user.inbox} x":
        command = [str(node.program), *words.split()]
        assert subprocess.run(command, env=env, capture_output=True, check=False).returncode == 6


def test_changed_rules_end_only_what_they_forbid(node: Node) -> None:
    kept = INBOXES, "allow sub kept"
    pull = "$JS.API.CONSUMER.MSG.NEXT.C.c"
    free, user = links(node, "changed", *kept, "allow sub lost", f"allow pub {pull}")
    succeed(free.add_stream("C", "c"), free.add_consumer("C.c", durable_name="c"))
    body = json.dumps({"expires": 600 * SECOND})
    user.send("SUB kept 1", "SUB lost q 2", "SUB _INBOX.c 3")
    assert user.ask(f"PUB {pull} _INBOX.c {len(body)}", body) == []
    node.adminctl("user", "set", "changed", *options_of(*kept, f"allow pub {pull}"))
    assert user.next() == VIOLATION + 'Subscription to "lost" using queue "q" (sid "2")\''
    succeed(free.request("c", "first"))
    assert user.next().endswith("first")
    assert user.ask(f"PUB {pull} _INBOX.c {len(body)}", body) == []
    node.adminctl("user", "set", "changed", *options_of(*kept))
    assert is_refusal(user.next())
    succeed(free.request("c", "second"))
    assert free.request(pull).endswith("second")
    free.ask("PUB lost 0", "", "PUB kept 0", "")
    assert user.next() == "MSG kept 1 0\r\n"


def test_a_push_consumer_follows_the_right_to_consume(node: Node) -> None:
    free = Link(node.address("nats"))
    other, needed = "--rule=allow sub topic:later", "--rule=allow consume stream:G@g"
    user = Link(node.address("nats"), token_of(node, "granted", other))
    succeed(free.add_stream("G", "g"), free.request("g", "job"))
    succeed(free.add_consumer("G.g", durable_name="g", deliver_subject="later"))
    user.send("SUB later 1")
    assert is_refusal(user.next())
    node.adminctl("user", "set", "granted", other, needed)
    assert user.next().endswith("job")
    node.adminctl("user", "set", "granted", other)
    assert is_refusal(user.next())


def test_a_subscriber_that_loses_pub_starves_no_other(node: Node) -> None:
    free = Link(node.address("nats"))
    user = Link(node.address("nats"), token_of(node, "copier", "--role=consume,write"))
    succeed(free.add_stream("S", "s"), free.request("s", "first"))
    succeed(free.add_consumer("S.s", durable_name="s", deliver_subject="shared"))
    user.send("SUB shared 1")
    succeed(user.request(user.next().split()[3], "+ACK"))
    free.ask("SUB shared 1")
    node.adminctl("user", "set", "copier", "--role=consume")
    wait_for(lambda: any(each.endswith("more") for each in free.ask("PUB s 4", "more")))


def test_a_stream_cannot_store_a_denied_topic(node: Node) -> None:
    rights = "--role=admin,read", "--rule=deny sub topic:t.secret"
    user = Link(node.address("nats"), token_of(node, "capturer", *rights))
    assert user.ask("SUB t.* 1") == []
    assert is_refusal(user.add_stream("T", "t.*"))
    succeed(user.add_stream("T", "t.open"))


def test_consume_is_enough_for_every_start(node: Node) -> None:
    free = Link(node.address("nats"))
    user = Link(node.address("nats"), token_of(node, "least", "--rule=allow consume stream:L@*"))
    succeed(free.add_stream("L", "l.>"), free.request("l.a", "old"), free.request("l.a", "new"))
    for policy in "last", "last_per_subject":
        for name, maker in (f"own_{policy}", user), (policy, free):
            config = {"durable_name": name, "deliver_policy": policy, "filter_subject": "l.*"}
            succeed(maker.add_consumer(f"L.{name}", **config))
            assert user.api(f"CONSUMER.MSG.NEXT.L.{name}").endswith("new")
    assert is_refusal(user.api("STREAM.MSG.GET.L", {"seq": 1}))


if __name__ == "__main__":
    main(globals(), "--nats-port", "0", "--nats-domain", "hub")
