"""Appends, histories and saved positions over HTTP. server_test.c says what each case shows.
Usage: event_cases.py CASE"""
import json
import sys
import uuid
from datetime import UTC, datetime, timedelta
from typing import Any

from http_wire import EVENTS, LINES, RECORDS, Headers, Response, Wire, ask, ctl, lines_of, wait_for

ORDERS = "/v1/streams/orders"


def append(key: str, query: str, body: bytes, headers: Headers | None = None) -> Response:
    return ask("POST", f"{ORDERS}/keys/{key}?{query}", LINES | (headers or {}), body)


def lines(query: str) -> list[str]:
    """A search for last records gets status 503 while the server summarises the stream's keys."""
    wait_for(lambda: ask("GET", f"{RECORDS}?{query}").status != 503)
    return ask("GET", f"{RECORDS}?{query}").payloads()


def read(query: str) -> str:
    return "".join(lines(query))


def appends() -> None:
    first = append("a", "if_offset=0", lines_of(2))
    assert (first.json()["offset"], first.json()["duplicate"]) == (2, False)
    assert append("b", "if_offset=0", lines_of(1, 3)).json()["offset"] == 3
    for stale in 0, 1, 3:
        problem = append("a", f"if_offset={stale}", lines_of(2)).problem(412, "WRONG_OFFSET")
        assert problem["key_offset"] == 2
    for is_repeated in False, True:
        found = append("a", "if_offset=2", lines_of(2, 4), {"Idempotency-Key": "command"})
        assert (found.json()["offset"], found.json()["duplicate"]) == (5, is_repeated)
    append("a", "", lines_of(1), {"If-Match": first.headers["ETag"]}).problem(412, "WRONG_OFFSET")
    assert append("a", "", lines_of(1, 6), {"If-Match": found.headers["ETag"]}).status == 200
    assert ask("POST", f"{ORDERS}/keys/a?if_offset=6", body=b"7").json()["offset"] == 7
    ask("PUT", f"{ORDERS}/keys/a?if_offset=6", body=b"x").problem(412, "WRONG_OFFSET")
    ask("DELETE", f"{ORDERS}/keys/a?if_offset=6").problem(412, "WRONG_OFFSET")

    for query in "", "if_offset=", "if_offset=-1", "if_offset=7&stream_id=x":
        append("a", query, lines_of(1)).problem(400, "BAD_REQUEST")
    append("a", "if_offset=7", lines_of(1), {"If-Match": "*"}).problem(400, "BAD_REQUEST")
    append("a", "if_offset=7", b"\n").problem(400, "BAD_REQUEST")
    append("a", f"if_offset=7&stream_id={uuid.uuid4()}", lines_of(1)).problem(409, "STREAM_CHANGED")
    for line in b"no", b'{"key": "b", "payload": "x"}', b'{"version": 7, "payload": "x"}':
        assert "line 2" in append("a", "if_offset=7", lines_of(1) + line).json(400)["detail"]
    for field in "if_offset", "ifOffset", "expect", "expected_offset", "key_offset":
        line = json.dumps({"key": "a", "payload": "x", field: 7}).encode()
        assert "condition" in ask("POST", RECORDS, LINES, line).json(400)["detail"]
    ask("POST", f"{RECORDS}?key=a&if_offset=7", body=b"x").problem(400, "BAD_REQUEST")
    assert (read("key=a"), read("")) == ("124567", "1234567")


def commits() -> None:
    group = "/v1/streams/commands/groups/g"
    ctl("stream", "ensure", "commands")
    ctl("pub", "commands", "pay")
    append("a", "if_offset=0", lines_of(1)).json()
    receipt = ask("POST", f"{group}/fetch?wait=100s&lease=10m").json()["messages"][0]["receipt"]

    def commit(if_offset: Any, keys: list[str]) -> Response:
        records = [{"key": key, "payload": "x"} for key in keys]
        output = {"stream": "orders", "if_offset": if_offset, "records": records}
        body = json.dumps({"receipts": [receipt], "outputs": [output]}).encode()
        return ask("POST", f"{group}/commit", body=body)

    for if_offset, keys in (1, ["a", "b"]), (1, [""]), ("1", ["a"]), (None, ["a"]), (-1, ["a"]):
        commit(if_offset, keys).problem(400, "BAD_REQUEST")
    commit(0, ["a", "a"]).problem(412, "WRONG_OFFSET")
    assert read("") == "1"
    assert commit(1, ["a", "a"]).json() == {"done": 1, "records": 2}
    assert read("key=a") == "1xx"


