"""An issuer's token logs in with every protocol, as the user of its subject or of a claim."""

import asyncio
import json
import struct
import subprocess
import tarfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from typing import Any

import amqp_monitor_test
import pika  # type: ignore[import]
from amqp_wire import Wire, raw
from gateway_node import HERE, PATIENCE, Node, main, run, wait_for
from kafka.protocol import admin  # type: ignore[import]
from kafka_oidc_test import login as kafka_login
from kafka_oidc_test import variables
from kafka_test import kcat, login
from kafka_wire_test import Client
from nats_test import Raw
from oidc_issuer import Issuer, Key
from rights_native import ERRORS, Link, client_address, decode, encode
from websockets.client import connect

PORTS = "--nats-port", "0", "--kafka-port", "0", "--amqp-port", "0"
ANN: dict[str, object] = {"sub": "u-17", "email": "ann@corp.example"}


def node_of(issuer: Issuer, *options: str) -> Node:
    return Node(*options or PORTS, env=variables(issuer=issuer.url, audience="streams"))


def add(node: Node, user: str, identity: str, *rights: str) -> None:
    node.adminctl("user", "add", user, *rights)
    node.adminctl("user", "bind", user, identity)


@contextmanager
def company() -> Iterator[tuple[Issuer, Node]]:
    """A node whose user `staff` has the tokens of the group `staff`."""
    with Issuer() as issuer, node_of(issuer) as node:
        add(node, "staff", "claim:groups=staff", "--role", "write,read,admin")
        node.adminctl("stream", "ensure", "orders")
        yield issuer, node


def http(node: Node, token: str, path: str, method: str = "GET") -> tuple[int, Any]:
    with closing(HTTPConnection(*client_address(node), timeout=PATIENCE)) as link:
        link.request(method, path, headers={"Authorization": f"Bearer {token}"} if token else {})
        answer = link.getresponse()
        return answer.status, json.load(answer)


def user_of(node: Node, token: str) -> str | None:
    status, answer = http(node, token, "/v1/whoami")
    assert status in (200, 401), answer
    return str(answer["user"]["name"]) if status == 200 else None


def amqp(node: Node, token: str) -> Any:
    return pika.BlockingConnection(pika.URLParameters(node.amqp_url(f"any:{token}")))


def amqp_admits(node: Node, token: str) -> bool:
    try:
        amqp(node, token).close()
    except pika.exceptions.ProbableAuthenticationError:
        return False
    return True


def logs_its_length(node: Node, token: str) -> bool:
    """The audit log takes only ten refused logins in a second, so the caller repeats this."""
    with suppress(pika.exceptions.AMQPConnectionError):
        amqp(node, token)
    return "its password or token is too long" in node.log()


def socket_admits(node: Node, token: str) -> bool:
    async def greet() -> bool:
        frame = encode("Frame", {"corr": 1, "hello": {"auth": auth(token)}})
        async with connect("ws://%s:%d/v1/socket" % client_address(node)) as socket:
            await socket.send(len(frame).to_bytes(4, "little") + frame)
            answer = await socket.recv()
            return isinstance(answer, bytes) and "hello_ok" in decode("Frame", answer[4:])

    return asyncio.run(greet())


def auth(token: str) -> dict[str, str]:
    return {"mechanism": "token", "data": token}


PROTOCOLS: dict[str, Callable[[Node, str], bool]] = {
    "native": lambda node, token: Link(node, token).is_in,
    "HTTP": lambda node, token: user_of(node, token) is not None,
    "WebSocket": socket_admits,
    "NATS token": lambda node, token: Raw(node, auth_token=token).ask() == "",
    "NATS password": lambda node, token: Raw(node, "", **{"user": "a", "pass": token}).ask() == "",
    "AMQP": amqp_admits,
    "AMQP's API": lambda node, token: amqp_monitor_test.get(node, "whoami", f"a:{token}")[0] == 200,
    "Kafka": lambda node, token: kafka_login(node, token) == "ok",
}


def test_every_protocol_admits_the_same_tokens(_: Node) -> None:
    with company() as (issuer, node):
        add(node, "shop", "oidc:shop@clients", "--role", "write")
        staff: dict[str, object] = {**ANN, "groups": ["staff"]}
        many = ["staff", *(f"{number:036}" for number in range(280))]  # nearly 15 KiB
        good = issuer.token(), issuer.token(**staff), issuer.token(**ANN, groups=many)
        header, _claims, signature = good[0].split(".")
        bad = {
            "unbound": issuer.token(**ANN, groups=["guests"]),
            "another audience, as in an ID token": issuer.token(**staff, aud="dashboard"),
            "another issuer": issuer.token(**staff, iss="https://other.example"),
            "expired": issuer.token(**staff, exp=time.time() - 60),
            "changed": f"{header}.{good[1].split('.')[1]}.{signature}",
            "opaque": "2YotnFZFEjr1zCsicMWpAA",
        }
        for protocol, admits in PROTOCOLS.items():
            assert [admits(node, token) for token in good] == [True] * 3, protocol
            assert not [name for name, token in bad.items() if admits(node, token)], protocol
        wait_for(lambda: logs_its_length(node, issuer.token(groups=many * 2)))
        kcat(node, "-P", "-t", "orders", *login(good[1]), stdin="by PLAIN\n")
        assert node.adminctl("read", "orders") == "by PLAIN\n"
        logs = "".join(log.read_text() for log in node.dir.glob("log/*.log"))
        assert "aud is not in oidc.audience" in logs and "eyJ" not in logs


