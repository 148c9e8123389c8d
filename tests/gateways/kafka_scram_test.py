"""Kafka's clients log in with SCRAM: librdkafka, kafka-python, kafkajs, and one that cheats."""

import base64
import hashlib
import hmac
from contextlib import closing

import kafka  # type: ignore[import]
from gateway_node import Node, main
from kafka.protocol import admin  # type: ignore[import]
from kafka_test import kcat, kcat_fails, stored, token_of
from kafka_wire_test import Client

MECHANISMS = "SCRAM-SHA-256", "SCRAM-SHA-512"


def login(user: str, token: str, mechanism: str, security: str = "sasl_plaintext") -> list[str]:
    settings = f"security.protocol={security} sasl.mechanism={mechanism} sasl.username={user}"
    return [f"-X{each}" for each in [*settings.split(), f"sasl.password={token}"]]


def begin(node: Node, user: str) -> tuple[Client, bytes]:
    """Send the first message. Return the server's."""
    client = Client(node).send(admin.SaslHandShakeRequest[1](MECHANISMS[0]))
    assert client.receive().error_code == 0
    client.send(admin.SaslAuthenticateRequest[0](f"n,,n={user},r=mine".encode()))
    return client, client.receive().sasl_auth_bytes


def last_message(user: str, token: str, challenge: bytes) -> bytes:
    nonce, salt, rounds = (each[2:] for each in challenge.split(b","))
    salted = hashlib.pbkdf2_hmac("sha256", token.encode(), base64.b64decode(salt), int(rounds))
    key = hmac.digest(salted, b"Client Key", "sha256")
    last = b"c=biws,r=" + nonce
    said = b",".join([f"n={user},r=mine".encode(), challenge, last])
    signature = hmac.digest(hashlib.sha256(key).digest(), said, "sha256")
    return last + b",p=" + base64.b64encode(bytes(a ^ b for a, b in zip(key, signature)))


def finish(client: Client, message: bytes) -> tuple[int, str | None]:
    reply = client.send(admin.SaslAuthenticateRequest[0](message)).receive()
    return reply.error_code, reply.error_message


def test_each_token_of_a_user_logs_in_with_each_client(node: Node) -> None:
    games = ("-N", "games")
    node.adminctl(*games, "stream", "ensure", "scores")
    first = token_of(node, *games, "user", "add", "ann", "--role", "write")
    second = token_of(node, "user", "token", "add", "ann")
    authority = node.dir / "ca.pem"
    authority.write_text(node.adminctl("cert", "ca"))
    for token, mechanism in zip((first, second), MECHANISMS):
        encrypted = [*login("ann", token, mechanism, "sasl_ssl"), f"-Xssl.ca.location={authority}"]
        kcat(node, "-P", "-t", "scores", *encrypted, stdin="librdkafka")
        with closing(  # uses SaslHandshake 0
            kafka.KafkaProducer(
                bootstrap_servers=node.address("kafka"),
                security_protocol="SASL_PLAINTEXT",
                sasl_mechanism=mechanism,
                sasl_plain_username="ann",
                sasl_plain_password=token,
            )
        ) as producer:
            producer.send("scores", b"python").get()
    assert len(stored(node, "scores", *games)) == 4
    assert "wrong user name" in kcat_fails(node, "-L", "-m1", *login("ann", "x", MECHANISMS[0]))
    node.javascript("kafka_scram.mjs", "ann", second)


def test_all_failures_look_alike_and_a_proof_works_only_once(node: Node) -> None:
    token = token_of(node, "user", "add", "bob", "--role", "read")
    other = token_of(node, "user", "add", "eve", "--role", "read")
    client, challenge = begin(node, "bob")
    proved = last_message("bob", token, challenge)
    assert finish(client, proved) == (0, None)
    failures = {finish(begin(node, "bob")[0], each) for each in (proved, b"c=biws", b",p=")}
    for user, password in ("bob", other), ("nobody", token), (token, token):
        wrong, challenge = begin(node, user)
        assert challenge.split(b",")[1:] == begin(node, user)[1].split(b",")[1:]
        failures.add(finish(wrong, last_message(user, password, challenge)))
        assert wrong.input.read(1) == b""
    assert [code for code, _ in failures] == [58]
    assert "SCRAM for user bob" in node.log() and token not in node.log()


def test_revoking_ends_the_connection_and_the_logins_that_have_begun(node: Node) -> None:
    token = token_of(node, "user", "add", "joe", "--role", "read")
    (client, challenge), (late, late_challenge) = begin(node, "joe"), begin(node, "joe")
    assert finish(client, last_message("joe", token, challenge))[0] == 0
    node.adminctl("user", "token", "revoke", "joe", token[5:13])
    assert client.input.read(1) == b""
    assert finish(late, last_message("joe", token, late_challenge))[0] == 58


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
