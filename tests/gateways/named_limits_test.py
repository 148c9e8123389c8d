"""A record that is refused as too large gets an error that names the limit."""

import http.client

from gateway_node import PATIENCE, Node, main
from rights_native import Fields, Link, client_address, decode

HEADERS = {f"h{number}": "v" for number in range(33)}


def test_http_names_the_limit(node: Node) -> None:
    def refusal(path: str, headers: dict[str, str]) -> str:
        web = http.client.HTTPConnection(*client_address(node), timeout=PATIENCE)
        web.request("POST", path, "x", headers)
        response = web.getresponse()
        assert response.status == 413, response.read()
        return response.read().decode()

    node.adminctl("stream", "ensure", "web")
    many = {f"Railgun-Header-{name}": value for name, value in HEADERS.items()}
    assert "32 headers" in refusal("/v1/streams/web/records", many)
    assert "128 bytes" in refusal("/v1/streams/web/records", {"Idempotency-Key": "i" * 129})
    assert "32 headers" in refusal("/v1/topics/web", many)


def test_the_native_protocol_names_the_limit(node: Node) -> None:
    node.adminctl("stream", "ensure", "native")
    link = Link(node, "")
    records: list[tuple[Fields, bytes]] = [
        ({"id": "i" * 129}, b"128 bytes"),
        ({"headers": [{"name": name} for name in HEADERS]}, b"32 headers"),
        ({"headers": {"name": "h", "value": "v" * 17_000}}, b"16 KiB"),
        ({"payload": "x" * 1_100_000}, b"limits.record")]
    for record, limit in records:
        publish = {"stream": "native", "batch": {"records": [{"payload": "fits"}, record]}}
        assert limit in decode("Error", link.ask("publish", publish)["error"])["detail"]
        stored = decode("PublishOk", link.ask("publish", publish | {"atomic": False})["publish_ok"])
        assert limit in decode("RecordResult", stored["exceptions"])["detail"]


if __name__ == "__main__":
    main(globals(), "--nats-port", "0")
