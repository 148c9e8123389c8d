"""The name of a Kafka topic means all its partitions: HTTP and pushes."""

import base64
import hashlib
import hmac
import json
import threading
from http.client import HTTPConnection, HTTPResponse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from gateway_node import PATIENCE, Node, main, wait_for
from kafka.admin import NewPartitions  # type: ignore[import]
from kafka_groups_test import administrator
from rights_native import client_address
from whole_topic_test import KEYS, group, grow, stored


def call(node: Node, line: str, body: str = "", status: int = 200, **headers: str) -> HTTPResponse:
    method, path = line.split()
    connection = HTTPConnection(*client_address(node), timeout=PATIENCE)
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    connection.request(method, f"/v1/streams/{path}", body or None, named)
    response = connection.getresponse()
    assert response.status == status, (line, response.status, response.read())
    return response


def lines(response: HTTPResponse) -> list[Any]:
    return [json.loads(line) for line in response.read().splitlines()]


def fill(node: Node, name: str) -> None:
    body = "".join(json.dumps({"key": key, "payload": key}) + "\n" for key in KEYS)
    done = json.load(call(node, f"POST {name}/records", body, Content_Type="application/jsonl"))
    assert done == {"stored": len(KEYS), "records": len(KEYS), "duplicates": 0}


def topic(node: Node, name: str) -> dict[str, tuple[int, int]]:
    node.adminctl("stream", "ensure", name, "--partitions", "3")
    fill(node, name)
    return stored(node, name)


def places(records: list[Any]) -> dict[str, tuple[int, int]]:
    found = {each["payload"]: (each["partition"], each["offset"]) for each in records}
    assert len(found) == len(records)
    return found


def events(response: HTTPResponse, count: int) -> tuple[list[Any], str]:
    """The next records, and the ID that follows them."""
    found = []
    while line := response.readline().decode():
        if line.startswith("data: "):
            found.append(json.loads(line[6:]))
        elif line.startswith("id: ") and len(found) >= count:
            return found, line[4:].strip()
    raise AssertionError(found)


def test_a_read_has_all_partitions_and_goes_on_at_its_cursor(node: Node) -> None:
    expected = topic(node, "read")
    assert {partition for partition, _ in expected.values()} == {0, 1, 2}
    assert places(lines(call(node, "GET read/records"))) == expected
    found, start = [], "first"
    for size in (7, 7, 7, 7, 2, 0):
        response = call(node, f"GET read/records?limit=7&from={start}")
        page, start = lines(response), response.headers["Railgun-Next-Cursor"]
        assert len(page) == size
        found += page
    assert places(found) == expected
    first = [each["payload"] for each in lines(call(node, "GET read._p0/records?from=1"))]
    assert first == [key for key in KEYS if expected[key][0] == 0]
    assert "read._p0 to" in json.load(call(node, "GET read/records?from=1", status=400))["detail"]
    call(node, f"GET read._p1/records?from={start}", status=409)


def test_a_key_has_its_newest_value_after_the_topic_has_grown(node: Node) -> None:
    before = topic(node, "keys")
    grow(node, "keys", 7)
    for key in KEYS[:6]:
        old = call(node, f"GET keys/keys/{key}")
        assert places([json.load(old)]) == {key: before[key]}
        put = call(node, f"PUT keys/keys/{key}", "new")
        new = call(node, f"GET keys/keys/{key}", If_None_Match=old.headers["ETag"])
        assert new.headers["ETag"] == put.headers["ETag"]
        assert places([json.load(new)]) == places([json.load(put) | {"payload": "new"}])
    call(node, "GET keys/keys/missing", status=404)
    call(node, "PUT keys/keys/k1", "x", status=400, If_None_Match="*")


def test_events_follow_a_plain_stream_into_partitions_and_resume(node: Node) -> None:
    node.adminctl("stream", "ensure", "live")
    whole = call(node, "GET live/records", Accept="text/event-stream")
    first = call(node, "GET live._p0/records", Accept="text/event-stream")
    grow(node, "live", 3)
    fill(node, "live")
    found, last = events(whole, len(KEYS))
    assert places([{"partition": 0} | each for each in found]) == stored(node, "live")
    in_first = [each["payload"] for each in found if each.get("partition", 0) == 0]
    lines_of_first = (line for line in first if line.startswith(b"data: "))
    assert [json.loads(next(lines_of_first)[6:])["payload"] for _ in in_first] == in_first
    call(node, "POST live._p2/records", "later")
    resumed = call(node, "GET live/records", Accept="text/event-stream", Last_Event_ID=last)
    for response in (whole, resumed):
        assert [each["payload"] for each in events(response, 1)[0]] == ["later"]


def test_a_work_queue_has_all_partitions_within_its_limit(node: Node) -> None:
    expected = topic(node, "queue")
    found: list[Any] = []
    while len(found) < len(KEYS):
        got = json.load(call(node, "POST queue/groups/g/fetch?limit=4&wait=60s"))["messages"]
        assert 1 <= len(got) <= 4 and all(each["attempt"] == 1 for each in got)
        found += got
    assert places(found) == expected
    receipts = [each["receipt"] for each in found]
    outputs = [{"stream": "queue._p0", "records": [{"payload": "out"}]}]
    body = json.dumps({"receipts": receipts[:1], "outputs": outputs})
    assert json.load(call(node, "POST queue/groups/g/commit", body)) == {"done": 1, "records": 1}
    done = json.load(call(node, "POST queue/groups/g/ack", json.dumps(receipts[1:])))
    assert done["done"] == len(KEYS) - 1
    assert [group(node, f"queue._p{i}", "g")["lag"] for i in range(3)] == [1, 0, 0]


def test_a_name_has_one_timer_which_is_found_in_any_partition(node: Node) -> None:
    topic(node, "timed")
    call(node, "POST timed/records", "now", status=400, Railgun_After="1d")
    node.adminctl("stream", "set", "timed", "timers=true")
    puts = [call(node, f"PUT timed/timers/a?key={key}", "x", Railgun_After="1d") for key in KEYS]
    assert [json.load(put)["result"] for put in puts].count("created") == 1
    call(node, "PUT timed._p2/timers/b", "x", Railgun_After="1d")
    for name in "a", "b":
        call(node, f"GET timed/timers/{name}")
        call(node, f"DELETE timed/timers/{name}")
        call(node, f"GET timed/timers/{name}", status=404)


def test_a_push_posts_new_partitions_with_its_secret(node: Node) -> None:
    secret = b"s" * 32
    posted: list[str] = []

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            text = f"{self.headers['webhook-id']}.{self.headers['webhook-timestamp']}.".encode()
            signature = base64.b64encode(hmac.digest(secret, text + body, hashlib.sha256)).decode()
            if f"v1,{signature}" in self.headers["webhook-signature"]:
                posted.extend(each["payload"] for each in json.loads(body)["records"])
            self.send_response(204)
            self.end_headers()

    node.adminctl("stream", "ensure", "pushed")
    (node.dir / "secret").write_text(f"whsec_{base64.b64encode(secret).decode()}")
    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}/"
        node.adminctl("push", "ensure", "pushed", "shop", "--url", url, "--from", "latest",
                      "--secret-file", str(node.dir / "secret"))  # fmt: skip
        with administrator(node) as client:
            client.create_partitions({"pushed": NewPartitions(4)})
        fill(node, "pushed")
        wait_for(lambda: set(posted) == set(KEYS))
        server.shutdown()


if __name__ == "__main__":
    main(globals())