def test_a_login_waits_for_a_new_key(_: Node) -> None:
    with company() as (issuer, node):
        assert user_of(node, issuer.token(groups="staff")) == "staff"
        issuer.keys = [Key("second")]
        assert user_of(node, issuer.token(groups="staff")) == "staff"


def test_adminctl_the_audit_log_and_the_connections_name_the_person(_: Node) -> None:
    with company() as (issuer, node):
        token = issuer.token(**ANN, groups=["staff", *(f"{n:036}" for n in range(200))])
        env = {"RAILGUN_SERVER": "railgun://%s@%s:%d" % (token, *client_address(node))}
        me = json.loads(run(node.program, "-o", "json", "whoami", env=env))
        assert (me["user"], me["person"]) == ("staff", "ann@corp.example")
        run(node.program, "stream", "ensure", "anns", env=env)
        named = 'identity="claim:groups=staff" holder="oidc:u-17" person="ann@corp.example"'
        log = node.dir / "log/frontd.log"
        wait_for(lambda: any(named in x and '"anns"' in x for x in log.read_text().splitlines()))
        assert amqp_monitor_test.get(node, "PUT queues/%2F/mails", f"a:{token}", {})[0] == 201
        wait_for(lambda: any(named in x and "mails" in x for x in node.log().splitlines()))
        nats = Raw(node, auth_token=token)
        assert nats.ask() == ""
        listed = json.loads(node.adminctl("-o", "json", "connection", "ls"))
        assert [x["person"] for x in listed if x["protocol"] == "nats"] == ["ann@corp.example"]


def test_a_ticket_hides_a_long_token_and_keeps_its_namespace(_: Node) -> None:
    with company() as (issuer, node):
        token = issuer.token(**ANN, groups=["staff", "g" * 3000])

        def ticket() -> str:
            return str(http(node, token, "/v1/tickets", "POST")[1]["ticket"])

        first = ticket()
        hidden = bytes.fromhex(first.split(".")[1])
        assert not any(token[at : at + 8].encode() in hidden for at in range(len(token) - 8))
        assert http(node, "", f"/v1/whoami?ticket={first}")[1]["person"] == "ann@corp.example"
        assert http(node, "", f"/v1/whoami?ticket={first}")[0] == 401
        node.adminctl("user", "set", "staff", "--rule", "allow sub blue/stream:#")
        assert http(node, token, "/v1/whoami?namespace=blue")[0] == 200
        assert http(node, "", f"/v1/whoami?namespace=blue&ticket={ticket()}")[0] == 401


def expect_ends(node: Node, token: str, end: Callable[[], object]) -> None:
    """Log in with the protocols that keep a connection, and wait until `end` has closed each."""
    native, nats, rabbit = Link(node, token), Raw(node, auth_token=token), amqp(node, token)
    events = HTTPConnection(*client_address(node), timeout=PATIENCE)
    headers = {"Authorization": f"Bearer {token}", "Accept": "text/event-stream"}
    events.request("GET", "/v1/streams/orders/records", headers=headers)
    stream = events.getresponse()
    assert native.is_in and nats.ask() == "" and stream.status == 200
    end()
    while "error" not in (frame := native.receive()):
        native.send("pong", {})
    assert ERRORS[decode("Error", frame["error"])["code"]] == "AUTH_EXPIRED"
    assert "-ERR 'User Authentication" in nats.line()
    assert b"AUTH_EXPIRED" in stream.read()
    try:
        rabbit.sleep(PATIENCE)
    except pika.exceptions.ConnectionClosedByBroker:
        return
    raise AssertionError("AMQP's connection is still open")


def test_expiry_and_unbinding_end_the_logins(_: Node) -> None:
    with company() as (issuer, node):
        assert PROTOCOLS["AMQP"](node, issuer.token(groups="staff"))  # all have started
        short = issuer.token(groups="staff", exp=time.time() + 5)
        expect_ends(node, short, lambda: None)
        assert user_of(node, short) is None
        node.adminctl("user", "add", "left", "--rule", "deny sub stream:#", "--force")
        token = issuer.token(**ANN, groups="staff")
        expect_ends(node, token, lambda: node.adminctl("user", "bind", "left", "oidc:u-17"))
        assert user_of(node, token) == "left"
        token = issuer.token(groups="staff")
        unbind = "user", "unbind", "staff", "claim:groups=staff"
        expect_ends(node, token, lambda: node.adminctl(*unbind))
        assert user_of(node, token) is None


def update_secret(token: str) -> bytes:
    """pika does not know this method of AMQP."""
    return raw(1, struct.pack(">HHI", 10, 70, len(token)) + token.encode() + b"\0", 0)


