"""What an operator sees of the AMQP gateway: its ports, its queues, and its metrics."""

import json
import re
import shlex
import socket
import subprocess
from pathlib import Path
from typing import Any
from unittest.mock import patch
from urllib.request import urlopen

import pika  # type: ignore[import]
from amqp_monitor_test import channel_of, get
from gateway_cluster import enter_network
from gateway_node import HERE, PATIENCE, Node, main, run, wait_for


def refusal(*command: str | Path) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert done.returncode != 0, done
    return done.stderr


def at_terminal(node: Node, *words: str) -> str:
    """Return the output with single spaces."""
    return " ".join(run("script", "-qec", shlex.join(node.command(*words)), "/dev/null").split())


def ports(node: Node) -> dict[str, int]:
    files = node.dir.glob("run/*.amqp*.port")
    return {file.name.split(".")[1]: int(file.read_text()) for file in files}


def test_further_ports_follow_the_first_and_a_taken_one_is_named(node: Node) -> None:
    def restart(*options: str) -> dict[str, int]:
        other.adminctl("down")
        other.options = options
        other.up()
        return ports(other)

    assert ports(node) == {"amqp": 5672, "amqp_tls": 5671, "amqp_monitor": 15672}
    pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", 5671)).close()
    assert "an AMQP port" in refusal(node.program, "-s", node.address("amqp"), "status")
    with Node("--amqp-port", "5673") as other:
        assert ports(other) == {"amqp": 5673, "amqp_monitor": 15673}
        with socket.create_server(("127.0.0.1", 15674)):
            assert restart("--amqp-port", "5674") == {"amqp": 5674}
        assert set(restart("--amqp-port", "65000")) == {"amqp", "amqp_monitor"}
        assert get(other, "queues") == (200, [])
        chosen = restart("--amqp-monitor-port", "off", "--amqp-tls-port", "6000")
        assert chosen == {"amqp": 65000, "amqp_tls": 6000}
        other.adminctl("down")
        said = refusal(*other.command("up", "--detach", "--amqp-port", "5672"))
        assert re.search("port is in use.*5672.*RabbitMQ.*--amqp-port", said), said


def test_the_monitor_needs_tls_and_a_login_from_other_machines(_: Node) -> None:
    def status(scheme: str, login: str, path: str = "queues", *more: str) -> str:
        url = f"{scheme}://{login}@10.9.0.1:15680/api/{path}"
        trust = "--cacert", str(node.dir / "ca.pem"), *more
        return run("curl", "-so/dev/null", "--noproxy", "*", "-w%{http_code}", *trust, url)

    run("ip", "address", "add", "10.9.0.1", "dev", "lo")
    with Node("--amqp-port", "5680", "--listen", "10.9.0.1") as node:
        token = re.split("//|@", node.adminctl("user", "add", "keda", "--role", "read"))[1]
        (node.dir / "ca.pem").write_text(node.adminctl("cert", "ca"))
        assert status("https", f"any:{token}") == "200"
        writer = re.split("//|@", node.adminctl("user", "add", "script", "--role", "admin"))[1]
        assert status("https", f"any:{writer}", "queues/%2F/jobs", "-XPUT") == "201"
        assert status("http", f"any:{token}") == status("https", "guest:guest") == "401"
        assert status("https", "guest:guest", "health/checks/alarms") == "401"
        assert status("http", "no:body", "health/checks/ready-to-serve-clients") == "200"


def test_queues_and_exchanges_are_shown_and_named_as_their_clients_do(node: Node) -> None:
    with channel_of(node) as channel:
        channel.exchange_declare("Shop:Orders", "topic", durable=True)
        channel.queue_declare("mail@ä", durable=True, arguments={"x-max-length": 9})
        channel.queue_bind("mail@ä", "Shop:Orders", "order.*")
        properties = pika.BasicProperties(priority=255, headers={"list": [None, b"\xff\x1b"]})
        for _ in range(3):
            channel.basic_publish("Shop:Orders", "order.paid", b"pear", properties)
        channel.basic_get("mail@ä")
        assert "mail@ä 2 1 0 classic durable x-max-length=9" in at_terminal(node, "queues")
        assert "mail@ä queue 3" in at_terminal(node, "stream", "ls")
        assert "Shop:Orders topic" in at_terminal(node, "es", "ls")
        channel.exchange_declare("audit", "fanout")
        channel.exchange_bind("audit", "Shop:Orders", "#")
        info = at_terminal(node, "es", "info", "Shop:Orders")
        assert "Shop:Orders type topic" in info, info
        assert "amqp_published 3 amqp_unroutable 0" in info and "unmatched" not in info, info
        assert "mail@ä queue order.* audit exchange #" in info, info
        channel.exchange_delete("audit")
        info = at_terminal(node, "stream", "info", "mail@ä")
        assert "ready 2 held 1 consumers 0" in info and "Shop:Orders order.*" in info, info
        amqp = json.loads(node.adminctl("stream", "info", "mail@ä", "-o", "json"))["amqp"]
        native = json.loads(node.adminctl("es", "info", "Shop:Orders", "-o", "json"))["name"]
        assert amqp["bindings"] == [
            {"exchange": "Shop:Orders", "native": native, "key": "order.*", "arguments": ""}]
        assert " amqp " in node.adminctl("connection", "ls")
        assert node.adminctl("read", "mail@ä") == "pear\n" * 3
        assert node.adminctl("read", "mail@ä", "-f", "%h").isprintable()
        lines = node.adminctl("read", "mail@ä", "-o", "json").splitlines()
        assert [json.loads(line)["key"] for line in lines] == ["order.paid"] * 3
    node.adminctl("stream", "delete", "mail@ä", "--yes", "mail@ä")
    node.adminctl("es", "delete", "Shop:Orders", "--yes", "Shop:Orders")
    assert json.loads(node.adminctl("queue", "ls", "-o", "json")) == []


