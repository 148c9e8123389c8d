"""The clients of proxy_test.c, which says what each case shows. Usage: proxy_cases.py CASE"""
import gzip
import os
import signal
import ssl
import sys
import zlib
from pathlib import Path

from http_wire import (
    EVENTS,
    LINES,
    RECORDS,
    Headers,
    Wire,
    ask,
    bearer,
    ctl,
    lines_of,
    pid_of,
    wait_for,
)

PROXY = "127.0.0.2"
GZIP = {"Content-Encoding": "gzip"}
STREAM = "/v1/streams/orders"
FETCH = f"{STREAM}/groups/g/fetch?wait=1s"
UPGRADE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
           "Sec-WebSocket-Key": "A" * 22 + "=="}


def viewers() -> None:
    """An address may have 3 connections, and all together 12."""
    def view(source: str) -> Wire:
        return Wire(source=source).follow(RECORDS)
    crowd = [view("127.0.0.3") for _ in range(3)]
    for path in (RECORDS, RECORDS + "?wait=1m", "/v1/topics/t", "/v1/socket"):
        refusal = Wire(source="127.0.0.3").ask("GET", path, EVENTS if path == RECORDS else None)
        assert refusal.problem(429, "QUOTA") and refusal.headers["Retry-After"]
    Wire(source="127.0.0.3").ask("POST", FETCH).problem(429, "QUOTA")
    crowd += [view(f"127.0.0.{n}") for n in (4, 4, 4, 5, 5, 5)]
    Wire(source="127.0.0.6").ask("GET", RECORDS, EVENTS).problem(503, "OVERLOADED")

    def publisher() -> Wire:
        wires: list[Wire] = []

        def is_served() -> bool:  # the node may not have noticed that others have left
            wires[:] = [Wire(source="127.0.0.3")]
            return wires[0].ask("POST", RECORDS, body=b"x").status == 200
        wait_for(is_served)
        return wires[0]
    publishers = [publisher() for _ in range(3)]
    ask("POST", RECORDS, body=b"x").problem(503, "OVERLOADED")
    ask("GET", "/v1/health").problem(503, "OVERLOADED")
    crowd.pop().close()
    wait_for(lambda: Wire(source="127.0.0.3").ask("GET", "/v1/health").status == 200)
    wait_for(lambda: Wire(source="127.0.0.3").ask("POST", RECORDS, body=b"x").status == 429)
    wait_for(lambda: Wire(source="127.0.0.6").begin("GET", RECORDS, EVENTS).head().status == 200)
    assert all(each.ask("POST", RECORDS, body=b"x").json() for each in publishers)


def viewers_in_quota() -> None:
    user = bearer("site", "--role", "write,read,consume")
    ctl("quota", "set", "default", "--connections", "4")
    crowd = [Wire().follow(RECORDS, user) for _ in range(3)]
    ask("GET", RECORDS, user | EVENTS).problem(429, "QUOTA")
    ask("POST", FETCH, user).problem(429, "QUOTA")
    ask("GET", "/v1/events", user).problem(429, "QUOTA")
    wait_for(lambda: ask("POST", RECORDS, user, b"news").status == 200)
    socket = Wire().begin("GET", "/v1/socket", user | UPGRADE)
    assert socket.head().status == 101
    hello = bytes.fromhex("09000000 1001 820104 0801 1001")  # a frame with Hello, for version 1
    socket.send(b"\x82\x8d\0\0\0\0" + hello)
    assert b"quota" in socket.input.read(socket.input.read(2)[1])
    assert all(viewer.until("news") for viewer in crowd)


