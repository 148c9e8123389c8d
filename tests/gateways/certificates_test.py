"""Kafka, NATS and AMQP clients log in with certificates from the company's authorities."""

import json
import os
import socket
import ssl
import subprocess
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

import pika  # type: ignore[import]
from amqp_access_test import is_turned_away
from gateway_node import PATIENCE, Node, main, run, wait_for
from kafka.protocol import admin  # type: ignore[import]
from kafka_acls_test import DENY, TOPIC, WRITE, acl, create, root_of
from kafka_test import kcat, kcat_fails, login, stored, token_of
from kafka_wire_test import Client
from rights_amqp import Link

FOLDER = tempfile.TemporaryDirectory(prefix="rg-")
FILES = Path(FOLDER.name)
TRUSTED = FILES / "trusted"
AUTHORITY = "basicConstraints=critical,CA:TRUE"
SIGNING = f"""[ca]
default_ca=it
[it]
database={FILES}/index
new_certs_dir={FILES}
rand_serial=yes
default_md=sha256
unique_subject=no
copy_extensions=copy
policy=any
[any]
O=optional
CN=optional
emailAddress=optional
"""


def issue(
    name: str, subject: str, by: str, *extensions: str, curve: str = "P-256", life_s: int = 86400
) -> str:
    """Write NAME.key, and NAME.pem with the chain below the root. Return the name."""
    key, pem, issuer = FILES / f"{name}.key", FILES / f"{name}.pem", FILES / f"{by}.pem"
    request = f"req -new -utf8 -noenc -newkey ec -pkeyopt ec_paramgen_curve:{curve} -keyout {key}"
    added = [word for each in extensions for word in ("-addext", each)]
    run("openssl", *request.split(), "-subj", subject, *added, "-out", FILES / "request")
    end = time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + life_s))
    sign = f"ca -batch -notext -config {FILES}/signing -in {FILES}/request"
    sign += f" -keyfile {FILES}/{by}.key -startdate 200101000000Z -enddate {end}"
    sign += " -selfsign" if by == name else f" -cert {issuer}"
    pem.write_text(run("openssl", *sign.split()) + (issuer.read_text() if "sub" in by else ""))
    return name


def trust(*names: str) -> None:
    pem = "".join((FILES / f"{n}.pem").read_text() for n in names)
    (FILES / "next").write_text(pem, "utf-8-sig", newline="\r\n")
    (FILES / "next").replace(TRUSTED)


def bind(node: Node, user: str, name: str) -> str:
    token = token_of(node, "user", "add", user, "--rule", f"allow pub stream:{user}")
    node.adminctl("user", "bind", user, f"cert:{name}")
    return token


def context_of(name: str, version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=FILES / "root.pem")
    context.maximum_version = version
    context.load_cert_chain(FILES / f"{name}.pem", FILES / f"{name}.key")
    return context


class Nats:
    def __init__(
        self, node: Node, tls: ssl.SSLContext, session: ssl.SSLSession | None = None, **options: str
    ) -> None:
        port = int(node.address("nats").rpartition(":")[2])
        plain = socket.create_connection(("127.0.0.1", port), PATIENCE)
        plain.makefile("rb").readline()
        self.link = tls.wrap_socket(plain, server_hostname="localhost", session=session)
        self.input = self.link.makefile("rb")
        self.link.sendall(f"CONNECT {json.dumps({'verbose': False, **options})}\r\n".encode())

    def is_in(self) -> bool:
        with suppress(ConnectionError, ssl.SSLError):
            self.link.sendall(b"PING\r\n")
            return b"PONG\r\n" in self.input
        return False


def is_refused(node: Node, name: str, reason: str) -> bool:
    """The audit log has room for ten lines in a second, so try until there is one."""
    start = len(node.log())
    wait_for(lambda: Nats(node, context_of(name)).is_in() or "login refused" in node.log()[start:])
    return reason in node.log()[start:]


