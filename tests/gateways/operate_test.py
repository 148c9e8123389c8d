"""What operators do, with NATS and Kafka clients: quotas, audit, metrics, health, backups.

Needs the ports 7500 to 7699."""

import json
import re
import signal
import socket
import ssl
import subprocess
import urllib.request
from contextlib import closing, suppress
from typing import Any

from gateway_node import HERE, PATIENCE, Node, main, run, wait_for
from kafka import admin  # type: ignore[import]
from kafka_fetch_test import metric
from kafka_groups_test import administrator, commit, consumer, offsets, refused, user
from kafka_test import kcat, kcat_fails, login


def nats(node: Node, step: str, name: str, token: str = "") -> str:
    return node.javascript("operate.mjs", step, token, name).strip()


def attempt(node: Node, *words: str) -> tuple[int, str]:
    """Run adminctl. Return its exit code and all its output."""
    command = ["env", *(f"{name}={value}" for name, value in node.env.items())]
    command += node.command(*words)
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
    return done.returncode, done.stdout + done.stderr


def get(address: str, path: str) -> str:
    with urllib.request.urlopen(f"http://{address}{path}", timeout=PATIENCE) as answer:
        return str(answer.read().decode())


def metrics(node: Node) -> dict[str, int]:
    text = get((node.dir / "run/frontd-15.http").read_text().strip(), "/metrics")
    found = re.findall(r"^railgun_((?:nats|kafka)_\w+) (\d+)$", text, re.MULTILINE)
    return {name: int(value) for name, value in found}


def delivered_records(node: Node) -> int:
    return metric(node, "frontd", "delivered_records_total", 15)


def connections(node: Node) -> Any:
    """Return what the dashboard lists."""
    address = (node.dir / "run/frontd-0.address").read_text().strip()
    frontds = json.loads(get(address, "/v1/connections"))["frontds"]
    return [each for frontd in frontds for each in frontd["connections"]]


def test_metrics_count_and_are_in_the_manual(node: Node) -> None:
    before, delivered_before = metrics(node), delivered_records(node)
    assert nats(node, "core", "counted") == "x"
    kcat(node, "-P", "-t", "counted", stdin="a\nb\nc\n")
    assert kcat(node, "-C", "-t", "counted", "-e") == "a\nb\nc\n"
    risen = {name: value - before[name] for name, value in metrics(node).items()}
    assert (risen["nats_received_total"], risen["nats_sent_total"]) == (1, 1), risen
    assert (risen["kafka_produced_records_total"], risen["kafka_fetched_records_total"]) == (3, 3)
    assert delivered_records(node) == delivered_before + 3
    assert risen["kafka_requests_total"] > 0 and risen["kafka_refused_batches_total"] == 0
    with consumer(node, "counters") as client:
        client.subscribe(["counted"])
        next(client)
        assert metrics(node)["kafka_group_members"] == 1 <= metrics(node)["kafka_connections"]
    wait_for(lambda: not any(v for name, v in metrics(node).items() if "total" not in name))
    page = (HERE / "../../docs/reference/metrics.md").read_text()
    assert [name for name in before if f"`railgun_{name}`" not in page] == []


def test_the_dashboard_lists_both_kinds_of_clients(node: Node) -> None:
    host, port = node.address("nats").split(":")
    token = user(node, "user", "add", "seen", "--role", "admin")
    with socket.create_connection((host, int(port))) as raw, administrator(node, token):
        raw.sendall(b'CONNECT {"name":"shop","auth_token":"%s"}\r\n' % token.encode())
        wanted = {("nats", "seen"), ("kafka", "seen")}
        wait_for(lambda: wanted <= {(c.get("protocol"), c.get("user")) for c in connections(node)})


