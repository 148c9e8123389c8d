"""adminctl amqp import."""

import json
import re
import shlex
import subprocess
from random import Random
from typing import Any

import pika  # type: ignore[import]
import rights_native
from amqp_access_test import fails_with, is_turned_away, salted
from gateway_node import PATIENCE, SEED, Node, main, run, wait_for
from nats_test import token_of
from rights_amqp import Link

Json = dict[str, Any]


def run_import(node: Node, content: object, *options: str) -> subprocess.CompletedProcess[str]:
    file = node.dir / "definitions.json"
    file.write_bytes(content if isinstance(content, bytes) else json.dumps(content).encode())
    command = node.command("amqp", "import", str(file), *options)
    return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)


def fails(node: Node, *words: str) -> str:
    done = subprocess.run(node.command(*words), capture_output=True, text=True, check=False)
    assert done.returncode != 0
    return done.stderr


def actions(node: Node, content: Json | bytes, *options: str) -> dict[str, str]:
    done = run_import(node, content, "-ojson", *options)
    assert done.returncode == 0, done.stderr
    return {row["name"]: row["action"] for row in json.loads(done.stdout)}


def skips_for(node: Node, content: Json) -> set[str]:
    done = run_import(node, content)
    assert done.returncode == 4 and done.stdout == "", done
    return {shlex.split(each)[0] for each in re.findall(r"--skip (.*)", done.stderr)}


def binding(source: str, to: str, key: str = "", kind: str = "queue", **arguments: object) -> Json:
    return {"source": source, "destination": to, "destination_type": kind, "routing_key": key,
            "arguments": arguments}


def in_vhost(vhost: str, **sections: list[Json]) -> Json:
    return {name: [{"vhost": vhost, **each} for each in items] for name, items in sections.items()}


def people(**permissions: tuple[str, str, str]) -> Json:
    """Each has its name as the password, and configure, write and read."""
    return {
        "users": [{"name": name, "password_hash": salted(name)} for name in permissions],
        "permissions": [{"user": name, "configure": c, "write": w, "read": r}
                        for name, (c, w, r) in permissions.items()],
    }


def test_a_corrected_policy_frees_the_dead_letters_that_wait_for_a_route(node: Node) -> None:
    def import_with(exchange: str, key: str) -> None:
        definition = {"dead-letter-exchange": exchange, "dead-letter-routing-key": key,
                      "dead-letter-strategy": "at-least-once", "overflow": "reject-publish",
                      "message-ttl": 0}
        policy = {"name": "keep", "pattern": "^jobs$", "apply-to": "queues"}
        actions(node, in_vhost("typo", policies=[{**policy, "definition": definition}]))

    import_with("amq.direct", "daed")
    with pika.BlockingConnection(pika.URLParameters(node.amqp_url(vhost="typo"))) as connection:
        channel = connection.channel()
        channel.queue_declare("jobs", durable=True, arguments={"x-queue-type": "quorum"})
        channel.queue_declare("dead", durable=True)
        channel.basic_publish("", "jobs", b"pear")
        wait_for(lambda: "error=NO_ROUTE" in node.log())
        import_with("", "dead")
        wait_for(lambda: channel.basic_get("dead", auto_ack=True)[2] == b"pear")


def test_programs_work_without_a_declare_and_a_second_import_keeps_bindings(node: Node) -> None:
    content = in_vhost(
        "/shop",
        **people(**{"app@corp.example": (".*",) * 3}),
        queues=[{"name": "jobs ü", "type": "quorum"}, {"name": "failed", "arguments": []}],
        exchanges=[{"name": "orders", "type": "topic"}],
        bindings=[binding("orders", "jobs ü", "eu.#"), binding("amq.fanout", "failed"),
                  binding("orders", "exclusive-and-so-not-exported"),
                  binding("amq.match", "orders", kind="exchange", pages=3, draft=True)],
        policies=[{"name": "dead", "pattern": "^jobs",
                   "definition": {"dead-letter-exchange": "amq.fanout"}}],
    )
    assert [*actions(node, content, "--dry-run").values()] == ["create"] * 5
    assert [*actions(node, json.dumps(content).encode("utf-8-sig")).values()] == ["created"] * 5
    link = Link(node, "app@corp.example", "app@corp.example", virtual_host="/shop")
    link.channel.queue_declare("jobs ü", durable=True, arguments={"x-queue-type": "quorum"})
    link.channel.queue_bind("jobs ü", "orders", "us.#")
    assert {*actions(node, content).values()} == {"unchanged"}
    content["bindings"] += in_vhost("/shop", more=[binding("orders", "jobs ü", "asia.#")])["more"]
    assert actions(node, content)["jobs ü"] == "updated"
    headers = pika.BasicProperties(headers={"pages": 3, "draft": True})
    for key in b"eu.1", b"us.1", b"asia.1":
        link.channel.basic_publish("amq.match", key.decode(), key, headers, mandatory=True)
        link.channel.basic_reject(link.channel.basic_get("jobs ü")[0].delivery_tag, requeue=False)
        wait_for(lambda: link.channel.queue_declare("failed", passive=True).method.message_count)
        assert link.take("failed") == key


