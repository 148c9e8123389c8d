"""NATS clients log in with NKeys and credentials files."""

import base64
import json
import socket
import subprocess
import time
from typing import Any

from gateway_node import HERE, PATIENCE, Node, main, run, wait_for
from nats_keys import NKey
from nats_test import Raw, token_of
from passwords_test import bind

REFUSED = "-ERR 'Authorization Violation'\r\n"
ENDED = "-ERR 'User Authentication Expired'\r\n"
REVOKED = "-ERR 'User Authentication Revoked'\r\n"
USUAL = {"type": "user", "version": 2, "pub": {}, "sub": {}, "subs": -1, "data": -1, "payload": -1}
HOLDER = NKey("U", 9)


def bound(node: Node, key: NKey, *rights: str) -> NKey:
    node.adminctl("user", "add", key.name, *(rights or ("--role", "write,read")))
    node.adminctl("user", "bind", key.name, f"nkey:{key.name}")
    return key


def with_jwt(node: Node, jwt: str, holder: NKey = HOLDER) -> Raw:
    return Raw(node, jwt=jwt, sig=holder.sign)


def with_file(node: Node, account: NKey, holder: NKey = HOLDER, **claims: object) -> Raw:
    return with_jwt(node, account.jwt(holder.name, **(USUAL | claims)), holder)


def test_the_recipe_of_the_manual(node: Node) -> None:
    account, key, lost = NKey("A"), NKey("U"), NKey("U", 1)
    page = (HERE.parents[1] / "docs/operate/logins.md").read_text()
    recipe = page.split("\n## NATS keys")[1].split("```")[1].partition("\n")[2]
    env = {"USER_KEY": key.name, "ACCOUNT_KEY": account.name, "LOST_KEY": lost.name}
    run("sh", "-ec", recipe.replace("adminctl", " ".join(node.command())), env=env)
    assert Raw(node, nkey=key.name, sig=key.sign).ask("PUB a 0\r\n\r\n") == ""
    assert with_file(node, account).ask("PUB a 0\r\n\r\n") == ""
    assert with_file(node, account, lost).ask() == REFUSED
    assert Raw(node, nkey=lost.name, sig=lost.sign).ask() == REFUSED


def test_only_the_bound_key_of_a_user_signs_this_nonce(node: Node) -> None:
    key, account = bound(node, NKey("U", 2)), bound(node, NKey("A", 2))
    first = Raw(node, nkey=key.name, sig=lambda n: base64.b64encode(key.key.sign(n.encode())).decode())
    assert first.ask() == ""
    for name, signature in [
        (key.name, key.sign(first.info["nonce"])),
        (key.name, ""),
        (key.name, HOLDER.sign),
        (key.name.lower(), key.sign),
        (key.seed, key.sign),
        (HOLDER.name, HOLDER.sign),
        (account.name, account.sign),
    ]:
        assert Raw(node, nkey=name, sig=signature).ask() == REFUSED, name
    assert with_file(node, key).ask() == REFUSED
    assert key.seed not in node.log()


def test_a_file_must_be_genuine_and_valid_now(node: Node) -> None:
    account, other = bound(node, NKey("A", 3)), NKey("A", 4)
    body: dict[str, object] = {"sub": HOLDER.name, "nats": USUAL}
    now = int(time.time())
    for jwt in [
        account.issue(body | {"nbf": now - 600, "exp": 2**62}),
        account.issue(body | {"type": "user", "nats": {}}, "ed25519"),
    ]:
        assert with_jwt(node, jwt).ask() == "", jwt
    for jwt in [
        other.issue(body),
        other.issue(body | {"iss": account.name}),
        other.jwt(HOLDER.name, **USUAL, issuer_account=account.name),
        account.issue(body, "none"),
        account.issue(body | {"sub": NKey("U", 8).name}),
        account.issue(body | {"exp": now - 600}),
        account.issue(body | {"exp": "never"}),
        account.issue(body | {"nbf": now + 600}),
        account.jwt(HOLDER.name, type="user"),  # all limits are 0
        account.jwt(HOLDER.name, type="user", issuer_account=other.name),  # of a scoped key
        "A===.A===.",
    ]:
        assert with_jwt(node, jwt).ask() == REFUSED, jwt
    assert Raw(node, jwt=account.issue(body)).ask() == REFUSED
    assert Raw(node, jwt=account.jwt(HOLDER.name, **USUAL, bearer_token=True)).ask() == ""


