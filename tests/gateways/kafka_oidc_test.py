"""Kafka's clients log in with OAUTHBEARER and the tokens of an issuer, which comes and goes."""

import json
import re
import shlex
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from types import SimpleNamespace
from typing import Any

import confluent_kafka  # type: ignore[import]
import kafka  # type: ignore[import]
from gateway_node import HERE, PATIENCE, Node, build_dir, main, newest_kafka_python, run, wait_for
from kafka.protocol import admin, fetch  # type: ignore[import]
from kafka_test import stored
from kafka_wire_test import Client
from oidc_issuer import Issuer, Key, Proxy, encode

PAGE = (HERE.parents[1] / "docs/operate/logins.md").read_text()
RECIPE = PAGE.split("\n## OIDC\n")[1].split("\n## ")[0]
KEPT = "data/frontd/frontd-15.issuer-keys"
PRODUCER = """
import confluent_kafka, json, sys, time
producer = confluent_kafka.Producer({**json.loads(sys.argv[1]), "enable.idempotence": True})
for _ in range(40):
    producer.produce("orders", b"a")
    time.sleep(0.1)
producer.flush()
"""


def variables(**settings: object) -> dict[str, str]:
    return {f"RAILGUN_FRONTD_OIDC_{name.upper()}": str(value) for name, value in settings.items()}


@contextmanager
def node_for(issuer: Issuer, **settings: object) -> Iterator[Node]:
    """A node with the settings and the user of the manual."""
    settings = {**dict(re.findall(r'(\w+) = "(.*?)";', RECIPE)), "issuer": issuer.url, **settings}
    with Node("--kafka-port", "0", env=variables(**settings)) as node:
        for command in re.findall(r"^ *adminctl (.*)", RECIPE, re.M):
            node.adminctl(*shlex.split(command))
        node.adminctl("stream", "ensure", "orders")
        yield node


def restart(node: Node, **settings: object) -> None:
    run(node.program, "down", "--dir", node.dir)
    node.env.update(variables(**settings))
    node.up()


def begin(client: Client, token: str, form: str = "n,,\1auth=Bearer %s\1\1") -> Client:
    assert client.send(admin.SaslHandShakeRequest[1]("OAUTHBEARER")).receive().error_code == 0
    return client.send(admin.SaslAuthenticateRequest[1]((form % token).encode()))


def is_closed(client: Any) -> bool:
    return not client.input.peek(1)


def outcome(client: Client) -> str:
    if is_closed(client):
        return "closed"
    reply = client.receive()
    assert reply.error_code == 0
    if not reply.sasl_auth_bytes:
        return "ok"
    assert json.loads(reply.sasl_auth_bytes) == {"status": "invalid_token"}
    assert client.send(admin.SaslAuthenticateRequest[1](b"\1")).receive().error_code == 58
    assert is_closed(client)
    return "refused"


def login(node: Node, token: str, *form: str) -> str:
    return outcome(begin(Client(node), token, *form))


def said(node: Node, *words: str) -> str:
    return subprocess.run(node.command(*words), capture_output=True, text=True, check=False).stdout


def metric(node: Node, name: str) -> int:
    address = (node.dir / "run/frontd-15.http").read_text().strip()
    text = run("curl", "-sf", "--noproxy", "*", f"http://{address}/metrics")
    return int(re.findall(rf"^railgun_oidc_{name}\b.* (\d+)$", text, re.M)[0])


def wait_for_log(node: Node, text: str) -> None:
    wait_for(lambda: text in node.log())