def test_a_policy_reaches_queues_and_exchanges_from_before_and_after(node: Node) -> None:
    link = Link(node, virtual_host="ruled")
    link.channel.queue_declare("before")
    link.channel.queue_bind("before", "amq.fanout")
    for length in 2, 1:
        definition = {"max-length": length, "alternate-exchange": "amq.fanout"}
        policy = {"name": "short", "pattern": "before|after|direct", "definition": definition}
        changed = actions(node, in_vhost("ruled", policies=[policy]))
        assert changed["before"] == "updated"
        assert changed["short"] == ("created" if length == 2 else "updated")
    link.channel.queue_declare("before")
    link.channel.queue_declare("after")
    link.channel.queue_bind("after", "amq.fanout")
    for body in "abc":
        link.channel.basic_publish("amq.direct", "nowhere", body)
    assert [link.take("before"), link.take("after")] == [b"c", b"c"]


def test_nothing_changes_until_all_that_is_refused_is_skipped(node: Node) -> None:
    node.adminctl("stream", "ensure", "native")
    token_of(node, "known", "--role=read")
    Link(node).channel.queue_declare("differs", durable=False)
    content = people(known=("",) * 3, twice=("",) * 3, keys=("", ".*", ""), old=("",) * 3,
                     binder=("", "^fine$", "^events$"), odd=("^[a-f]+$", "", ""), guest=(".*",) * 3)
    content["users"][3]["password_hash"] = salted("old", "md5")
    content["permissions"] += [content["permissions"][1]]
    content |= {
        "topic_permissions": [{"user": "keys", "exchange": "amq.topic", "write": "^a",
                               "read": ".*"}],
        "queues": [{"name": "it's a log", "arguments": {"x-queue-type": "stream"}},
                   {"name": "fine"}, {"name": "native"}, {"name": "differs"}],
        "exchanges": [{"name": "hash", "type": "x-jms-topic"}],
        "bindings": [binding("hash", "fine"), binding("inner", "fine")],
        "policies": [{"name": "far", "pattern": "", "definition": {"federation-upstream": "x"}}],
        "parameters": [{"name": "move", "component": "shovel"}],
        "vhosts": [{"name": "/", "metadata": {"default_queue_type": "stream"}},
                   {"name": "default"}],
    }
    skips = skips_for(node, content)
    assert {each.removesuffix("@/") for each in skips} == {
        "user:known", "permission:twice", "write:keys", "user:old", "write:binder",
        "configure:odd", "queue:it's a log", "queue:native", "queue:differs", "exchange:hash",
        "exchange:inner", "policy:far", "parameter:move", "parameter:default_queue_type",
        "vhost:default",
    }
    options = [f"--skip={each}" for each in skips]
    assert run_import(node, content, *options, "--skip=queue:fien").returncode == 2
    assert actions(node, content, *options) == dict.fromkeys(
        ["fine", "keys", "binder", "odd"], "created")
    keys = Link(node, "keys", "keys")
    assert keys.may("basic_publish", "", "fine", "x")
    assert not keys.may("basic_publish", "amq.topic", "b", "x")
    assert not Link(node, "binder", "binder").may("basic_publish", "", "fine", "x")
    assert is_turned_away(403, node, "old", "old")


