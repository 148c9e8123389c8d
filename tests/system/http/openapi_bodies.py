"""Checks that a client generated from /v1/openapi.json can set every field: the document has no
object without members, and its settings are those of client.proto, which the server accepts."""
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from http_wire import ask, ctl

PROTO = Path("common/wire/client.proto").read_text("utf-8")
SET_BY_THE_SERVER = {"epochs_above", "restored_end", "push.maker", "push.maker_created_us"}
EXAMPLES = {"string": "1", "integer": 1, "boolean": True, "array": [1], "object": {}}
description = ask("GET", "/v1/openapi.json").json()


def resolve(item: Any) -> Any:
    return description["components"]["schemas"][item["$ref"].split("/")[3]] \
        if "$ref" in item else item


def objects_without_members(item: Any, place: str) -> Iterator[str]:
    if isinstance(item, dict):
        if item.get("type") == "object" and not {"properties", "additionalProperties"} & set(item):
            yield place
        for name, each in item.items():
            yield from objects_without_members(each, f"{place} {name}")
    elif isinstance(item, list):
        for each in item:
            yield from objects_without_members(each, place)


def in_proto(message: str, prefix: str = "") -> Iterator[str]:
    text = PROTO.split(f"\nmessage {message} {{")[1].split("\n}")[0]
    for kind, name in re.findall(r"^  (?:optional|repeated) (\w+) (\w+) =", text, re.M):
        if f"\nmessage {kind} {{" in PROTO:
            yield from in_proto(kind, f"{prefix}{name}.")
        else:
            yield prefix + name


def in_schema(schema: Any, prefix: str = "") -> Iterator[tuple[str, Any]]:
    """The path of each field, and a value of its type."""
    for name, item in resolve(schema)["properties"].items():
        field = resolve(item)
        if "properties" in field:
            yield from in_schema(field, f"{prefix}{name}.")
        elif "enum" in field:
            yield from ((prefix + name, value) for value in field["enum"])
        else:
            kinds = field["type"]
            yield prefix + name, EXAMPLES[kinds if isinstance(kinds, str) else kinds[0]]


def check_settings(message: str, path: str, url: str) -> None:
    body = description["paths"][path]["put"]["requestBody"]["content"]["application/json"]
    fields = list(in_schema(body["schema"]))
    missing = set(in_proto(message)) - {name for name, _ in fields} - SET_BY_THE_SERVER
    assert not missing, missing
    for name, value in fields:
        answer = ask("PUT", url + "?mode=check", body=json.dumps({name: value}).encode())
        assert not re.search(b"no such field|is not a |is not one of", answer.body), answer


def check_records() -> None:
    source = Path("common/show/record_json.c").read_text("utf-8")
    schemas = description["components"]["schemas"]
    described = set(schemas["Record"]["properties"]) | set(schemas["RecordHeader"]["properties"])
    texts = set(re.findall(r'take_field\(\w+, field, "(\w+)"', source))
    assert "payload" in texts
    missing = {name + end for name in texts for end in ("", "_base64")} - described
    assert not missing, missing


def main() -> None:
    ctl("stream", "ensure", "orders")
    vague = list(objects_without_members(description, ""))
    assert not vague, vague
    check_settings("StreamSpec", "/v1/streams/{stream}", "/v1/streams/s")
    check_settings("GroupSpec", "/v1/streams/{stream}/groups/{group}",
                   "/v1/streams/orders/groups/g")
    check_records()


if __name__ == "__main__":
    main()
