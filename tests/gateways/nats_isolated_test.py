"""NATS clients of a node whose raftd hangs, or that is cut off from the other two."""

import signal
import subprocess
import time
from contextlib import ExitStack, suppress

from gateway_cluster import Cluster, enter_network
from gateway_node import Node, Skipped, node_command, wait_for
from nats_test import Raw

BUSY_SECONDS = 1
NEWS = "MSG news 1 0\r\n\r\n"


def read_to_the_end(client: Raw) -> None:
    with suppress(ConnectionError):
        while line := client.line():
            assert line.startswith(("INFO", "-ERR")), line


def is_let_in(node: Node) -> bool:
    with suppress(ConnectionError, ValueError):  # there is no INFO
        return NEWS in Raw(node).ask("SUB news 1\r\nPUB news 0\r\n\r\n")
    return False


def subscriber(node: Node, subject: str = "news") -> Raw:
    client = Raw(node)
    assert client.ask(f"SUB {subject} 1\r\n") == ""
    return client


def check_a_node_whose_raftd_hangs_keeps_its_clients(cluster: Cluster) -> None:
    first, _, third = cluster.nodes
    client = subscriber(third)
    before = len(third.log())
    with cluster.hang(2, "raftd"):
        assert client.ask("PUB news 0\r\n\r\n") == NEWS
        creation = "$JS.API.STREAM.CREATE.orders", {"num_replicas": 1}
        wait_for(lambda: "config" in Raw(first).request(*creation))
        wait_for(lambda: "the raftd of this node does not work" in third.log()[before:])
        assert client.request("$JS.API.STREAM.NAMES")["streams"] == ["orders"]
        assert is_let_in(third)
    assert Raw(third).request("orders")["seq"] == 1


def check_all_serve_without_a_leader_of_the_catalogue(cluster: Cluster) -> None:
    client = subscriber(cluster.nodes[2])
    with cluster.hang(0, "raftd"), cluster.hang(1, "raftd"):
        assert client.request("$JS.API.STREAM.INFO.orders")["state"]["messages"] == 1
        assert Raw(cluster.nodes[0]).ask("PUB news 0\r\n\r\n") == ""
        assert client.line() + client.line() == NEWS


def check_a_cut_off_node_serves_only_those_who_come_back(cluster: Cluster) -> None:
    third = cluster.nodes[2]
    client = subscriber(third)
    assert "config" in Raw(third).request("$JS.API.STREAM.CREATE.wide", {"num_replicas": 3})
    publisher = Raw(third)
    with cluster.cut(2, 0, 1):
        assert publisher.request("wide")["error"]["err_code"] == 10008
        read_to_the_end(client)
        wait_for(lambda: is_let_in(third))
        client = subscriber(third)
        read_to_the_end(subscriber(third, "other"))  # a later one, so the first had its turn
        said = client.ask("PUB news 0\r\n\r\n")
        assert NEWS in said and 'Publish to "news": this node is cut off' in said, said
        for subject, body in ("INFO.new", {}), ("NAMES", {"subject": "new"}):
            assert client.request(f"$JS.API.STREAM.{subject}", body)["error"]["code"] == 503
        for subject in "INFO.wide", "CREATE.new", "DELETE.wide", "LIST", "PURGE.wide":
            assert client.request(f"$JS.API.STREAM.{subject}")["error"]["err_code"] == 10008
        assert client.request("wide")["error"]["err_code"] == 10008
    wait_for(lambda: is_let_in(third) and Raw(third).ask("PUB nobody 0\r\n\r\n") == "")


def check_nats_js_leaves_a_cut_off_node(cluster: Cluster) -> None:
    command = [*node_command("nats_moving.mjs"), cluster.nodes[2].address("nats")]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as client:
        try:
            assert client.stdout and client.stdout.readline() == "ready\n"
            witness = subscriber(cluster.nodes[2])
            client.send_signal(signal.SIGSTOP)  # a busy program is late with its first attempt
            with cluster.cut(2, 0, 1):
                read_to_the_end(witness)
                time.sleep(BUSY_SECONDS)
                client.send_signal(signal.SIGCONT)
                assert client.stdout.readline().strip() != cluster.nodes[2].address("nats")
                assert "hi" in cluster.nodes[0].adminctl("req", "echo", "hi", "--timeout", "60s")
        finally:
            client.kill()


def main() -> None:
    passed = 0
    with ExitStack() as stack:
        cluster = Cluster(stack, "--nats")
        wait_for(lambda: all(len(Raw(node).info["connect_urls"]) == 2 for node in cluster.nodes))
        for check in (
            check_a_node_whose_raftd_hangs_keeps_its_clients,
            check_all_serve_without_a_leader_of_the_catalogue,
            check_a_cut_off_node_serves_only_those_who_come_back,
            check_nats_js_leaves_a_cut_off_node,
        ):
            try:
                check(cluster)
                passed += 1
            except Skipped as reason:
                print(f"skipped {check.__name__}: {reason}")
            cluster.wait_until_healthy()
    print(f"{passed} passed, 0 failed")


if __name__ == "__main__" and enter_network():
    main()
