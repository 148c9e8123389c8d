"""The clients of server_test.c, which says what each case shows. Usage: http_cases.py CASE"""
import codecs
import contextlib
import json
import os
import random
import re
import select
import signal
import socket
import ssl
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from http_wire import (
    EVENTS,
    LINES,
    RECORDS,
    Response,
    Wire,
    ask,
    bearer,
    ctl,
    lines_of,
    pid_of,
    wait_for,
)

CHUNKED = LINES | {"Transfer-Encoding": "chunked"}


def stored(folder: str = "") -> int:
    return int(Wire(folder).ask("GET", "/v1/streams/orders").json()["records"])


def manage() -> None:
    spec = b'\xef\xbb\xbf{"max_age": "24h",\r\n "dedup": {"mode": "optional"}, "max_bytes": 5000}'
    assert ask("PUT", "/v1/streams/s", body=spec).json(201)["result"] == "created"
    wait_for(lambda: ask("GET", "/v1/streams/s").json() == ctl("stream", "info", "s"))
    info = ask("GET", "/v1/streams/s").json()
    assert info["spec"]["max_bytes"] == 5000
    again = json.dumps(info["spec"]).encode()
    assert ask("PUT", "/v1/streams/s", body=again).json()["result"] == "unchanged"
    other = b'{"description": "<b>\\"\\n"}'
    assert ask("PUT", "/v1/streams/s", body=other).json(409)["diff"][0]["path"] == "description"
    assert ask("PUT", "/v1/streams/s?version=2", body=other).json()["result"] == "updated"
    assert ask("PUT", "/v1/streams/s", body=b'{"max_age": "1h"}').status == 409
    for bad in (b'{"max_ag": 1}', b'{"max_age": 5}', b"[]", b"{} {}", b'{"a":' * 999):
        ask("PUT", "/v1/streams/t", body=bad).problem(422, "BAD_CONFIG")
    for name in ("a%20b", "%ff", "a%2Fb", "%00", "%zz"):
        assert ask("PUT", f"/v1/streams/{name}").status in (400, 422)
    group = "/v1/streams/s/groups/g"
    ask("PUT", group, body=b'{"backoff": ["1s", "2000ms"], "start.at": "latest"}').json(201)
    wait_for(lambda: ask("GET", group).json() == ctl("group", "info", "s", "g"))
    wait_for(lambda: ask("GET", "/v1/streams/s/groups").json() == ctl("group", "ls", "s"))
    wait_for(lambda: ask("GET", "/v1/streams").json() ==
             [each | {"next_offset": 1} for each in ctl("stream", "ls")])
    assert [each["name"] for each in ask("GET", "/v1/streams?limit=1&after=orders").json()] == ["s"]
    ask("DELETE", group).json()
    assert ask("GET", "/v1/groups").json() == []
    ask("DELETE", "/v1/streams/s").json()
    ask("GET", "/v1/streams/s").problem(410, "STREAM_DELETED")
    plan = Path(os.environ["NODE"], "plan")
    plan.write_text("streams = (" + ",".join(f'{{name="m{n}";}}' for n in range(1001)) + ");")
    ctl("stream", "ensure", "-f", str(plan))
    assert len({each["name"] for each in ask("GET", "/v1/streams?prefix=m").json()}) == 1001