def ends() -> None:
    times = [ask("POST", f"{RECORDS}?key={key}", body=b"%d" % number).json()["ts_us"]
             for number, key in enumerate("abababbb", 1)]
    fourth = datetime.fromtimestamp(0, UTC) + timedelta(microseconds=times[3])
    for query, wanted in (("to=4", "123"), ("from=2&to=4", "23"), ("from=5&to=4", ""), ("to=1", ""),
                          ("to=99", "12345678"), ("to=latest", "12345678"), ("to=-6", "12"),
                          (f"to=@{fourth:%Y-%m-%dT%H:%M:%S.%fZ}", "123"), ("to=5&key=a", "13"),
                          ("to=7&limit=2&filter=b", "24"), ("from=9&to=9&wait=5m", ""),
                          ("from=6&to=8&key=a&wait=5m", "")):
        assert read(query) == wanted, query
    ask("GET", f"{RECORDS}?to=8&last_per_key").problem(400, "BAD_REQUEST")
    for query in "to=5", "to=5&key=a":
        assert ask("GET", f"{RECORDS}?{query}").headers["Railgun-Next-Offset"] == "5"
    following = Wire().follow(f"{RECORDS}?from=8&to=10")
    following.until('"8"')
    ask("POST", RECORDS, LINES, lines_of(2, 9)).json()
    rest = b"".join(iter(following.chunk, b""))
    assert b'"9"' in rest and b'"10"' not in rest
    for query in "to=", "to=0", "to=x", "to=latest&wait=1s":
        ask("GET", f"{RECORDS}?{query}").problem(400, "BAD_REQUEST")


def histories() -> None:
    append("a", "if_offset=0", lines_of(4)).json()
    append("b", "if_offset=0", lines_of(5, 5)).json()
    for query, wanted in (("key=a", "4321"), ("key=c", ""), ("from=-2", "98"),
                          ("from=2&to=5", "432"), ("key=a&from=-9", "4321"),
                          ("key=a&from=-3", "432")):
        assert read(f"{query}&newest_first") == wanted, query
    for query in "limit=1", "wait=1s", "last_per_key":
        ask("GET", f"{RECORDS}?newest_first&{query}").problem(400, "BAD_REQUEST")
    ask("GET", f"{RECORDS}?newest_first", EVENTS).problem(400, "BAD_REQUEST")
    ask("POST", f"{RECORDS}?key=large", LINES, lines_of(170, size=100_000)).json()
    pages = lines("key=large&from=150&newest_first")
    assert [int(payload.lstrip("0")) for payload in pages] == list(range(170, 140, -1))
    ask("GET", f"{RECORDS}?key=large&newest_first").problem(413, "TOO_LARGE")


def positions() -> None:
    def fill() -> str:
        ctl("group", "ensure", "orders", "g")
        ask("POST", RECORDS, LINES, lines_of(3)).json()
        return str(ask("GET", RECORDS).headers["Railgun-Stream-Id"])

    old = fill()
    ask("DELETE", f"{ORDERS}?now").json()
    ctl("stream", "ensure", "orders")
    new = fill()
    ask("GET", f"{RECORDS}?to=latest&stream_id={old}").problem(409, "STREAM_CHANGED")
    for query in f"from=2&stream_id={old}", f"from={old}:1&stream_id={new}":
        for headers in None, EVENTS:
            ask("GET", f"{RECORDS}?{query}", headers).problem(409, "STREAM_CHANGED")
    ask("GET", RECORDS, {"Railgun-Stream-Id": old}).problem(412, "UNSUPPORTED")
    ask("POST", f"{RECORDS}?stream_id={old}", body=b"x").problem(409, "STREAM_CHANGED")
    assert read(f"from=2&stream_id={new}") == read(f"from={new}:1&stream_id={new}") == "23"
    ask("POST", f"{ORDERS}/groups/g/seek?to=2&stream_id={old}").problem(409, "STREAM_CHANGED")
    assert ask("POST", f"{ORDERS}/groups/g/seek?to=2&stream_id={new}").json()["floor"] == 1
    assert ask("POST", f"{ORDERS}/groups/reader/floor?offset=2&note=n").json()["floor"] == 2
    assert ctl("group", "info", "orders", "reader")["lag"] == 1
    ask("POST", f"{ORDERS}/groups/reader/floor").problem(400, "BAD_REQUEST")


if __name__ == "__main__":
    ctl("stream", "ensure", "orders")
    globals()[sys.argv[1]]()