def test_one_login_has_its_own_rights_in_each_of_its_vhosts(node: Node) -> None:
    def link(vhost: str) -> Link:
        return Link(node, "roamer", "roamer", virtual_host=vhost)

    content = people(roamer=("^home",) * 3)
    for vhost, name in ("/far", "^far"), ("near", "^near"):
        may = {"vhost": vhost, "configure": name, "write": ".*", "read": name}
        content["permissions"].insert(0, content["permissions"][-1] | may)
    assert actions(node, content) == {"roamer": "created"}
    assert actions(node, content) == {"roamer": "unchanged"}
    links = {"home": link("/"), "far": link("/far"), "near": link("near")}
    for own, each in links.items():
        assert [name for name in links if each.may("queue_declare", name)] == [own]
        assert not each.may("queue_purge", "other")
    assert links["far"].may("basic_publish", "", "far", "x") and links["far"].take("far") == b"x"
    assert "far" in node.adminctl("-N", "/far", "queue", "ls")
    assert is_turned_away(530, node, "roamer", "roamer", virtual_host="other")
    url = f"roamer:roamer@{node.address('amqp_monitor')}/api/queues/near"
    listed = json.loads(run("curl", "-sf", "--noproxy", "*", url))
    assert [each["name"] for each in listed] == ["near"]
    node.adminctl("quota", "set", "near", "--connections=1")
    assert is_turned_away(530, node, "roamer", "roamer", virtual_host="near")

    node.adminctl("user", "set", "roamer", "--role=admin", "--rule=allow ensure near/stream:new")
    assert links["near"].may("queue_declare", "new")
    assert not links["near"].may("queue_declare", "near")  # a role holds only at home
    assert "yes" in node.adminctl("-N", "near", "auth", "can-i", "ensure", "stream:new",
                                  "--user", "roamer")
    assert fails_with("320", lambda: links["far"].connection.sleep(PATIENCE))
    node.adminctl("user", "set", "roamer", "--role=admin", "--rule=deny pub far/stream:a")
    assert is_turned_away(530, node, "roamer", "roamer", virtual_host="far")  # nothing is allowed
    for role, target, words in [("read", "default/stream:a", "own namespace"),
                                ("read", "near/topic:a", "only stream: and exchange:"),
                                ("operator", "near/stream:a", "all namespaces")]:
        assert words in fails(node, "user", "set", "roamer", "--role", role,
                              "--rule", f"deny pub {target}")


def test_an_imported_quorum_queue_has_priorities_also_after_a_new_policy(node: Node) -> None:
    queues = [{"name": "jobs", "durable": True, "arguments": {"x-queue-type": "quorum"}}]
    policies = [{"name": "short", "pattern": "", "definition": {"max-length": 9}}]
    assert actions(node, in_vhost("urgent", queues=queues))["jobs"] == "created"
    assert actions(node, in_vhost("urgent", queues=queues, policies=policies))["jobs"] == "updated"
    with pika.BlockingConnection(pika.URLParameters(node.amqp_url(vhost="urgent"))) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for priority in 0, 5, 6, 7:
            channel.basic_publish("", "jobs", "", pika.BasicProperties(priority=priority))
        assert [channel.basic_get("jobs")[1].priority for _ in range(4)] == [5, 6, 0, 7]


def test_a_vhosts_default_type_holds_for_queues_that_can_have_it(node: Node) -> None:
    def default(kind: str) -> Json:
        return {"vhosts": [{"name": "typed", "metadata": {"default_queue_type": kind}}]}

    def types() -> list[str]:
        queues = json.loads(node.adminctl("-N", "typed", "-ojson", "queue", "ls"))
        return [each["type"] for each in sorted(queues, key=lambda each: str(each["name"]))]

    with pika.BlockingConnection(pika.URLParameters(node.amqp_url(vhost="typed"))) as connection:
        channel = connection.channel()
        channel.queue_declare("a", durable=True)
        assert actions(node, default("quorum")) == dict.fromkeys(
            ["typed", "default_queue_type"], "created")
        for name in "abb":
            channel.queue_declare(name, durable=True)
        channel.queue_declare("c", durable=True, auto_delete=True)
        channel.queue_declare("d", durable=True, arguments={"x-queue-type": "classic"})
        assert actions(node, default("classic")) == {"default_queue_type": "updated"}
        channel.queue_declare("e", durable=True)
        assert types() == ["classic", "quorum", "classic", "classic", "classic"]