def records() -> None:
    odd = {"Railgun-Key": "k\u00e4", "Railgun-Header-Trace": 'a"b'}
    assert ask("POST", RECORDS, odd, b"x\n\ndata: y\r").json()["offset"] == 1
    ask("POST", RECORDS + "?key=a%0Ab", body=b"\xff\x00").json()
    ask("POST", RECORDS).json()
    exported = ask("GET", RECORDS)
    assert exported.body.decode() == ctl("read", "orders", "-o", "json")
    first, second, third = exported.records()
    assert first["key"] == "k\u00e4" and first["headers"] == [{"name": "Trace", "value": 'a"b'}]
    assert (second["key"], second["payload_base64"], third["payload"]) == ("a\nb", "/wA=", "")
    assert ask("POST", RECORDS, LINES, exported.body).json()["last_offset"] == 6
    assert ask("GET", RECORDS + "?from=-3&limit=1").records()[0]["headers"] == first["headers"]
    text = '\r\n{"payload": "\u20ac"}\r\n \r\n{"payload": "b", "colour": 1}'
    for encoding in ("utf-16", "utf-16-le", "cp1252"):
        assert b"not UTF-8" in ask("POST", RECORDS, LINES, text.encode(encoding)).body
    for body in (codecs.BOM_UTF8 + text.encode(), text.encode()):
        answer = ask("POST", RECORDS, LINES, body).json()
        assert (answer["stored"], answer["records"], answer["ignored"]) == (4, 2, "colour")
        assert ask("GET", RECORDS + "?from=-2").payloads() == ["\u20ac", "b"]
    assert ask("GET", RECORDS + "?from=@-1h&limit=2").headers["Railgun-Next-Offset"] == "3"
    for early in ("1970-01-01T00:00:00Z", "1970-01-01T00:00:00%2B02:00", "0001-01-01T00:00:00Z"):
        assert ask("GET", f"{RECORDS}?from=@{early}&limit=1").records()[0]["offset"] == 1
    assert ask("GET", RECORDS + "?from=99").problem(416, "OUT_OF_RANGE")["next_offset"] == 11
    for query in ("from=0", "from=@26-11-20", "limit=-1", "wait=1y", "colour=a"):
        ask("GET", f"{RECORDS}?{query}").problem(400, "BAD_REQUEST")
    assert ask("GET", RECORDS + "?from=latest&wait=10ms").records() == []
    waiting = Wire().begin("GET", RECORDS + "?from=11&wait=100s")
    ask("POST", RECORDS, {"Railgun-Expected-Offset": "10"}, b"no").problem(412, "WRONG_OFFSET")
    ask("POST", RECORDS, {"Railgun-Expected-Offset": "11"}, b"late").json()
    assert waiting.response().payloads() == ["late"]
    assert "jq -c" in ask("POST", RECORDS, LINES, b'{"item": 1}').json(400)["detail"]
    ask("POST", "/v1/streams/none/records", body=b"x").problem(404, "ENSURE_FIRST")
    ask("POST", "/v1/streams/none/records", LINES, b"").problem(404, "NOT_FOUND")
    ask("PUT", "/v1/streams/small", body=b'{"record_max_bytes": 100}').json(201)
    typed = {"Content-Type": "application/octet-stream"}
    many = {f"Railgun-Header-{n}": "a" for n in range(32)}
    none: dict[str, str] = {}
    for path, headers, size in ((RECORDS, none, 1_048_572), (RECORDS, many, 1),
                                ("/v1/streams/small/records", none, 98)):
        ask("POST", path, typed | headers, bytes(size)).json()  # it fits only without its type
        assert len(ask("GET", path + "?from=-1").records()[0].get("headers", [])) == len(headers)


def repeats() -> None:
    """Batches have at most 10 records here."""
    once = {"Idempotency-Key": '"one"'}
    ctl("stream", "ensure", "no-ids", "--dedup", "off")
    ask("POST", "/v1/streams/no-ids/records", once, b"x").problem(400, "BAD_REQUEST")
    ctl("stream", "ensure", "d", "--record-max", "1k")
    path = "/v1/streams/d/records"
    assert [ask("POST", path, once, b"x").json()["duplicate"] for _ in "12"] == [False, True]
    ask("POST", path, once, b"y").problem(422, "DUPLICATE_MISMATCH")
    keyed = LINES | {"Idempotency-Key": "file", "Railgun-Expected-Offset": "2"}
    for bad, status in ((b"nonsense\n", 400), (lines_of(1, size=2000), 413)):
        found = ask("POST", path, keyed, lines_of(25) + bad + lines_of(40, 27)).json(status)
        assert (found["stored"], found["unknown"], found["line"]) == (20, 0, 26), found
        assert ask("GET", path + "?from=2").payloads() == [str(n) for n in range(1, 21)]
    found = ask("POST", path, keyed, lines_of(66)).json()
    assert (found["stored"], found["records"], found["duplicates"]) == (66, 46, 20)
    assert ask("GET", path + "?from=2").payloads() == [str(n) for n in range(1, 67)]
    slow = Wire().begin("POST", RECORDS, CHUNKED).send_chunk(lines_of(2) + b'{"pay')
    wait_for(lambda: stored() == 2)  # before the body has ended
    ctl("stream", "delete", "orders", "--yes", "orders")
    ctl("stream", "ensure", "orders")
    slow.send_chunk(b'load": "3"}\n').send_chunk(b"")
    found = slow.response().problem(409, "STREAM_CHANGED")
    assert found["stored"] == 2 and "first 2 lines are stored" in found["detail"] and stored() == 0