def test_an_amqp_client_logs_in_with_its_certificate_or_with_a_token_inside_tls(node: Node) -> None:
    def holder(name: str, by: str) -> dict[str, Any]:
        tls = context_of(issue(name, f"/CN={name}", by))
        return {"ssl_options": pika.SSLOptions(tls, "localhost")}

    external = {"credentials": pika.credentials.ExternalCredentials()}
    token, own = bind(node, "hare", "CN=hare"), holder("hare", "root")
    for link in Link(node, **own, **external), Link(node, token, **holder("unbound", "root")):
        assert link.may("basic_publish", "", "hare", "x", pika.BasicProperties(user_id="hare"))
        assert not link.may("basic_publish", "", "other", "x")
    none = {"ssl_options": pika.SSLOptions(ssl.create_default_context(cafile=FILES / "root.pem"))}
    for wrong in holder("unbound", "root"), holder("hare", "twin"), none:
        assert is_turned_away(403, node, **wrong, **external)


def test_a_kafka_client_gets_the_rights_of_its_subject_unless_it_has_a_token(node: Node) -> None:
    def holder(name: str) -> list[str]:
        files = {"ca": "root.pem", "certificate": f"{name}.pem", "key": f"{name}.key"}
        return ["-P", *(f"-Xssl.{what}.location={FILES / file}" for what, file in files.items())]

    bind(node, "shop", "CN=shop, O=Corp")
    token = bind(node, "till", "CN=till")
    for stream in "shop", "till":
        node.adminctl("stream", "ensure", stream)
    own = issue("shop", "/O=Corp/CN=shop", "root")
    foreign = issue("foreign", "/O=Corp/CN=shop", "twin")
    kcat(node, *holder(own), "-Xsecurity.protocol=ssl", "-tshop", stdin="x")
    for name, topic in (own, "till"), (foreign, "shop"):
        assert "uthoriz" in kcat_fails(node, *holder(name), "-Xsecurity.protocol=ssl", "-t", topic)
        kcat(node, *holder(name), *login(token, "sasl_ssl"), "-ttill", stdin="x")
    assert (len(stored(node, "shop")), len(stored(node, "till"))) == (1, 2)
    assert Nats(node, context_of(foreign), auth_token=token).is_in()
    assert not Nats(node, context_of(own), auth_token=token[:-1]).is_in()
    assert not Nats(node, context_of(own), None, **{"user": "shop", "pass": "wrong"}).is_in()


def test_sasl_after_the_certificate_was_taken_is_no_login_error(node: Node) -> None:
    bind(node, "slow", "CN=slow")
    tls, client = context_of(issue("slow", "/CN=slow", "root")), Client(node)
    client.socket = tls.wrap_socket(client.socket, server_hostname="localhost")
    client.input = client.socket.makefile("rb")
    client.send(admin.ListGroupsRequest[0]()).receive()
    assert client.send(admin.SaslHandShakeRequest[1]("PLAIN")).input.read(1) == b""


def test_an_alternative_name_escapes_no_acl_of_the_subject(node: Node) -> None:
    bind(node, "bill", "dns:bill")
    client = Nats(node, context_of(issue("bill", "/CN=bill", "root", "subjectAltName=DNS:bill")))
    assert client.is_in()
    assert create(root_of(node, "default"), acl("CN=bill", WRITE, "bill", TOPIC, DENY)) == [0]
    assert not client.is_in() and is_refused(node, "bill", "has the Kafka ACLs")


def test_each_kind_of_name_logs_in_until_it_is_unbound(node: Node) -> None:
    names = "subjectAltName=DNS:App.example,URI:spiffe://corp/app,email:App@corp.example"
    tls = context_of(issue("app", "/O=Müller, Inc./CN=app/emailAddress=a@b", "root", names))
    bind(node, "app", "CN=app")
    assert is_refused(node, "app", "no name of the certificate is bound")
    for name in (
        r"1.2.840.113549.1.9.1=#1603614062,CN=app,O=Müller\, Inc.",
        "dns:app.example",
        "uri:spiffe://corp/app",
        "email:App@corp.example",
    ):
        node.adminctl("user", "bind", "app", f"cert:{name}")
        client = Nats(node, tls)
        assert client.is_in(), name
        node.adminctl("user", "bind", "app", f"cert:{name}")
        assert client.is_in()
        node.adminctl("user", "unbind", "app", f"cert:{name}")
        assert not client.is_in()
    for name in "dns:app.example", "uri:spiffe://corp/app":
        node.adminctl("user", "bind", "app", f"cert:{name}")
    assert Nats(node, tls).is_in()
    bind(node, "second", "email:App@corp.example")
    assert is_refused(node, "app", "fits two users: app and second")