def test_no_restriction_is_passed_over(node: Node) -> None:
    account = bound(node, NKey("A", 5))
    restrictions: dict[str, Any] = {
        "src": ["10.0.0.0/8"],
        "times": [{"start": "08:00:00", "end": "17:00:00"}],
        "subs": 5,
        "payload": 0,
        "proxy_required": True,
        "allowed_connection_types": ["WEBSOCKET"],
        "pub": {"deny": "a"},
        "type": "account",
        "unheard_of": 1,
    }
    for name, value in restrictions.items():
        assert with_file(node, account, **{name: value}).ask() == REFUSED, name
    assert not with_file(node, account, allowed_connection_types=["STANDARD"], payload=2**30).ask()


def test_the_payload_limit_of_a_file_is_that_of_its_connection(node: Node) -> None:
    account = bound(node, NKey("A", 15))
    client = with_file(node, account, payload=3)
    said = client.ask("PUB a 3\r\nabc\r\n") + client.ask() + client.ask()
    assert said.count('"max_payload":3,') == 1 and "-ERR" not in said
    assert "Maximum Payload" in client.ask("PUB a 4\r\n")
    assert with_file(node, account).ask("PUB a 4\r\nabcd\r\n") == ""
    assert "Maximum Payload" in with_file(node, account, payload=2**30).ask("PUB a 99999999\r\n")


def test_a_file_only_narrows_the_rights_of_its_user(node: Node) -> None:
    account = bound(node, NKey("A", 6), "--rule", "allow pub,sub topic:shop.#")
    may = {"allow": ["shop.a", "shop.b", "pay"]}
    client = with_file(node, account, pub=may, sub={"deny": ["shop.b"]})
    assert client.ask("SUB shop.* 1\r\nPUB shop.b 0\r\n\r\nPUB shop.a 0\r\n\r\n") == (
        "MSG shop.a 1 0\r\n\r\n"
    )
    for command in "PUB shop.c 0\r\n\r\n", "PUB pay 0\r\n\r\n", "SUB shop.b 2\r\n", "SUB pay 3\r\n":
        assert "Permissions Violation" in client.ask(command), command


def test_a_file_may_allow_responses_but_not_beyond_its_user(node: Node) -> None:
    rules = "--rule=allow sub subject:ask", "--rule=allow pub subject:back.*"
    service = with_file(node, bound(node, NKey("A", 8), *rules), resp={"max": 2, "ttl": 0})
    assert "Violation" in service.ask("SUB ask 1\r\nPUB back.1 0\r\n\r\n")
    for reply, refused in ("back.1", 1), ("elsewhere", 3):
        Raw(node).ask(f"PUB ask {reply} 0\r\n\r\n")
        assert reply in service.line()
        assert service.ask(f"PUB {reply} 0\r\n\r\n" * 3).count("Violation") == refused


def test_a_file_divides_a_stream_of_its_user(node: Node) -> None:
    create = "$JS.API.CONSUMER.CREATE.F.c.f.red"
    account = bound(node, NKey("A", 9), "--role=operator")
    client = with_file(node, account, pub={"allow": ["f.red", create]})
    Raw(node).request("$JS.API.STREAM.CREATE.F", {"name": "F", "subjects": ["f.*"]})
    assert client.ask("PUB f.blue 0\r\n\r\nPUB $JS.API.STREAM.DELETE.F 0\r\n\r\n").count("ERR") == 2
    assert client.request("f.red")["seq"] == 1
    assert client.request(create, {"config": {}})["error"]["err_code"] == 10131
    assert client.request(create, {"config": {"filter_subject": "f.red"}})["num_pending"] == 1