def events() -> None:
    """Heartbeats come every second here."""
    ask("POST", RECORDS, body=b"a\n\nevent: x").json()
    early, late = Wire().follow(RECORDS), Wire().follow(RECORDS + "?from=latest")
    found = re.search(r"id: (\S+):1\ndata: (.*)\n\n", early.until("data: "))
    assert found is not None and json.loads(found[2])["payload"] == "a\n\nevent: x"
    stream_id = found[1]
    assert f"id: {stream_id}:1\n\n" in late.until("id: ")  # it can resume without an event
    assert late.chunk() == b":\n\n"
    Wire().follow(RECORDS).close()
    ask("POST", RECORDS, LINES, lines_of(3000, 2)).json()
    resumed = Wire().follow(RECORDS + "?from=latest", {"Last-Event-ID": f"{stream_id}:1"})
    for each in (early, late, resumed, Wire().follow(f"{RECORDS}?from={stream_id}:1")):
        seen = re.findall(r':(\d+)\ndata: .*"(\d+)"}', each.until('"3001"'))
        assert seen == [(str(n), str(n)) for n in range(2, 3002)]
    assert ask("GET", RECORDS + "?limit=2", EVENTS).body.count(b"data: ") == 2
    ctl("stream", "delete", "orders", "--yes", "orders")
    assert "event: problem" in early.until("STREAM_DELETED") and early.chunk() == b""
    ctl("stream", "ensure", "orders")
    ask("GET", RECORDS, EVENTS | {"Last-Event-ID": f"{stream_id}:0"}).problem(409, "STREAM_CHANGED")


def keyed_lines(*keys: str, payload: str = "x") -> bytes:
    return "".join(json.dumps({"key": key, "payload": payload}) + "\n" for key in keys).encode()


def by_key() -> None:
    def found(query: str) -> tuple[list[int], int]:
        response = ask("GET", f"{RECORDS}?{query}")
        offsets = [record["offset"] for record in response.records()]
        return offsets, int(response.headers["Railgun-Next-Offset"])

    ask("POST", RECORDS, LINES, keyed_lines("us.a", "eu.a", "us.a", "eu.b/\u00e4", "eu.a")).json()
    ask("POST", RECORDS, LINES, keyed_lines(*["big"] * 12, payload="x" * 500_000)).json()
    assert found("filter=eu.%23") == ([2, 4, 5], 18)
    assert found("filter=eu.*&limit=2") == ([2, 4], 5)
    assert found("key=us.a&from=2&limit=5") == ([3], 18)
    assert found("filter=none") == ([], 18) == found("filter=none&wait=1ms")
    assert found("last_per_key") == ([3, 4, 5, 17], 18)
    assert found("key=big&limit=99") == ([6, 7, 8, 9, 10], 11)  # too much to hold back
    assert ask("GET", "/v1/streams/orders/keys/eu.b%2F%C3%A4").json()["offset"] == 4
    ask("GET", "/v1/streams/orders/keys/eu").problem(404, "NOT_FOUND")
    writer = bearer("ann", "--role", "write")
    ask("GET", "/v1/streams/orders/keys/eu.a", writer).problem(403, "DENIED")
    for bad in ("filter=eu.", "filter=eu*", "filter=%ff", "key=", "key=" + "k" * 5000):
        ask("GET", f"{RECORDS}?{bad}").problem(400, "BAD_REQUEST")
    following = Wire().follow(RECORDS + "?filter=eu.a")
    last = Wire().follow(RECORDS + "?filter=eu.a&last_per_key")
    waiting = Wire().begin("GET", RECORDS + "?key=eu.a&from=6&wait=100s")
    assert re.findall(r":(\d+)\ndata", following.until(":17\n\n")) == ["2", "5"]  # it resumes there
    assert re.findall(r":(\d+)\ndata", last.until("data")) == ["5"]
    ask("POST", RECORDS, LINES, keyed_lines("us.a")).json()
    ask("POST", RECORDS, LINES, keyed_lines("eu.a", "us.a", "eu.a")).json()
    assert re.findall(r":(\d+)\ndata", following.until(":21\ndata")) == ["19", "21"]
    assert re.findall(r":(\d+)\ndata", last.until("data")) == ["21"]
    assert [record["offset"] for record in waiting.response().records()] == [19, 21]


def processing() -> None:
    group = "/v1/streams/orders/groups/g"

    def fetch() -> dict[int, str]:
        messages = ask("POST", group + "/fetch?limit=9&wait=100s").json()["messages"]
        return {each["offset"]: each["receipt"] for each in messages}

    def commit(receipts: list[str], *targets: str, **record: str) -> Response:
        outputs = [{"stream": name, "records": [{"payload": "p"} | record]} for name in targets]
        body = json.dumps({"receipts": receipts, "outputs": outputs})
        return ask("POST", group + "/commit", body=body.encode())

    ctl("stream", "ensure", "out")
    ask("PUT", group, body=b'{"mode": "keyed", "filter": "eu.#"}').json(201)
    ask("POST", RECORDS, LINES, keyed_lines("eu.a", "us.a", "eu.a", "eu.b")).json()
    held = fetch()
    assert list(held) == [1, 4]
    assert commit([held[1]], "out", "none").json(404)["output"] == 1
    commit([held[1]], "out", kye="typo").problem(400, "BAD_REQUEST")
    commit([], "out").problem(400, "BAD_REQUEST")
    assert commit([held[4], held[1]], "out", key="k").json() == {"done": 2, "records": 1}
    commit([held[1]], "out").problem(409, "STALE_DELIVERY")
    assert ask("GET", "/v1/streams/out/records").payloads() == ["p"]
    held = fetch()
    ask("POST", group + "/extend?lease=1ms", body=held[3].encode()).json()
    late, held = held, fetch()
    assert list(held) == [3]
    commit([late[3]], "out").problem(409, "STALE_DELIVERY")
    body = {"receipts": [held[3]], "outputs": [{"stream": "out", "records": [{"payload": "p"}]}]}
    ask("POST", group + "/commit", bearer("ann", "--role", "consume"),
        json.dumps(body).encode()).problem(403, "DENIED")
    assert commit([held[3]]).json() == {"done": 1, "records": 0}
    assert ask("GET", group).json()["lag"] == 0
    ask("POST", RECORDS, LINES, keyed_lines("eu.a", "eu.b")).json()
    held = fetch()
    ctl("group", "release", "orders", "g", "--range", "5-5")
    commit([held[5]], "out").problem(409, "STALE_DELIVERY")
    assert commit([held[6]], "out").json()["done"] == 1  # the lease still has this one


