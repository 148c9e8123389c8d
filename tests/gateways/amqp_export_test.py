"""adminctl amqp export, binding ls and policy ls."""

import json
import subprocess
from typing import Any

from amqp_import_test import actions, binding, fails, in_vhost
from amqp_monitor_test import channel_of, root_of
from gateway_node import Node, main
from nats_test import token_of

LONG = "long " * 50
TOPOLOGY: dict[str, list[Any]] = {
    "policies": [{"name": "short", "pattern": "^jobs", "apply-to": "queues", "priority": -1,
                  "definition": {"max-length": 5}}],
    "parameters": [{"name": "cap", "component": "operator_policy", "value": {
        "pattern": "", "apply-to": "queues", "priority": 0, "definition": {"message-ttl": 9000}}}],
    "queues": [{"name": "jobs ü", "durable": True, "arguments": {"x-max-priority": 3}},
               {"name": LONG, "durable": True, "arguments": {"x-queue-type": "quorum"}}],
    "exchanges": [{"name": "in", "type": "topic", "durable": True},
                  {"name": "sort", "type": "headers", "durable": True, "internal": True}],
    "bindings": [binding("in", "jobs ü", "a.#"), binding("in", "sort", "#", "exchange"),
                 binding("sort", LONG, pages=3), binding("in", "amq.fanout", "b", "exchange")],
}


def declare(node: Node, vhost: str) -> None:
    actions(node, in_vhost(vhost, **TOPOLOGY))


def ask(node: Node, *words: str) -> Any:
    return json.loads(node.adminctl(*words, "-ojson"))


def test_an_export_is_that_of_the_management_api_and_can_be_imported(node: Node) -> None:
    declare(node, "/")
    declare(node, "/shop")
    right = {"user": "web", "vhost": "/shop", "configure": "", "write": "^in$", "read": ""}
    actions(node, {"users": [{"name": "web", "password": "web"}], "permissions": [right]})
    root = root_of(node, "admin")
    with channel_of(node) as channel:
        channel.queue_declare("own", exclusive=True)
        channel.queue_bind("own", "in")
        exported = ask(node, "amqp", "export")
        assert exported == root("definitions")
    counts = {name: len(items) for name, items in TOPOLOGY.items()}
    assert {name: len(exported[name]) // 2 for name in counts} == counts
    assert exported["permissions"] == [right]
    assert set(actions(node, exported).values()) == {"unchanged"}
    assert ask(node, "amqp", "export", "--no-users") == {**exported, "users": [], "permissions": []}

    file = node.dir / "shop.json"
    node.adminctl("-N", "/shop", "amqp", "export", str(file))
    assert json.loads(file.read_text()) == root("definitions/%2Fshop")
    assert "exists" in fails(node, "amqp", "export", str(file))
    node.adminctl("-N", "copy", "amqp", "import", str(file))
    assert ask(node, "-N", "copy", "amqp", "export") == json.loads(file.read_text())


def test_a_user_that_cannot_see_all_gets_no_export(node: Node) -> None:
    declare(node, "/")
    server, file = ask(node, "auth", "whoami")["server"], node.dir / "token"

    def error(name: str, *rights: str) -> str:
        file.touch(0o600)
        file.write_text(f"railgun://{token_of(node, name, *rights)}@{server}")
        command = str(node.program), "-s", f"file:{file}", "amqp", "export", "--no-users"
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == 6 and done.stdout == "", done
        return done.stderr

    assert "role operator" in error("reader", "--role=read")
    for kind, verbs in ("stream", "pub,sub,consume,ensure,manage"), ("exchange", "pub"):
        denial = f"--rule=deny {verbs} {kind}:*"
        assert f"hide {kind}s" in error(f"no-{kind}", "--role=operator", "--force", denial)


def test_an_export_has_the_empty_vhosts_of_its_permissions(node: Node) -> None:
    rights = [{"user": name, "vhost": "empty", "configure": "", "write": ".*", "read": ""}
              for name in ("ann", "bob")]
    users = [{"name": each["user"], "password": "secret"} for each in rights]
    actions(node, {"users": users, "permissions": rights})
    exported = ask(node, "amqp", "export")
    assert all(each in exported["permissions"] for each in rights)
    assert [each["name"] for each in exported["vhosts"]].count("empty") == 1


def test_bindings_and_policies_are_listed(node: Node) -> None:
    def rows(*words: str) -> list[tuple[Any, ...]]:
        return [tuple(row.values()) for row in ask(node, "-N", "lists", *words)]

    declare(node, "lists")
    node.adminctl("-N", "lists", "stream", "ensure", "history")
    with channel_of(node, "lists") as channel:
        channel.queue_bind("history", "in", "#")
    assert rows("binding", "ls", "--source", "in") == [
        ("in", "jobs ü", "queue", "a.#", ""), ("in", "history", "stream", "#", ""),
        ("in", "amq.fanout", "exchange", "b", ""), ("in", "sort", "exchange", "#", "")]
    assert rows("bindings", "--source", "sort")[0][2:] == ("queue", "", "pages=3")
    assert [row[3] for row in rows("binding", "ls", "--destination", "jobs ü")] == ["a.#"]
    assert [row[3] for row in rows("binding", "ls", "--destination", "sort")] == ["#"]
    assert not rows("binding", "ls", "--destination", "jobs")
    assert sorted(rows("policy", "ls")) == [
        ("cap", "operator", "", "queues", 0, "message-ttl=9000"),
        ("short", "user", "^jobs", "queues", -1, "max-length=5")]
    for noun in "binding", "policy":
        assert "lists" in {row["namespace"] for row in ask(node, noun, "ls", "-A")}
        assert ask(node, "-N", "nothing", noun, "ls") == []


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0")
