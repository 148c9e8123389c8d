"""adminctl binds outside identities: files with passwords, lists, and what must stay secret."""

import json
import socket
import subprocess
import tarfile
import urllib.request

from gateway_node import PATIENCE, Node, main
from kafka_test import token_of

BCRYPT = "$2a$04$" + "saltsaltsaltsaltsaltse" + "hashhashhashhashhashhashhashhae"


def bind(node: Node, user: str, name: str, secret: bytes, *more: str) -> tuple[int, str]:
    command = node.command("user", "bind", user, name, "--secret-file", "-", *more)
    done = subprocess.run(command, input=secret, capture_output=True, timeout=PATIENCE, check=False)
    return done.returncode, done.stderr.decode()


def logs_in(node: Node, name: str, password: str) -> bool:
    host, _, port = node.address("nats").rpartition(":")
    with socket.create_connection((host, int(port)), PATIENCE) as link:
        link.sendall(f"CONNECT {json.dumps({'user': name, 'pass': password})}\r\nPING\r\n".encode())
        return b"PONG\r\n" in link.makefile("rb")


def test_a_password_is_read_as_editors_and_shells_save_it(node: Node) -> None:
    node.adminctl("user", "add", "shop", "--role", "write")
    ends = {"utf-8": "", "ascii": "\n\n", "utf-8-sig": "\r\n"}
    for encoding, end in ends.items():
        password = f"{encoding} #1" + " grün" * (encoding != "ascii")
        assert bind(node, "shop", "password:Jörg K", (password + end).encode(encoding)) == (0, "")
        assert logs_in(node, "Jörg K", password)
    for encoding in "utf-16", "utf-16-le":
        code, said = bind(node, "shop", "password:ann", "grün".encode(encoding))
        assert code == 2 and "line 1: not UTF-8" in said
    assert "white space" in bind(node, "shop", "password:ann", b" spaces \n")[1]
    for wrong in b"", b" \n", b"ann\nsecret\n", BCRYPT.encode():
        assert bind(node, "shop", "password:ann", wrong)[0] == 2, wrong
    assert bind(node, "shop", "password:ann", b"secret", "--hashed")[0] == 2
    assert logs_in(node, "ann", " spaces ")
    assert "warning: SCRAM" in bind(node, "shop", "password:shop", b"secret")[1]


def test_no_answer_log_or_bundle_has_a_verifier(node: Node) -> None:
    token = token_of(node, "user", "add", "boss", "--role", "root")
    assert bind(node, "boss", 'password:"boss"@corp', b"correct horse")[0] == 0
    assert bind(node, "boss", "password:hashed", BCRYPT.encode(), "--hashed")[0] == 0
    listed = json.loads(node.adminctl("-o", "json", "user", "bindings", "boss"))
    assert [each["hashes"] for each in listed] == ["SCRAM-SHA-256,SCRAM-SHA-512", "bcrypt"]
    address = (node.dir / "run/frontd-0.address").read_text().strip()
    web = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    web.addheaders = [("Authorization", f"Bearer {token}")]
    users, me = (web.open(f"http://{address}/v1/{path}").read() for path in ("users", "whoami"))
    assert b"password:hashed" in users and b"password:" not in me
    node.adminctl("debug", "bundle", str(node.dir / "bundle.tar"))
    with tarfile.open(node.dir / "bundle.tar") as bundle:
        texts = b"".join(file.read() for file in map(bundle.extractfile, bundle) if file)
    assert rb"BIND boss, identity password:\x22boss\x22@corp" in texts
    for secret in b"horse", b"saltsalt", b"hashhash", b'"salt"', b"stored_key", b"server_key":
        assert secret not in users + me + texts


def test_large_users_are_listed_in_small_frames(_: Node) -> None:
    limits = {"FRAME": "128K", "BATCH": "64K", "RECORD": "32K"}
    with Node(env={f"RAILGUN_FRONTD_LIMITS_{key}": size for key, size in limits.items()}) as node:
        rules = [f"--rule=allow pub stream:{number:0200}" for number in range(400)]
        for name in "abc":
            node.adminctl("user", "add", name, *rules)
        assert len(json.loads(node.adminctl("-o", "json", "user", "ls"))) == 3


if __name__ == "__main__":
    main(globals())