def test_it_needs_an_issuer_with_safe_settings(node: Node) -> None:
    reply = Client(node).send(admin.SaslHandShakeRequest[1]("OAUTHBEARER")).receive()
    assert reply.error_code == 33 and "OAUTHBEARER" not in reply.enabled_mechanisms

    def problem(issuer: str, more: str = "keep=2h") -> str:
        settings = [f"--set=oidc.{each}" for each in (f"issuer={issuer}", "audience=a", more)]
        check = [str(build_dir() / "bin/frontd"), "--check-config", *settings]
        return subprocess.run(check, capture_output=True, text=True, check=False).stderr

    for url in "https://a.example/b/", "http://localhost:1", "http://[::1]:1/b":
        assert not problem(url)
    for url in "", "a.example", "http://127.0.0.1.example", "https://u:p@a", "ftp://localhost":
        assert "oidc.issuer" in problem(url)
    assert "oidc.audience" in problem("https://a.example", "audience=,")
    assert "oidc.keep" in problem("https://a.example", "keep=1h")
    for keys in "/a", "file:/a", "file:///a", "https://a.example/keys?b":
        assert not problem("any name", f"keys={keys}")
        assert "oidc.issuer" in problem("", f"keys={keys}")
    for keys in "a", "file://a/b", "http://a.example":
        assert "oidc.keys" in problem("https://a.example", f"keys={keys}")


def test_with_the_manuals_recipe_librdkafka_outlives_its_first_token(_: Node) -> None:
    python = newest_kafka_python()  # Debian's librdkafka cannot fetch tokens
    with Issuer(Key("first", 2048)) as issuer, node_for(issuer) as node:
        issuer.lifetime = 3
        settings = dict(re.findall(r"^([a-z.]+)=(.*)", RECIPE, re.M))
        settings["sasl.oauthbearer.token.endpoint.url"] = issuer.url + "/token"
        settings["bootstrap.servers"] = node.address("kafka")
        (node.dir / "ca.pem").write_text(node.adminctl("cert", "ca"))
        settings["ssl.ca.location"] = str(node.dir / "ca.pem")
        run(python, "-c", PRODUCER, json.dumps(settings), env={"no_proxy": "*"})
        assert len(stored(node, "orders")) == 40


def test_older_clients_log_in(_: Node) -> None:
    with Issuer() as issuer, node_for(issuer) as node:
        producer = confluent_kafka.Producer(
            {
                "bootstrap.servers": node.address("kafka"),
                "security.protocol": "SASL_PLAINTEXT",
                "sasl.mechanism": "OAUTHBEARER",
                "oauth_cb": lambda _: (issuer.token(), time.time() + 3600),
            }
        )
        producer.produce("orders", b"librdkafka")
        assert producer.flush(PATIENCE) == 0
        del producer
        with closing(  # uses SaslHandshake 0
            kafka.KafkaProducer(
                bootstrap_servers=node.address("kafka"),
                security_protocol="SASL_PLAINTEXT",
                sasl_mechanism="OAUTHBEARER",
                sasl_oauth_token_provider=SimpleNamespace(token=issuer.token),
            )
        ) as other:
            other.send("orders", b"python").get()
        assert len(stored(node, "orders")) == 2


