"""Kafka and NATS clients log in with passwords that are bound to users."""

import base64
import hashlib
import hmac
import json
import re
import socket
import subprocess
import time
from contextlib import closing

import kafka  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, run, wait_for
from kafka.protocol import admin  # type: ignore[import]
from kafka_scram_test import MECHANISMS, begin, finish, last_message, login
from kafka_test import kcat, stored
from kafka_wire_test import Client
from nats_test import Raw, token_of

BCRYPT = "$2a$10$NOJZuf4pZ8ax1pV/OWmIjOK9qVsyhzCNA1QrM5/kvIYKkmLxc.e6m"  # of "right"
REFUSED = "-ERR 'Authorization Violation'\r\n"
WELCOME = "PONG\r\n"


def bind(node: Node, user: str, name: str, secret: str, *options: str) -> None:
    file = node.dir / "secret"
    file.write_text(secret + "\n", encoding="utf-8")
    node.adminctl("user", "bind", user, f"password:{name}", "--secret-file", str(file), *options)


def metric(node: Node, name: str) -> int:
    address = (node.dir / "run/frontd-15.http").read_text().strip()
    text = run("curl", "-sf", "--noproxy", "*", f"http://{address}/metrics")
    return int(re.findall(rf"^railgun_{name}\b.* (\d+)$", text, re.M)[0])


def plain(node: Node, message: str) -> tuple[int, str | None]:
    client = Client(node).send(admin.SaslHandShakeRequest[1]("PLAIN"))
    assert client.receive().error_code == 0
    return finish(client, message.encode())


def scram(node: Node, name: str, password: str) -> int:
    client, challenge = begin(node, name)
    return finish(client, last_message(name, password, challenge))[0]


class Nats:
    """A NATS login from an address of the loopback network. It does not wait for the answer."""

    def __init__(self, node: Node, name: str, password: str, source: str = "127.0.0.1") -> None:
        host, port = node.address("nats").split(":")
        options = json.dumps({"verbose": False, "user": name, "pass": password})
        with socket.create_connection((host, int(port)), PATIENCE, (source, 0)) as connection:
            connection.sendall(f"CONNECT {options}\r\nPING\r\n".encode())
            self.file = connection.makefile("rb")

    def answer(self) -> str:
        """Return the next line of interest, or nothing at the end."""
        while (line := self.file.readline()).startswith((b"INFO", b"PING")):
            pass
        return line.decode()


def test_clients_log_in_with_odd_names_and_passwords(node: Node) -> None:
    games = "-N", "games"
    name, password = "cn=änn,o=2C@corp", "pä\u00adß, \u2168=🔑 "  # SASLprep would change it
    node.adminctl(*games, "stream", "ensure", "scores")
    node.adminctl(*games, "user", "add", "ann", "--role", "write")
    bind(node, "ann", name, password)
    bind(node, "ann", "ann@corp", password)
    for mechanism in "PLAIN", *MECHANISMS:
        kcat(node, "-P", "-t", "scores", *login(name, password, mechanism), stdin="librdkafka")
        with closing(  # uses SaslHandshake 0, and does not escape names
            kafka.KafkaProducer(
                bootstrap_servers=node.address("kafka"),
                security_protocol="SASL_PLAINTEXT",
                sasl_mechanism=mechanism,
                sasl_plain_username="ann@corp",
                sasl_plain_password=password,
            )
        ) as producer:
            producer.send("scores", b"python").get()
    assert len(stored(node, "scores", *games)) == 6
    assert Nats(node, name, password).answer() == WELCOME
    node.javascript("kafka_scram.mjs", name, password)


