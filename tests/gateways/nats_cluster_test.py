"""NATS core in a cluster of three nodes. Needs the ports 22000 to 22299."""

import json
import socket
import ssl
import subprocess
import threading
from contextlib import ExitStack

from advisories_test import check_a_cluster_announces_once, check_another_gateway_stands_in
from gateway_node import PATIENCE, Node, main, node_command, wait_for
from jetstream_peer import SECOND, Peer
from nats_test import Raw, check_a_shared_inbox
from topic_rights_test import check_a_group_loses_nothing_to_denied_members


def count_messages(members: list[Raw], total: int) -> list[int]:
    """Wait until the members have got so many messages together. Return the number of each."""
    counts = [0] * len(members)

    def is_complete() -> bool:
        for i, member in enumerate(members):
            counts[i] += member.ask().count("MSG")
        return sum(counts) >= total

    wait_for(is_complete)
    assert sum(counts) == total
    return counts


def has_certificate_for(node: Node, name: str) -> bool:
    context = ssl.create_default_context(cadata=node.adminctl("cert", "ca"))
    host, port = node.address("nats").split(":")
    with socket.create_connection((host, int(port)), PATIENCE) as plain:
        plain.makefile("rb").readline()
        try:
            context.wrap_socket(plain, server_hostname=name).close()
        except ssl.SSLCertVerificationError:
            return False
    return True


def check_a_queue_group_spreads_over_all_nodes(nodes: list[Node]) -> None:
    members = [Raw(node) for node in nodes]
    assert [member.ask("SUB jobs workers 1\r\n") for member in members] == ["", "", ""]
    assert Raw(nodes[0]).ask("PUB jobs 0\r\n\r\nPUB jobs r 0\r\n\r\n" * 300) == ""
    assert min(count_messages(members, 600)) > 100
    nodes[1].adminctl("es", "pub", "jobs", "x", "--count", "600")
    assert min(count_messages(members, 600)) > 100


def check_requests_cross_nodes(near: Node, far: Node) -> None:
    client = Raw(near)
    assert client.ask("SUB _INBOX.f.* 1\r\nSUB far.ä 2\r\n") == ""
    with subprocess.Popen(far.command("req", "far.ä", "hi"), stdout=subprocess.PIPE) as asker:
        client.send(f"PUB {client.line().split()[3]} 6\r\nanswer\r\n")
        assert b"answer" in asker.communicate(timeout=PATIENCE)[0]
    assert client.line() == "hi\r\n"
    reply = far.command("reply", "native", "--text", "ho", "--count", "1")
    with subprocess.Popen(reply, stderr=subprocess.PIPE) as responder:
        assert responder.stderr and b"subscribed" in responder.stderr.readline()
        client.send("PUB native _INBOX.f.1 0\r\n\r\n")
        assert client.line() + client.line() == "MSG _INBOX.f.1 1 2\r\nho\r\n"
        responder.communicate(timeout=PATIENCE)
    assert "503" in client.ask("PUB nobody _INBOX.f.1 0\r\n\r\n")


def check_a_new_stream_takes_messages_on_another_node(near: Node, far: Node) -> None:
    creator, client = Raw(near), Raw(far)
    config = json.dumps({"name": "new", "subjects": ["new"]})
    request = "PUB new _INBOX.s.1 0\r\n\r\n"
    assert "503" in client.ask("SUB _INBOX.s.* 1\r\n" + request)
    creator.send(f"SUB r 1\r\nPUB $JS.API.STREAM.CREATE.new r {len(config)}\r\n{config}\r\n")
    assert "error" not in creator.line() + creator.line()
    client.send(request)
    assert '"seq":1' in client.line() + client.line()