def crowd() -> None:
    """The output of all connections is limited to 64 MB here."""
    readers = [Wire().follow(RECORDS + "?limit=1500") for _ in range(300)]
    ask("POST", RECORDS, LINES, lines_of(1500, size=100)).json()
    bodies = {b"".join(iter(each.chunk, b"")).replace(b":\n\n", b"") for each in readers}
    assert len(bodies) == 1 and bodies.pop().count(b"data: ") == 1500


def large_crowd() -> None:
    """The output of all connections is limited to 16 MB here."""
    def offsets(reader: Wire) -> list[bytes]:
        return re.findall(rb'"offset": (\d+)', b"".join(iter(reader.chunk, b"")))

    readers = [Wire().follow(RECORDS + "?limit=2") for _ in range(60)]
    with ThreadPoolExecutor(len(readers)) as pool:
        results = pool.map(offsets, readers)
        ask("POST", RECORDS, LINES, lines_of(2, size=900_000)).json()
        assert list(results) == [[b"1", b"2"]] * len(readers)


def protocol() -> None:
    post = b"POST %b HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n" % RECORDS.encode()
    wire = Wire().send(b"".join(post + b"%d" % (n % 10) for n in range(50)))
    assert [wire.response().json()["offset"] for _ in range(50)] == list(range(1, 51))
    wire.ask("POST", "/v1/nothing", body=b"skipped").problem(404, "NOT_FOUND")
    answer = wire.ask("PATCH", RECORDS)
    assert "GET" in answer.headers["Allow"] and "POST" in answer.json(405)["detail"]
    for path in (RECORDS, "/v1/streams/orders", "/v1/streams/none"):
        assert wire.begin("HEAD", path).head().status in (200, 404)
    expect = {"Expect": "100-continue", "Content-Length": "2"}
    assert wire.begin("POST", RECORDS, expect).head().status == 100
    wire.send(b"ok").response().json()
    wire.send(b"\r\n")
    assert wire.ask("GET", "/v1/streams", {"Connection": "close"}).json() and wire.is_closed()
    wire = Wire()
    for byte in post.replace(b"Content-Length: 1", b"Transfer-Encoding: chunked") + (
            b"1\r\na\r\n2;x\r\nbc\r\n0\r\nRailgun-Key: late\r\n\r\n"):
        wire.send(bytes([byte]))
    wire.response().json()
    wire = Wire().send(b"GET %b?from=-1 HTTP/1.0\r\n\r\n" % RECORDS.encode())
    assert [(each["payload"], "key" in each) for each in wire.response().records()] == [
        ("abc", False)]
    wire = Wire().send(b"GET /v1/openapi.json HTTP/1.1\r\nHost: a\r\n\r\n" * 200)
    assert all(wire.response().status == 200 for _ in range(200))
    wire = Wire().send(post + b"z")
    wire.socket.shutdown(socket.SHUT_WR)
    assert wire.response().json()["offset"] == 53 and wire.is_closed()


