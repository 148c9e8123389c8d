"""NATS's monitoring port: its figures, its logins, and the options of `adminctl up`."""

import base64
import http.client
import json
import os
import socket
import ssl
import subprocess
from contextlib import ExitStack, closing
from typing import Any

from gateway_cluster import Cluster, enter_network
from gateway_node import PATIENCE, Node, main, run, wait_for
from jetstream_peer import Peer
from nats_test import Raw, token_of
from nats_websocket_test import REFUSED, Socket

OPTIONS = "--nats-port", "0", "--nats-monitor-port", "0"
REMOTE = "10.8.0.1"  # its clients count as those of another machine
PAGES = "varz", "jsz", "connz", "subsz", "routez", "accountz", "accstatz", "leafz", "gatewayz"


class Monitor:
    """A client that keeps its connection."""

    def __init__(self, node: Node, ca: str = "", **headers: str) -> None:
        self.headers = headers
        address = node.address("nats_monitor")
        self.http = http.client.HTTPConnection(address, timeout=PATIENCE)
        if ca:
            context = ssl.create_default_context(cadata=ca)
            self.http = http.client.HTTPSConnection(address, timeout=PATIENCE, context=context)

    def ask(self, path: str) -> tuple[int, bytes]:
        self.http.request("GET", f"/{path}", headers=self.headers)
        answer = self.http.getresponse()
        return answer.status, answer.read()

    def status(self, path: str) -> int:
        return self.ask(path)[0]

    def page(self, path: str) -> Any:
        status, body = self.ask(path)
        assert status == 200, body
        return json.loads(body)

    def streams(self, query: str = "streams=1") -> dict[str, Any]:
        """Return the details of /jsz by ACCOUNT/STREAM."""
        accounts = self.page(f"jsz?{query}").get("account_details", [])
        return {f"{a['name']}/{s['name']}": s for a in accounts for s in a["stream_detail"]}


def pick(page: Any, names: str) -> list[Any]:
    return [page[name] for name in names.split()]


def add_consumer(peer: Peer, stream: str, name: str, **more: str) -> None:
    config = {"durable_name": name, "ack_policy": "explicit", **more}
    body = {"stream_name": stream, "config": config}
    assert "error" not in peer.api(f"CONSUMER.DURABLE.CREATE.{stream}.{name}", body)


def test_connections_and_their_traffic_are_counted(node: Node) -> None:
    monitor = Monitor(node)
    reader, writer = Raw(node, name='a "b"', lang="c", version="1"), Raw(node)
    assert reader.ask("SUB t.* crew:1 7\r\n") == writer.ask("PUB t.a 3\r\nabc\r\n" * 2) == ""
    assert reader.ask().count("MSG") == 2
    first, second = monitor.page("connz?subs=detail&unknown=1")["connections"]
    assert pick(first, "name lang version out_msgs out_bytes") == ['a "b"', "c", "1", 2, 6]
    assert pick(first, "ip port cid") == [*reader.socket.getsockname(), reader.info["client_id"]]
    (detail,) = first["subscriptions_list_detail"]
    assert pick(detail, "subject qgroup sid msgs") == ["t.*", "crew:1", "7", 2]
    for query in "sort=msgs_from&limit=1", "offset=1", f"cid={second['cid']}":
        assert [one["in_bytes"] for one in monitor.page(f"connz?{query}")["connections"]] == [6]
    assert [monitor.page(f"subsz?subs=1&test={it}")["total"] for it in ("t.b", "u")] == [1, 0]
    writer.socket.shutdown(socket.SHUT_RDWR)
    wait_for(lambda: monitor.page("connz?state=closed")["total"] == 1)
    varz, same = monitor.page("varz"), "server_id server_name version port max_payload"
    assert pick(varz, same) == pick(reader.info, same)
    assert pick(varz, "connections total_connections subscriptions in_bytes") == [1, 2, 1, 6]
    assert monitor.page("accstatz")["account_statz"][0]["sent"] == {"msgs": 2, "bytes": 6}
    assert monitor.page("accountz?acc=$G")["account_detail"]["client_connections"] == 1


