"""Holds /v1/openapi.json against the server. The route tables in frontd's source must have the
same operations and parameters. Each operation is called once so that it succeeds, and once with
an unknown parameter; each response must be as described."""
import json
import os
import re
import threading
from pathlib import Path
from typing import Any

from http_wire import LINES, Headers, Response, Wire, ask, bearer, ctl, lines_of

ROUTE = re.compile(r'\{"([A-Z]+)",\s*"(/v1/[^"]*)",\s*\w+,\s*(?:NULL|"([^"]*)")')
TYPES: dict[str, tuple[type, ...]] = {
    "object": (dict,), "array": (list,), "string": (str,), "integer": (int,),
    "number": (int, float), "boolean": (bool,), "null": (type(None),)}
NAMES = {"stream": "orders", "group": "g", "topic": "t", "key": "k", "timer": "t", "node": "1",
         "mirror": "m"}
GROUP = "/v1/streams/{stream}/groups/{group}"
description = ask("GET", "/v1/openapi.json").json()


def resolve(item: Any) -> Any:
    if "$ref" not in item:
        return item
    _, _, kind, name = item["$ref"].split("/")
    return description["components"][kind][name]


def check_references(item: Any) -> None:
    if isinstance(item, dict):
        resolve(item)
    for each in item.values() if isinstance(item, dict) else item if isinstance(item, list) else ():
        check_references(each)


def unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    assert len(dict(pairs)) == len(pairs), f"two parts use one name: {[name for name, _ in pairs]}"
    return dict(pairs)


def fits(value: Any, schema: Any) -> bool:
    schema = resolve(schema)
    kinds = schema.get("type", list(TYPES))
    kinds = [kinds] if isinstance(kinds, str) else kinds
    members = value if isinstance(value, dict) else {}
    return (any(type(value) in TYPES[kind] for kind in kinds)
            and value in schema.get("enum", [value])
            and ("oneOf" not in schema or sum(fits(value, each) for each in schema["oneOf"]) == 1)
            and all(fits(value, each) for each in schema.get("allOf", []))
            and (not isinstance(value, dict) or set(schema.get("required", [])) <= set(value))
            and all(fits(members[name], each)
                    for name, each in schema.get("properties", {}).items() if name in members)
            and (not isinstance(value, list)
                 or (len(value) <= schema.get("maxItems", len(value))
                     and all(fits(each, schema.get("items", {})) for each in value))))


def undescribed(value: Any, schema: Any) -> set[str]:
    """The members of a value that its schema does not name."""
    schema = resolve(schema)
    if "oneOf" in schema:
        return undescribed(value, next(each for each in schema["oneOf"] if fits(value, each)))
    if isinstance(value, list):
        return {name for each in value for name in undescribed(each, schema.get("items", {}))}
    if not isinstance(value, dict) or "additionalProperties" in schema:
        return set()
    known = {name: each for part in [schema, *schema.get("allOf", [])]
             for name, each in resolve(part).get("properties", {}).items()}
    return set(value) - set(known) | {f"{name}.{inner}" for name in known if name in value
                                      for inner in undescribed(value[name], known[name])}


def routes_in_source() -> dict[tuple[str, str], set[str]]:
    routes: dict[tuple[str, str], set[str]] = {}
    for path in Path("frontd").rglob("*.c"):
        text = path.read_text("utf-8")
        for name, start in re.findall(r'#define (\w+) "(/v1/[^"]*)"', text):
            text = text.replace(f'{name} "', f'"{start}')
        routes |= {(method, route): set(query.split()) for method, route, query in
                   ROUTE.findall(text)}
    return routes


def query_of(path: str, method: str) -> set[str]:
    item = description["paths"][path]
    every = item.get("parameters", []) + item[method.lower()].get("parameters", [])
    places = [(each["in"], each["name"]) for each in map(resolve, every)]
    assert {name for place, name in places if place == "path"} == set(re.findall(r"{(\w+)}", path))
    return {name for place, name in places if place == "query"} - {"namespace", "ticket"}


def call(method: str, url: str, headers: Headers | None = None, body: bytes = b"") -> Response:
    """Does not wait for the end of events, or of a WebSocket."""
    wire = Wire().begin(method, url, headers, body)
    start = wire.input.peek(1)
    is_endless = b"text/event-stream" in start or start.startswith(b"HTTP/1.1 101")
    response = wire.head() if is_endless else wire.response()
    wire.close()
    return response


def check(method: str, path: str, response: Response, succeeds: bool) -> None:
    responses = description["paths"][path][method.lower()]["responses"]
    assert (response.status < 300) == succeeds, (method, path, response)
    described = resolve(responses[str(response.status)] if succeeds else
                        responses.get(str(response.status)) or responses["default"])
    promised = {*described.get("headers", {})} - {"Railgun-Next-Cursor"}  # that is for topics
    assert all(name in response.headers for name in promised), (method, path)
    if response.status in (101, 204):
        return
    kind = response.headers.get_content_type()
    schema = (described["content"].get(kind) or described["content"]["*/*"]).get("schema", {})
    values = ([json.loads(line) for line in response.body.splitlines()] if "ndjson" in kind else
              [json.loads(response.body)] if kind.endswith("json") else [])
    assert all(fits(value, schema) for value in values), (method, path, response)
    names = undescribed(values, {"items": schema})
    assert not names, (method, path, names)