def bad_input() -> None:
    """Heads and bodies get a few seconds here."""
    post = b"POST %b HTTP/1.1\r\nHost: a\r\n" % RECORDS.encode()
    lines = post + b"Content-Type: application/jsonl\r\n"
    cases = [
        (400, b"GET\x01 / HTTP/1.1\r\n\r\n"),
        (400, b"GET /v1/streams HTTP/1.1\r\n\r\n"),
        (400, post + b"Content-Length: 1\r\nContent-Length: 2\r\n\r\nab"),
        (400, post + b"Content-Length : 1\r\n\r\na"),
        (400, post + b"Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"),
        (400, post + b"Transfer-Encoding: chunked\r\n\r\n1\r\na\r\nzz\r\n"),
        (400, post + b"Railgun-Key: a\0b\r\n\r\n"),
        (408, post),
        (408, post + b"Content-Length: 5\r\n\r\nab"),
        (408, lines + b"Content-Length: 50\r\n\r\n{"),
        (413, post + b"Content-Length: 99999999999\r\nExpect: 100-continue\r\n\r\n"),
        (413, post + b"Transfer-Encoding: chunked\r\n\r\n200000\r\n" + bytes(2 << 20)),
        (413, lines + b"Content-Length: 9999999\r\n\r\n" + b"x" * (7 << 20)),
        (413, b"GET /v1/openapi.json HTTP/1.1\r\nHost: a\r\nContent-Length: 9999\r\n\r\n"),
        (415, post + b"Content-Encoding: br\r\nContent-Length: 1\r\n\r\na"),
        (431, post + b"A: " + b"a" * 40000 + b"\r\n\r\n"),
        (505, b"GET /v1/streams HTTP/2.0\r\n\r\n"),
    ]
    for status, wire in [(status, Wire().send(request)) for status, request in cases]:
        assert wire.response().json(status)["detail"]
    wire = Wire().send(post + b"Content-Length: 5\r\n\r\nab")
    wire.socket.shutdown(socket.SHUT_WR)
    assert wire.response().status in (400, 408) and stored() == 0


def framing() -> None:
    """A proxy could see the end of each of these requests elsewhere. So none may follow them."""
    post = b"POST %b HTTP/1.1\r\nHost: a\r\n" % RECORDS.encode()
    chunked = post + b"Transfer-Encoding: chunked\r\n"
    hidden = post + b"Content-Length: 1\r\n\r\nx"
    cases = [chunked + b"\r\n" + body for body in (
        b"1\r\naXX0\r\n\r\n", b"1\r\na\rX0\r\n\r\n", b"1\rXa\r\n0\r\n\r\n",
        b"1;\nb\r\na\r\n0\r\n\r\n", b"0\r\n\rX", b"0\r\n\n")]
    cases += [chunked + b"Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
              chunked.replace(b"1.1", b"1.0") + b"Connection: keep-alive\r\n\r\n0\r\n\r\n",
              post + b"\rX", post + b"A:\rXContent-Length: 0\r\n\r\n", post + b"Host: b\r\n\r\n",
              post + b"Authorization: Bearer a\r\nauthorization: Bearer b\r\n\r\n",
              b"CONNECT a:1 HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n" % len(hidden)]
    wires = [(case, Wire().send(case + hidden)) for case in cases]
    accepted = [case for case, wire in wires if wire.response().status != 400]
    assert not accepted, accepted
    assert all(wire.is_closed() for _, wire in wires) and stored() == 0
    Wire().send(hidden.replace(b"\r", b"")[:-1] + b"\r").response().json()  # as typed into nc


def quotas() -> None:
    """Requests get 3 s here."""
    tenant = bearer("tenant", "--role", "admin,write,read", "--namespace", "shop")
    ctl("quota", "set", "shop", "--streams", "1", "--connections", "1", "--publish-rate", "20k")
    wire = Wire()
    wire.ask("PUT", "/v1/streams/orders", tenant).json(201)
    wire.ask("PUT", "/v1/streams/more", tenant).problem(403, "QUOTA")
    answer = ask("GET", RECORDS, tenant)
    assert answer.problem(429, "QUOTA") and answer.headers["Retry-After"]

    def is_admitted() -> bool:
        nonlocal wire
        wire = Wire()
        return wire.ask("GET", RECORDS, tenant).status == 200
    responder = Wire().follow("/v1/topics/slow?namespace=shop")
    for method, path in (("GET", RECORDS + "?wait=5m"), ("POST", "/v1/requests/slow?timeout=5m")):
        wire.begin(method, path, tenant).close()  # it must give its connection back
        wait_for(is_admitted)
    responder.close()
    upload = wire.begin("POST", RECORDS, tenant | LINES, lines_of(1100, size=1000))
    wait_for(lambda: ask("GET", RECORDS + "?namespace=shop&limit=1").records())
    assert len(ask("GET", RECORDS + "?namespace=shop").records()) < 1000  # it is slowed down
    ctl("quota", "set", "shop", "--connections", "1", "--publish-rate", "100M")
    assert upload.response().json()["stored"] == 1100
    ctl("quota", "set", "shop", "--connections", "1", "--publish-rate", "1k")
    wait_for(lambda: wire.ask("POST", RECORDS, tenant, bytes(1 << 20)).status == 429)
    assert wire.ask("POST", RECORDS, tenant | LINES, lines_of(2)).json(429)["unknown"] == 0