def test_streams_and_consumers_have_the_figures_of_the_api(node: Node) -> None:
    monitor = Monitor(node)
    with closing(Peer(node.address("nats"))) as peer:
        peer.api("STREAM.CREATE.jobs", {"name": "jobs", "subjects": ["j.*"]})
        add_consumer(peer, "jobs", "a:b", filter_subject="j.1")
        for i in range(70):  # more than are described at once
            add_consumer(peer, "jobs", f"c{i}")
            peer.request(f"j.{i % 2}", "x")
        assert len(peer.pull("jobs.a:b", 5)) == 5
        info = peer.api("STREAM.INFO.jobs")
        stream = monitor.streams("acc=%24G&consumers=true&config=true")["$G/jobs"]
    for each in stream, info:  # a busy node leaves this number out
        assert each["state"].pop("num_subjects", 2) == 2
    wait_for(lambda: monitor.streams()["$G/jobs"]["state"].get("num_subjects") == 2)
    assert pick(stream, "config state created") == pick(info, "config state created")
    lags = {it["name"]: pick(it, "num_pending num_ack_pending") for it in stream["consumer_detail"]}
    assert lags == {"a:b": [30, 5]} | {f"c{i}": [70, 0] for i in range(70)}
    assert not {"config", "consumer_detail"} & set(monitor.streams()["$G/jobs"])
    sums = monitor.page("jsz")
    assert pick(sums, "streams consumers messages bytes") == [1, 71, 70, info["state"]["bytes"]]
    assert "account_details" not in sums and not monitor.streams("streams=1&acc=none")
    for rest, status in ("jobs&consumer=a:b", 200), ("job", 404), ("jobs&consumer=x", 404):
        assert monitor.status(f"healthz?account=$G&stream={rest}") == status


def test_the_client_port_accepts_the_names_of_the_certificate_as_host(node: Node) -> None:
    address = (node.dir / "run/frontd-0.address").read_text().strip()
    for host, status in ("nats.shop.svc:7470", 200), ("x.example", 403):
        with closing(http.client.HTTPConnection(address, timeout=PATIENCE)) as link:
            link.request("GET", "/v1/streams", headers={"Host": host})
            assert link.getresponse().status == status


def test_wrong_requests_are_refused(node: Node) -> None:
    monitor = Monitor(node)
    for path in "jsz?streams=x", "connz?sort=x", "connz?limit=x", "healthz?stream=a", "varz?%":
        assert monitor.status(path) == 400
    assert monitor.ask("v1/streams") == (404, b"Not Found: no such path\n")  # it is no JSON
    assert Monitor(node, Origin="https://x.example").status("varz") == 403
    assert Monitor(node, Host="x.example").status("varz") == 403
    assert Monitor(node, Host="nats.shop.svc:8222").status("varz") == 200
    assert monitor.status("connz?sort=stop") == 400
    assert Monitor(node, Host="x.example").ask("healthz") == (200, b'{"status":"ok"}')


def test_other_machines_see_only_health_without_a_login(_: Node) -> None:
    with Node(*OPTIONS, "--nats-websocket-port", "0", "--listen", REMOTE) as node:
        ca = node.adminctl("cert", "ca")
        token = token_of(node, "ann", "--role", "read", "--namespace", "shop")
        boss = token_of(node, "boss", "--role", "operator")
        node.adminctl("stream", "ensure", "secret")
        node.adminctl("--namespace", "shop", "stream", "ensure", "orders")
        for monitor in Monitor(node, ca), Monitor(node, Authorization=f"Bearer {boss}"):
            assert monitor.status("healthz?js-server-only=1") == monitor.status("") == 200
            assert {monitor.status(path) for path in (*PAGES, "healthz?account=shop")} == {401}
        password = base64.b64encode(f"any:{token}".encode()).decode()
        user = Monitor(node, ca, Authorization=f"Basic {password}")
        assert list(user.streams()) == ["shop/orders"] and not user.streams("streams=1&acc=$G")
        assert user.page("accountz")["accounts"] == ["shop"]
        assert {user.status(path) for path in ("connz", "subsz", "healthz?account=$G")} == {403}
        operator = Monitor(node, ca, Authorization=f"Bearer {boss}")
        assert list(operator.streams()) == ["$G/secret", "shop/orders"]
        assert all("server_id" in operator.page(path) for path in PAGES)
        assert Socket(node.address("nats_websocket")).status == 403
        assert Socket(node.address("nats_websocket"), ca=ca).log_in() == REFUSED
        client = Socket(node.address("nats_websocket"), ca=ca)
        assert client.log_in(token) == ""
        (shown,) = operator.page("connz?auth=1")["connections"]
        assert pick(shown, "type authorized_user account") == ["websocket", "ann", "shop"]
        other = Socket(node.address("nats_websocket"), ca=ca)
        assert other.log_in(boss) == ""
        assert [it.page("varz")["connections"] for it in (user, operator)] == [1, 2]