def test_refusals_look_alike_and_the_log_has_only_bound_names(node: Node) -> None:
    token = token_of(node, "bob", "--role", "read")
    bind(node, "bob", "bob@corp", "secret-1")
    for right in "\0bob@corp\0secret-1", "bob@corp\0bob@corp\0secret-1", f"\0bob@corp\0{token}":
        assert plain(node, right) == (0, None)
    wrong = ["\0bob@corp\0" + each for each in ("secret-2", "", "secret-1\0", "secret-1 ")]
    wrong += ["\0bob\0secret-1", "\0secret-1\0x", "\0\0secret-1", "root\0bob@corp\0secret-1"]
    assert [code for code, _ in {plain(node, each) for each in wrong}] == [58]
    assert scram(node, "bob@corp", token) == scram(node, "bob", "secret-1") == 58
    wait_for(lambda: 'is wrong" identity="password:bob@corp"' in node.log())
    assert "secret-" not in node.log()
    client = Raw(node, **{"user": "bob@corp", "pass": "secret-1"})
    assert "Permissions Violation" in client.ask("PUB news 0\r\n\r\n")
    wait_for(lambda: re.search('user=bob .* identity="password:bob@corp" verb=pub', node.log()))


def test_a_password_under_the_own_name_takes_scram_from_tokens(node: Node) -> None:
    token = token_of(node, "eve", "--role", "read")
    bind(node, "eve", "eve", "word")
    assert (scram(node, "eve", "word"), scram(node, "eve", token)) == (0, 58)
    node.adminctl("user", "unbind", "eve", "password:eve")
    assert (scram(node, "eve", "word"), scram(node, "eve", token)) == (58, 0)
    bind(node, "eve", "eve", BCRYPT, "--hashed")
    assert scram(node, "eve", token) == plain(node, "\0eve\0right")[0] == 0
    node.adminctl("user", "unbind", "eve", "password:eve")


def test_a_new_password_ends_all_that_came_from_the_old_one(node: Node) -> None:
    node.adminctl("user", "add", "joe", "--role", "read")
    bind(node, "joe", "joe", "old")
    bind(node, "joe", "other", "old")
    first, other = Nats(node, "joe", "old"), Raw(node, **{"user": "other", "pass": "old"})
    assert first.answer() == WELCOME
    late, challenge = begin(node, "joe")
    bind(node, "joe", "joe", "new")
    assert "Authentication Expired" in first.answer()
    late.send(admin.SaslAuthenticateRequest[0](last_message("joe", "new", challenge)))
    assert late.input.read(1) == b""  # it had the old salt, and should try again
    assert Nats(node, "joe", "old").answer() == REFUSED
    assert Nats(node, "joe", "new").answer() == WELCOME
    assert "Permissions Violation" in other.ask("PUB news 0\r\n\r\n")
    node.adminctl("user", "unbind", "joe", "password:other")
    assert "Authentication Expired" in other.line()
    assert Nats(node, "other", "old").answer() == REFUSED


def test_a_verifier_of_kafka_is_imported_and_unknown_names_imitate_it(_: Node) -> None:
    salt = b"a salt of twenty-six bytes"
    salted = hashlib.pbkdf2_hmac("sha256", b"word", salt, 8192)
    parts = {
        "salt": salt,
        "storedKey": hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest(),
        "serverKey": hmac.digest(salted, b"Server Key", "sha256"),
    }
    record = {key: base64.b64encode(value).decode() for key, value in parts.items()}
    with Node() as node:
        node.adminctl("user", "add", "shop", "--role", "read")
        bind(node, "shop", "shop", json.dumps({**record, "iterations": 8192}), "--hashed")
        assert scram(node, "shop", "word") == plain(node, "\0shop\0word")[0] == 0
        assert scram(node, "shop", "ward") == plain(node, "\0shop\0ward")[0] == 58
        first, second = (
            [begin(node, f"nobody{n}")[1].split(b",")[1:] for n in range(30)] for _ in range(2)
        )
        assert first == second and len({each for each, _ in first}) == 30
        assert {(len(each), count) for each, count in first} == {(26, b"i=4096"), (38, b"i=8192")}


def status(node: Node) -> bytes:
    command = node.command("cluster", "status")
    return subprocess.run(command, capture_output=True, check=False).stdout


