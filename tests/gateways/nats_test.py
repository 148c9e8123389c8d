"""NATS core: the protocol byte by byte, then nats.js, nats.go and libnats."""

import json
import re
import signal
import socket
import ssl
import subprocess
import tempfile
import threading
from pathlib import Path
from typing import Any

from gateway_node import HERE, PATIENCE, Node, main, run, wait_for

INBOX = "_INBOX." + "i" * 22


class Raw:
    """A client that sends bytes as they are."""

    def __init__(self, node: Node, ca: str = "", **options: object) -> None:
        host, port = node.address("nats").split(":")
        self.socket = socket.create_connection((host, int(port)), PATIENCE)
        self.file = self.socket.makefile("rb")
        self.info = json.loads(self.file.readline().removeprefix(b"INFO"))
        if ca:
            context = ssl.create_default_context(cadata=ca)
            self.socket = context.wrap_socket(self.socket, server_hostname="localhost")
            self.file = self.socket.makefile("rb")
        usual = {"verbose": False, "headers": True, "no_responders": True, "protocol": 1}
        if callable(sign := options.get("sig")):
            options["sig"] = sign(self.info["nonce"])
        self.send(f"CONNECT {json.dumps(usual | options)}\r\n")

    def send(self, text: str) -> None:
        """Send the text."""
        self.socket.sendall(text.encode())

    def ask(self, text: str = "") -> str:
        """Send the text and a PING. Return what comes before PONG, or before the end."""
        self.send(text + "PING\r\n")
        lines = []
        while (line := self.line()) not in ("PONG\r\n", ""):
            lines.append(line)
        return "".join(lines)

    def request(self, subject: str, body: object = None) -> Any:
        """Send a request with JSON, and return its answer. The connection must be idle."""
        text = json.dumps(body or {})
        self.send(f"SUB _INBOX.api r\r\nPUB {subject} _INBOX.api {len(text)}\r\n{text}\r\n")
        assert (line := self.line()).startswith("MSG _INBOX.api r "), line
        return json.loads(self.line())

    def line(self) -> str:
        """Wait for a line. Pings are answered. A new list of nodes may come at any time."""
        while (line := self.file.readline()) == b"PING\r\n" or self.is_only_node_list(line):
            if line == b"PING\r\n":
                self.send("PONG\r\n")
        return line.decode()

    def is_only_node_list(self, line: bytes) -> bool:
        """Is the line an INFO that announces neither a shutdown nor another limit?"""
        if not line.startswith(b"INFO {"):
            return False
        info = json.loads(line.removeprefix(b"INFO"))
        return not info.get("ldm") and info["max_payload"] == self.info["max_payload"]


def token_of(node: Node, name: str, *options: str) -> str:
    """Add a user, and return its token."""
    found = re.search(r"rgt1[\w.-]+", node.adminctl("user", "add", name, *options))
    assert found
    return found[0]


def test_subjects_and_wildcards_match_as_in_nats(node: Node) -> None:
    client = Raw(node)
    assert client.ask("sub  a.*\t1\r\nSUB a.> 2\r\nPUB a 0\r\n\r\nPUB a.b.c 1\r\nx\r\n") == (
        "MSG a.b.c 2 1\r\nx\r\n"
    )
    odd = "user.ann@example:80.ä*#$"
    assert client.ask(f"SUB {odd} 3\r\nPUB {odd} 0\r\n\r\n") == f"MSG {odd} 3 0\r\n\r\n"


def test_a_subscription_gets_only_what_lies_between_sub_and_unsub(node: Node) -> None:
    text = "PUB o 1\r\n1\r\nSUB o 1\r\nPUB o 1\r\n2\r\nUNSUB 1\r\nPUB o 1\r\n3\r\n"
    assert Raw(node).ask(text * 20) == "MSG o 1 1\r\n2\r\n" * 20


def test_commands_may_arrive_in_any_pieces(node: Node) -> None:
    client = Raw(node)
    client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    for letter in "SUB p 1\r\nPUB p 2\r\nhi\r\n":
        client.send(letter)
    most = client.info["max_payload"]
    assert client.ask(f"PUB p {most}\r\n{'x' * most}\r\n") == (
        f"MSG p 1 2\r\nhi\r\nMSG p 1 {most}\r\n{'x' * most}\r\n"
    )