def rude() -> None:
    chance, stream = random.Random(1), "/v1/streams/orders"
    requests = [
        ("POST", RECORDS, None, b"x"), ("POST", RECORDS, LINES, lines_of(50)),
        ("GET", RECORDS + "?from=-9", EVENTS, None), ("GET", RECORDS + "?limit=900", None, None),
        ("GET", RECORDS + "?from=latest&wait=20ms", None, None), ("PUT", stream, None, None),
        ("DELETE", stream + "?now", None, None), ("GET", stream + "?namespace=x", None, None),
        ("POST", stream + "/groups/g/fetch?wait=10ms", None, None),
        ("GET", "/v1/topics/t", EVENTS, None), ("POST", "/v1/topics/NEW", None, b"x"),
        ("POST", "/v1/requests/NEW?timeout=20ms", None, None), ("GET", "/v1/streams", None, None)]
    wires: list[Wire] = []
    for number in range(3000):
        wire = Wire()
        for method, path, headers, body in chance.choices(requests, k=chance.randint(1, 3)):
            wire.begin(method, path.replace("NEW", f"t{number}"), headers, body)
        wire.send(chance.choice([b"", b"", b"POST /v1/topics/t HTTP/1.1\r\n", b"\x01"]))
        if chance.random() < 0.5:
            with contextlib.suppress(OSError):  # frontd may have closed it
                wire.socket.shutdown(socket.SHUT_WR)
        if chance.random() < 0.1:
            select.select([wire.socket], [], [], 1)  # or frontd would see only closed connections
        wires.append(wire)
        if len(wires) > 20:
            wires.pop(chance.choice([0, -1])).close()
    assert ask("GET", "/v1/streams").status == 200


def origins() -> None:
    """http.origins is "https://shop.example, *" here."""
    token = bearer("page", "--role", "write,read")
    foreign = [{"Origin": "https://other.example"}, {"Origin": "null"},
               {"Origin": "http://localhost:1"}, {"Origin": "https://shop.example.other.example"},
               {"Sec-Fetch-Site": "cross-site"}, {"Sec-Fetch-Site": "same-site"},
               {"Referer": "https://other.example/localhost"}, {"X-Forwarded-For": "192.0.2.7"},
               {"Host": "other.example"}, {"Host": "127.0.0.1.other.example"},
               {"Host": "other.example", "Origin": "http://other.example"}]
    wire = Wire()
    wire.ask("GET", RECORDS).records()  # a kept session does not vouch for later requests
    for headers in foreign:
        wire.ask("POST", RECORDS, headers | {"Content-Type": "text/plain"}, b"x").json(403)
        wire.ask("GET", RECORDS, headers).problem(403, "DENIED")
    assert stored() == 0
    for headers in ({"Origin": "http://localhost"}, {"Host": "[::1]:1"}, {"Host": "127.0.0.1:1"},
                    {"Sec-Fetch-Site": "none"}, token | {"Host": "railgun.example"}):
        wire.ask("POST", RECORDS, headers, b"x").json()
    for headers in ({"Origin": "https://shop.example"}, token | foreign[0]):
        answer = wire.ask("POST", RECORDS, headers, b"x")
        assert answer.json() and answer.headers["Access-Control-Allow-Origin"] == headers["Origin"]
    answer = wire.ask("OPTIONS", RECORDS, foreign[0] | {"Access-Control-Request-Headers": "a, b"})
    assert answer.status == 204 and answer.headers["Access-Control-Allow-Headers"] == "a, b"


def no_origins() -> None:
    page = {"Origin": "https://other.example"}
    token = bearer("u", "--role", "read")
    for method, headers in (("OPTIONS", page), ("POST", page), ("GET", page | token)):
        answer = ask(method, RECORDS, headers)
        assert answer.status == 403 and "Access-Control-Allow-Origin" not in answer.headers


def users() -> None:
    reader, writer = bearer("reader", "--role", "read"), bearer("writer", "--role", "write")
    tenant = bearer("tenant", "--role", "admin,write,read", "--namespace", "shop")
    wire = Wire()  # as from a proxy: all on one connection
    wire.ask("POST", RECORDS, writer, b"x").json()
    wire.ask("POST", RECORDS, reader, b"x").problem(403, "DENIED")
    wire.ask("GET", RECORDS, writer).problem(403, "DENIED")
    wire.ask("GET", RECORDS, tenant).problem(404, "NOT_FOUND")
    wire.ask("PUT", "/v1/streams/orders", tenant).json(201)
    wire.ask("POST", RECORDS, tenant, b"of the shop").json()
    assert wire.ask("GET", RECORDS, reader).payloads() == ["x"]
    assert wire.ask("GET", RECORDS + "?namespace=shop").payloads() == ["of the shop"]
    ask("GET", RECORDS + "?namespace=default", tenant).problem(401, "AUTH_FAILED")
    own, other = (ask("POST", "/v1/tickets", each).json()["ticket"] for each in (None, tenant))
    assert ask("GET", f"{RECORDS}?namespace=shop&ticket={own}").payloads() == ["of the shop"]
    ask("GET", f"{RECORDS}?namespace=default&ticket={other}").problem(401, "AUTH_FAILED")
    for wrong in (reader["Authorization"] + "x", "Bearer", "Bearer  ", "Basic eDp5"):
        answer = ask("GET", RECORDS, {"Authorization": wrong})
        assert answer.problem(401, "AUTH_FAILED") and answer.headers["WWW-Authenticate"] == "Bearer"
    kept, following = Wire(), Wire().follow(RECORDS, reader)
    kept.ask("GET", RECORDS, reader).records()
    ctl("user", "delete", "reader", "--yes", "reader")
    assert "event: problem" in following.until("AUTH_EXPIRED") and kept.is_closed()
    ask("GET", RECORDS, reader).problem(401, "AUTH_FAILED")
    log = "".join(path.read_text() for path in Path(os.environ["NODE"], "log").glob("frontd*"))
    assert re.search(r"audit=1 user=tenant .*ensure orders", log) and "rgt1." not in log


