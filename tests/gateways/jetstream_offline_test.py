"""JetStream while the nodes of some streams are away. Needs the ports 22300 to 22699."""

import json
from contextlib import ExitStack

from gateway_node import Node, main, wait_for
from jetstream_peer import Peer
from jetstream_replicas_test import await_replicas, cluster_of, update


def move(node: Node, peer: Peer, stream: str, numbers: str) -> None:
    def places() -> str:
        cluster = cluster_of(peer, stream)
        names = [cluster.get("leader", ""), *(each["name"] for each in cluster.get("replicas", []))]
        return ",".join(sorted(name[-1:] for name in names))

    node.adminctl("stream", "move", stream, "--to", numbers)
    wait_for(lambda: places() == numbers)


def publish(peer: Peer, stream: str) -> int:
    return int(json.loads(peer.request(stream, "").payload or "{}").get("seq", 0))


def check_a_restart_only_delays(first: Node, peer: Peer, home: Node) -> None:
    losses = first.log().count("connection to logd lost")
    home.kill("logd")
    wait_for(lambda: first.log().count("connection to logd lost") > losses)
    assert publish(peer, "one") == 1


def check_offline_answers(peer: Peer) -> None:
    listed = peer.api("STREAM.LIST")
    assert listed["missing"] == ["lowered", "one", "three"], listed
    assert listed["total"] == len(listed["streams"]) == 1
    for stream in "one", "lowered":
        for request in "INFO", "UPDATE", "PURGE":
            error = peer.api(f"STREAM.{request}.{stream}")["error"]
            assert (error["code"], error["err_code"]) == (500, 10118), error
    assert peer.api("CONSUMER.INFO.one.c")["error"]["err_code"] == 10119
    assert peer.api("CONSUMER.LIST.one")["missing"] == ["c"]
    assert peer.api("CONSUMER.NAMES.one")["consumers"] == ["c"]
    for subject in "one", "$JS.API.CONSUMER.MSG.NEXT.one.c", "$JS.API.DIRECT.GET.one.one":
        assert peer.request(subject, "").status == "503"
    assert peer.api("INFO")["streams"] == 4 and publish(peer, "here") == 1


def test_streams_go_offline_and_come_back(first: Node) -> None:
    peer = Peer(first.address("nats"))
    options = "--nats-port", "0", "--join", first.adminctl("cluster", "token").split()[0]
    with ExitStack() as stack:
        ports = "22400", "22500", "22600"
        others = [stack.enter_context(Node(*options, "--cluster-port", port)) for port in ports]
        first.adminctl("cluster", "status", "--wait")
        for stream, count in ("here", 1), ("one", 1), ("lowered", 3), ("three", 3):
            peer.api(f"STREAM.CREATE.{stream}", {"num_replicas": count})
        assert update(peer, "lowered", 1) == 1
        await_replicas(peer, "lowered", 1)
        for stream, numbers in ("here", "1"), ("one", "4"), ("lowered", "4"), ("three", "2,3,4"):
            move(first, peer, stream, numbers)
        peer.api("CONSUMER.CREATE.one.c", {"config": {"durable_name": "c"}})
        check_a_restart_only_delays(first, peer, others[2])
        others[2].adminctl("down")
        others[1].adminctl("down")
        check_offline_answers(peer)
        others[2].up()
        wait_for(lambda: "missing" not in peer.api("STREAM.LIST"))
        assert publish(peer, "one") == 2
        assert [message.seq for message in peer.pull("one.c", 2)] == [1, 2]


if __name__ == "__main__":
    main(globals(), "--nats-port", "0", "--cluster-port", "22300")