def test_messages_of_a_client_that_closes_at_once_are_delivered(node: Node) -> None:
    listener, client = Raw(node), Raw(node)
    assert listener.ask("SUB last.* 1\r\n") == ""
    client.send("PUB last.word 0\r\n\r\n")
    client.socket.shutdown(socket.SHUT_WR)
    assert listener.line() == "MSG last.word 1 0\r\n"


def test_a_queue_group_loses_nothing_when_a_member_reaches_its_limit(node: Node) -> None:
    text = "SUB q app:eu 1\r\nUNSUB 1 2\r\nSUB q app:eu 2\r\n" + "PUB q 0\r\n\r\n" * 100
    client = Raw(node)
    got = client.ask(text) + client.ask("PUB other 0\r\n\r\n")
    assert (got.count("MSG q 1"), got.count("MSG q 2")) == (2, 98)


def test_headers_keep_their_order_and_are_left_out_for_old_clients(node: Node) -> None:
    old, client = Raw(node, headers=False), Raw(node)
    block = "NATS/1.0 100 Idle\r\nB: 1\r\nA: 2\r\nB: \r\n\r\n"
    sizes = f"{len(block)} {len(block) + 1}\r\n{block}x\r\n"
    assert old.ask("SUB h 1\r\n") == ""
    assert client.ask(f"SUB h 1\r\nHPUB h r {sizes}") == f"HMSG h 1 r {sizes}"
    assert old.ask() == "MSG h 1 r 1\r\nx\r\n"
    node.adminctl("es", "pub", "h", "x", "--header", "k=a\r\nb")
    assert [client.line() for _ in range(3)][2] == "k: a%0D%0Ab\r\n"


def test_only_a_word_of_three_digits_becomes_a_status(node: Node) -> None:
    client = Raw(node)
    client.ask("SUB status 1\r\n")
    for value, is_status in ("123", True), ("123 a", True), ("123abc", False), ("1234", False):
        node.adminctl("es", "pub", "status", "x", "--header", f"NATS/1.0={value}")
        assert client.line().startswith("HMSG")
        start = "NATS/1.0" if is_status else "NATS/1.0\r\nNATS/1.0:"
        assert client.ask() == f"{start} {value}\r\n\r\nx\r\n"


def test_a_negative_maximum_ends_a_subscription_at_once(node: Node) -> None:
    text = "SUB u 1\r\nSUB u 2\r\nUNSUB 1 -1\r\nPUB u 0\r\n\r\n"
    assert Raw(node).ask(text) == "MSG u 2 0\r\n\r\n"


def test_the_longest_subjects_may_end_in_a_wildcard(node: Node) -> None:
    for start in "w." * 15, "w" * 253 + ".":
        text = f"SUB {start}> 1\r\nPUB {start[:-1]} 0\r\n\r\nPUB {start}x 0\r\n\r\n"
        assert Raw(node).ask(text) == f"MSG {start}x 1 0\r\n\r\n"


def test_overlapping_members_of_a_queue_group_share_the_messages_of_an_inbox(node: Node) -> None:
    client = Raw(node)
    subjects = "_INBOX.q.a", "_INBOX.q.*", "_INBOX.q.>", "_INBOX.>", "_INBOX.q", "_INBOX.q.other"
    assert client.ask("".join(f"SUB {each} q {i}\r\n" for i, each in enumerate(subjects))) == ""
    assert client.ask("SUB _INBOX.q.> second 9\r\n") == ""
    for rest, members in (".a", "0123"), (".b.c", "23"), ("", "34"):
        said = client.ask(f"PUB _INBOX.q{rest} 0\r\n\r\n" * 200)
        sids = re.findall(r"MSG \S+ (\d)", said)
        assert sids.count("9") == (200 if rest else 0)
        sids = [sid for sid in sids if sid != "9"]
        assert (len(sids), set(sids)) == (200, set(members))
    assert client.ask("UNSUB 3\r\n") == ""


def test_an_inbox_gives_each_subscription_only_its_subjects(node: Node) -> None:
    text = "SUB _INBOX.i.a 1\r\nSUB _INBOX.i.*.c 2\r\nSUB _INBOX.i 3\r\n"
    text += "".join(f"PUB _INBOX.i{rest} 0\r\n\r\n" for rest in (".a", ".b", ".b.c", ""))
    assert sorted(Raw(node).ask(text).split("\r\n\r\n")) == (
        ["", "MSG _INBOX.i 3 0", "MSG _INBOX.i.a 1 0", "MSG _INBOX.i.b.c 2 0"]
    )


