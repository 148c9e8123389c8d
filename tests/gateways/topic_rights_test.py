"""Reserved inboxes, wildcards that overlap a deny rule, and rights that change under a client."""

import json
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from http.client import HTTPConnection, HTTPResponse

from gateway_node import PATIENCE, Node, main, wait_for
from nats_test import Raw, token_of
from user_rights import replace_rights

LONG = "w" * 300


def options_for(*rules: str) -> list[str]:
    return [word for rule in rules for word in ("--rule", rule)]


def user(node: Node, name: str, *rules: str) -> str:
    return token_of(node, name, *options_for(*rules))


def address_of(node: Node) -> str:
    return (node.dir / "run/frontd-0.address").read_text().strip()


def http(node: Node, token: str, path: str, body: str | None = None) -> HTTPResponse:
    """Post the body. Without one, ask for events."""
    connection = HTTPConnection(address_of(node), timeout=PATIENCE)
    headers = {"Authorization": f"Bearer {token}", "Accept": "text/event-stream"}
    connection.request("GET" if body is None else "POST", "/v1/" + path, body, headers)
    return connection.getresponse()


def lines_of(events: HTTPResponse) -> Iterator[bytes]:
    """The socket never times out, because of the heartbeats."""
    until = time.monotonic() + PATIENCE
    for line in events:
        if time.monotonic() > until:
            raise TimeoutError("the events go on")
        yield line


def rest_of(events: HTTPResponse) -> bytes:
    return b"".join(lines_of(events))


def next_message(events: HTTPResponse) -> dict[str, str]:
    found = next(line for line in lines_of(events) if b'"payload"' in line)
    return dict(json.loads(found.removeprefix(b"data:")))