def test_only_valid_tokens_log_in(_: Node) -> None:
    key, curve, stranger = Key("r", 2048, x5c=["AA=="]), Key("e", use="sig", alg="ES256"), Key("e")
    unfit = [Key("a", 1024), Key("b", use="enc"), Key("c", alg="ECDH-ES"), Key("d", x="A===")]
    with (
        Issuer(key, *unfit, curve, path="/corp/") as issuer,
        node_for(issuer, audience="api://a, streams", refresh="100ms") as node,
    ):
        token, claims, now = issuer.token(), issuer.claims(), time.time()
        header, payload, signature = token.split(".")
        for each in (
            token,
            curve.sign(claims, typ="at+jwt"),
            curve.sign(claims, kid=None, typ="JWT"),
            issuer.token(aud=["account", "api://a"], nbf=now + 20, exp=now + 3600.5, ver=10**30),
            issuer.token(exp=1e300, groups=["g" * 36] * 1000),
        ):
            assert login(node, each) == "ok", each
        for each in (
            issuer.token(sub="a\nforged"),  # only the first refusals are logged
            *(issuer.token(exp=exp) for exp in (now - 31, 0, -1, None, str(now + 3600))),
            *(issuer.token(nbf=nbf) for nbf in (now + 3000, "0")),
            issuer.token(cnf={"x5t#S256": "of-a-certificate"}),
            *(issuer.token(aud=aud) for aud in ("stream", "", [], [["streams"]], None)),
            *(issuer.token(iss=iss) for iss in (issuer.url[:-1], [issuer.url], None)),
            *(issuer.token(sub=sub) for sub in ("shop", "shop@clients\0", 1, None)),
            *(key.sign(claims, alg=alg) for alg in ("none", "HS256", "ES256", None)),
            *(other.sign(claims) for other in (*unfit, stranger)),
            stranger.sign(claims, kid="x", jwk=stranger.entry, jku=issuer.url + "elsewhere"),
            key.sign(claims, crit=["b64"]),
            key.sign(claims, typ="logout+jwt"),
            key.sign(b'{"sub":"a",' + json.dumps(claims).encode()[1:]),
            f"{header}.{encode({**claims, 'a': 1})}.{signature}",
            f"{encode({'alg': 'none'})}.{payload}.",
            f"{encode(curve.header)}.{payload}.{encode(bytes(64))}",
            *(f"{header}.{payload}.A===", "A===.A===.A===", token + "=", token + ".a", "a", ""),
        ):
            assert login(node, each) == "refused", each
        assert login(node, issuer.token(exp=time.time())) == "closed"
        refused = begin(Client(node), "a")
        assert refused.receive().sasl_auth_bytes
        assert is_closed(refused.send(admin.ListGroupsRequest[0]()))
        assert login(node, token, "y,a=shop@clients,\1host=h\1auth=bearer  %s\1x=y\1\1") == "ok"
        for form in "n,a=root,\1auth=Bearer %s\1\1", "n,,\1auth=Bearer %s\1", "%s":
            assert login(node, token, form) == "refused", form
        assert not any("elsewhere" in path for path in issuer.asked)
        assert re.search(r"login refused.*has expired.*oidc:shop@clients", node.log())
        assert signature not in node.log() and "\nforged" not in node.log()
        assert metric(node, "keys") == 2


def test_a_connection_lasts_as_long_as_its_newest_token(_: Node) -> None:
    with Issuer() as issuer, node_for(issuer, subject_claim="azp") as node:
        node.adminctl("user", "bind", "shop", "oidc:a,b")
        token = issuer.token(azp="a,b")
        assert login(node, issuer.token()) == "refused"
        wait_for(lambda: login(node, token, "n,a=a=2Cb,\1auth=Bearer %s\1\1") == "ok")
        renewed, idle = Client(node), Client(node)
        short = issuer.token(azp="a,b", exp=time.time() + 3)
        for client in renewed, idle:
            assert 0 < begin(client, short).receive().session_lifetime_ms <= 3000
        issuer.keys.insert(0, Key("second"))
        assert begin(renewed, issuer.token(azp="a,b")).receive().session_lifetime_ms > 3000
        for other in issuer.token(azp="shop@clients"), issuer.token(azp="a,b", exp=1):
            client = Client(node)
            assert [outcome(begin(client, each)) for each in (token, other)] == ["ok", "refused"]
        wait_for_log(node, 'offered="oidc:shop@clients"')
        wait_for(lambda: login(node, short) != "ok")
        assert is_closed(idle.send(admin.ListGroupsRequest[0]()))
        assert renewed.send(admin.ListGroupsRequest[0]()).receive().error_code == 0
        assert outcome(begin(renewed, token)) == "ok"
        node.adminctl("user", "unbind", "shop", "oidc:a,b")
        assert is_closed(renewed)


def test_after_its_token_a_connection_finishes_its_work_and_may_log_in_again(_: Node) -> None:
    with Issuer() as issuer, node_for(issuer) as node:
        node.adminctl("user", "add", "reader", "--role", "read")
        node.adminctl("user", "bind", "reader", "oidc:reader")
        waits = fetch.FetchRequest[4](-1, PATIENCE * 1000, 1, 999, 0, [("orders", [(0, 0, 999)])])
        for life_s in 2, 8, 20:  # a busy machine needs longer to log in
            short = issuer.token(sub="reader", exp=time.time() + life_s)
            working, idle = Client(node), Client(node)
            if outcome(begin(working, short)) == "ok":
                working.send(waits)
                if outcome(begin(idle, short)) == "ok":
                    break
        wait_for(lambda: login(node, short) != "ok")
        node.adminctl("user", "add", "other", "--role", "read")  # all logins are checked again
        node.adminctl("pub", "orders", "apple")
        assert working.receive().topics[0][1][0][1] == 0
        assert outcome(begin(working, issuer.token(sub="reader"))) == "ok"
        assert b"apple" in working.send(waits).receive().topics[0][1][0][-1]
        node.adminctl("user", "unbind", "reader", "oidc:reader")
        assert is_closed(idle)


