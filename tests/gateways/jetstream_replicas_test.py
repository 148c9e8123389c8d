"""JetStream's replicas and leaders in a cluster of three nodes. Needs the ports 22000 to 22299."""

import json
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from threading import Event
from typing import Any

from gateway_node import Node, main, wait_for
from jetstream_peer import Peer
from nats_test import Raw, token_of


def cluster_of(peer: Peer, stream: str) -> Any:
    return peer.api(f"STREAM.INFO.{stream}").get("cluster", {})


def await_replicas(peer: Peer, stream: str, count: int) -> None:
    def has_them() -> bool:
        cluster = cluster_of(peer, stream)
        states = [each["current"] for each in cluster.get("replicas", [])]
        return "leader" in cluster and states == [True] * (count - 1)

    wait_for(has_them)


def update(peer: Peer, stream: str, count: int, **more: Any) -> int:
    """Return the num_replicas of the answer."""
    answer = peer.api(f"STREAM.UPDATE.{stream}", {"num_replicas": count, **more})
    assert "config" in answer, answer
    return int(answer["config"]["num_replicas"])


@contextmanager
def publishing(node: Node, stream: str) -> Iterator[None]:
    """Publish meanwhile. In the end, the stream must have each confirmed message once."""
    peer, ended = Peer(node.address("nats")), Event()

    def publish() -> int:
        count = 0
        while True:
            answer = peer.request(stream, "", f"Nats-Msg-Id: {count}\r\n")
            if seq := json.loads(answer.payload or "{}").get("seq"):
                count += 1
                assert seq == count
                if ended.is_set():
                    return count

    with ThreadPoolExecutor() as pool:
        published = pool.submit(publish)
        try:
            yield
        finally:
            ended.set()
        assert published.result() == peer.api(f"STREAM.INFO.{stream}")["state"]["messages"]


def check_defaults_take_no_replicas_away(peer: Peer) -> None:
    for _ in range(2):
        assert peer.api("STREAM.CREATE.plain")["config"]["num_replicas"] == 3
    peer.api("STREAM.DELETE.plain")
    await_replicas(peer, "grown", 3)
    assert peer.api("STREAM.CREATE.grown")["config"]["num_replicas"] == 3
    for step, count in enumerate((1, 0, 3, 1)):
        assert update(peer, "grown", count, description=str(step)) == 3
    assert update(peer, "grown", 1, pedantic=True) == 1
    await_replicas(peer, "grown", 1)


def check_replicas_change(peer: Peer) -> None:
    assert update(peer, "s", 0, description="the same") == 2
    assert peer.api("STREAM.UPDATE.s", {"num_replicas": 4})["error"]["err_code"] == 10005
    first = {"durable_name": "three", "num_replicas": 3, "description": '"num_replicas":7'}
    peer.api("CONSUMER.CREATE.s.three", {"config": first})
    for count in 1, 3:
        assert update(peer, "s", count) == count
        await_replicas(peer, "s", count)
        for config in first, peer.api("CONSUMER.INFO.s.three")["config"]:
            answer = peer.api("CONSUMER.CREATE.s.three", {"config": config, "action": "create"})
            assert answer["config"]["num_replicas"] == count


def check_leaders_step_down(peer: Peer) -> None:
    peer.api("CONSUMER.CREATE.s.c", {"config": {"durable_name": "c"}})
    first = cluster_of(peer, "s")["leader"]
    assert peer.api("STREAM.LEADER.STEPDOWN.s")["success"]
    assert cluster_of(peer, "s")["leader"] != first
    wish = {"placement": {"preferred": first}}
    assert peer.api("CONSUMER.LEADER.STEPDOWN.s.c", wish)["success"]
    cluster = peer.api("CONSUMER.INFO.s.c")["cluster"]
    assert (cluster["leader"], len(cluster["replicas"])) == (first, 2)
    assert peer.api("STREAM.LEADER.STEPDOWN.s", wish)["error"]["err_code"] == 10005
    assert peer.api("CONSUMER.LEADER.STEPDOWN.s.no")["error"]["err_code"] == 10014