@contextmanager
def program(node: Node, token: str, *words: str) -> Iterator["subprocess.Popen[str]"]:
    """Run adminctl as a user."""
    env = {"RAILGUN_SERVER": f"railgun://{token}@{address_of(node)}"}
    with subprocess.Popen(
        ["timeout", str(PATIENCE), node.program, *words],
        env=env,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as process:
        try:
            yield process
        finally:
            process.terminate()


def expect(process: "subprocess.Popen[str]", text: str) -> None:
    assert process.stdout and any(text in line for line in process.stdout), process.args


def listen(node: Node, token: str, subject: str) -> Raw:
    client = Raw(node, auth_token=token) if token else Raw(node)
    assert "-ERR" not in client.ask(f"SUB {subject} 1\r\n")
    return client


def publish(client: Raw, *subjects: str) -> str:
    return client.ask("".join(f"PUB {subject} 0\r\n\r\n" for subject in subjects))


def collect(clients: list[Raw], total: int) -> list[list[str]]:
    """Wait until the clients have got so many messages together. Return the subjects of each."""
    got: list[list[str]] = [[] for _ in clients]

    def is_complete() -> bool:
        for subjects, client in zip(got, clients, strict=True):
            subjects += re.findall(r"MSG (\S+)", client.ask())
        return sum(map(len, got)) >= total

    wait_for(is_complete)
    assert sum(map(len, got)) == total, got
    return got


# --- inboxes ---


def test_a_rule_reserves_an_inbox_also_against_those_who_listen(node: Node) -> None:
    inbox = "_INBOX.accounting-in-production"
    token = user(node, "outsider", "allow sub topic:news")
    outsider, events = listen(node, token, inbox + ".>"), http(node, token, f"topics/{inbox}")
    writer = listen(node, token_of(node, "writer", "--role", "write"), inbox + ".*")
    abroad = listen(node, token_of(node, "abroad", "-N", "other", "--role", "write"), inbox)
    assert events.status == 200
    owner = listen(node, user(node, "accounting", f"allow sub topic:{inbox}"), inbox + ".>")
    assert "Subscription to" in outsider.line() and "Subscription to" in writer.line()
    assert b"DENIED" in rest_of(events) and abroad.ask() == ""
    for subject in inbox + ".>", inbox + ".1 queue", "_INBOX.>", "_INBOX.*.1", "*.*.*", ">":
        assert "Subscription to" in outsider.ask(f"SUB {subject} 2\r\n")
    for matcher in inbox, inbox + ".%23", "_INBOX.*", f"{inbox},news":
        assert http(node, token, f"topics/{matcher}").status == 403
    assert "Publish to" in publish(outsider, inbox + ".1")
    assert publish(Raw(node), inbox + ".2") == "" and collect([owner], 1) == [[inbox + ".2"]]
    assert outsider.ask() + writer.ask() == ""
    node.adminctl("user", "delete", "accounting", "--yes", "accounting")
    listen(node, token, inbox + ".>")


def test_whoever_got_a_request_may_answer_it_and_no_other(node: Node) -> None:
    inbox = "_INBOX.a-shop-that-asks-for-prices"
    rules = "allow pub topic:price.*", f"allow sub topic:{inbox}"
    shop = listen(node, user(node, "shop", *rules), inbox + ".*")
    token = user(node, "pricer", "allow sub topic:price.*")
    pricer, events = listen(node, token, "price.nats"), http(node, token, "topics/price.http")
    assert publish(shop, f"price.nats {inbox}.1", f"price.http {inbox}.2") == ""
    collect([pricer], 1)
    assert publish(pricer, inbox + ".1", inbox + ".1", inbox + ".3").count("Publish to") == 1
    assert next_message(events)["reply_to"] == f">{inbox}.2"
    lines = '{"key":"2","payload":"a"}\n{"key":"3","payload":"b"}\n'
    mixed = HTTPConnection(address_of(node), timeout=PATIENCE)
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/x-ndjson"}
    mixed.request("POST", f"/v1/topics/{inbox}?key=2", lines, headers)
    assert mixed.getresponse().status == 403
    reader = token_of(node, "reader", "--role", "read")
    assert http(node, reader, f"replies/%3E{inbox}.2", "x").status == 403
    assert http(node, token, f"replies/%3E{inbox}.2", "x").status == 204
    assert collect([shop], 3) == [[inbox + ".1", inbox + ".1", inbox + ".2"]]
    with program(node, reader, "reply", "price.native", "--text", "7") as native:
        expect(native, "subscribed")
        shop.send(f"PUB price.native {inbox}.4 0\r\n\r\n")
        assert collect([shop], 1) == [[inbox + ".4"]]


# --- wildcards ---


def test_a_wildcard_leaves_out_denied_topics(node: Node) -> None:
    word = "a-word-that-gets-folded"
    denies = "e.pay", f"e.{word}.#", "e.#.secret", "e.red-*"
    token = user(node, "board", "allow sub topic:e.#", *(f"deny sub topic:{d}" for d in denies))
    board, events = listen(node, token, "e.>"), http(node, token, "topics/e.%23")
    below_long = listen(node, token, f"e.{LONG}.*")
    denied = ["e.pay", f"e.{word}.{LONG}", "e." + "x." * 20 + "secret", f"e.red-{LONG}"]
    allowed = ["e.first", f"e.{LONG}.open", "e." + "x." * 20 + "open", "e.last"]
    assert publish(Raw(node), *denied, f"e.{LONG}.secret", allowed[0], *denied, *allowed[1:]) == ""
    assert collect([board, below_long], 5) == [allowed, allowed[1:2]]
    assert [next_message(events)["topic"] for _ in allowed][::3] == ["e.first", "e.last"]
    for subject in "e.pay", f"e.{word}.>", ">":
        assert "Subscription to" in board.ask(f"SUB {subject} 2\r\n")
    asker = user(node, "asker", "allow pub topic:#")
    assert b"NO_RESPONDERS" in http(node, asker, "requests/e.pay", "").read()


def test_a_denied_message_does_not_pass_with_its_neighbours(node: Node) -> None:
    inbox = "_INBOX.0123456789abcdefghijkl"  # its subjects have one topic, and differ in their keys
    token = user(node, "picky", "allow sub subject:>", f"deny sub subject:{inbox}.no")
    reader = listen(node, token, inbox + ".*")
    publish(Raw(node), *(f"{inbox}.{word}" for word in "no no a a a no a b b no no c".split()))
    assert collect([reader], 7) == [[f"{inbox}.{word}" for word in "aaaabbc"]]


def test_a_stream_cannot_store_a_wildcard_with_a_denied_topic(node: Node) -> None:
    rules = "allow ensure stream:all", "allow sub topic:s.#", "deny sub topic:s.pay"
    token = user(node, "keeper", *rules)
    for subjects, code in ("s.*", 6), ("s.open.*", 0):
        with program(node, token, "stream", "ensure", "all", "--subjects", subjects) as ensure:
            assert ensure.wait() == code


def check_a_group_loses_nothing_to_denied_members(nodes: list[Node]) -> None:
    """Routes leave the members out for q.pay. For the other two, their frontds must do it."""
    deep = "q." + "x." * 20 + "pay"
    cases = ("q.>", "q.pay"), ("q.>", deep), ("_INBOX.q.>", "_INBOX.q.pay")
    denies = [f"deny sub subject:{subject}{end}" for _, subject in cases for end in ("", ".early")]
    token = user(nodes[0], "clerk", "allow sub subject:>", *denies)
    chief = user(nodes[0], "chief", "allow sub subject:>", *denies[1::2])
    for number, (pattern, subject) in enumerate(cases):
        with ExitStack() as stack:
            clerks = [listen(node, token, f"{pattern} g{number}") for node in nodes * 8]
            sender, other = Raw(nodes[0]), pattern.replace(">", "open")
            assert publish(sender, *[subject + ".early", other] * 20) == ""
            assert {one for got in collect(clerks, 20) for one in got} == {other}
            members = [*clerks, listen(nodes[-1], chief, f"{pattern} g{number}")]
            for member in members:
                stack.callback(member.ask, "UNSUB 1\r\n")
            assert publish(sender, *[subject, other] * 100) == ""
            assert collect(members, 200)[-1].count(subject) == 100


def test_a_group_loses_nothing_to_denied_members(node: Node) -> None:
    check_a_group_loses_nothing_to_denied_members([node])


def test_requests_find_the_member_that_may_get_them(node: Node) -> None:
    deep = "r." + "x." * 14 + "pay"  # routes cannot exclude a topic of 16 words
    token = user(node, "junior", "allow sub topic:r.#", "deny sub topic:r.#.pay")
    asker = token_of(node, "senior", "--role", "write,read")
    juniors = [listen(node, token, "r.> team") for _ in range(20)]
    with program(node, asker, "reply", "r.#", "--group", "team", "--text", "yes") as senior:
        expect(senior, "subscribed")
        for topic in ["r.pay", deep] * 10:
            assert http(node, asker, f"requests/{topic}", "").read() == b"yes"
    collect(juniors, 0)


# --- changes ---


def test_a_deny_rule_comes_and_goes_under_a_subscription(node: Node) -> None:
    allow = "allow sub topic:c.#"
    token = user(node, "changing", allow)
    clients = [listen(node, token, "c.*"), listen(node, token, "c.* group")]
    for denied, allowed in ("c.a", "c.b"), ("c.b", "c.a"):
        replace_rights(node, "changing", *options_for(allow, f"deny sub topic:{denied}"))
        listen(node, "", "later")  # routes know of the change before they know of this
        for topic in denied, allowed:
            node.adminctl("es", "pub", topic, "x")
        assert collect(clients, 2) == [[allowed], [allowed]]
    replace_rights(node, "changing", "--rule", "allow sub topic:d")
    assert all("Subscription to" in client.line() for client in clients)
    assert publish(Raw(node), "c.a") == ""
    assert [client.ask("SUB d 2\r\n") for client in clients] == ["", ""]


def test_only_what_is_no_longer_allowed_ends(node: Node) -> None:
    def rules_for(name: str) -> list[str]:
        return [f"allow sub,consume stream:{name}", f"allow sub topic:{name}"]

    def start(name: str) -> list["subprocess.Popen[str]"]:
        node.adminctl("stream", "ensure", name)
        node.adminctl("pub", name, "first")
        lines = f"consume {name} -g g", f"read {name} --follow", f"es sub {name}", f"events {name}"
        started = [stack.enter_context(program(node, token, *line.split())) for line in lines]
        for process, text in zip(started[:3], ("first", "first", "subscribed"), strict=True):
            expect(process, text)
        return started

    token = user(node, "worker", *rules_for("kept"), *rules_for("lost"))
    with ExitStack() as stack:
        kept, lost = start("kept"), start("lost")
        paths = "streams/{}/records", "topics/{}", "events?stream={}"
        kept_http = [http(node, token, path.format("kept")) for path in paths]
        lost_http = [http(node, token, path.format("lost")) for path in paths]
        assert {events.status for events in kept_http + lost_http} == {200}
        assert next_message(kept_http[0])["payload"] == "first"
        node.adminctl("user", "set", "worker", *options_for(*rules_for("kept")))
        for name in "lost", "kept":
            node.adminctl("pub", name, "second")
            node.adminctl("es", "pub", name, "second")
        for process in lost:
            said = process.communicate()[0]
            assert process.returncode == 6 and "second" not in said, (process, said)
        for text in map(rest_of, lost_http):
            assert b"DENIED" in text and b"second" not in text, text
        for process in kept[:3]:
            expect(process, "second")
        assert [next_message(events)["payload"] for events in kept_http[:2]] == ["second"] * 2
        assert kept[3].poll() is None
    assert "second" in node.adminctl("consume", "lost", "-g", "g", "--idle", "500ms")


def test_a_former_operator_leaves_other_namespaces_and_counts_for_the_quota(node: Node) -> None:
    token = token_of(node, "boss", "-N", "home", "--role", "operator")
    node.adminctl("quota", "set", "home", "--connections", "1")
    home, away = http(node, token, "topics/t"), http(node, token, "topics/t?namespace=away")
    node.adminctl("user", "set", "boss", "--role", "read")
    assert b"AUTH_EXPIRED" in rest_of(away)
    assert b"QUOTA" in http(node, token, "streams").read()
    node.adminctl("-N", "home", "es", "pub", "t", "x")
    assert next_message(home)["topic"] == "t"


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