def test_all_algorithms_work_with_keys_from_a_url(_: Node) -> None:
    free, fixed = Key("free", 2048), Key("fixed", 2048, alg="PS384")
    curves = [Key(str(bits), bits) for bits in (256, 384, 521)]
    with (
        Issuer(free, fixed, *curves) as issuer,
        node_for(issuer, keys=issuer.document["jwks_uri"], refresh="100ms") as node,
    ):
        tokens = [key.sign(issuer.claims()) for key in curves]
        for name in "RS256", "RS384", "RS512", "PS256", "PS384", "PS512":
            free.header["alg"] = fixed.header["alg"] = name
            tokens.append(free.sign(issuer.claims()))
            assert (login(node, fixed.sign(issuer.claims())) == "ok") == (name == "PS384")
        for token in tokens:
            header, claims, signature = token.split(".")
            assert login(node, token) == "ok", token
            assert login(node, f"{header}.{encode(issuer.claims(a=1))}.{signature}") == "refused"
            assert login(node, f"{header}.{claims}.{signature[:4]}") == "refused"
        assert set(issuer.asked) == {"/keys"}


def test_keys_come_from_a_file_that_may_change(other: Node) -> None:
    file, link = other.dir / "keys.json", other.dir / "keys-link"
    link.symlink_to(file)
    with Issuer() as issuer, node_for(issuer, keys=f"file://{link}", refresh="100ms") as node:
        old, second = issuer.token(), Key("second")
        assert login(node, old) == "closed"
        wait_for_log(node, "oidc.keys: cannot read")
        file.write_text(json.dumps({"keys": [issuer.keys[0].entry]}), "utf-8-sig")
        wait_for(lambda: login(node, old) == "ok")
        file.write_text("cut")
        wait_for_log(node, "oidc.keys has no key set")
        assert login(node, old) == "ok"
        file.write_text(json.dumps({"keys": [second.entry]}), "utf-8-sig")
        wait_for(lambda: login(node, old) == "refused")
        assert login(node, second.sign(issuer.claims())) == "ok" and not issuer.asked


def test_an_unknown_key_is_fetched_seldom_and_delays_nobody_else(_: Node) -> None:
    with Issuer() as issuer, node_for(issuer) as node:
        old = issuer.token()
        assert login(node, old) == "ok"
        issuer.awake.clear()
        issuer.keys = [Key("second")]
        start = time.monotonic()
        waiting = [begin(Client(node), issuer.token()) for _ in range(5)]
        assert login(node, old) == "ok"
        issuer.awake.set()
        assert {outcome(client) for client in waiting} == {"ok"}
        for _turn in range(20):
            waiting.append(begin(Client(node), old))
            assert login(node, issuer.token()) == "ok"
        at_start = 2  # frontd and the gateway each fetch the keys
        assert issuer.asked.count("/keys") <= at_start + 1 + (time.monotonic() - start) // 10


def test_keys_serve_while_the_issuer_is_away_also_after_a_restart(_: Node) -> None:
    with Issuer() as issuer, node_for(issuer, refresh="100ms") as node:
        assert login(node, issuer.token()) == "ok"
        for issuer.body, text in (b"<html>", "no key set"), (b" " * (2 << 20), "larger than"):
            wait_for_log(node, text)
        issuer.body, issuer.status = b"", 302
        wait_for(lambda: "HTTP status 302" in said(node, "doctor"))
        assert "issuer_unreachable" in said(node, "-o", "json", "cluster", "status")
        assert login(node, issuer.token()) == "ok"
        assert metric(node, "fetch_failures_total") >= 3 and "/elsewhere" not in issuer.asked
        restart(node)
        assert login(node, issuer.token()) == "ok"
        assert login(node, Key("second").sign(issuer.claims())) == "closed"
        restart(node, keep="1s")
        wait_for(lambda: login(node, issuer.token()) == "closed")
        issuer.status = 200
        wait_for(lambda: login(node, issuer.token()) == "ok")
        wait_for(lambda: "issuer" not in said(node, "cluster", "status"))