def check_a_pull_outlasts_step_downs(peer: Peer) -> None:
    assert peer.api("STREAM.CREATE.jobs", {"num_replicas": 3})["did_create"]
    peer.api("CONSUMER.CREATE.jobs.c", {"config": {"durable_name": "c", "ack_policy": "explicit"}})
    worker = Peer(peer.address)
    worker.send("SUB open open\r\nPUB $JS.API.CONSUMER.MSG.NEXT.jobs.c open 1\r\n2")
    for step_down in "STREAM.LEADER.STEPDOWN.jobs", "CONSUMER.LEADER.STEPDOWN.jobs.c":
        wait_for(lambda: peer.api("CONSUMER.INFO.jobs.c").get("num_waiting") == 1)
        assert peer.api(step_down)["success"]
        peer.request("jobs", step_down)
        job = worker.receive("open")
        assert (job.status, job.payload) == ("", step_down)
        worker.answer(job, "+ACK")


def check_a_freeze_waits_after_a_step_down(peer: Peer, node: Node) -> None:
    assert peer.api("STREAM.CREATE.held", {"num_replicas": 3})["did_create"]
    await_replicas(peer, "held", 3)
    config = {"durable_name": "c", "ack_policy": "explicit", "ack_wait": 3600 * 10**9}
    peer.api("CONSUMER.CREATE.held.c", {"config": config})
    peer.request("held", "job")
    (job,) = peer.pull("held.c", 1)
    assert peer.api("STREAM.LEADER.STEPDOWN.held")["success"]
    command = node.command("stream", "freeze", "held", "--wait", "500ms")
    assert "consumers of group 'c'" in subprocess.run(command, capture_output=True, text=True).stderr
    assert peer.answer(job, "+ACK") == ""
    node.adminctl("stream", "freeze", "held")
    assert peer.api("CONSUMER.INFO.held.c")["ack_floor"]["stream_seq"] == 1
    node.adminctl("stream", "delete", "held", "--yes", "held")


def check_a_reader_is_created_during_step_downs(peer: Peer, other: Node) -> None:
    assert peer.api("STREAM.CREATE.news", {"num_replicas": 3})["did_create"]
    reader = Peer(other.address("nats"))
    config = {"ack_policy": "none", "mem_storage": True, "num_replicas": 1}
    config |= {"deliver_policy": "last_per_subject", "filter_subject": "news"}
    config |= {"inactive_threshold": 300 * 10**9}
    for number in range(25):
        name = f"r{number}_1"
        peer.request("news", name)
        peer.send("PUB $JS.API.STREAM.LEADER.STEPDOWN.news ignored 0\r\n")
        answer = reader.api(f"CONSUMER.CREATE.news.{name}", {"config": config | {"name": name}})
        assert "error" not in answer, answer
        first = reader.request(f"$JS.API.CONSUMER.MSG.NEXT.news.{name}", "1")
        assert (first.status, first.payload) == ("", name), first


def check_purges_outlast_step_downs(peer: Peer, other: Node) -> None:
    assert peer.api("STREAM.CREATE.swept", {"num_replicas": 3})["did_create"]
    await_replicas(peer, "swept", 3)
    sweeper = Peer(other.address("nats"))
    with ThreadPoolExecutor() as pool:
        for _ in range(10):
            step_down = pool.submit(peer.api, "STREAM.LEADER.STEPDOWN.swept")
            while not step_down.done():
                answer = sweeper.api("STREAM.PURGE.swept")
                assert answer.get("success"), answer
            assert step_down.result()["success"]
    peer.api("STREAM.DELETE.swept")


def check_a_pull_outlasts_a_dead_leader(peer: Peer, second: Node) -> None:
    answer = peer.api("STREAM.LEADER.STEPDOWN.jobs", {"placement": {"preferred": "railgun-2"}})
    assert cluster_of(peer, "jobs")["leader"] == "railgun-2", answer
    worker = Peer(peer.address)
    worker.send("SUB last last\r\nPUB $JS.API.CONSUMER.MSG.NEXT.jobs.c last 0\r\n")
    wait_for(lambda: peer.api("CONSUMER.INFO.jobs.c").get("num_waiting") == 1)
    second.kill("logd")
    peer.request("jobs", "after")
    job = worker.receive("last")
    assert (job.status, job.payload) == ("", "after")
    worker.answer(job, "+ACK")
    await_replicas(peer, "s", 3)