def test_a_quota_of_the_last_vhost_stops_the_first_one_too(node: Node) -> None:
    node.adminctl("quota", "set", "small", "--streams=1")
    queues = [{"name": name, "vhost": vhost} for vhost in ("roomy", "small") for name in "ab"]
    assert "QUOTA" in run_import(node, {"queues": queues}).stderr
    assert actions(node, {"queues": queues}, "--skip=vhost:small") == dict.fromkeys("ab", "created")


def test_rules_allow_what_the_expression_matches_or_less_after_a_skip(node: Node) -> None:
    def draw(depth: int) -> str:
        pieces = ["a", "b", "a", "\\.", ".*", "$", "b*", "a?", "|^"]
        if depth:
            pieces += [f"({draw(depth - 1)}|{draw(depth - 1)}){end}" for end in ("", "", "*")]
        return "".join(random.choices(pieces, k=random.randint(1, 2)))

    random = Random(SEED)
    drawn = [random.choice(["^", "^", ""]) + draw(2) for _ in range(40)]
    usual = ["", "^$", ".*", "^a\\..*", "^(a|b\\.a)$", "^(?:a$|b.*)", "^a|^b$"]
    wanted = {f"u{at}": each for at, each in enumerate([*usual, "a", *drawn])}
    content = people(**{name: (each, "", "") for name, each in wanted.items()})
    skips = skips_for(node, content)
    actions(node, content, *(f"--skip={each}" for each in skips))
    root = rights_native.Link(node, token_of(node, "asker", "--role=root"))
    for name, expression in wanted.items():
        is_skipped = f"configure:{name}@/" in skips
        assert not (is_skipped and expression in usual)
        for queue in "a", "b", "ab", "ba", "aa", "a.b", "b.a", "a.a.b", "c":
            ask = {"op": "CAN", "user": name, "verb": "ensure", "resource": f"stream:{queue}"}
            may = rights_native.decode("AccessOk", root.ask("access", ask)["access_ok"])["allowed"]
            matches = re.search(expression or "^$", queue) is not None
            assert may == matches or (is_skipped and not may), (expression, queue)


def test_a_fault_in_the_file_is_named_without_its_secrets(node: Node) -> None:
    for content, words in (
        (b'{"users": [\n{"password" "s3cret"}]}', "definitions.json:2:"),
        ({"queues": [{"name": "a"}, {"name": "b", "durable": "no"}]}, 'item 2 of "queues"'),
        ({"Queues": [{"name": "a"}]}, 'no list "Queues"'),
        ({"error": "not_authorised"}, "has no queues"),
    ):
        done = run_import(node, content)
        assert done.returncode == 2 and words in done.stderr and "s3cret" not in done.stderr, done


def test_a_restore_keeps_the_hashes_rules_and_bindings(_: Node) -> None:
    content = people(app=("", ".*", "^jobs$"))
    content |= {"queues": [{"name": "jobs"}], "exchanges": [{"name": "orders", "type": "fanout"}]}
    with Node("--amqp-port", "0") as lost, Node("--amqp-port", "0") as new:
        (store := lost.dir / "store").mkdir()
        lost.adminctl("store", "set", f"dir:{store}")
        (key := new.dir / "key").write_text(lost.adminctl("store", "key"))
        actions(lost, content)
        actions(lost, content | {"bindings": [binding("orders", "jobs")]})
        lost.adminctl("store", "ship", "--wait")
        lost.adminctl("down")
        new.adminctl("restore", "--from", f"dir:{store}", "--key", str(key))
        new.adminctl("cluster", "resume")
        link = Link(new, "app", "app")
        link.channel.basic_publish("orders", "", "x")
        assert link.take("jobs") == b"x" and not link.may("exchange_delete", "orders")


def test_without_policies_an_import_leaves_other_queues_alone(node: Node) -> None:
    policy = {"name": "short", "pattern": "^old$", "definition": {"max-length": 5}}
    actions(node, in_vhost("source", policies=[policy], queues=[{"name": "old"}]))
    backup = str(node.dir / "old.tar")
    node.adminctl("-N", "source", "stream", "backup", "old", backup)
    node.adminctl("-N", "kept", "stream", "restore", backup)
    assert actions(node, in_vhost("kept", queues=[{"name": "new"}])) == {"new": "created"}
    assert actions(node, in_vhost("kept", policies=[policy])) == {"short": "created"}


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0")