def test_long_chains_and_large_curves_work_and_no_session_is_resumed(node: Node) -> None:
    bind(node, "deep", "CN=deep")
    issue("sub", "/CN=Department", "root", AUTHORITY)
    many = "subjectAltName=" + ",".join(f"DNS:host-{n}.corp.example" for n in range(900))
    issue("deep", "/CN=deep", "sub", many, curve="P-384")
    for version in ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3:
        tls = context_of("deep", version)
        first = Nats(node, tls)
        assert first.is_in()
        second = Nats(node, tls, first.link.session)
        assert second.is_in() and not second.link.session_reused


def test_a_bound_name_needs_a_valid_chain(node: Node) -> None:
    bind(node, "pay", "CN=pay")
    issue("subject", "/CN=client", "root", "basicConstraints=CA:FALSE")
    for name, reason in (
        (issue("self", "/CN=pay", "self"), "self-signed"),
        (issue("old", "/CN=pay", "root", life_s=-60), "has expired"),
        (issue("web", "/CN=pay", "root", "extendedKeyUsage=serverAuth"), "purpose"),
        (issue("child", "/CN=pay", "subject"), "invalid CA"),
    ):
        assert is_refused(node, name, reason), name


def test_a_connection_ends_when_its_chain_expires(node: Node) -> None:
    bind(node, "brief", "CN=brief")
    for life_s in 2, 8, 32:  # a busy machine needs longer to log in
        issue("sub2", "/CN=Project", "root", AUTHORITY, life_s=life_s)
        client = Nats(node, context_of(issue("brief", "/CN=brief", "sub2")))
        if client.is_in():
            break
    assert b"Expired" in client.input.read()


def test_the_port_for_browsers_asks_for_no_certificate(node: Node) -> None:
    def asks(address: str) -> bool:
        return "CertificateRequest" in run("openssl", "s_client", "-msg", "-connect", address)

    assert asks(node.address("kafka"))
    assert not asks((node.dir / "run/frontd-0.address").read_text().strip())


def test_authorities_may_have_the_same_name(node: Node) -> None:
    def log_in(by: str) -> bool:
        return Nats(node, context_of(issue("heir", "/CN=heir", by))).is_in()

    bind(node, "heir", "CN=heir")
    issue("third", "/CN=Same", "third", AUTHORITY)
    issue("sub3", "/CN=Team", "second", AUTHORITY)
    issue("sub4", "/CN=Same", "root", AUTHORITY)
    assert all(log_in(by) for by in ("first", "second", "sub3", "sub4"))
    assert not log_in("third")


def test_authorities_change_without_a_restart(node: Node) -> None:
    bind(node, "moving", "CN=moving")
    issue("branch", "/CN=Branch", "twin", AUTHORITY)
    old, kept, new = (context_of(issue("m", "/CN=moving", by)) for by in ("root", "kept", "branch"))
    leaving, staying = Nats(node, old), Nats(node, kept)
    assert leaving.is_in() and staying.is_in() and not Nats(node, new).is_in()
    trust("kept", "branch")
    wait_for(lambda: not leaving.is_in())
    assert staying.is_in() and Nats(node, new).is_in() and not Nats(node, old).is_in()
    TRUSTED.write_text("cut")
    wait_for(lambda: "authorities of clients cannot be used" in node.log())
    health = node.command("cluster", "status")
    wait_for(lambda: b"tls.client_ca" in subprocess.run(health, capture_output=True).stdout)
    assert staying.is_in() and Nats(node, new).is_in()


if __name__ == "__main__":
    (FILES / "signing").write_text(SIGNING)
    (FILES / "index").touch()
    for root, title in ("root", "Corp"), ("twin", "Corp"), ("kept", "Partner"):
        issue(root, f"/CN={title}", root, AUTHORITY)
    issue("server", "/CN=node", "root", "subjectAltName=DNS:localhost,IP:127.0.0.1")
    for root in "first", "second":
        issue(root, "/CN=Same", root, AUTHORITY)
    trust("root", "kept", "first", "second")
    settings = {"CERTIFICATE": "server.pem", "KEY": "server.key", "CLIENT_CA": TRUSTED.name}
    for setting, file in settings.items():
        os.environ[f"RAILGUN_FRONTD_TLS_{setting}"] = str(FILES / file)
    with FOLDER:
        main(globals(), "--nats-port", "0", "--kafka-port", "0", "--amqp-port", "0")