def check_a_shared_inbox(near: Node, far: Node) -> None:
    """Each message is passed only to the subscriptions that want it."""

    def delivered() -> int:
        return int(re.findall(r'"delivered": ?(\d+)', far.adminctl("es", "info", "-o", "json"))[0])

    client = Raw(far)
    ends = [*(f"app.{i}.*" for i in range(100)), "app.7.x", "app.>", ">"]
    assert client.ask("".join(f"SUB _INBOX.all.{e} {i}\r\n" for i, e in enumerate(ends))) == ""
    before = delivered()
    assert Raw(near).ask("PUB _INBOX.all.app.7.x 0\r\n\r\nPUB _INBOX.all.app.8.y 0\r\n\r\n") == ""
    sids = [int((client.line() + client.line()).split()[2]) for _ in range(7)]
    assert sorted(sids) == [7, 8, 100, 101, 101, 102, 102]
    assert delivered() - before == 7


def test_a_reply_does_not_visit_all_clients_with_its_inbox_prefix(node: Node) -> None:
    check_a_shared_inbox(node, node)


def test_streams_are_found_by_subject_while_they_change(node: Node) -> None:
    client = Raw(node)

    def put(how: str, name: str, subject: str) -> None:
        config = {"name": name, "subjects": [subject]}
        assert "error" not in client.request(f"$JS.API.STREAM.{how}.{name}", config)

    def find(subject: str) -> str:
        return "".join(client.request("$JS.API.STREAM.NAMES", {"subject": subject})["streams"])

    put("CREATE", "A", "by.*")
    put("CREATE", "B", "by.*.>")
    assert [find(f"by.{end}") for end in ("x", "*", "x.>", ">")] == ["A", "A", "B", "AB"]
    put("UPDATE", "A", "to.*")
    assert [find(each) for each in ("by.x", "by.x.y", "to.x")] == ["", "B", "A"]
    client.request("$JS.API.STREAM.DELETE.B")
    put("UPDATE", "A", "by.x.y")
    assert client.request("by.x.y")["stream"] == "A"


def test_no_echo_leaves_out_own_messages(node: Node) -> None:
    quiet, other = Raw(node, echo=False), Raw(node)
    assert other.ask("SUB e g 1\r\n") == ""
    assert quiet.ask("SUB e 1\r\nSUB e g 2\r\n" + "PUB e 0\r\n\r\n" * 10) == ""
    assert other.ask().count("MSG") == 10


def test_refusals_keep_the_connection_and_malformed_input_ends_it(node: Node) -> None:
    many = "NATS/1.0\r\n" + "a:\r\n" * 200_001 + "\r\n"
    client = Raw(node)
    for text in (
        "PUB a..b 0\r\n\r\n",
        "PUB a.* 0\r\n\r\n",
        "PUB a b..c 0\r\n\r\n",
        "PUB a $JS.ACK.a.b.1.1.1.1.1 0\r\n\r\n",
        f"HPUB a {len(many)} {len(many)}\r\n{many}\r\n",
        "SUB a.# 1\r\n",
        "SUB a.>.b 1\r\n",
        f"SUB a {':' * 300} 1\r\n",
    ):
        assert re.fullmatch("-ERR 'Permissions Violation for .*\": .+'\r\n", client.ask(text)), text
    for text, error in (
        ("HELLO\r\n", "Unknown Protocol Operation"),
        ("PUB a 1\r\nxx\r\n", "Parser Error"),
        ("PUB a 2000000\r\n", "Maximum Payload Violation"),
        ("PUB " + "a" * 5000, "Maximum Control Line Exceeded"),
    ):
        assert Raw(node).ask(text) == f"-ERR '{error}'\r\n"


def test_requests_cross_between_nats_and_native_clients(node: Node) -> None:
    client = Raw(node)
    request = "PUB native _INBOX.r.1 2\r\nhi\r\n"
    assert client.ask("SUB _INBOX.r.* 1\r\nSUB foreign 2\r\n" + request) == (
        "HMSG _INBOX.r.1 1 38 38\r\nNATS/1.0 503\r\nNats-Subject: native\r\n\r\n\r\n"
    )
    reply = node.command("reply", "native", "--text", "ho", "--count", "1")
    with subprocess.Popen(reply) as responder:
        got: list[str] = []

        def is_served() -> bool:
            got[:] = [client.ask(request)]
            return "503" not in got[0]

        wait_for(is_served)
        assert (got[0] or client.line() + client.line()) == "MSG _INBOX.r.1 1 2\r\nho\r\n"
        assert responder.wait(PATIENCE) == 0
    with subprocess.Popen(node.command("req", "foreign", "hi"), stdout=subprocess.PIPE) as asker:
        client.send(f"PUB {client.line().split()[3]} 6\r\nanswer\r\n")
        assert b"answer" in asker.communicate(timeout=PATIENCE)[0]