def test_many_wrong_passwords_stop_nobody_else(_: Node) -> None:
    with Node() as node:
        token = token_of(node, "shop", "--role", "write,read")
        for name in "known", "new":
            bind(node, "shop", name, BCRYPT, "--hashed")
        assert scram(node, "known", "right") == 58
        assert Nats(node, "nobody", "right").answer() == REFUSED
        assert metric(node, "password_checks_total") == 1  # unknown names take as long
        with node.hang_gateway():
            crowd = [Nats(node, "known", "right") for _ in range(300)]
        assert {each.answer() for each in crowd} == {WELCOME}
        assert metric(node, "password_checks_total") == 2
        connected = Raw(node, **{"user": "known", "pass": "right"})
        assert connected.ask("SUB news 1\r\n") == ""

        with node.hang_gateway():
            flood = [Nats(node, "new", f"guess-{n}", "127.0.0.2") for n in range(500)]
        wait_for(lambda: metric(node, "passwords_turned_away_total"))
        wait_for(lambda: b"checks passwords too slowly" in status(node))  # for 30 s only
        assert Nats(node, "new", "right", "127.0.0.3").answer() == WELCOME
        assert connected.ask("PUB news 0\r\n\r\n") == "MSG news 1 0\r\n\r\n"
        assert 0 < metric(node, "password_checks_waiting") <= 256
        answers = (each.answer() for each in reversed(flood))
        assert next(each for each in answers if each != REFUSED) == ""

        paused = metric(node, "passwords_paused_total")
        assert Nats(node, "known", token, "127.0.0.2").answer() == WELCOME
        assert metric(node, "passwords_paused_total") == paused
        assert Nats(node, "known", "right", "127.0.0.2").answer() == WELCOME
        assert metric(node, "passwords_paused_total") == paused + 1


def test_any_bytes_are_a_password_and_the_log_has_the_whole_name(node: Node) -> None:
    name, file = "n" * 1000, node.dir / "latin"
    file.write_bytes(b"gr\xfcn\n")
    node.adminctl("user", "add", "long", "--role", "read")
    node.adminctl("user", "bind", "long", f"password:{name}", "--secret-file", str(file))
    client = Client(node).send(admin.SaslHandShakeRequest[1]("PLAIN"))
    assert client.receive().error_code == finish(client, f"\0{name}\0grün".encode("latin"))[0] == 0
    wait_for(lambda: scram(node, name, "x") and f'identity="password:{name}"' in node.log())
    assert any(f"identity password:{name}" in log.read_text() for log in node.dir.glob("log/*"))


def test_unknown_names_also_have_one_salt_for_both_mechanisms(node: Node) -> None:
    def salt(name: str, mechanism: str) -> bytes:
        client = Client(node).send(admin.SaslHandShakeRequest[1](mechanism))
        client.send(admin.SaslAuthenticateRequest[0](f"n,,n={name},r=a".encode())).receive()
        return bytes(client.receive().sasl_auth_bytes).split(b",")[1]

    node.adminctl("user", "add", "sal", "--role", "read")
    bind(node, "sal", "sal0", "word")
    known, *unknown = (len({salt(f"sal{n}", each) for each in MECHANISMS}) for n in range(30))
    assert known == 1 and set(unknown) == {1, 2}


def test_an_address_has_a_hundred_guesses_a_second(node: Node) -> None:
    node.adminctl("user", "add", "gus", "--role", "read")
    bind(node, "gus", "gus", "word")
    clients = [begin(node, "gus")[0] for _ in range(310)]
    start = time.monotonic()
    for client in clients:
        client.send(admin.SaslAuthenticateRequest[0](b"wrong"))
    answers = sum(len(client.input.read(1)) for client in clients)
    assert 0 < answers <= 100 * (2 + time.monotonic() - start)
    assert scram(node, "gus", "word") == 0


def test_unknown_names_leave_the_thread_free_and_waiting_is_no_timeout(_: Node) -> None:
    with Node(env={"RAILGUN_FRONTD_TIMEOUTS_HELLO": "1s"}) as node:
        node.adminctl("user", "add", "shop", "--role", "read")
        bind(node, "shop", "shop", BCRYPT, "--hashed")
        with node.hang_gateway():
            flood = [Nats(node, f"nobody{n}", "right") for n in range(25)]
        assert Nats(node, "shop", "right").answer() == WELCOME
        assert {each.answer() for each in flood} == {REFUSED}
        assert metric(node, "password_checks_total") < 10


if __name__ == "__main__":
    main(globals())