def remote() -> None:
    """The node also has this address, which is not loopback."""
    address = os.environ["ADDRESS"]
    token = bearer("far", "--role", "write")
    authority = subprocess.check_output(
        [os.environ["ADMINCTL"], "--dir", os.environ["NODE"], "cert", "ca"], text=True)
    tls = ssl.create_default_context(cadata=authority)
    tls.set_alpn_protocols(["h2", "http/1.1"])
    for headers, context in ((None, None), (token, None), (None, tls)):
        Wire(host=address, tls=context).ask("POST", RECORDS, headers, b"x").json(401)
    wire = Wire(host=address, tls=tls)
    assert wire.ask("POST", RECORDS, token | LINES, lines_of(100_000)).json()["records"] == 100_000
    wire.ask("POST", RECORDS, body=b"x").problem(401, "AUTH_FAILED")


def large() -> None:
    def peak() -> int:
        return int(Path(f"/proc/{frontd}/status").read_text().split("VmHWM:")[1].split()[0]) << 10
    frontd, block = pid_of("frontd-0"), lines_of(1000, size=1000)
    before = peak()
    wire = Wire().begin("POST", RECORDS, LINES | {"Content-Length": str(100 * len(block))})
    for _ in range(100):
        wire.send(block)
    assert wire.response().json()["stored"] == 100_000
    stalled = [Wire().begin("GET", RECORDS, headers) for headers in (None, EVENTS)]
    assert wire.begin("GET", RECORDS).head().status == 200
    assert sum(chunk.count(b"\n") for chunk in iter(wire.chunk, b"")) == 100_000
    assert "MEASURES_MEMORY" not in os.environ or peak() - before < 32 << 20
    ctl("stream", "delete", "orders", "--yes", "orders")
    assert stalled[0].head().status == 200
    chunk = b"more"
    try:
        while chunk:
            last, chunk = chunk, stalled[0].chunk()
    except EOFError:
        last = chunk
    assert chunk and json.loads(last)["error"] == "STREAM_DELETED"  # and it has no last chunk


def drain() -> None:
    following = Wire().follow(RECORDS)
    waiting = Wire().begin("GET", RECORDS + "?from=latest&wait=200s")
    idle = Wire()
    idle.ask("PUT", "/v1/streams/other").json(201)
    upload = Wire().begin("POST", "/v1/streams/other/records", CHUNKED).send_chunk(lines_of(2))
    assert len(ask("GET", "/v1/streams/other/records?wait=100s").records()) == 2
    os.kill(pid_of("frontd-0"), signal.SIGTERM)
    assert b"problem" not in b"".join(iter(following.chunk, b""))
    assert waiting.response().records() == [] and idle.is_closed()
    answer = upload.response()
    assert answer.problem(503, "GOING_AWAY")["stored"] == 2 and answer.headers["Retry-After"]


def outage() -> None:
    """Requests get 2 s here."""
    logd = pid_of("logd-0")
    ask("GET", RECORDS).records()
    begun, waiting = time.monotonic(), Wire().begin("GET", RECORDS + "?wait=3s")
    ask("GET", RECORDS).records()
    os.kill(logd, signal.SIGSTOP)
    was_waiting = time.monotonic() < begun + 2  # not so on a very slow machine
    found = ask("POST", RECORDS, LINES, lines_of(3)).problem(504, "TIMEOUT")
    assert (found["stored"], found["unknown"]) == (0, 3)
    answer = ask("GET", RECORDS)
    assert answer.problem(503, "NO_QUORUM") and answer.headers["Retry-After"] == "1"
    assert "event: problem" in Wire().follow(RECORDS).until("NO_QUORUM")  # a browser tries again
    if was_waiting:
        waiting.response().problem(503, "NO_QUORUM")  # it cannot know that no record has come
    os.kill(logd, signal.SIGCONT)


