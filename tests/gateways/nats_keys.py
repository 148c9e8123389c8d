"""nats_keys: NKeys, and the JWTs that they sign."""

import base64
import binascii
import json

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class NKey:
    """The key of an operator (O), an account (A) or a user (U)."""

    def __init__(self, kind: str, serial: int = 0) -> None:
        def encode(*parts: int) -> str:
            checked = bytes(parts) + binascii.crc_hqx(bytes(parts), 0).to_bytes(2, "little")
            return base64.b32encode(checked).decode().rstrip("=")

        number, secret = ord(kind) - ord("A"), f"{kind}{serial:x}".encode() * 16
        self.key = Ed25519PrivateKey.from_private_bytes(secret)
        public = self.key.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
        self.name = encode(number << 3, *public)
        self.seed = encode(18 << 3 | number >> 2, number << 6 & 255, *secret)

    def sign(self, text: str) -> str:
        return base64url(self.key.sign(text.encode()))

    def issue(self, body: dict[str, object], algorithm: str = "ed25519-nkey") -> str:
        """Return a JWT. Version 1, whose algorithm is ed25519, does not sign the header."""
        parts = {"typ": "JWT", "alg": algorithm}, {"iss": self.name} | body
        header, claims = (base64url(json.dumps(part).encode()) for part in parts)
        text = f"{header}.{claims}"
        return f"{text}.{self.sign(claims if algorithm == 'ed25519' else text)}"

    def jwt(self, subject: str, **claims: object) -> str:
        return self.issue({"sub": subject, "nats": claims | {"version": 2}})