def test_a_request_that_nobody_takes_has_no_responders(node: Node) -> None:
    text = "SUB r 1\r\nSUB gone 2\r\nPUB gone 0\r\n\r\nUNSUB 2\r\nPUB gone r 0\r\n\r\n"
    assert "503" in Raw(node).ask(text)
    assert "503" in Raw(node, echo=False).ask("SUB r 1\r\nSUB own 2\r\nPUB own r 0\r\n\r\n")


def test_tokens_roles_and_rules_apply(node: Node) -> None:
    assert Raw(node, auth_token="wrong").ask() == "-ERR 'Authorization Violation'\r\n"
    assert "Authorization Violation" in Raw(node, sig="x").ask()
    writer = Raw(node, auth_token=token_of(node, "w", "--role", "write"), name="the writer")
    reader = Raw(node, "", **{"user": "any", "pass": token_of(node, "r", "--role", "read")})
    assert "Subscription to" in writer.ask("SUB s 1\r\n")
    assert "Subscription to" in writer.ask("SUB _INBOX.> 1\r\n")
    assert "Publish to" in reader.ask("SUB s 1\r\nPUB s 0\r\n\r\n")
    assert writer.ask(f"SUB {INBOX}.* 1\r\nPUB s {INBOX}.1 0\r\n\r\n") == ""
    assert reader.ask(f"PUB {INBOX}.1 0\r\n\r\n") == f"MSG s 1 {INBOX}.1 0\r\n\r\n"
    assert writer.ask() == f"MSG {INBOX}.1 1 0\r\n\r\n"
    ruled = Raw(node, auth_token=token_of(node, "x", "--rule", "allow pub,sub topic:mine.#"))
    got = ruled.ask("SUB mine.> 1\r\nPUB theirs 0\r\n\r\nPUB mine.a 0\r\n\r\n")
    assert re.fullmatch('-ERR .*"theirs".*\r\nMSG mine.a 1 0\r\n\r\n', got), got
    address = (node.dir / "run/frontd-0.address").read_text().strip()
    url = f"http://{address}/v1/connections?search=writer"
    assert '"nats"' in run("curl", "--noproxy", "*", url)
    node.adminctl("user", "delete", "w", "--yes", "w")
    assert writer.line() == "-ERR 'User Authentication Expired'\r\n"


def test_only_long_inboxes_are_open_and_deny_rules_close_them(node: Node) -> None:
    client = Raw(node, auth_token=token_of(node, "asker", "--rule", "allow pub topic:echo"))
    assert client.ask(f"SUB {INBOX}.* 1\r\n") == ""
    assert "Subscription to" in client.ask(f"SUB {INBOX[:-1]}.* 2\r\n")
    assert "Publish to" in client.ask(f"PUB {INBOX[:-1]}.1 0\r\n\r\n")
    writer = Raw(node, auth_token=token_of(node, "no-rules", "--role", "write"))
    assert "Subscription to" in writer.ask("SUB _INBOX.alice.> 1\r\n")
    rule = "deny pub,sub topic:_INBOX.#"
    denied = Raw(node, auth_token=token_of(node, "denied", "--role", "write", "--rule", rule))
    assert "Subscription to" in denied.ask(f"SUB {INBOX}.* 1\r\n")
    assert "Publish to" in denied.ask(f"PUB {INBOX}.1 0\r\n\r\n")


def test_a_reply_subject_needs_the_right_to_publish_there(node: Node) -> None:
    client = Raw(node, auth_token=token_of(node, "sender", "--rule", "allow pub topic:echo"))
    responder = Raw(node)
    assert responder.ask("SUB echo 1\r\n") == ""
    got = client.ask(f"PUB echo payments 0\r\n\r\nPUB echo {INBOX}.1 0\r\n\r\n")
    assert re.fullmatch("-ERR .*reply subject'\r\n", got), got
    assert responder.ask() == f"MSG echo 1 {INBOX}.1 0\r\n\r\n"