def test_a_connection_ends_with_its_file(node: Node) -> None:
    account, lost = bound(node, NKey("A", 7)), NKey("U", 7)
    barred, other = with_file(node, account, lost), with_file(node, account)
    assert barred.ask() == other.ask() == ""
    node.adminctl("user", "unbind", account.name, f"nkey:{lost.name}")
    assert barred.line() == REVOKED

    def expires() -> bool:  # on a slow machine, the login may come too late
        body: dict[str, object] = {"sub": HOLDER.name, "nats": USUAL, "exp": int(time.time()) + 2}
        return with_jwt(node, account.issue(body)).line() == ENDED

    wait_for(expires)
    assert other.ask() == ""
    node.adminctl("user", "unbind", account.name, f"nkey:{account.name}")
    assert other.line() == REVOKED


def test_info_asks_only_for_what_is_bound(_: Node) -> None:
    def asked() -> set[str]:
        client = Raw(node)
        assert client.ask() == ""
        return {"auth_required", "nonce"} & set(client.info)

    with Node() as node:
        node.adminctl("user", "add", "ann", "--role=read")
        assert not asked()
        assert Raw(node, nkey=HOLDER.name, sig=HOLDER.sign("")).ask() == REFUSED
        bind(node, "ann", "ann", "word")
        assert asked() == {"auth_required"}
        node.adminctl("user", "unbind", "ann", "password:ann")
        host, port = node.address("nats").split(":")
        with socket.create_connection((host, int(port)), PATIENCE) as early:
            lines = early.makefile("rb")
            assert b"auth_required" not in lines.readline()
            node.adminctl("user", "bind", "ann", f"nkey:{HOLDER.name}")
            login = json.dumps({"nkey": HOLDER.name, "sig": HOLDER.sign("")})
            early.sendall(f"CONNECT {login}\r\n".encode())
            assert lines.readline() == b""
        assert asked() == {"auth_required", "nonce"}


def test_only_a_token_comes_before_a_key(node: Node) -> None:
    key = bound(node, NKey("U", 10))
    for secret, refusals in ("left over", 0), (token_of(node, "reader", "--role=read"), 1):
        client = Raw(node, "", nkey=key.name, sig=key.sign, **{"user": "old", "pass": secret})
        assert client.ask("PUB a 0\r\n\r\n").count("-ERR") == refusals


def test_a_file_may_list_many_subjects_and_belongs_to_its_account(node: Node) -> None:
    account, own = bound(node, NKey("A", 11)), bound(node, NKey("U", 11), "--role=read")
    client = with_file(node, account, own, pub={"allow": [f"{n:040}" for n in range(900)]})
    assert client.ask(f"PUB {899:040} 0\r\n\r\n") == ""
    assert "Permissions Violation" in client.ask("PUB a 0\r\n\r\n")
    assert "Maximum Control Line" in Raw(node, jwt="a" * 65536).line()


def test_no_bar_ends_in_silence(node: Node) -> None:
    def user(*words: str) -> str:
        command = node.command("user", *words)
        return subprocess.run(command, capture_output=True, text=True, check=False).stderr

    account, lost = bound(node, NKey("A", 12)), NKey("U", 12)
    old, key = account.name, f"nkey:{lost.name}"
    node.adminctl("user", "add", "heir", "--role=read")
    assert "unbound" in node.adminctl("user", "unbind", old, f"nkey:{old}")
    assert "user bindings" in user("unbind", old, key)
    assert "barred" in node.adminctl("user", "unbind", old, key, "--bar")
    assert user("bind", "heir", f"nkey:{old}") == user("unbind", old, key) == ""
    assert "--forget" in user("delete", old, "--yes", old)
    assert with_file(node, account, lost).ask() == REFUSED
    assert user("unbind", old, key, "--forget") == user("delete", old, "--yes", old) == ""
    assert user("bind", "heir", key) == user("unbind", "heir", key, "--forget") == ""
    assert with_file(node, account, lost).ask() == ""
    assert user("unbind", "heir", key) == ""
    assert "first lift the bar" in user("bind", "heir", key)
    other = bound(node, NKey("A", 10))
    assert "--forget" in user("delete", "heir", "--yes", "heir")
    assert with_file(node, other, lost).ask() == REFUSED
    assert user("unbind", "heir", key, "--forget") == user("delete", "heir", "--yes", "heir") == ""
    assert with_file(node, other, lost).ask() == ""