def test_a_withdrawn_key_stays_invalid_if_the_disk_takes_nothing(_: Node) -> None:
    with Issuer() as issuer, node_for(issuer) as node:
        old = issuer.token()
        assert login(node, old) == "ok"
        (node.dir / f"{KEPT}.tmp").mkdir()
        issuer.keys = [Key("second")]
        assert login(node, issuer.token()) == "ok"
        assert "keys cannot be kept" in node.log()
        issuer.status = 503
        restart(node)
        assert login(node, old) == "closed"


def test_keys_and_bindings_belong_to_their_issuer(_: Node) -> None:
    with Issuer() as first, Issuer(*first.keys) as second, node_for(first) as node:
        assert login(node, first.token()) == "ok"
        second.document["issuer"] = first.url
        restart(node, issuer=second.url, refresh="100ms")
        assert login(node, second.token()) == "closed"
        assert "calls itself" in node.log()
        second.document["issuer"] = second.url
        wait_for(lambda: login(node, second.token()) == "refused")
        node.adminctl("user", "bind", "shop", "oidc:shop@clients")
        wait_for(lambda: login(node, second.token()) == "ok")
        second.document["jwks_uri"] = f"file://{node.dir}/keys"
        wait_for_log(node, "no address with HTTPS")
        (node.dir / KEPT).write_bytes((node.dir / KEPT).read_bytes() + b" ")
        restart(node)
        assert login(node, second.token()) == "closed"
        assert "keys is ignored" in node.log()


def test_an_issuer_with_a_companys_authority_behind_a_proxy(other: Node) -> None:
    file = other.dir / "issuer.pem"
    make = "openssl req -x509 -newkey ed25519 -nodes -keyout - -subj /CN=Corp -addext"
    file.write_text(run(*make.split(), "subjectAltName=IP:127.0.0.1"))
    with Issuer(certificate=file) as issuer, Proxy(issuer) as proxy, node_for(issuer) as node:
        assert login(node, issuer.token()) == "closed"
        assert "needs oidc.ca_file" in node.log()
        restart(node, ca_file=file, proxy=f"http://ann:hush2@127.0.0.1:{proxy.server_port}")
        wait_for_log(node, "the proxy answers with HTTP status 407")
        restart(node, proxy=f"http://ann:hush1@127.0.0.1:{proxy.server_port}")
        assert login(node, issuer.token()) == "ok"
        assert proxy.tunnels >= 2 and "hush" not in node.log()


def test_a_key_may_be_replaced_under_its_name_and_few_keys_are_guessed(_: Node) -> None:
    with Issuer(Key("0")) as issuer, node_for(issuer) as node:
        wait_for_log(node, "keys are known")
        old = issuer.token()
        issuer.keys = [Key(str(n)) for n in range(9)]
        assert [login(node, each) for each in (issuer.token(), old)] == ["ok", "refused"]
        restart(node, refresh="100ms")
        for n, name, result in (7, None, "ok"), (8, None, "refused"), (8, "8", "ok"):
            assert login(node, issuer.keys[n].sign(issuer.claims(), kid=name)) == result


def test_health_names_the_settings_that_bindings_lack(_: Node) -> None:
    with Issuer() as issuer, node_for(issuer) as node:
        node.adminctl("user", "bind", "shop", "cert:CN=shop")
        wait_for(lambda: "set tls.client_ca" in said(node, "cluster", "status"))
        restart(node, issuer="", audience="")
        wait_for(lambda: "oidc.issuer is not set" in said(node, "doctor"))


if __name__ == "__main__":
    main(globals(), "--kafka-port", "0")