def key_conditions(key: str) -> None:
    ask("PUT", key, {"If-Match": "*"}).json(412)
    old = ask("PUT", key, {"If-None-Match": "*"}, b"1").headers["ETag"]
    assert ask("PUT", key, {"If-None-Match": "*"}).json(412)["key_offset"] == 1
    tag = ask("PUT", key, {"If-Match": old, "Railgun-TTL": "1h"}, b"2").headers["ETag"]
    foreign = f'"{"1" if tag[1] == "0" else "0"}{tag[2:]}'
    for wrong in (old, foreign, tag.strip('"'), "", f"{old}, {foreign}"):
        for method in ("GET", "PUT", "DELETE"):
            ask(method, key, {"If-Match": wrong}).json(412)
    ask("PUT", key, {"If-None-Match": tag}).json(412)
    ask("PUT", key, {"If-Match": tag, "if-match": old}).json(412)
    ask("PUT", key, {"Railgun-TTL": "30"}).json(400)
    assert Wire().begin("GET", key, {"If-None-Match": f"W/{tag}"}).head().status == 304
    record = ask("GET", key, {"If-None-Match": old}).json()
    assert (record["payload"], record["ttl_ms"], record["replaces"]) == ("2", 3_600_000, True)
    assert ask("DELETE", key, {"If-Match": f"{old}, {tag}"}).json()["offset"] == 3
    ask("GET", key).problem(404, "NOT_FOUND")
    ask("DELETE", key, {"If-Match": "*"}).json(412)


def tables() -> None:
    table = "/v1/streams/t"
    ask("PUT", table, body=b'{"table": true}').json(201)
    key_conditions(f"{table}/keys/a/b+%20%FF")
    watcher = Wire().follow(f"{table}/records?last_per_key")
    assert '"is_null": true, "key_base64": "YS9iKyD/"' in watcher.until("event: caught_up")
    follower = Wire().follow(f"{table}/records")
    follower.until("is_null")
    lines = "".join(f'{{"key": "{key}", "payload": "{key}"}}\n' for key in "abbbc")
    ask("POST", f"{table}/records", LINES, lines.encode()).json()
    for wire in (watcher, follower):
        assert re.search(r'"offset": 8, .*"c"', wire.until('"payload": "c"'))
    ask("DELETE", f"{table}/records?offsets=3").json()  # the tombstone
    for query, headers in (("", EVENTS), ("&wait=1s", dict[str, str]())):
        assert b"OUT_OF_RANGE" in ask("GET", f"{table}/records?last_per_key&from=3{query}",
                                      headers).body
    assert ask("GET", f"{table}/records?last_per_key&from=3").payloads() == list("abc")
    Wire().follow(f"{table}/records?last_per_key").until("event: caught_up")
    ask("POST", RECORDS, LINES, lines_of(9)).json()
    for query in ("", "key=", "filter=", "offsets=3-2", "offsets=1&key=a", "key=a&before=0"):
        ask("DELETE", f"{RECORDS}?{query}").problem(400, "BAD_REQUEST")
    ask("DELETE", RECORDS + "?offsets=1", bearer("writer", "--role", "write")).json(403)
    assert ask("DELETE", RECORDS + "?offsets=1,3-5,8-9").json() == {"removed": 6}
    for query, wanted in (("", "267"), ("limit=2", "26"), ("from=-2", "67"), ("from=8", "")):
        assert ask("GET", f"{RECORDS}?{query}").payloads() == list(wanted), query
    assert ask("GET", RECORDS + "?from=-2&limit=0").headers["Railgun-Next-Offset"] == "6"
    assert ask("DELETE", f"{table}/records?filter=%23&keep=1").json() == {"removed": 2}


def failover() -> None:
    folders = os.environ["NODES"].split(":")

    def leaders() -> list[int]:
        replicas = ctl("stream", "info", "orders")["replicas"]
        return [each["node"] - 1 for each in replicas if each["leads"]]
    wait_for(leaders)
    leader = leaders()[0]
    other = folders[(leader + 1) % 3]
    logd = pid_of("logd-0", folders[leader])
    following = Wire(other).follow(RECORDS)
    upload = Wire(other).begin("POST", RECORDS, CHUNKED).send_chunk(lines_of(1000))
    seen = following.until('"1000"')
    os.kill(logd, signal.SIGSTOP)  # so that the next batch is open when it dies
    upload.send_chunk(lines_of(60_000, 1001))
    os.kill(logd, signal.SIGKILL)
    assert upload.send_chunk(b"").response().json()["stored"] == 61_000
    expected = [str(n) for n in range(1, 61_001)]
    assert re.findall(r'"payload": "(\d+)"', seen + following.until('"61000"')) == expected
    assert Wire(other).ask("GET", RECORDS).payloads() == expected


if __name__ == "__main__":
    ctl("stream", "ensure", "orders")
    globals()[sys.argv[1]]()