def check_answers_are_those_of_a_cluster(peer: Peer) -> None:
    again = peer.api("STREAM.CREATE.jobs", {"num_replicas": 3})
    assert "config" in again and "did_create" not in again
    tagged = peer.api("STREAM.CREATE.tagged", {"placement": {"tags": ["ssd"]}})
    assert tagged["error"]["err_code"] == 10005
    peer.request("jobs", "x")
    pull = "$JS.API.CONSUMER.MSG.NEXT.jobs.c", '{"batch":3,"no_wait":true}'
    assert peer.request(*pull).payload == "x"
    assert "408 Request Timeout\r\nNats-Pending-Messages: 2" in peer.receive("inbox").headers
    assert peer.request(*pull).status == "404"
    peer.api("STREAM.DELETE.jobs")


def check_both_need_manage(node: Node) -> None:
    rules = "--rule", "allow ensure stream:s", "--rule", "allow sub topic:#"
    client = Raw(node, auth_token=token_of(node, "app", *rules))
    error = client.request("$JS.API.STREAM.LEADER.STEPDOWN.s")["error"]
    assert error["err_code"] == 10003 and "needs manage" in error["description"]
    answer = client.request("$JS.API.STREAM.UPDATE.s", {"num_replicas": 1})
    assert answer["config"]["num_replicas"] == 3
    limits = {"consumer_limits": {"inactive_threshold": 1}}
    assert "manage" in client.request("$JS.API.STREAM.UPDATE.s", limits)["error"]["description"]
    client = Raw(node, auth_token=token_of(node, "owner", "--role", "admin,read"))
    assert client.request("$JS.API.STREAM.LEADER.STEPDOWN.s")["success"]


def check_a_stopped_follower_is_shown(peer: Peer, third: Node) -> None:
    peer.api("STREAM.CREATE.single", {"num_replicas": 1})
    third.adminctl("stream", "move", "single", "--to", "3")
    wait_for(lambda: cluster_of(peer, "single") == {"name": "railgun", "leader": "railgun-3"})
    third.adminctl("stream", "move", "grown", "--to", "1")
    wait_for(lambda: cluster_of(peer, "grown") == {"name": "railgun", "leader": "railgun-1"})
    third.adminctl("down")

    def away() -> list[str]:
        replicas = cluster_of(peer, "s").get("replicas", [])
        return [each["name"] for each in replicas if each.get("offline") and not each["current"]]

    wait_for(lambda: away() == ["railgun-3"])
    listed = peer.api("STREAM.LIST")
    assert "single" in listed["missing"] and listed["total"] == len(listed["streams"]) > 0
    assert update(peer, "grown", 3) == 3
    coming = cluster_of(peer, "grown")["replicas"]
    states = [(each["name"], each["current"], "offline" in each) for each in coming]
    assert states == [("railgun-2", False, False), ("railgun-3", False, True)]


def test_replicas_and_leaders_are_shown_and_changed(first: Node) -> None:
    peer = Peer(first.address("nats"))
    peer.api("STREAM.CREATE.grown")
    options = "--nats-port", "0", "--join", first.adminctl("cluster", "token").split()[0]
    with ExitStack() as stack:
        ports = "22100", "22200"
        others = [stack.enter_context(Node(*options, "--cluster-port", port)) for port in ports]
        first.adminctl("cluster", "status", "--wait")
        check_defaults_take_no_replicas_away(peer)
        for _ in range(2):
            assert peer.api("STREAM.CREATE.s", {"num_replicas": 2})["config"]["num_replicas"] == 2
        await_replicas(peer, "s", 3)
        with publishing(others[0], "s"):
            check_replicas_change(peer)
            check_leaders_step_down(peer)
        check_a_pull_outlasts_step_downs(peer)
        check_a_freeze_waits_after_a_step_down(peer, first)
        check_a_reader_is_created_during_step_downs(peer, others[0])
        check_purges_outlast_step_downs(peer, others[0])
        check_a_pull_outlasts_a_dead_leader(peer, others[0])
        check_answers_are_those_of_a_cluster(peer)
        check_both_need_manage(first)
        check_a_stopped_follower_is_shown(peer, others[1])


if __name__ == "__main__":
    main(globals(), "--nats-port", "0", "--cluster-port", "22000")
