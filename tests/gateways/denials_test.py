"""What is denied or sealed stays so, through every other change and every protocol."""

import json
import re
import socket
import struct
import subprocess

import rights_native
from gateway_node import Node, main, run, wait_for
from nats_link import Link
from nats_test import Raw, token_of


def attempt(node: Node, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(node.command(*words), capture_output=True, text=True, check=False)


def refusal(node: Node, *words: str) -> str:
    result = attempt(node, *words)
    assert result.returncode != 0, words
    return result.stderr


def restart(node: Node) -> None:
    for daemon in "raftd", "frontd":
        before = node.pid(daemon)
        node.kill(daemon)
        wait_for(lambda: node.pid(daemon) != before)  # noqa: B023
    wait_for(lambda: attempt(node, "stream", "ensure", "after-restart").returncode == 0)


def reads(node: Node, user: str, stream: str) -> bool:
    code = attempt(node, "auth", "can-i", "sub", f"stream:{stream}", "--user", user).returncode
    assert code in (0, 6)
    return code == 0


def test_a_deny_rule_stays_until_it_is_lifted(node: Node) -> None:
    first, second = "deny sub stream:pay", "deny sub stream:tax"
    node.adminctl("user", "add", "ann", "--role=read", f"--rule={first}")
    assert first in attempt(node, "user", "set", "ann", "--role=read,write").stderr
    node.adminctl("user", "set", "ann", "--rule=allow sub stream:#", f"--rule={second}")
    assert [reads(node, "ann", each) for each in ("pay", "tax", "news")] == [False, False, True]
    assert "its own rules" in refusal(node, "user", "set", "ann", "--role=root")
    assert "there is a user" in refusal(node, "user", "add", "ann", "--role=read")
    for rule in "deny sub stream:p*", "allow sub stream:#":
        assert "no deny rule" in refusal(node, "user", "set", "ann", f"--lift={rule}")
    node.adminctl("user", "set", "ann", f"--lift={first}")
    restart(node)
    assert [reads(node, "ann", each) for each in ("pay", "tax", "news")] == [True, False, True]


def test_the_server_refuses_a_rule_that_misses_its_aim(node: Node) -> None:
    node.adminctl("stream", "ensure", "sales", "--partitions", "2")
    node.adminctl("stream", "ensure", "staff", "--subjects", "hr.#")
    for cause, *rights in (
        ("stream 'sales'", "--role=read", "--rule=deny sub topic:sales"),
        ("stream 'sales'", "--role=write", "--rule=deny pub topic:sal*"),
        ("stream 'sales'", "--rule=allow pub topic:sales"),
        ("stream 'staff'", "--role=read", "--rule=deny sub topic:hr.pay"),
        ("limits nothing", "--role=read", "--rule=allow sub stream:sales"),
        ("can still read", "--role=consume", "--rule=deny consume stream:sales"),
    ):
        assert cause in refusal(node, "user", "add", "bob", *rights), rights
    assert "bob" not in node.adminctl("user", "ls")
    node.adminctl("user", "add", "bob", "--rule=allow pub,sub topic:hr.pay")
    both = "--rule=deny sub topic:sales", "--rule=deny sub stream:sales"
    node.adminctl("user", "set", "bob", "--role=read", *both)
    node.adminctl("user", "set", "bob", "--role=read", "--rule=allow sub stream:a", "--force")
    root = rights_native.Link(node, token_of(node, "chief", "--role=root"))
    change = {"op": "SET_ROLES", "user": "bob", "roles": "read", "rules": "allow sub stream:a"}
    assert "limits nothing" in str(root.ask("access", change))


def test_dead_letters_stay_denied_without_their_group(node: Node) -> None:
    node.adminctl("user", "add", "cy", "--role=read", "--rule=deny sub stream:secret.*")
    for name, *end in (
        ("a", "group", "delete", "secret.a", "work", "--yes", "work"),
        ("b", "group", "set", "secret.b", "work", "--dlq", "elsewhere"),
        ("c", "stream", "delete", "secret.c", "--now", "--yes", "secret.c"),
    ):
        node.adminctl("stream", "ensure", f"secret.{name}")
        node.adminctl("group", "ensure", f"secret.{name}", "work", "--dlq", f"dead-{name}")
        node.adminctl(*end)
        assert not reads(node, "cy", f"dead-{name}")
    node.adminctl("stream", "delete", "secret.a", "--yes", "secret.a")
    node.adminctl("stream", "undelete", "secret.a", "--as", "renamed")
    restart(node)
    names = "dead-a", "dead-b", "dead-c", "renamed"
    assert not any(reads(node, "cy", each) for each in names)
    node.adminctl("user", "set", "cy", "--lift=deny sub stream:secret.*")
    assert all(reads(node, "cy", each) for each in names)


def test_only_who_may_manage_a_push_sees_its_whole_url(node: Node) -> None:
    host = "http://127.0.0.1:9"
    node.adminctl("stream", "ensure", "hooked")
    for push in "mine", "theirs":
        node.adminctl("push", "ensure", "hooked", push, "--url", f"{host}/{push}-7c1d0e55")
    rules = "allow sub,consume,ensure stream:hooked", "allow manage stream:hooked@mine"
    server = node.adminctl("user", "add", "dee", *(f"--rule={each}" for each in rules)).strip()
    link = rights_native.Link(node, re.findall(r"rgt1[^@]*", server)[0])
    group = {"kind": "GROUP", "name": "hooked", "group": "theirs"}
    other = {"push": {"url": f"{host}/other"}}
    answers = [
        link.ask("list", {"kind": "GROUP", "stream": "hooked", "counts": True, "details": True}),
        link.ask("read_state", {"stream": "hooked", "takes_jobs": True}),
        link.ask("describe", group),
        link.ask("describe", group | {"only_settings": True}),
        link.ask("ensure", group | {"group_spec": other, "mode": "MODE_CHECK"}),
        link.ask("ensure_all", {"ensures": group | {"group_spec": other, "version": 1}}),
    ]
    for number, answer in enumerate(map(str, answers)):
        assert "theirs-7c1d0e55" not in answer and f"{host}/" in answer, answer
        assert ("mine-7c1d0e55" in answer) == (number < 2), answer
    shown = run(node.program, "-o", "json", "push", "info", "hooked", "theirs", env={"RAILGUN_SERVER": server})
    cut = json.loads(shown)["url"]
    assert cut == f"{host}/\N{HORIZONTAL ELLIPSIS}"
    assert "cut after the host" in refusal(node, "push", "ensure", "hooked", "new", "--url", cut)


def test_only_operators_see_the_whole_address_of_a_mirror(node: Node) -> None:
    spec = {"mirror": {"from": "railgun://127.0.0.1:9/inner-name"}}
    stream = {"kind": "STREAM", "name": "_mirror.far"}
    operator = rights_native.Link(node, token_of(node, "ops", "--role=operator"))
    assert "ensure_ok" in operator.ask("ensure", stream | {"stream": spec})
    admin = rights_native.Link(node, token_of(node, "eve", "--role=admin,read"))
    settings = stream | {"only_settings": True}
    assert "inner-name" in str(operator.ask("describe", settings))
    assert "inner-name" not in str(admin.ask("describe", settings))


def test_the_seals_of_jetstream_hold_for_other_protocols(node: Node) -> None:
    nats, native = Link(node.address("nats")), rights_native.Link(node, "")
    removals: dict[str, tuple[str, dict[str, object]]] = {
        "offset": ("remove", {"ranges": {"first": 1, "last": 1}}),
        "key": ("remove", {"filter": "#", "keep": 1}),
        "purge": ("purge", {"keep": 1}),
    }
    for setting, allowed in ("deny_delete", "purge"), ("deny_purge", "offset"), ("sealed", ""):
        config = {"name": setting, "subjects": [setting]}
        assert "error" not in nats.api(f"STREAM.CREATE.{setting}", config)
        for _ in range(3):
            nats.request(setting, "kept")
        assert "error" not in nats.api(f"STREAM.UPDATE.{setting}", config | {setting: True})
        for name, (frame, fields) in removals.items():
            assert native.may(frame, {"stream": setting} | fields) == (name == allowed), (setting, name)
    assert "is sealed" in refusal(node, "pub", "sealed", "more")
    limit = "--max-records", "1", "--allow-data-loss"
    assert "is sealed" in refusal(node, "stream", "set", "sealed", *limit)
    node.adminctl("stream", "set", "sealed", "--description", "closed")
    node.adminctl("pub", "deny_purge", "input")
    pipe = "pipe", "deny_purge", "-g", "copy", "--to", "sealed", "-n", "1"
    assert "is sealed" in refusal(node, *pipe)
    assert node.adminctl("read", "sealed").split() == ["kept"] * 3


def test_a_message_is_routed_although_its_sender_has_gone(node: Node) -> None:
    """The gateway hangs while each sender publishes on a new topic and resets its connection."""
    listener = Raw(node)
    assert listener.ask("SUB gone.> 1\r\n") == ""
    senders = [Raw(node) for _ in range(10)]
    assert {sender.ask() for sender in senders} == {""}
    with node.hang_gateway():
        for number, sender in enumerate(senders):
            sender.socket.sendall(f"PING\r\nPUB gone.nats{number} 1\r\nx\r\n".encode())
            sender.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            sender.file.close()
            sender.socket.close()
    local = "--server", f"unix:{node.dir}/run/clients-0.sock"
    for number in range(20):
        run(node.program, *local, "es", "pub", f"gone.unix{number}", "x")
    got: set[str] = set()

    def has_all() -> bool:
        got.update(re.findall(r"gone\.\w+", listener.ask()))
        return len(got) == 30

    wait_for(has_all)


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