def test_a_namespace_has_its_own_streams_quotas_and_audit_lines(node: Node) -> None:
    games = ("-N", "games")
    token = user(node, *games, "user", "add", "ann", "--role", "admin,write,consume")
    reader = user(node, *games, "user", "add", "bob", "--role", "read")
    node.adminctl("quota", "set", "games", "--streams", "2", "--groups", "1")
    assert nats(node, "create", "moves", token) == "1 1 shop 7"
    kcat(node, *login(token), "-P", "-t", "scores", stdin="1\n")
    assert node.adminctl(*games, "read", "scores") == "1\n"
    assert "scores" not in kcat(node, "-L") and "moves" not in node.adminctl("stream", "ls")
    assert "quota" in nats(node, "create", "third", token).lower()
    assert "Policy violation" in kcat(node, *login(token), "-L", "-t", "third")
    refused(Exception, lambda: commit(node, "second", "scores", 1, token))
    assert "authorization failed" in kcat_fails(node, *login(reader), "-P", "-t", "scores")
    assert "Error" in nats(node, "next", "moves", reader)
    assert "Authorization" in nats(node, "core", "x", "rgt1.wrong")
    audit = [line for line in node.log().splitlines() if "audit=1" in line]
    for words in (
        ('"change"', "user=ann", "namespace=games", '"moves"'),
        ('"change"', "user=ann", "namespace=games", '"scores"'),
        ('"change refused"', "user=ann", '"third"', "QUOTA"),
        ('"request denied"', "user=bob", "namespace=games", '"scores"'),
        ('"request denied"', "user=bob", "namespace=games", "moves"),
        ('"login refused"',),
    ):
        assert any(all(word in line for word in words) for line in audit), (words, audit)
    assert token not in node.log()

    node.adminctl("quota", "set", "games", "--connections", "1")
    host, port = node.address("nats").split(":")
    wait_for(lambda: not any(v for name, v in metrics(node).items() if "connections" in name))
    with socket.create_connection((host, int(port))) as raw, closing(raw.makefile("rb")) as lines:
        raw.sendall(b'CONNECT {"verbose":false,"auth_token":"%s"}\r\nPING\r\n' % token.encode())
        assert [lines.readline() for _ in range(2)][1] == b"PONG\r\n"
        assert "Maximum Connections" in nats(node, "core", "x", token)
        assert "Disconnected" in kcat_fails(node, *login(token), "-P", "-t", "scores")


def test_a_full_quota_of_bytes_refuses_both_kinds_of_producers(node: Node) -> None:
    token = user(node, "-N", "small", "user", "add", "sam", "--role", "admin,write,consume")
    assert nats(node, "create", "full", token) == "1 1 shop 7"
    node.adminctl("quota", "set", "small", "--bytes", "1")
    assert "quota" in nats(node, "next", "full", token).lower()
    assert "Policy violation" in kcat_fails(node, *login(token), "-P", "-t", "full")
    assert node.adminctl("-N", "small", "read", "full") == "x\n"


def test_the_certificate_has_every_name_by_which_clients_come(_: Node) -> None:
    names = {"NATS_ADVERTISE": "n.test", "KAFKA_ADVERTISE": "k.test:1"}
    names["TLS_NAMES"] = "a.test, 10.0.0.1"
    with Node(env={f"RAILGUN_FRONTD_{key}": value for key, value in names.items()}) as node:
        context = ssl.create_default_context(cadata=node.adminctl("cert", "ca"))
        host, port = node.address("kafka").split(":")
        for name in "n.test", "k.test", "a.test", "10.0.0.1":
            with socket.create_connection((host, int(port)), PATIENCE) as raw:
                context.wrap_socket(raw, server_hostname=name).close()


def test_a_kafka_client_with_tls_is_sent_to_the_name_that_it_has_used(node: Node) -> None:
    address = node.address("kafka").replace("127.0.0.1", "localhost")
    (node.dir / "ca.pem").write_text(node.adminctl("cert", "ca"))
    settings = "-Xsecurity.protocol=ssl", f"-Xssl.ca.location={node.dir}/ca.pem"
    assert f"broker 1 at {address}" in run("kcat", "-b", address, *settings, "-L")


def check_restored(node: Node) -> None:
    with administrator(node) as client:
        assert offsets(client, "app:eu") == {"kept": (2, "note")}
        resource = admin.ConfigResource(admin.ConfigResourceType.TOPIC, "kept")
        assert "'segment.ms', '77'" in str(client.describe_configs([resource])[0].resources)
    assert kcat(node, "-C", "-t", "kept", "-p", "1", "-e", "-Z", "-f", "%o %k %s\n") == "0 k NULL\n"
    kcat(node, "-P", "-t", "kept", "-p", "0", "-X", "enable.idempotence=true", stdin="c\n")
    assert kcat(node, "-C", "-t", "kept", "-p", "0", "-e", "-f", "%o%s") == "0a1b2c"
    assert nats(node, "next", "jobs") == "2 2 shop 7"