def check_a_job_stays_with_its_worker_when_the_leader_hands_over(nodes: list[Node]) -> None:
    def leader() -> int:
        info = json.loads(nodes[0].adminctl("stream", "info", "work", "-o", "json"))
        return next((int(each["node"]) for each in info["replicas"] if each.get("leads")), 0)

    admin = Peer(nodes[0].address("nats"))
    wait_for(lambda: "config" in admin.api("STREAM.CREATE.work", {"num_replicas": 3}))
    config = {"durable_name": "w", "ack_policy": "explicit", "ack_wait": 3600 * SECOND}
    wait_for(lambda: "config" in admin.api("CONSUMER.CREATE.work.w", {"config": config}))
    nodes[0].adminctl("stream", "move", "work", "--to", "3,1,2")
    wait_for(lambda: leader() == 3)
    worker, other = Peer(nodes[0].address("nats")), Peer(nodes[1].address("nats"))
    nodes[0].adminctl("pub", "work", "at work")
    assert worker.answer(worker.pull("work.w", 1)[0], "-NAK") == ""
    (job,) = worker.pull("work.w", 1)
    other.send("SUB open open\r\nPUB $JS.API.CONSUMER.MSG.NEXT.work.w open 0\r\n")
    wait_for(lambda: admin.api("CONSUMER.INFO.work.w").get("num_waiting") == 1)
    nodes[0].adminctl("node", "drain", "3")
    wait_for(lambda: leader() in (1, 2))
    nodes[0].adminctl("pub", "work", "next")
    served = other.receive("open")
    assert (served.payload, served.delivery) == ("next", 3)
    wait_for(lambda: worker.answer(job, "-NAK") == "")
    assert [(each.payload, each.attempt) for each in other.pull("work.w", 1)] == [("at work", 3)]
    nodes[0].adminctl("node", "undrain", "3")


def check_a_far_subscriber_slows_down_a_burst(near: Node, far: Node) -> None:
    subscriber = Raw(far)
    assert subscriber.ask("SUB burst 1\r\n") == ""
    payload = "x" * 100_000
    left = 2000 * len(f"MSG burst 1 100000\r\n{payload}\r\n")
    publisher = threading.Thread(
        target=near.adminctl, args=("es", "pub", "burst", payload, "--count", "2000")
    )
    publisher.start()
    publisher.join(2)  # unless it is slowed down, it has sent too much by then
    while left > 0:
        piece = subscriber.socket.recv(1 << 20)
        assert piece
        left -= len(piece)
    publisher.join()
    assert (left, subscriber.ask()) == (0, "")


def check_a_client_moves_on(nodes: list[Node]) -> None:
    """It knows only the third node, which stops while the gateway of the second one hangs."""
    command = [*node_command("nats_moving.mjs"), nodes[2].address("nats")]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as client:
        try:
            assert client.stdout and client.stdout.readline() == "ready\n"
            with nodes[1].hang_gateway():
                nodes[2].adminctl("down")
                assert client.stdout.readline() == "ldm\n"
                assert client.stdout.readline().strip() == nodes[0].address("nats")
                assert "hi" in nodes[0].adminctl("req", "echo", "hi", "--timeout", "60s")
        finally:
            client.kill()


def test_messages_cross_nodes_and_clients_outlive_them(first: Node) -> None:
    early = Raw(first)
    token = first.adminctl("cluster", "token").split()[0]
    with ExitStack() as stack:
        nodes = [first]
        for port, host in ("22100", "127.0.0.2"), ("22200", "127.0.0.3"):
            options = ("--nats-port", "0", "--cluster-port", port, "--join", token)
            nodes.append(stack.enter_context(Node(*options, "--listen", host)))
        # Raw.line would skip the INFO with the new list of nodes.
        wait_for(lambda: nodes[2].address("nats") in early.file.readline().decode())
        wait_for(lambda: all(len(Raw(node).info["connect_urls"]) == 2 for node in nodes))
        first.adminctl("cluster", "status", "--wait")
        wait_for(lambda: has_certificate_for(first, "127.0.0.3"))  # nats.py checks for that
        check_a_shared_inbox(first, nodes[1])
        check_requests_cross_nodes(nodes[1], nodes[2])
        check_a_queue_group_spreads_over_all_nodes(nodes)
        check_a_group_loses_nothing_to_denied_members(nodes)
        check_a_new_stream_takes_messages_on_another_node(first, nodes[1])
        check_a_job_stays_with_its_worker_when_the_leader_hands_over(nodes)
        check_a_cluster_announces_once(nodes)
        check_a_far_subscriber_slows_down_a_burst(first, nodes[1])
        check_another_gateway_stands_in(nodes)
        check_a_client_moves_on(nodes)


if __name__ == "__main__":
    main(globals(), "--nats-port", "0", "--cluster-port", "22000")