def bind_account(node: Node, user: str, key: NKey, account: NKey, **claims: object) -> str:
    """Bind a key with the JWT of its account. Return what adminctl complains of."""
    path = node.dir / "account.jwt"
    jwt = NKey("O").jwt(account.name, type="account", **claims)
    path.write_text(f"-----BEGIN NATS ACCOUNT JWT-----\n{jwt}\n------END NATS ACCOUNT JWT------\n")
    command = node.command("user", "bind", user, f"nkey:{key.name}", "--account-file", str(path))
    return subprocess.run(command, capture_output=True, text=True, check=False).stderr


def test_the_scope_of_a_signing_key_is_obeyed_or_refused(node: Node) -> None:
    account, key = NKey("A", 13), bound(node, NKey("A", 14))
    jwt = key.jwt(HOLDER.name, type="user", pub={}, sub={}, issuer_account=account.name)

    def set_scope(**template: object) -> str:
        scope = {"kind": "user_scope", "key": key.name, "role": "till", "template": template}
        return bind_account(node, key.name, key, account, signing_keys=[scope])

    assert with_jwt(node, jwt).ask() == REFUSED
    assert "neither that of the account" in bind_account(node, key.name, key, account)
    assert "placeholder" in set_scope(pub={"allow": ["{{name()}}.>"]})
    assert set_scope(pub={"allow": ["till.>"]}, subs=-1, payload=4) == ""
    client = with_jwt(node, jwt)
    assert client.ask("PUB till.a 4\r\npaid\r\n") == ""
    assert "Permissions Violation" in client.ask("PUB bank 0\r\n\r\n")
    assert "Maximum Payload" in with_jwt(node, jwt).ask("PUB till.a 5\r\nlarge\r\n")
    assert with_file(node, key).ask() == REFUSED  # limits of its own would replace the scope
    assert Raw(node, jwt=jwt).ask() == REFUSED
    command = node.command("user", "bind", key.name, f"nkey:{key.name}")
    assert b"--account-file" in subprocess.run(command, capture_output=True, check=False).stderr
    assert set_scope(src=["10.0.0.0/8"]) == ""
    assert client.line() == REVOKED
    assert with_jwt(node, jwt).ask() == REFUSED


def test_the_restrictions_of_an_account_apply_to_its_files(node: Node) -> None:
    account, lost = bound(node, NKey("A", 1)), NKey("U", 15)
    assert "conn" in bind_account(node, account.name, account, account, limits={"conn": 5})
    claims: dict[str, object] = {
        "default_permissions": {"pub": {"deny": ["bank"]}},
        "revocations": {lost.name: int(time.time())},
        "limits": {"conn": -1, "disallow_bearer": True},
    }
    assert bind_account(node, account.name, account, account, **claims) == ""
    assert "Permissions Violation" in with_file(node, account).ask("PUB bank 0\r\n\r\n")
    assert with_file(node, account, pub={"allow": ["bank"]}).ask("PUB bank 0\r\n\r\n") == ""
    assert with_file(node, account, lost).ask() == REFUSED
    assert with_file(node, account, bearer_token=True).ask() == REFUSED


if __name__ == "__main__":
    main(globals())