def test_a_native_reply_topic_needs_that_right_too(node: Node) -> None:
    def field(tag: bytes, value: bytes) -> bytes:
        assert len(value) < 128
        return tag + bytes([len(value)]) + value

    token = token_of(node, "native", "--rule", "allow pub topic:echo").encode()
    host, port = (node.dir / "run/frontd-0.address").read_text().strip().split(":")
    with socket.create_connection((host, int(port)), PATIENCE) as native:
        file = native.makefile("rb")

        def ask(corr: int, body: bytes) -> bytes:
            native.sendall((len(body) + 2).to_bytes(4, "little") + bytes([0x10, corr]) + body)
            while True:
                frame = file.read(int.from_bytes(file.read(4), "little"))
                assert frame
                if frame.startswith(bytes([0x10, corr])):
                    return frame

        def publish(corr: int, reply: str) -> bytes:
            message = field(b"\x0a", b"echo") + field(b"\x2a", f">{reply}".encode())
            return ask(corr, field(b"\x4a", field(b"\x7a", message)))  # EsPublish

        auth = field(b"\x3a", field(b"\x0a", b"token") + field(b"\x12", token))
        ask(1, field(b"\x82\x01", auth))  # Hello
        assert b"reply_to: no role or rule" in publish(2, "payments")
        assert b"rule" not in publish(3, f"{INBOX}.1")


def test_a_slow_subscriber_does_not_stop_the_consumers_of_its_gateway(_: Node) -> None:
    with Node("--nats-port", "0", env={"RAILGUN_FRONTD_LIMITS_OUTBOUND_TOTAL": "4M"}) as node:
        url = f"http://{(node.dir / 'run/frontd-15.http').read_text().strip()}/metrics"
        node.adminctl("stream", "ensure", "jobs")
        node.adminctl("pub", "jobs", "x")
        node.adminctl("group", "ensure", "jobs", "g", "--from", "first")
        slow, client = Raw(node), Raw(node)
        assert slow.ask("SUB flood 1\r\n") == ""

        def fills_half() -> bool:
            assert client.ask(f"PUB flood 500000\r\n{'x' * 500000}\r\n") == ""
            text = run("curl", "--noproxy", "*", url)
            return int(re.findall(r"\nrailgun_outbound_bytes (\d+)", text)[0]) > 2_100_000

        wait_for(fills_half)
        client.send("SUB r 1\r\nPUB $JS.API.CONSUMER.MSG.NEXT.jobs.g r 0\r\n\r\n")
        assert client.line().startswith("MSG jobs 1 $JS.ACK.")
        slow.file.close()
        slow.socket.close()


