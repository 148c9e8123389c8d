"""oidc_issuer: a mock of an OpenID Connect issuer on loopback, and a proxy that leads to it."""

import base64
import json
import select
import socket
import ssl
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa, utils
from gateway_node import PATIENCE


def encode(value: bytes | int | dict[str, Any]) -> str:
    """Return base64url. Members that are None are left out."""
    if isinstance(value, dict):
        value = json.dumps({name: v for name, v in value.items() if v is not None}).encode()
    if isinstance(value, int):
        value = value.to_bytes((value.bit_length() + 7) // 8, "big")
    return base64.urlsafe_b64encode(value).decode().rstrip("=")


class Key:
    """A key on a curve, or from 1024 bits on for RSA. `members` go into the key set."""

    def __init__(self, name: str, bits: int = 256, **members: object) -> None:
        self.private: Any
        self.header = {"alg": "RS256" if bits >= 1024 else f"ES{min(bits, 512)}", "kid": name}
        if bits >= 1024:
            self.private = rsa.generate_private_key(65537, bits)
            numbers = self.private.public_key().public_numbers()
            public = {"kty": "RSA", "n": encode(numbers.n), "e": encode(numbers.e)}
        else:
            self.private = ec.generate_private_key(getattr(ec, f"SECP{bits}R1")())
            numbers = self.private.public_key().public_numbers()
            point = {"x": encode(numbers.x), "y": encode(numbers.y)}
            public = {"kty": "EC", "crv": f"P-{bits}", **point}
        self.entry: dict[str, object] = {"kid": name, **public, **members}

    def sign(self, claims: bytes | dict[str, Any], **header: object) -> str:
        text = f"{encode({**self.header, **header})}.{encode(claims)}"
        family, digest = self.header["alg"][:2], getattr(hashes, f"SHA{self.header['alg'][2:]}")()
        if family == "RS":
            signature = self.private.sign(text.encode(), padding.PKCS1v15(), digest)
        elif family == "PS":
            salted = padding.PSS(padding.MGF1(digest), digest.digest_size)
            signature = self.private.sign(text.encode(), salted, digest)
        else:
            pair = utils.decode_dss_signature(self.private.sign(text.encode(), ec.ECDSA(digest)))
            size = (self.private.key_size + 7) // 8
            signature = b"".join(number.to_bytes(size, "big") for number in pair)
        return f"{text}.{encode(signature)}"


class Quiet(BaseHTTPRequestHandler):
    server: Any

    def log_message(self, *_: Any, **__: Any) -> None:
        pass


class Server(ThreadingHTTPServer):
    def __enter__(self) -> Any:
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class Pages(Quiet):
    def answer(self, status: int, body: bytes) -> None:
        with suppress(OSError):
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.send_header("Content-Type", "application/json")
            self.send_header("Location", "/elsewhere")
            self.end_headers()
            self.wfile.write(body)

    def do_GET(self) -> None:
        issuer = self.server
        pages = {
            "/corp/.well-known/openid-configuration": json.dumps(issuer.document).encode(),
            "/keys": issuer.body or json.dumps({"keys": [k.entry for k in issuer.keys]}).encode(),
        }
        issuer.asked.append(self.path)
        issuer.awake.wait(PATIENCE)
        self.answer(issuer.status if self.path in pages else 404, pages.get(self.path, b""))

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(200, json.dumps({"access_token": self.server.token()}).encode())


class Issuer(Server):
    """Use it with `with`. With a file that has a certificate and its key, it serves HTTPS."""

    def __init__(self, *keys: Key, path: str = "/corp", certificate: Path | None = None) -> None:
        super().__init__(("127.0.0.1", 0), Pages)
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        site = f"{'https' if certificate else 'http'}://127.0.0.1:{self.server_port}"
        self.url = site + path
        self.document = {"issuer": self.url, "jwks_uri": site + "/keys"}
        self.keys = list(keys or [Key("first")])
        self.status = 200
        self.body = b""  # instead of the key set
        self.lifetime = 3600
        self.asked: list[str] = []
        self.awake = threading.Event()
        self.awake.set()

    def claims(self, **changes: object) -> dict[str, Any]:
        now = int(time.time())
        times = {"iat": now, "exp": now + self.lifetime}
        return {"iss": self.url, "aud": "streams", "sub": "shop@clients", **times, **changes}

    def token(self, **changes: object) -> str:
        return self.keys[0].sign(self.claims(**changes))


class Tunnel(Quiet):
    def do_CONNECT(self) -> None:
        is_known = self.headers["Proxy-Authorization"] == "Basic " + encode(b"ann:hush1")
        self.send_response(200 if is_known else 407)
        self.end_headers()
        if is_known:
            self.server.tunnels += 1
            with socket.create_connection(self.server.target) as far, suppress(OSError):
                other = {far: self.connection, self.connection: far}
                while ready := select.select(list(other), [], [], PATIENCE)[0]:
                    if not (data := ready[0].recv(65536)):
                        break
                    other[ready[0]].sendall(data)


class Proxy(Server):
    """Connects the user ann, whose password is hush1, with the issuer."""

    def __init__(self, issuer: Issuer) -> None:
        super().__init__(("127.0.0.1", 0), Tunnel)
        self.target = issuer.server_address
        self.tunnels = 0
