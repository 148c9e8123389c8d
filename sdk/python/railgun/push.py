"""Receives a push (docs/use/push.md) in any web framework. Needs no connection to Railgun.

    batch = railgun.push.verify(request.body, request.headers, secret)
    for record in batch.records:
        print(record.offset, record.text)
    body, status, headers = batch.accept()
"""
import base64
import hmac
import json
import math
import time
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol

from ._errors import USAGE, UsageError
from ._values import Seconds, seconds_of

__all__ = ["Answer", "Batch", "Record", "RequestHeaders", "SignatureError", "verify",
           "verify_signature"]


class RequestHeaders(Protocol):
    """A dictionary, or the headers of a framework's request. Names may have any case."""

    def items(self) -> Iterable[tuple[str, str]]: ...


class Answer(NamedTuple):
    """The HTTP response to a push. A view of Flask may return an Answer as it is."""
    body: bytes
    status: int
    headers: dict[str, str]


def _answer(status: int, **members: object) -> Answer:
    return Answer(json.dumps(members).encode(), status, {"Content-Type": "application/json"})


class SignatureError(Exception):
    """The request is not signed with the secret, or is too old."""

    @property
    def answer(self) -> Answer:
        """The response for such a request: status 401, with the cause."""
        return _answer(401, error=str(self))


@dataclass(frozen=True, slots=True)
class Record:
    """A record of a batch. The fields are those of `railgun.Record`."""
    offset: int
    timestamp: float
    payload: bytes
    key: bytes
    id: bytes
    headers: list[tuple[str, bytes]]
    event_ms: int | None
    is_null: bool
    ttl_ms: int | None
    replaces: bool
    priority: int

    @property
    def text(self) -> str:
        """The payload, decoded as UTF-8."""
        return self.payload.decode()


@dataclass(frozen=True, slots=True)
class Batch:
    """One request of a push. An idle push sends batches without records."""
    stream: str
    stream_id: str  # a UUID, which `Stream.read` and `Stream.consume` also accept
    epoch: int
    from_offset: int  # the `next_offset` of the previous batch
    next_offset: int  # the receiver's position after this batch
    records: list[Record]

    def check_position(self, stream_id: str | None, position: int) -> Answer | None:
        """Returns None if the batch continues at the receiver's stored position. Otherwise returns
        the answer to send instead of applying the batch. `stream_id` is None in a new database."""
        if stream_id not in (None, self.stream_id):
            return self.pause("the receiver's position belongs to another stream")
        return None if position == self.from_offset else self.expect(position)

    def accept(self, before: int | None = None) -> Answer:
        """Confirms the whole batch, or only the records before the offset `before`."""
        if before is None:
            return _answer(200)
        if not self.from_offset <= before <= self.next_offset:
            raise UsageError(USAGE, f"before must be from {self.from_offset} to {self.next_offset}")
        return _answer(200, accepted=before)

    def expect(self, position: int) -> Answer:
        """Refuses the batch, and moves the push forwards or backwards to this offset."""
        return _answer(409, expected=position)

    def retry_after(self, delay: Seconds) -> Answer:
        """Refuses the batch, and asks for it again after the delay. That counts as no failure."""
        answer = _answer(429)
        answer.headers["Retry-After"] = str(math.ceil(seconds_of("delay", delay)))
        return answer

    def pause(self, reason: str) -> Answer:
        """Refuses the batch, and pauses the push until an operator resumes it."""
        return _answer(410, error=reason)


def _key_of(secret: str) -> bytes:
    try:
        key = base64.b64decode(secret.strip().removeprefix("whsec_"), validate=True)
    except ValueError:
        key = b""
    if not key:  # anybody could sign with an empty key
        raise UsageError(USAGE, "the secret of a push is whsec_, followed by a key in base64")
    return key


def verify_signature(body: bytes, headers: RequestHeaders, secret: str, *,
                     max_age: Seconds = 300) -> None:
    """Raises SignatureError unless the request is signed with the secret, and its timestamp is
    within `max_age` of this machine's clock. Use this call for a push with `--format single`."""
    if not isinstance(body, bytes | bytearray | memoryview):
        raise TypeError(f"body must be the request's bytes, before any parsing, not {type(body)}")
    key = _key_of(secret)
    found = {name.lower(): value.encode(errors="replace") for name, value in headers.items()}
    id, sent, signatures = (found.get(f"webhook-{part}", b"")
                            for part in ("id", "timestamp", "signature"))
    if not (id and sent.isdigit() and signatures):
        raise SignatureError("webhook-id, webhook-timestamp or webhook-signature is missing")
    digest = hmac.digest(key, b".".join((id, sent, body)), "sha256")
    wanted = b"v1," + base64.b64encode(digest)
    if not any(hmac.compare_digest(wanted, signature) for signature in signatures.split()):
        raise SignatureError("the signature does not match the secret")
    if abs(time.time() - float(sent)) > seconds_of("max_age", max_age):
        raise SignatureError("the request is too old, or a clock is wrong")


def _bytes_of(members: dict[str, Any], name: str) -> bytes:
    encoded: str | None = members.get(f"{name}_base64")
    text: str = members.get(name) or ""
    return base64.b64decode(encoded) if encoded else text.encode()


def _record_of(members: dict[str, Any]) -> Record:
    headers = [(_bytes_of(header, "name").decode(errors="surrogateescape"),
                _bytes_of(header, "value")) for header in members.get("headers") or ()]
    return Record(members["offset"], members["ts_us"] / 1e6, _bytes_of(members, "payload"),
                  _bytes_of(members, "key"), _bytes_of(members, "id"), headers,
                  members.get("event_ms"), bool(members.get("is_null")), members.get("ttl_ms"),
                  bool(members.get("replaces")), members.get("priority") or 0)


def verify(body: bytes, headers: RequestHeaders, secret: str, *, max_age: Seconds = 300) -> Batch:
    """Checks the request as `verify_signature` does, and returns its batch."""
    verify_signature(body, headers, secret, max_age=max_age)
    try:
        batch = json.loads(bytes(body))
        return Batch(batch["stream"], batch["stream_id"], batch["epoch"], batch["from"],
                     batch["next"], [_record_of(record) for record in batch["records"]])
    except (ValueError, LookupError, TypeError) as error:
        raise UsageError(USAGE, "the body is not a batch. For a push with --format single, call "
                                "verify_signature") from error