def test_http_shows_the_properties_of_a_message_by_name(node: Node) -> None:
    def read(query: str) -> list[Any]:
        port = (node.dir / "run/frontd-0.port").read_text().strip()
        with urlopen(f"http://127.0.0.1:{port}/v1/streams/named/records{query}") as answer:
            return [json.loads(line).get("amqp") for line in answer]

    properties = pika.BasicProperties(correlation_id="request-1", message_id=b"\xff", timestamp=7,
                                      headers={"plain": "text", "tries": 2})
    with channel_of(node) as channel:
        channel.queue_declare("named")
        channel.queue_bind("named", "amq.fanout")
        channel.basic_publish("amq.fanout", "", b"job", properties)
        node.adminctl("pub", "named", "native")
        assert read("") == [None, None]
        assert read("?amqp") == [{"exchange": "amq.fanout", "headers": "tries=2", "timestamp": "7",
                                  "correlation_id": "request-1", "message_id": r'"\xff"'}, None]
        channel.queue_delete("named")


def test_each_shown_name_is_text_and_leads_to_its_own_queue(node: Node) -> None:
    odd = [b"\0\xff\x1b[2J", "a b", '"a b"', " ", "a._p1", "a..b", "_b64-YSBi", "\t" * 255]
    with channel_of(node, "odd") as channel, patch("pika.validators.require_string"):
        for number, name in enumerate(odd):
            channel.queue_declare(name)
            channel.basic_publish("", name, str(number))
    shown = [row["name"] for row in json.loads(node.adminctl("-N", "odd", "queues", "-o", "json"))]
    assert all(name.isprintable() for name in shown)
    assert sorted(int(node.adminctl("-N", "odd", "read", name)) for name in shown) == [*range(8)]


def test_blocked_publishers_are_a_reason_until_they_go_on(node: Node) -> None:
    def status() -> str:
        command = node.command("cluster", "status", "-o", "json")
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout

    with channel_of(node) as channel:
        channel.queue_declare("cold@x", durable=True)
        node.adminctl("stream", "freeze", "cold@x")
        channel.connection.channel().basic_publish("", "cold@x", b"x")
        wait_for(lambda: "publishers_blocked" in status())
        node.adminctl("stream", "freeze", "cold@x", "--undo")
        node.adminctl("cluster", "status", "--wait")


def test_the_manual_has_all_metrics_and_grafana_only_those(node: Node) -> None:
    def names(text: str) -> set[str]:
        return set(re.findall(r"railgun_amqp_\w+", text))

    real = names(node.adminctl("status", "--counters", "-o", "json"))
    assert names((HERE / "../../docs/reference/metrics.md").read_text()) == real, real
    assert set() < names((HERE / "../../monitoring/grafana.json").read_text()) <= real


def test_a_vhost_with_a_slash_is_named_as_clients_do(node: Node) -> None:
    for vhost, queue in ("/shop", "tills"), ("/", "shelves"):
        with channel_of(node, vhost.replace("/", "%2F")) as channel:
            channel.queue_declare(queue, durable=True)
            node.adminctl("pub", queue, "pear", "-N", vhost)
            assert channel.queue_delete(queue).method.message_count == 1


def test_a_queue_that_is_undeleted_beside_its_successor_gets_no_new_messages(node: Node) -> None:
    with channel_of(node, "undeleting") as channel:
        for body in "old", "new":
            channel.queue_delete("jobs")
            channel.queue_declare("jobs", durable=True)
            channel.queue_bind("jobs", "amq.fanout")
            channel.basic_publish("amq.fanout", "", body)
        node.adminctl("-N", "undeleting", "stream", "undelete", "jobs", "--as", "saved")
        channel.basic_publish("amq.fanout", "", "newer")
        assert node.adminctl("-N", "undeleting", "read", "saved") == "old\n"
        assert node.adminctl("-N", "undeleting", "read", "jobs") == "new\nnewer\n"


def test_a_queue_that_has_ended_is_not_found_by_undelete(node: Node) -> None:
    with channel_of(node, "ended") as channel:
        channel.queue_declare("bob's jobs", durable=True)
        channel.queue_delete("bob's jobs")  # an empty queue has no grace period
    assert "NOT_FOUND" in refusal(*node.command("-N", "ended", "stream", "undelete", "bob's jobs"))


if __name__ == "__main__" and enter_network():
    run("ip", "link", "set", "lo", "up")
    main(globals(), "--amqp")