def test_options_are_kept_and_a_full_gateway_answers_probes(first: Node) -> None:
    assert not list(first.dir.glob("run/*websocket*"))
    env = {"RAILGUN_FRONTD_LIMITS_CONNECTIONS": "4"}
    with Node("--nats-monitor-port", "0", "--nats-domain", "hub", env=env) as node:
        clients = [Raw(node) for _ in range(4)]
        assert [client.ask() for client in clients] == [""] * 4
        assert Monitor(node).status("healthz?js-enabled-only=true") == 200
        node.adminctl("down")
        wrong = node.command("up", "--nats-domain", "a.b")
        assert subprocess.run(wrong, capture_output=True, check=False).returncode == 2
        node.options = "--nats-monitor-port", "off"
        node.up()
        assert Raw(node).info["domain"] == "hub" and not list(node.dir.glob("run/*monitor*"))


def test_each_node_of_a_cluster_reports_on_itself(_: Node) -> None:
    with ExitStack() as stack:
        cluster = Cluster(stack, *OPTIONS, "--nats-websocket-port", "0")
        monitors = [Monitor(node) for node in cluster.nodes]
        own, *others = (node.address("nats_websocket") for node in cluster.nodes)
        wait_for(lambda: Socket(own).info["connect_urls"] == others)
        urls = [node.address("nats") for node in cluster.nodes]
        wait_for(lambda: monitors[0].page("varz").get("connect_urls") == urls)
        wait_for(lambda: [it.status("jsz?leader-only=1") for it in monitors].count(200) == 1)
        cluster.nodes[0].adminctl("stream", "ensure", "one", "--replicas", "1")
        with closing(Peer(urls[0])) as peer:
            peer.api("STREAM.CREATE.three", {"name": "three", "num_replicas": 3})
            add_consumer(peer, "three", "c")
            peer.request("three", "x")
        wait_for(lambda: [monitor.page("jsz")["messages"] for monitor in monitors] == [1] * 3)

        def count(query: str) -> list[str]:
            return sorted(name for monitor in monitors for name in monitor.streams(query))

        def leads(monitor: Monitor) -> bool:  # as KEDA asks
            (consumer,) = monitor.streams("consumers=1")["$G/three"]["consumer_detail"]
            return bool(consumer["cluster"]["leader"] == monitor.page("varz")["server_name"])

        def offline() -> list[str]:
            replicas = monitors[0].page("jsz")["meta_cluster"]["replicas"]
            return [replica["name"] for replica in replicas if replica["offline"]]

        wait_for(lambda: count("streams=1") == ["$G/one"] + ["$G/three"] * 3)
        wait_for(lambda: count("streams=1&stream-leader-only=1") == ["$G/one", "$G/three"])
        wait_for(lambda: sum(map(leads, monitors)) == 1)
        assert [monitor.status("healthz") for monitor in monitors] == [200] * 3
        with cluster.cut(0, 1, 2):
            wait_for(lambda: monitors[0].status("healthz") == 503)
            assert monitors[0].status("healthz?js-enabled-only=true") == 200
            wait_for(lambda: monitors[0].page("jsz?streams=1").get("unavailable"))
            assert monitors[0].page("jsz")["messages"] == 1
            assert monitors[0].page("varz")["server_name"] == "railgun-1"
            wait_for(lambda: offline() == ["railgun-2", "railgun-3"])


if __name__ == "__main__" and enter_network():
    run("sh", "-ec", f"ip link set lo up; ip addr add {REMOTE}/32 dev lo")
    os.environ["RAILGUN_FRONTD_TLS_NAMES"] = "nats.shop.svc"
    main(globals(), *OPTIONS)