def log_in_plainly(client: Client, token: str) -> int:
    """Return Kafka's error code."""
    assert client.send(admin.SaslHandShakeRequest[1]("PLAIN")).receive().error_code == 0
    request = admin.SaslAuthenticateRequest[1](f"\0any\0{token}".encode())
    return int(client.send(request).receive().error_code)


def test_an_open_connection_takes_a_new_token_only_of_the_same_person(_: Node) -> None:
    with company() as (issuer, node):
        later = int(time.time()) + 7200
        first, second = (issuer.token(**ANN, groups="staff", exp=later + n) for n in (0, 60))
        other = issuer.token(sub="u-18", groups="staff")
        link = Link(node, first)
        assert "error" in link.ask("auth", auth(other))
        renewed = decode("AuthOk", link.ask("auth", auth(second))["auth_ok"])
        assert renewed["expires_us"] == (later + 60) * 10**6
        kafka = Client(node)
        codes = [log_in_plainly(kafka, token) for token in (first, second, other)]
        assert codes == [0, 0, 58]
        with Wire(node, password=first) as wire:
            wire.send(update_secret(second))
            assert wire.file.read(12) == raw(1, struct.pack(">HH", 10, 71), 0)
            wire.send(update_secret(other))
            assert wire.read(pika.spec.Connection.Close).reply_code == 530


def test_claims_choose_the_user_that_has_the_rights_of_all(_: Node) -> None:
    with Issuer() as issuer, node_of(issuer, "--nats-port", "0") as node:
        add(node, "readers", "claim:groups=all", "--role", "read")
        add(node, "writers", "claim:groups=dev", "--role", "read,write")
        add(node, "twins", "claim:groups=twin", "--role", "write,read")
        add(node, "ops", "claim:realm_access.roles=ops", "--role", "operator")
        add(node, "makers", "claim:https://corp.example/teams=CN=a,O=b", "--role", "admin")
        add(node, "team", "claim:groups=team", "--rule", "allow sub stream:team")
        add(node, "temps", "claim:groups=temp", "--role", "read", "--rule", "deny sub stream:pay")
        node.adminctl("-N", "blue", "user", "add", "blues", "--role", "read")
        node.adminctl("user", "bind", "blues", "claim:groups=blue")
        add(node, "own", "oidc:u-1", "--role", "write")
        ops = {"realm_access": {"roles": ["offline_access", "ops"]}}
        cases: list[tuple[str | None, dict[str, Any]]] = [
            (None, {}),
            (None, {"groups": ["All", "al", 7, ["all"], {"all": "all"}], "roles": ["ops"]}),
            (None, {"https://corp.example/teams=CN": "a,O=b"}),
            ("makers", {"https://corp.example/teams": "CN=a,O=b"}),
            ("readers", {"groups": ["unbound", "all"]}),
            ("writers", {"groups": ["all", "dev"]}),
            ("twins", {"groups": ["dev", "all", "twin"]}),
            ("ops", {"groups": ["all", "dev", "team", "blue"], **ops}),
            ("temps", {"groups": ["all", "temp"]}),
            (None, {"groups": ["temp"], **ops}),
            (None, {"groups": ["dev", "temp"]}),
            (None, {"groups": ["dev", "team"]}),
            (None, {"groups": ["dev", "blue"]}),
            ("own", {"sub": "u-1", **ops}),
        ]
        for user, claims in cases:
            for order in 1, -1:
                claims["groups"] = claims.get("groups", [])[::order]
                assert user_of(node, issuer.token(**claims)) == user, claims
        assert "bound to several users" in (node.dir / "log/frontd.log").read_text()
        run(node.program, "down", "--dir", node.dir)
        with Issuer(*issuer.keys) as other:
            node.env.update(variables(issuer=other.url))
            node.up()
            assert user_of(node, other.token(groups="all")) is None


def test_a_claim_needs_level_7(_: Node) -> None:
    with Issuer() as issuer:
        old = node_of(issuer, "--nats-port", "0")
        with tarfile.open(HERE / "../compat/80771a3/data.tar.xz") as archive:
            archive.extractall(old.dir)
        with old as node:
            add(node, "staff", "oidc:u-17", "--role", "read")
            bind = node.command("user", "bind", "staff", "claim:groups=staff")
            refused = subprocess.run(bind, capture_output=True, text=True, check=False)
            assert refused.returncode != 0 and "adminctl cluster upgrade" in refused.stderr
            node.adminctl("cluster", "upgrade")
            run(*bind)
            assert user_of(node, issuer.token(groups="staff")) == "staff"


def test_a_restore_from_the_object_store_brings_the_claims(_: Node) -> None:
    with company() as (issuer, old), node_of(issuer, "--nats-port", "0") as new:
        (old.dir / "store").mkdir()
        old.adminctl("store", "set", f"dir:{old.dir}/store")
        old.adminctl("store", "ship", "--wait")
        (new.dir / "key").write_text(old.adminctl("store", "key"))
        new.adminctl("restore", "--from", f"dir:{old.dir}/store", "--key", f"{new.dir}/key")
        new.adminctl("cluster", "resume")
        assert user_of(new, issuer.token(groups="staff")) == "staff"


if __name__ == "__main__":
    main(globals())