def request_and_reply() -> dict[str, Response]:
    responder = Wire().follow("/v1/topics/t")
    responder.until("retry")
    found = {}
    asking = threading.Thread(target=lambda: found.update(
        {"/v1/requests/{topic}": call("POST", "/v1/requests/t?timeout=100s")}))
    asking.start()
    address = re.search(r'"reply_to": "([^"]+)"', responder.until("reply_to"))
    assert address is not None
    found["/v1/replies/{address}"] = call("POST", f"/v1/replies/{address[1]}")
    asking.join()
    return found


def add_mirror() -> None:
    """The namespace `west` gets a mirror, which is stored although no pushd starts a copier."""
    port = Path(os.environ["NODE"], "run/frontd-0.port").read_text("ascii").strip()
    secret = Path(os.environ["NODE"], "mirror.token")
    secret.touch(0o600)
    secret.write_text(bearer("copier", "--role", "read")["Authorization"].split()[1])
    ctl("-N", "west", "mirror", "ensure", "m", "--from", f"railgun://127.0.0.1:{port}",
        "--secret-file", str(secret), "--streams", "orders", "--timeout", "1ms", check=False)


def succeed(method: str, path: str) -> Response:
    """Operations that need more than names that exist have their case here."""
    url = path.format_map(NAMES | {"address": "", "id": ""})
    if path == "/v1/connections/{id}":
        other = Wire().follow("/v1/topics/t")
        other.until("retry")
        found = ask("GET", f"/v1/connections?search=:{other.socket.getsockname()[1]}").json()
        return call(method, url + found["frontds"][0]["connections"][0]["id"])
    if path in ("/v1/requests/{topic}", "/v1/replies/{address}"):
        return request_and_reply()[path]
    if path.endswith("/undelete"):
        ctl("stream", "delete", "orders", "--yes", "orders")
        deleted = ask("GET", "/v1/deleted-streams?prefix=orders")
        url += "?stream_id=" + deleted.json()["items"][0]["stream_id"]
    if path == "/v1/deleted-streams":
        ctl("stream", "ensure", "former")
        ctl("stream", "delete", "former", "--yes", "former")
        url += "?prefix=former"
    if path == "/v1/mirrors/{mirror}/remarks":
        add_mirror()
        url += "?namespace=west"
    if path == "/v1/users":
        return call(method, url, bearer("chief", "--role", "root"))
    if path == "/v1/socket":
        return call(method, url, {"Connection": "Upgrade", "Upgrade": "websocket",
                                  "Sec-WebSocket-Version": "13",
                                  "Sec-WebSocket-Key": "A" * 22 + "=="})
    if path in (f"{GROUP}/ack", f"{GROUP}/nack", f"{GROUP}/extend"):
        fetched = call("POST", f"{GROUP.format_map(NAMES)}/fetch?limit=1&wait=100s")
        return call(method, url, body=fetched.json()["messages"][0]["receipt"].encode())
    if path == f"{GROUP}/commit":
        fetched = call("POST", f"{GROUP.format_map(NAMES)}/fetch?limit=1&wait=100s")
        receipts = [fetched.json()["messages"][0]["receipt"]]
        return call(method, url, body=json.dumps({"receipts": receipts}).encode())
    if "/timers" in path:
        ctl("stream", "set", "orders", "--timers")
        yearly = {"Railgun-Cron": "@yearly", "Railgun-Header-a": "b"}
        was_set = call("PUT", "/v1/streams/orders/timers/t", yearly)
        headers = {"Railgun-After": "1d"} if method == "POST" else {}
        return was_set if method == "PUT" else call(method, url, headers)
    if path.endswith("/keys/{key}"):
        newest = call("POST", "/v1/streams/orders/records?key=k").json()["offset"]
        url += f"?if_offset={newest}" * (method == "POST")
    if path == f"{GROUP}/floor":
        return call(method, "/v1/streams/orders/groups/reader/floor?offset=1")
    if (method, path) == ("DELETE", "/v1/streams/{stream}/records"):
        url += "?key=k"
    queries = {f"{GROUP}/seek": "?to=first", f"{GROUP}/dead-letters/replay": "?offsets=all",
               f"{GROUP}/dead-letters/drop": "?offsets=all",
               "/v1/streams/{stream}/purge": "?before=1", "/v1/cluster": "?daemons=true",
               "/v1/nodes/{node}/drain": "?force=true", "/v1/trace": "?value=k",
               "/v1/can-i": "?verb=pub&resource=stream:orders"}
    return call(method, url + queries.get(path, ""))


def main() -> None:
    json.loads(ask("GET", "/v1/openapi.json").body, object_pairs_hook=unique)
    check_references(description)
    described = {(method.upper(), path): query_of(path, method)
                 for path, item in description["paths"].items()
                 for method in item if method != "parameters"}
    routes = routes_in_source()
    differing = [key for key in routes | described if routes.get(key) != described.get(key)]
    assert not differing, differing
    names = [description["paths"][path][method.lower()]["operationId"] for method, path in routes]
    assert len(set(names)) == len(names)
    for method, path in described:
        ctl("stream", "ensure", "orders")
        ctl("group", "ensure", "orders", "g", "--dlq", "dead")
        ctl("group", "resume", "orders", "g")
        published = call("POST", "/v1/streams/orders/records", LINES, lines_of(2))
        check("POST", "/v1/streams/{stream}/records", published, True)
        if description["paths"][path][method.lower()].get("security") != []:
            url = path.format_map(NAMES | {"address": "a", "id": "a"})
            check(method, path, call(method, url + "?unknown=1"), False)
        check(method, path, succeed(method, path), True)


if __name__ == "__main__":
    main()