def trusted() -> None:
    """An address may have 3 connections."""
    user = bearer("site", "--role", "write,read")

    def of(chain: str) -> Headers:
        return user | {"X-Forwarded-For": chain}
    Wire(source=PROXY).ask("GET", RECORDS).problem(401, "AUTH_FAILED")
    ask("GET", RECORDS, {"X-Real-IP": "192.0.2.1"}).problem(403, "DENIED")
    crowd = [Wire(source=PROXY).follow(RECORDS, of(f"192.0.2.{n // 3}")) for n in range(9)]
    for chain in ("192.0.2.1", "192.0.2.9, 192.0.2.1:4711", f"192.0.2.1 ,{PROXY}"):
        Wire(source=PROXY).ask("GET", RECORDS, of(chain) | EVENTS).problem(429, "QUOTA")
    Wire(source="127.0.0.3").follow(RECORDS, of("192.0.2.1"))
    uploads = [Wire(source=PROXY).begin("POST", RECORDS, of("192.0.2.1") | LINES | {
        "Transfer-Encoding": "chunked"}).send_chunk(lines_of(1, n)) for n in (1, 2, 3)]
    crowd[0].until('"offset": 3')
    Wire(source=PROXY).ask("POST", RECORDS, of("192.0.2.1"), b"x").problem(429, "QUOTA")
    uploads[0].send_chunk(b"").response().json()
    for _ in range(5):
        uploads[0].ask("POST", RECORDS, of("192.0.2.1"), b"x").json()

    wire = Wire(source=PROXY)
    logs = list(Path(os.environ["NODE"]).glob("**/frontd*"))
    for client, chain, shown in ((wire, "192.0.2.5, [2001:db8::1]:80", "2001:db8::1 "),
                                 (wire, "64:ff9b::192.0.2.8", "64:ff9b::192.0.2.8 "),
                                 (wire, "192.0.2.6, unknown", f"{PROXY}:"),
                                 (Wire(source="127.0.0.4"), "192.0.2.7", "127.0.0.4:")):
        client.ask("DELETE", STREAM, of(chain)).problem(403, "DENIED")
        line = f"user=site address={shown}".encode()
        wait_for(lambda: any(line in log.read_bytes()  # noqa: B023
                             for log in logs if log.is_file()))


def old_protocol() -> None:
    """In HTTP/1.0, only a reset shows that a response is incomplete."""
    ask("POST", RECORDS, LINES, lines_of(400, size=50_000)).json()

    def begin() -> Wire:
        wire = Wire().send(b"GET %b HTTP/1.0\r\n\r\n" % RECORDS.encode())
        assert wire.head().headers["Railgun-Next-Offset"] == "401"
        return wire

    def breaks(wire: Wire) -> bool:
        try:
            wire.input.read()
        except ConnectionResetError:
            return True
        return False
    assert len(begin().input.read().splitlines()) == 400
    nginx = Wire(tls=ssl.create_default_context(cadata=ctl("cert", "ca")))  # it ignores a reset
    nginx.send(b"GET %b HTTP/1.0\r\nConnection: close\r\n\r\n" % RECORDS.encode())
    answer = nginx.response()
    assert answer.headers["Transfer-Encoding"] == "chunked" and len(answer.records()) == 400
    wire = begin()
    ctl("stream", "delete", "orders", "--yes", "orders")
    assert breaks(wire)
    ctl("stream", "undelete", "orders")
    wire = begin()
    os.kill(pid_of("frontd-0"), signal.SIGKILL)
    assert breaks(wire)


def conditions() -> None:
    date = "Thu, 01 Jan 1970 00:00:00 GMT"
    for condition in ({"If-Match": '"1"'}, {"if-unmodified-since": date}, {"If-None-Match": "*"},
                      {"If-Modified-Since": date}, {"If": '(["1"])'}):
        ask("DELETE", STREAM, condition).json(412)
        ask("POST", RECORDS, condition, b"x").json(412)
    ask("DELETE", STREAM, {"Railgun-Expected-Offset": "7"}).json(412)
    assert ask("GET", STREAM, {"If-None-Match": '"1"', "If-Match": "*"}).json()["records"] == 0
    for path in ("/v1/streams/new", f"{STREAM}/groups/new"):
        ask("PUT", path, {"If-Match": "*"}).json(412)
        ask("PUT", path, {"If-None-Match": "*"}).json(201)
        ask("PUT", path, {"If-None-Match": "*"}).json(412)
        ask("PUT", path + "?version=9", {"If-None-Match": "*"}, b'{"description": "a"}').json(412)
        assert ask("GET", path).json()["version"] != 9
        ask("DELETE", path, {"If-Match": "*"}).json()


