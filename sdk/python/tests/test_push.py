"""railgun.push, with the requests of a real push."""
import base64
import contextlib
import json
import queue
import re
import sqlite3
import threading
from collections.abc import Callable, Iterator
from dataclasses import fields
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import pytest
from conftest import WAIT, Node
from test_run import until

import railgun
from railgun import Client, NewRecord, Stream, push

SECRET = "whsec_" + base64.b64encode(bytes(range(32))).decode()
README = Path(__file__).parents[1] / "README.md"


@contextlib.contextmanager
def pushing(node: Node, stream: Stream, receive: Callable[[bytes, Any], push.Answer],
            *options: str) -> Iterator[None]:
    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            answer = receive(self.rfile.read(int(self.headers["content-length"])), self.headers)
            self.send_response_only(answer.status)
            for name, value in answer.headers.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(answer.body)

    (node.folder / "secret").touch(0o600)
    (node.folder / "secret").write_text(SECRET)
    with HTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        node.adminctl("push", "ensure", stream.name, "p", "--secret-file", f"{node.folder}/secret",
                      "--url", f"http://127.0.0.1:{server.server_port}/", *options)
        try:
            yield
        finally:
            stream.delete_group("p")
            server.shutdown()


def first_request(node: Node, stream: Stream, *options: str) -> tuple[bytes, dict[str, str]]:
    """Returns the first request that has records."""
    requests: queue.Queue[tuple[bytes, dict[str, str]]] = queue.Queue()

    def receive(body: bytes, headers: Any) -> push.Answer:
        if not body.endswith(b"[]}"):
            requests.put((body, dict(headers)))
        return push.Answer(b"", 200, {})
    with pushing(node, stream, receive, *options):
        return requests.get(timeout=WAIT)


def test_a_pushed_record_has_all_that_a_reader_gets(node: Node, client: Client) -> None:
    table = client.ensure_stream("pushed", table=True, per_key=0)
    table.publish_batch([
        NewRecord("pëar", "k", "i", [("a", "1"), ("a", b"\xff")], event_ms=7, ttl_ms=10**7,
                  replaces=True, priority=3),
        NewRecord(b"\xfe", b"\xfd", b"\xfc"), NewRecord(b"", "gone", is_null=True)])
    batch = push.verify(*first_request(node, table), SECRET)
    assert (batch.stream, batch.from_offset, batch.next_offset) == ("pushed", 1, 4)
    assert len(batch.records) == 3 and batch.records[0].text == "pëar"
    for pushed, read in zip(batch.records, table.read(stream_id=batch.stream_id)):
        for field in fields(pushed):
            assert getattr(pushed, field.name) == getattr(read, field.name), field.name


def test_a_request_must_be_signed_and_recent(node: Node, stream: Stream) -> None:
    stream.publish("pear")
    body, headers = first_request(node, stream, "--format", "single")
    rotated = headers | {"webhook-signature": "v1,AAAA " + headers["webhook-signature"]}
    push.verify_signature(body, {name.upper(): value for name, value in rotated.items()}, SECRET)
    wrong = [(b"plum", headers, SECRET), (body, headers, "whsec_AAAA")]
    wrong += [(body, headers | {f"webhook-{part}": value}, SECRET)
              for part in ("id", "timestamp", "signature") for value in ("", "1", "ä²\udcff")]
    for request in wrong:
        with pytest.raises(push.SignatureError) as refusal:
            push.verify(*request)
        assert refusal.value.answer.status == 401
    with pytest.raises(push.SignatureError, match="too old"):
        push.verify_signature(body, headers, SECRET, max_age=0)
    for secret in "", "whsec_", "whsec_!":
        with pytest.raises(railgun.UsageError, match="secret"):
            push.verify(body, headers, secret)
    with pytest.raises(railgun.UsageError, match="verify_signature"):
        push.verify(body, headers, SECRET)
    with pytest.raises(TypeError, match="before any parsing"):
        push.verify({}, headers, SECRET)  # type: ignore[arg-type]


def test_the_push_obeys_each_answer(node: Node, stream: Stream) -> None:
    stream.publish_batch(["a", "b", "c", "d"])
    answers: list[Callable[[push.Batch], Any]] = [
        lambda it: it.retry_after(0), lambda it: it.accept(before=2),
        lambda it: it.check_position(it.stream_id, 4), lambda it: it.check_position("other", 4)]
    starts = []

    def receive(body: bytes, headers: Any) -> Any:
        batch = push.verify(body, headers, SECRET)
        if not batch.records:
            return batch.accept()
        starts.append(batch.from_offset)
        return answers.pop(0)(batch)
    with pushing(node, stream, receive):
        until(lambda: json.loads(node.adminctl("push", "info", stream.name, "p", "-o", "json"))
              ["state"] == "paused")
    assert starts == [1, 1, 2, 4]


def test_the_receiver_of_the_readme_stores_each_record_once(node: Node, stream: Stream) -> None:
    names: dict[str, Any] = {}
    section = README.read_text().partition("## Receiving a push")[2]
    exec(re.findall(r"```python\n(.*?)```", section, re.S)[0], names)
    stream.publish_batch(["a", "b", "c"])
    with contextlib.closing(sqlite3.connect(":memory:", check_same_thread=False)) as db:
        db.executescript("CREATE TABLE position (stream_id, next); CREATE TABLE records (at, data);"
                         "INSERT INTO position VALUES (NULL, 2)")
        assert names["receive"](db, b"{}", {}, SECRET).status == 401
        with pushing(node, stream, lambda *request: names["receive"](db, *request, SECRET)):
            until(lambda: stream.group_info("p").floor == 3)
        assert db.execute("SELECT * FROM records").fetchall() == [(2, b"b"), (3, b"c")]