def test_files_and_the_object_store_bring_back_what_clients_have_set(_: Node) -> None:
    with Node() as first:
        with administrator(first) as client:
            client.create_topics([admin.NewTopic("kept", 2, 1, topic_configs={"segment.ms": "77"})])
        kcat(first, "-P", "-t", "kept", "-p", "0", "-X", "enable.idempotence=true", stdin="a\nb\n")
        kcat(first, "-P", "-t", "kept", "-p", "1", "-Z", "-K:", stdin="k:\n")
        commit(first, "app:eu", "kept", 2)
        assert nats(first, "create", "jobs") == "1 1 shop 7"
        store, key = first.dir / "store", first.dir / "key"
        store.mkdir()
        first.adminctl("store", "set", f"dir:{store}")
        key.write_text(first.adminctl("store", "key"))
        first.adminctl("store", "ship", "--wait")
        with Node() as second:
            second.adminctl("restore", "--from", f"dir:{store}", "--key", str(key))
            check_restored(second)
        for stream in "kept", "jobs":
            file = str(first.dir / f"{stream}.backup")
            first.adminctl("stream", "backup", stream, file)
            first.adminctl("stream", "delete", stream, "--now", "--yes", stream, "--all-partitions")
            first.adminctl("stream", "restore", file)
        check_restored(first)


def test_a_gateway_that_hangs_or_cannot_start_again_is_reported(_: Node) -> None:
    def says(code: int, text: str, *words: str) -> bool:
        result = attempt(node, *words)
        return result[0] == code and re.search(text, result[1]) is not None

    with Node("--nats-port", "7690", "--kafka-port", "7691") as node:
        with node.hang_gateway():
            wait_for(lambda: says(5, "(?s)frontd-15 +down.*degraded: frontd-15.*answer", "status"))
            assert says(1, r"frontd-15 runs, but does not answer \(pid", "doctor")
        with socket.create_connection(("127.0.0.1", 7691), PATIENCE) as client:
            node.kill("frontd-15", signal.SIGSTOP)
            with suppress(ConnectionResetError):  # the supervisor kills it, and starts another
                assert client.recv(1) == b""
        wait_for(lambda: node.log().count('event="starting"') == 2 and says(0, "", "status"))
        with socket.socket() as other:  # takes the port before the gateway starts again
            other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
            other.bind(("127.0.0.1", 7691))
            other.listen()
            node.kill("frontd-15")
            wait_for(lambda: says(5, "(?s)frontd-15 +down.*frontd-15 of node 1 is down\n", "status"))
            wait_for(lambda: says(1, "frontd-15 is down.*port is in use", "doctor"))
            node.adminctl("down")
            assert says(1, "7691.*--kafka-port.*runs without it", "up", "--detach")
            node.adminctl("down")
            assert says(1, "7691.*runs without it", "up", "--detach", "--nats-port", "off")
            assert says(5, "frontd-15.*port is in use.*7691", "status")
            assert says(1, "frontd-15.*port is in use.*7691", "doctor")
            node.adminctl("down")
        node.adminctl("up", "--detach", "--nats-port", "7690")
        node.adminctl("down")
        assert says(0, "nats +127.0.0.1:7690\n+kafka +127.0.0.1:7691", "up", "--detach")
        node.adminctl("down")
        assert says(0, "7690\nfrontd", "up", "--detach", "--kafka-port", "off")
        node.adminctl("down")
        assert says(0, "address.*\nfrontd", "up", "--detach", "--nats-port", "off")
        assert says(0, "ok", "cluster", "status")


def test_names_that_do_not_fit_into_the_certificate_are_logged(_: Node) -> None:
    names = ",".join(f"n{i}.example" for i in range(20))
    with Node("--nats-port", "0", env={"RAILGUN_FRONTD_TLS_NAMES": names}) as node:
        wait_for(lambda: re.search(r'left_out="n1\d.*,n19.example"', node.log()))


if __name__ == "__main__":
    main(globals())