def clients() -> None:
    for encoding in ("latin-1", "utf-8"):
        head = f"POST {RECORDS} HTTP/1.1\r\nHost: a\r\nRailgun-Header-To: ÿà\r\nRailgun-Key: Köln"
        Wire().send(f"{head}\r\n\r\n".encode(encoding)).response().json()
        record = ask("GET", RECORDS + "?from=-1").records()[0]
        assert (record["key"], record["headers"][0]["value"]) == ("Köln", "ÿà"), record
    stream_id = ask("GET", STREAM).json()["stream_id"]
    events = ask("GET", f"{RECORDS}?from=first&limit=1&lastEventId={stream_id}%3A1", EVENTS)
    assert b'"offset": 2' in events.body and events.headers.get_content_charset() == "utf-8"
    assert len(ask("GET", RECORDS + "?from=@2020-01-01T00:00:00+02:00").records()) == 2

    tls = ssl.create_default_context(cadata=ctl("cert", "ca"))
    tls.maximum_version = ssl.TLSVersion.TLSv1_2
    Wire(tls=tls).ask("GET", STREAM).json()
    tls.set_ciphers("ALL:!AESGCM:!CHACHA20")
    try:
        Wire(tls=tls)
    except ssl.SSLError:
        return
    raise AssertionError("an old cipher was accepted")


def compressed() -> None:
    ask("POST", RECORDS, GZIP, gzip.compress(b"a" * 8192) + gzip.compress(b"b")).json()
    ask("POST", RECORDS, {"Content-Encoding": "deflate"}, zlib.compress(b"c")).json()
    assert ask("GET", RECORDS, GZIP).payloads() == ["a" * 8192 + "b", "c"]
    ask("PUT", "/v1/streams/s", GZIP, gzip.compress(b'{"max_age": "1h"}')).json(201)
    whole = gzip.compress(b"hello")
    for damaged in (b"hello", whole[:-1], whole[:-5] + b"\0" * 5, whole + b"rest"):
        ask("POST", RECORDS, GZIP, damaged).problem(400, "BAD_REQUEST")
    ask("POST", RECORDS, GZIP, gzip.compress(bytes(2 << 20))).problem(413, "TOO_LARGE")
    blank = gzip.compress((b" " * 9999 + b"\n") * 2000)
    ask("POST", RECORDS, GZIP | LINES, blank).problem(413, "TOO_LARGE")
    assert ask("GET", STREAM).json()["records"] == 2

    packed = gzip.compress(lines_of(60_000, size=100), 1)
    assert ask("POST", RECORDS, GZIP | LINES, packed).json()["stored"] == 60_000
    upload = Wire().begin("POST", RECORDS, GZIP | LINES | {"Transfer-Encoding": "chunked"})
    for byte in gzip.compress(lines_of(3)):
        upload.send_chunk(bytes([byte]))
    assert upload.send_chunk(b"").response().json()["stored"] == 3
    assert ask("GET", RECORDS + "?from=-4").payloads() == [f"{60_000:0100}", "1", "2", "3"]


def health() -> None:
    wait_for(lambda: ask("GET", "/v1/health").status == 200)  # frontd may start before logd
    assert ask("GET", "/v1/health").json() == {"state": "ready"}
    os.kill(pid_of("logd-0"), signal.SIGKILL)
    wait_for(lambda: ask("GET", "/v1/health").status == 503)
    assert ask("OPTIONS", "/v1/health").status == 503


if __name__ == "__main__":
    ctl("stream", "ensure", "orders")
    globals()[sys.argv[1]]()
