"""The rights for HTTP's routes, which are taken from frontd's tables."""

import http.client
import json
import re
from contextlib import closing

import rights_native
from gateway_node import PATIENCE, Node
from rights_model import Need, Row, Table, Target, anybody, group, role, sees, stream, topic
from rights_native import OPERATOR, SOURCE, client_address

MONITOR = "monitor:"  # begins the paths of NATS's monitoring port


def requests(_: Node) -> set[str]:
    """The WebSocket of NATS and AMQP's monitor have the logins and rows of their protocols."""
    names = set()
    others = {SOURCE / "frontd/nats/core/socket.c", SOURCE / "frontd/amqp/monitor/monitor.c"}
    for file in set(SOURCE.glob("frontd/**/*.c")) - others:
        text, port = file.read_text(), MONITOR * (file.match("nats/monitor/*"))
        for name, start in re.findall(r'#define (\w+) +"(/[^"]*)"', text):
            text = text.replace(f'{name} "', f'"{start}')
        names |= {f"{a} {port}{b}" for a, b in re.findall(r'\{"([A-Z]+)",\s*"(/[^"]*)"', text)}
    return names


class Link:
    def __init__(self, node: Node, token: str) -> None:
        self.node, self.token = node, token
        self.main = http.client.HTTPConnection(*client_address(node), timeout=PATIENCE)
        self.monitor = http.client.HTTPConnection(node.address("nats_monitor"), timeout=PATIENCE)
        with closing(http.client.HTTPConnection(*client_address(node), timeout=PATIENCE)) as owner:
            for path in "records", "groups/red-app/fetch?wait=60s":
                owner.request("POST", f"/v1/streams/red/{path}", "x" * (path == "records"))
                answer = json.load(owner.getresponse())
        self.receipt: str = answer["messages"][0]["receipt"]

    def ask(self, method: str, url: str, body: str = "") -> tuple[int, str]:
        """Does not wait for events."""
        port = self.monitor if url.startswith(MONITOR) else self.main
        headers = {} if "ticket=" in url else {"Authorization": f"Bearer {self.token}"}
        if method in ("PUT", "POST") and "/timers" in url:
            headers["Railgun-After"] = "1d"
        port.request(method, url.removeprefix(MONITOR), body or None, headers)
        answer = port.getresponse()
        assert answer.status != 401, url
        if answer.headers.get_content_type() == "text/event-stream" or "/v1/topics/" in url:
            answer.close()
            port.close()
        return answer.status, answer.read().decode(errors="replace")


ROWS: dict[str, Row] = {}
STREAM = "/v1/streams/{stream}"
GROUP = STREAM + "/groups/{group}"


def row(route: str, need: Need, query: str = "", body: str = "", shows: str = "") -> None:
    """If the route is a listing, it `shows` this text about an allowed target."""
    method, path = route.partition(",")[0].split()

    def send(link: Link, target: Target) -> bool:
        words = {"stream": target.stream, "group": target.group, "receipt": link.receipt}
        words |= {"topic": target.name, "address": target.name, "key": "k", "id": "0", "file": "f"}
        words |= {"timer": "t", "node": "9", "mirror": "m"}
        if "ticket" in query:
            words["ticket"] = json.loads(link.ask("POST", "/v1/tickets")[1])["ticket"]
        status, text = link.ask(method, (path + query).format_map(words), body.format_map(words))
        if method == "DELETE" and status < 300:
            rights_native.Link(link.node, "").ensure(target)
        return status != 403 and shows.format_map(words) in text

    ROWS[route] = Row(need, send)