def test_acknowledgements_without_a_leader_do_not_each_hold_up_the_connection(node: Node) -> None:
    node.adminctl("stream", "ensure", "hung")
    node.adminctl("pub", "hung", "x")
    worker, acks = Raw(node), ""
    worker.send("SUB r 1\r\n")
    for i in range(PATIENCE // 3 + 2):  # too many to wait 3 s for each
        node.adminctl("group", "ensure", "hung", f"g{i}", "--from", "first")
        worker.send(f"PUB $JS.API.CONSUMER.MSG.NEXT.hung.g{i} r 0\r\n\r\n")
        acks += f"PUB {worker.line().split()[3]} 0\r\n\r\n"
        worker.line()
    other = Raw(node)
    node.kill("logd", signal.SIGSTOP)
    try:
        assert other.ask(f"SUB t 1\r\n{acks}PUB t 0\r\n\r\n") == "MSG t 1 0\r\n\r\n"
    finally:
        node.kill("logd", signal.SIGCONT)


def test_a_gateway_takes_no_messages_before_it_knows_the_streams(_: Node) -> None:
    with Node("--nats-port", "0", env={"RAILGUN_FRONTD_TIMEOUTS_CATALOG": "60s"}) as node:
        node.adminctl("stream", "ensure", "early", "--set", "subjects=early")
        address = node.dir / "run/frontd-15.nats.address"
        address.unlink()
        node.kill("raftd", signal.SIGSTOP)
        try:
            node.kill("frontd-15")
            wait_for(lambda: address.exists() and node.address("nats"))
            client = Raw(node, protocol=0)
            client.send("PUB early 1\r\nx\r\n")
            Raw(node)  # its INFO shows that the gateway has had a turn since
        finally:
            node.kill("raftd", signal.SIGCONT)
        assert client.ask() == ""
        wait_for(lambda: node.adminctl("read", "early", "-f", "%p") == "x")


def test_tls_follows_info_and_a_stopping_node_says_so(_: Node) -> None:
    with Node("--nats-port", "0", env={"RAILGUN_FRONTD_NATS_TLS": "true"}) as node:
        assert "TLS Required" in Raw(node).ask()
        client = Raw(node, ca=node.adminctl("cert", "ca"))
        assert client.info["tls_required"] and client.info["client_ip"] == "127.0.0.1"
        assert client.ask("SUB t 1\r\nPUB t 0\r\n\r\n") == "MSG t 1 0\r\n\r\n"
    assert '"ldm":true' in client.line()


def test_a_burst_of_two_million_messages_loses_none(node: Node) -> None:
    """The burst is larger than the subscriber's output may become, and it begins to read late."""
    subscriber, publisher = Raw(node), Raw(node)
    assert subscriber.ask("SUB b 1\r\n") == ""
    part = f"PUB b 32\r\n{'x' * 32}\r\n" * 200_000
    left = 10 * 200_000 * len(f"MSG b 1 32\r\n{'x' * 32}\r\n")
    assert publisher.ask(part) == ""
    rest = threading.Thread(target=publisher.send, args=(part * 9,))
    rest.start()
    while left > 0:
        piece = subscriber.socket.recv(1 << 20)
        assert piece
        left -= len(piece)
    rest.join()
    assert (left, publisher.ask(), subscriber.ask()) == (0, "", "")


def test_a_subscriber_that_does_not_read_is_closed_and_stops_nobody(node: Node) -> None:
    stuck, publisher = Raw(node), Raw(node)
    assert stuck.ask("".join(f"SUB stuck {sid}\r\n" for sid in range(100))) == ""
    assert publisher.ask(f"PUB stuck 100000\r\n{'x' * 100_000}\r\n" * 10) == ""
    assert len(stuck.file.read()) < 100 * 10 * 100_000


def test_subscribers_of_a_stored_subject_get_its_reply_subject(node: Node) -> None:
    node.adminctl("stream", "ensure", "audit", "--set", "subjects=audited")
    responder, client = Raw(node), Raw(node)
    assert responder.ask("SUB audited 1\r\n") == ""
    client.send("SUB _INBOX.a.* 1\r\nPUB audited _INBOX.a.1 0\r\n\r\n")
    assert responder.line() == "MSG audited 1 _INBOX.a.1 0\r\n"
    assert '"seq":1' in client.line() + client.line()


def test_streams_answer_matching_subscriptions_and_follow_their_changes(node: Node) -> None:
    client = Raw(node)
    long = "l" * 70
    for sid, subject in enumerate(("*.a", f"{long}.*", f"{long}.*.x", f"{long}.a", f"{long}.b.>")):
        client.ask(f"SUB {subject} {sid}\r\n")

    def request(subject: str, body: str = "") -> str:
        text = f"PUB {subject} {long}.a {len(body)}\r\n{body}\r\n"
        answers = client.ask(text)
        while answers.count("MSG ") < 3:
            answers += client.line() + client.ask()
        assert sorted(re.findall(r"MSG \S+ (\d)", answers)) == ["0", "1", "3"], answers
        return answers

    for call, name, subject in ("CREATE", "e", "e1"), ("CREATE", "f", "f1"), ("UPDATE", "e", "e2"):
        request(f"$JS.API.STREAM.{call}.{name}", json.dumps({"name": name, "subjects": [subject]}))
        assert f'"stream":"{name}"' in request(subject)
    assert "503" in request("e1")
    request("$JS.API.STREAM.DELETE.f")
    assert "NATS/1.0 503" in request("f1")


def test_a_message_with_too_many_receivers_is_refused_alone(_: Node) -> None:
    with Node("--nats-port", "0", env={"RAILGUN_ROUTERD_LIMITS_FANOUT": "2"}) as node:
        client = Raw(node)
        assert client.ask("SUB * 1\r\nSUB wide 2\r\nSUB wide 3\r\n") == ""
        assert client.ask("PUB a 0\r\n\r\nPUB wide 0\r\n\r\nPUB b 0\r\n\r\n") == (
            "MSG a 1 0\r\n\r\nMSG b 1 0\r\n\r\n-ERR 'Permissions Violation for Publish to "
            '"wide": the message has too many receivers\'\r\n'
        )


def test_nats_js(node: Node) -> None:
    node.javascript("nats_core.mjs")


def test_nats_go(node: Node) -> None:
    node.go("nats_core.go", "nats")


def test_libnats(node: Node) -> None:
    with tempfile.TemporaryDirectory() as folder:
        program = Path(folder) / "client"
        run("cc", "-o", program, HERE / "nats_core.c", "-lnats")
        run(program, node.address("nats"))


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
