"""Odd positions and changed filters lose no message, and one group stops no other."""

from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, TopicPartition  # type: ignore[import]
from gateway_node import PATIENCE, Node, main, wait_for
from jetstream_peer import NATS_SERVER, Peer, nats_server, recent_server
from mirror_nats_life_test import consumer, follow, must, publish, rest, stream, work
from mirror_nats_test import attempt, catch_up
from mirror_sites import Site


def start_at(peer: Peer, path: str, seq: int) -> None:
    consumer(peer, path, deliver_policy="by_start_sequence", opt_start_seq=seq)


def kafka(node: Node) -> Consumer:
    return Consumer({"bootstrap.servers": node.address("kafka"), "group.id": "kafka"})


def test_groups_beyond_the_end_cross_a_switch(node: Node) -> None:
    with Node() as other:
        east, west = Site(node, "default"), Site(other, "default")
        old, new = Peer(node.address("nats")), Peer(other.address("nats"))
        stream(old, "log")
        publish(old, "log", "aaaaa")
        start_at(old, "log.future", 8)
        east.do("group ensure log native --from 8 --set start.allow_future=true")
        here, there = kafka(node), kafka(other)
        here.commit(offsets=[TopicPartition("log", 0, 50)], asynchronous=False)
        consumer(old, "log.reset")
        consumer(old, "log.usual")
        west.mirror(east)
        west.do("mirror verify m")
        must(old.api("CONSUMER.RESET.log.reset", {"seq": 9}))
        work(old, "log.usual", *["+ACK"] * 4)
        east.do("group pause log future")
        west.do("mirror verify m")
        east.do("group resume log future")
        east.switch_to(west)
        for client in here, there:
            assert client.committed([TopicPartition("log", 0)], PATIENCE)[0].offset == 50
            client.close()
        west.do("pub log", "6\n7\n8\n9\n")
        got = [rest(new, f"log.{name}") for name in ("future", "reset", "usual")]
        assert got == [[8, 9], [9], [5, 6, 7, 8, 9]], got
        assert west.do("consume log -g native -n 2") == "8\n9\n"


def test_a_refused_group_is_named_and_stops_no_other(node: Node) -> None:
    east, west = Site(node, "east"), Site(node, "west")
    east.do("stream ensure s")
    east.do("pub s", "1\n2\n3\n")
    for name in "first", "second":
        east.do(f"group ensure s {name}")
        east.do(f"consume s -g {name} -n 2")
    west.do("quota set west --groups 1")
    west.mirror(east)
    assert "'second' is not copied: QUOTA" in west.wait("s", state="stopped")["problem"]
    assert west.ask("group info s first")["floor"] == 2
    east.do("stream freeze s")
    assert "'second'" in west.error("mirror verify m")
    assert "'second'" in west.error("mirror promote m --timeout 2s")
    west.do("quota set west --groups 2")
    west.wait("s", state="frozen")
    west.do("mirror promote m")
    assert west.do("consume s -g second -n 1") == "3\n"


def move(program: str) -> None:
    with Node() as new:
        store = "-sd", str(new.dir / "nats")
        copy = Peer(new.address("nats"))
        with nats_server(*store, program=program, is_gentle=True) as address:
            old = Peer(address)
            stream(old, "memory", storage="memory")
            publish(old, "memory", "aaa")
            stream(old, "log")
            publish(old, "log", "aaaaa")
            start_at(old, "log.unused", 4)
            follow(new, address)
            catch_up(old, copy, "memory")
        with nats_server(*store, program=program) as address:
            old = Peer(address)
            stream(old, "memory", storage="memory")
            publish(old, "memory", "b")
            start_at(old, "log.begun", 7)  # nats-server 2.9 begins at the end instead
            publish(old, "log", "aa")
            pending = rest(old, "log.begun")
            start_at(old, "log.future", 9)
            stream(old, "jobs", retention="workqueue")
            consumer(old, "jobs.wide", filter_subject="jobs.a")
            publish(old, "jobs", "bababa")
            work(old, "jobs.wide", "+ACK", "+ACK", "+ACK")
            consumer(old, "jobs.wide", filter_subject="jobs.*")
            stream(old, "mixed")
            publish(old, "mixed", "abab")
            consumer(old, "mixed.same", filter_subject="mixed.b")
            work(old, "mixed.same", "", "+ACK")
            for name, answers in ("sure", [""]), ("unsure", ["", "+ACK"]):
                consumer(old, f"mixed.{name}")
                work(old, f"mixed.{name}", *answers)
                consumer(old, f"mixed.{name}", filter_subject="mixed.b")
            follow(new, address)
            catch_up(old, copy, "memory")
            wait_for(lambda: "'sure' would miss" in attempt(new, "mirror", "info", "old"))
            assert not attempt(new, "mirror", "verify", "old").startswith("0 ")
            consumer(old, "mixed.sure", filter_subject="mixed.*")
            wait_for(lambda: "would miss" not in attempt(new, "mirror", "info", "old"))
            said = attempt(new, "mirror", "promote", "old")
            assert said.startswith("0 ") and "'same' will get only" not in said, said
            for words in "'wide' will also get", "'unsure' will get only", "copied anew":
                assert words in said, said
            for peer in old, copy:
                publish(peer, "log", "aa")
            for path in "log.future", "log.unused":
                assert rest(copy, path) == rest(old, path), path
        got = [rest(copy, path) for path in ("log.begun", "jobs.wide", "mixed.sure")]
        assert got == [[*pending, 8, 9], [1, 3, 5], [1, 2, 3, 4]], got


def test_a_move_after_a_restart_and_changed_filters(_: Node) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(move, {NATS_SERVER, recent_server()}))


if __name__ == "__main__":
    main(globals())