row(f"POST {STREAM}/records", stream("pub"), body="x")
row(f"GET {STREAM}/records", stream("sub"))
row(f"DELETE {STREAM}/records", stream("manage"), "?offsets=1")
row(f"PUT {STREAM}/keys/{{key}}", stream("pub"), body="x")
row(f"POST {STREAM}/keys/{{key}}", stream("pub"), "?if_offset=0", "x")
row(f"GET {STREAM}/keys/{{key}}", stream("sub"))
row(f"DELETE {STREAM}/keys/{{key}}", stream("pub"))
row(f"GET {STREAM}/timers", stream("sub"))
row(f"POST {STREAM}/timers", stream("pub"), body="x")
row(f"PUT {STREAM}/timers/{{timer}}", stream("pub"), body="x")
row(f"GET {STREAM}/timers/{{timer}}", stream("sub"))
row(f"DELETE {STREAM}/timers/{{timer}}", stream("pub"))
row(f"DELETE {STREAM}/records, to erase", stream("manage"), "?key=k&erase=true")
row(f"GET {STREAM}/erasures", stream("manage"))
row(f"POST {STREAM}/purge", stream("manage"), "?before=1")
row(f"POST {STREAM}/undelete", stream("manage"))
for thing, right in (STREAM, stream), (GROUP, group):
    row(f"GET {thing}", sees)
    row(f"GET {thing}/history", sees)
    row(f"PUT {thing}", right("ensure"))
    row(f"DELETE {thing}", right("manage"))
row(f"GET {STREAM}/groups", sees)
row(f"GET {STREAM}/partitions", sees)
row("GET /v1/streams", sees, shows='"{stream}"')
row("GET /v1/groups", sees, shows='"{stream}"')
row("GET /v1/trace", stream("sub"), "?stream={stream}&value=k")
row("GET /v1/events", group("sub"), "?stream={stream}&group={group}")

row(f"POST {GROUP}/fetch", group("consume"), "?wait=0s")
row(f"GET {GROUP}/pending", group("consume"))
for action in "ack", "nack", "extend":
    row(f"POST {GROUP}/{action}", group("consume"), body="{receipt}")
row(f"POST {GROUP}/commit", group("consume"), body='{{"receipts": ["{receipt}"]}}')
row(f"POST {GROUP}/floor", group("consume"), "?offset=0")
row(f"POST {GROUP}/pause", group("manage"))
row(f"POST {GROUP}/resume", group("manage"))
row(f"POST {GROUP}/release", group("manage"))
row(f"POST {GROUP}/seek", group("manage"), "?to=first")
row(f"GET {GROUP}/dead-letters", group("manage"))
row(f"GET {GROUP}/dead-letters/records", group("manage"))
row(f"POST {GROUP}/dead-letters/replay", group("manage"), "?offsets=all")
row(f"POST {GROUP}/dead-letters/drop", group("manage"), "?offsets=all")

row("POST /v1/topics/{topic}", topic("pub"), body="x")
row("GET /v1/topics/{topic}", topic("sub"))
row("GET /v1/topics/{topic}, with a ticket", topic("sub"), "?ticket={ticket}")
row("POST /v1/requests/{topic}", topic("pub"), "?timeout=1ms", "x")
row("POST /v1/replies/{address}", topic("pub"), body="x")

row("GET /v1/can-i", stream("pub"), "?verb=pub&resource=stream:{stream}", shows='"allowed": true')
row("GET /v1/users", role("root"))
row("DELETE /v1/connections/{id}", OPERATOR)
row("POST /v1/nodes/{node}/drain", OPERATOR)
row("POST /v1/nodes/{node}/undrain", OPERATOR)
for page in "cluster cluster/plan daemons daemons/history connections".split():
    row(f"GET /v1/{page}", OPERATOR)
for page in "topics exchanges exchanges/history namespaces whoami health openapi.json".split():
    row(f"GET /v1/{page}", anybody)
for page in "exchanges/info deleted-streams mirrors/{mirror}/remarks".split():
    row(f"GET /v1/{page}", anybody)  # they leave out what the user may not see
row("GET /v1/socket", anybody)  # it carries native frames, with their own Hello
row("POST /v1/tickets", anybody)
row("OPTIONS /v1/health", anybody)
row("GET /", anybody)
row("GET /dashboard/{file}", anybody)

row(f"GET {MONITOR}/jsz", lambda rights, _: rights.sees("red"), "?streams=1", shows='"red"')
row(f"OPTIONS {MONITOR}/healthz", anybody)
for page in "connz subsz subscriptionsz".split():
    row(f"GET {MONITOR}/{page}", OPERATOR)
for page in "", *"healthz varz routez accountz accstatz leafz gatewayz".split():
    row(f"GET {MONITOR}/{page}", anybody)

TABLE = Table(requests, Link, ROWS)
