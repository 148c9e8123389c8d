"""Ordinary life at nats-server stops no move, and no consumer misses a message."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import Any

from gateway_node import Node, main, wait_for
from jetstream_peer import NATS_SERVER, SECOND, Peer, nats_server, recent_server
from mirror_nats_test import attempt, catch_up, mirror, state


def must(answer: Any) -> Any:
    assert "error" not in answer, answer
    return answer


def stream(peer: Peer, name: str, verb: str = "CREATE", **more: Any) -> None:
    must(peer.api(f"STREAM.{verb}.{name}", {"name": name, "subjects": [f"{name}.>"], **more}))


def consumer(peer: Peer, path: str, **more: object) -> None:
    of, name = path.split(".")
    config = {"durable_name": name, "ack_policy": "explicit", "ack_wait": 3600 * SECOND, **more}
    must(peer.api(f"CONSUMER.DURABLE.CREATE.{path}", {"stream_name": of, "config": config}))


def publish(peer: Peer, name: str, subjects: str, headers: str = "") -> None:
    for subject in subjects:
        must(json.loads(peer.request(f"{name}.{subject}", "", headers).payload))


def work(peer: Peer, path: str, *answers: str) -> None:
    for word in answers:
        message = peer.pull(path, 1)[0]
        if word:
            peer.answer(message, word)


def rest(peer: Peer, path: str) -> list[int]:
    return [message.seq for message in peer.pull(path, 100, no_wait=True)]


def follow(new: Node, address: str) -> None:
    new.adminctl("mirror", "ensure", "old", "--from", f"nats://{address}")


def test_changes_and_the_servers_own_messages_stop_no_move(_: Node) -> None:
    with nats_server(program=recent_server()) as address, Node() as new:
        old, copy = Peer(address), Peer(new.address("nats"))
        bucket = {"max_msgs_per_subject": 1, "subject_delete_marker_ttl": 600 * SECOND}
        changes: dict[str, tuple[dict[str, Any], str, dict[str, Any]]] = {
            "aged": (bucket | {"max_age": 3600 * SECOND}, "KV-Operation: DEL\r\n", bucket),
            "sealed": ({"allow_rollup_hdrs": True}, "Nats-Rollup: sub\r\n", {"sealed": True}),
            "keyed": ({}, "KV-Operation: DEL\r\n", {"max_msgs_per_subject": 1}),
            "freed": ({"max_msgs_per_subject": 1}, "KV-Operation: DEL\r\n", {}),
            "kept": ({"retention": "interest"}, "", {}),
            "purged": ({}, "", {}),
        }
        for name, (before, headers, _after) in changes.items():
            stream(old, name, **before)
            publish(old, name, "aab", headers)
        stream(old, "gone")
        stream(old, "events", subjects=["$JS.EVENT.ADVISORY.>"])
        stream(old, "sessions", "CREATE", **bucket)
        stream(old, "jobs", retention="workqueue", allow_msg_ttl=True)
        consumer(old, "jobs.workers", max_deliver=3)
        for i in range(1, 200):
            for name in "sessions", "jobs":
                old.request(f"{name}.{i}", "x", f"Nats-TTL: {i}\r\n")
        follow(new, address)
        for name, (*_before, after) in changes.items():
            catch_up(old, copy, name)
            stream(old, name, "UPDATE", **after)
        publish(old, "freed", "aaa")
        must(old.api("STREAM.PURGE.purged"))
        must(old.api("STREAM.DELETE.gone"))
        new.adminctl("mirror", "verify", "old")
        new.adminctl("mirror", "promote", "old")
        for name in changes:
            catch_up(old, copy, name)
        end = state(old, "sessions")[1]
        wait_for(lambda: state(old, "sessions")[1] > end)
        publish(old, "aged", "c")
        wait_for(lambda: "split" in attempt(new, "mirror", "info", "old"))
        lines = attempt(new, "mirror", "info", "old").splitlines()
        assert not [x for x in lines if "split" in x and ("sessions" in x or "events" in x)], lines


def move_consumers(program: str) -> None:
    lasts = {"deliver_policy": "last_per_subject", "filter_subject": "prices.>"}
    with Node() as new:
        store = "-sd", str(new.dir / "nats")
        with nats_server(*store, program=program, is_gentle=True) as address:
            old = Peer(address)
            stream(old, "prices")
            stream(old, "empty")
            publish(old, "empty", "aa")
            must(old.api("STREAM.PURGE.empty"))
            publish(old, "prices", "abc")
            consumer(old, "prices.shop", **lasts)
            consumer(old, "prices.late", deliver_policy="new")
            publish(old, "prices", "ddd")
            work(old, "prices.shop", "+ACK", "+ACK", "+ACK")
            work(old, "prices.late", "", "+ACK", "+ACK")
            follow(new, address)
            catch_up(old, Peer(new.address("nats")), "empty")
        with nats_server(*store, program=program, is_gentle=True) as address:
            old = Peer(address)  # in nats-server 2.9, these updates move the times of creation
            stream(old, "empty", "UPDATE", description="new")
            consumer(old, "prices.shop", **lasts, description="new")
            consumer(old, "prices.late", deliver_policy="new", description="new")
        with nats_server(*store, program=program) as address:
            old = Peer(address)
            publish(old, "prices", "e")
            work(old, "prices.late", "+ACK")
            work(old, "prices.shop", "+ACK")
            stream(old, "jobs", retention="interest")
            consumer(old, "jobs.failing", max_deliver=2)
            consumer(old, "jobs.diligent", max_deliver=2)
            publish(old, "jobs", "abc")
            work(old, "jobs.diligent", "+ACK", "+ACK", "+ACK")
            work(old, "jobs.failing", "-NAK", "-NAK", "+ACK", "+ACK")
            consumer(old, "empty.waiting", deliver_subject="here")
            old.send("SUB here 1")
            source = "--from", f"nats://{address}", "--streams", "prices,empty,jobs"
            new.adminctl("mirror", "ensure", "old", *source)
            said = attempt(new, "mirror", "promote", "old")
        assert said.startswith("0 ") and "diligent" not in said and "-dead" not in said, said
        for words in "'late' will get up to 3", "'failing' may have given up", "'waiting' still":
            assert words in said, said
        copy = Peer(new.address("nats"))
        paths = "prices.shop", "prices.late", "jobs.failing", "jobs.diligent"
        got = [rest(copy, path) for path in paths]
        assert got == [[5, 6, 7], [4, 5, 6, 7], [1], []], got


def test_no_consumer_skips_a_message(_: Node) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(move_consumers, {NATS_SERVER, recent_server()}))


def test_a_newer_message_does_not_replace_an_initial_one(node: Node) -> None:
    peer = Peer(node.address("nats"))
    for name, history in ("log", -1), ("table", 9):
        stream(peer, name, max_msgs_per_subject=history)
        publish(peer, name, "aabbcc")
        for kind, word in ("all", ">"), ("one", "b"):
            lasts = {"deliver_policy": "last_per_subject", "filter_subject": f"{name}.{word}"}
            consumer(peer, f"{name}.{kind}", **lasts)
        publish(peer, name, "bb")
        peer.close()
        peer.connect()
        for kind, wanted in ("all", [2, 4, 6, 7, 8]), ("one", [4, 7, 8]):
            pending = peer.api(f"CONSUMER.INFO.{name}.{kind}")["num_pending"]
            got = pending, rest(peer, f"{name}.{kind}")
            assert got == (len(wanted), wanted), (name, kind, got)


def test_positions_are_copied_while_a_server_is_down(new: Node) -> None:
    with ExitStack() as stack:
        taken = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3)]
        routes = [f"nats://127.0.0.1:{one.getsockname()[1]}" for one in taken]
        stack.close()
        servers = [stack.enter_context(ExitStack()) for _ in routes]
        log = new.dir / "cluster.log"
        common = "--cluster_name", "old", "--routes", ",".join(routes), "-l", str(log)
        addresses = [
            server.enter_context(nats_server("-n", str(i), "--cluster", routes[i], *common))
            for i, server in enumerate(servers)
        ]
        # A server that joins after the election may not log its leader.
        wait_for(lambda: log.read_text().count("metadata leader") >= 2)
        old, copy = Peer(addresses[0]), Peer(new.address("nats"))
        config = {"name": "three", "subjects": ["three.>"], "num_replicas": 3}
        wait_for(lambda: "error" not in old.api("STREAM.CREATE.three", config))
        consumer(old, "three.billing")
        publish(old, "three", "abc")
        work(old, "three.billing", "+ACK", "+ACK")
        ordered = "aB3dE5gHiJ7LmN9pQrStUv_1"
        config = {"name": ordered, "ack_policy": "none", "inactive_threshold": 3600 * SECOND}
        info = old.api("CONSUMER.CREATE.three", {"stream_name": "three", "config": config})
        down = info["cluster"]["leader"]

        def place_worker() -> bool:
            old.api("CONSUMER.DELETE.other.myWorker")
            consumer(old, "other.myWorker", num_replicas=1)
            return bool(old.api("CONSUMER.INFO.other.myWorker")["cluster"]["leader"] == down)

        stream(old, "other", num_replicas=3)
        wait_for(place_worker)
        servers[int(down)].close()
        for name in "three", "other":
            mirror(new, name, ",".join(addresses))
        wait_for(lambda: copy.api("CONSUMER.INFO.three.billing").get("num_pending") == 1)
        wait_for(lambda: "stopped" not in attempt(new, "mirror", "info", "three"))
        assert f"'{ordered}' is not copied" in attempt(new, "mirror", "info", "three")
        command = "mirror", "info", "other", "-o", "json"
        wait_for(lambda: "'myWorker'" in str(json.loads(new.adminctl(*command))["problem"]))
    new.adminctl("mirror", "delete", "other", "--yes", "other")
    new.adminctl("mirror", "delete", "three", "--yes", "three")


def test_a_refused_consumer_is_named_and_stops_no_other(new: Node) -> None:
    with nats_server(program=recent_server()) as address:
        old, copy = Peer(address), Peer(new.address("nats"))
        stream(old, "mixed")
        for name in "first", "second":
            consumer(old, f"mixed.{name}", priority_groups=["a"], priority_policy="overflow")
        consumer(old, "mixed.third")
        mirror(new, "mixed", address)
        wait_for(lambda: "error" not in copy.api("CONSUMER.INFO.mixed.third"))
        wait_for(lambda: "stopped" in attempt(new, "mirror", "info", "mixed"))
        said = attempt(new, "mirror", "verify", "mixed", "--timeout", "2s")
        assert not said.startswith("0 ") and "'first'" in said and "'second'" in said, said
    new.adminctl("mirror", "delete", "mixed", "--yes", "mixed")


def test_an_idle_mirror_asks_only_about_its_own_streams(new: Node) -> None:
    with nats_server() as address:
        old = Peer(address)
        stream(old, "idle")
        stream(old, "other")
        publish(old, "idle", "a")
        mirror(new, "idle", address)
        catch_up(old, Peer(new.address("nats")), "idle")
        wait_for(lambda: "frozen" in attempt(new, "mirror", "info", "idle"))
        old.send("SUB $JS.API.> asked")
        asked: list[str] = []
        while asked.count("STREAM.NAMES") < 2:
            asked.append(old.receive("asked").subject.removeprefix("$JS.API."))
        assert set(asked) <= {"STREAM.NAMES", "STREAM.INFO.idle"}, asked
    new.adminctl("mirror", "delete", "idle", "--yes", "idle")


if __name__ == "__main__":
    main(globals())
