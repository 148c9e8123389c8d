"""Deleted streams and queues give way before a quota refuses something."""

import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor

from amqp_monitor_test import channel_of
from gateway_node import PATIENCE, Node, main, wait_for


class Namespace:
    def __init__(self, node: Node, name: str, *quota: str) -> None:
        self.node, self.name = node, name
        if quota:
            node.adminctl("quota", "set", name, *quota)

    def do(self, words: str, stdin: str = "") -> str:
        return self.node.adminctl("-N", self.name, *words.split(), stdin=stdin)

    def refusal(self, words: str) -> str:
        command = self.node.command("-N", self.name, *words.split())
        done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
        assert done.returncode != 0, done
        return done.stderr

    def deleted(self) -> set[str]:
        return {each["name"] for each in json.loads(self.do("stream ls --deleted -o json"))}

    def bury(self, name: str, records: str = "", group: bool = False) -> None:
        self.do(f"stream ensure {name}")
        if group:
            self.do(f"group ensure {name} workers")
        if records:
            self.do(f"pub {name}", stdin=records)
        self.do(f"stream delete {name} --yes {name}")


def test_an_empty_queue_ends_at_once_and_one_with_messages_can_come_back(node: Node) -> None:
    here = Namespace(node, "ends")
    with channel_of(node, here.name) as channel:
        for name in "unused", "drained", "full", "held":
            channel.queue_declare(name, durable=True)
        channel.queue_declare("expired", durable=True, arguments={"x-expires": 3000})
        for name in "expired", "drained", "full", "held":
            channel.basic_publish("", name, name)
        assert channel.basic_get("drained", auto_ack=True)[2] == b"drained"
        assert channel.basic_get("held")[2] == b"held"
        for name in "unused", "drained", "full", "held":
            channel.queue_delete(name)
        wait_for(lambda: "expired" in here.deleted())
        assert here.deleted() == {"full", "held", "expired"}
        for name in "full", "expired":
            here.do(f"stream undelete {name}")
            assert channel.basic_get(name, auto_ack=True)[2] == name.encode()


def test_the_oldest_helpful_stream_gives_way_at_the_quotas_of_streams_and_groups(node: Node) -> None:
    other, here = Namespace(node, "bystander"), Namespace(node, "counts", "--streams", "4")
    other.bury("older")
    for name in "a", "b", "c", "d":
        here.bury(name, group=name in "cd")
    here.do("stream ensure first")
    assert here.deleted() == {"b", "c", "d"}
    node.adminctl("quota", "set", here.name, "--groups", "2")
    here.do("group ensure first workers")
    assert here.deleted() == {"b", "d"}
    node.adminctl("quota", "set", here.name, "--streams", "1")
    assert "quota" in here.refusal("stream ensure second")
    assert here.deleted() == {"b", "d"} and other.deleted() == {"older"}


def test_workers_that_declare_queues_at_once_end_one_deleted_stream_for_each(node: Node) -> None:
    def declare(number: int) -> None:
        with channel_of(node, here.name) as channel:
            channel.queue_declare(f"new{number % 3}", durable=True)

    here = Namespace(node, "crowd", "--streams", "5")
    for name in "abcde":
        here.bury(name)
    with ThreadPoolExecutor(9) as pool:
        list(pool.map(declare, range(9)))
    assert here.deleted() == {"d", "e"}


def test_deleted_streams_give_their_bytes_to_a_publish_that_needs_them(node: Node) -> None:
    here = Namespace(node, "bytes")
    here.do("stream ensure living")
    here.bury("empty")
    for name in "a", "b", "c":
        here.bury(name, os.urandom(200_000).hex())
    node.adminctl("quota", "set", here.name, "--bytes", "600k")

    def is_freed() -> bool:
        here.do("pub living x")  # it is never refused
        return here.deleted() == {"empty", "c"}

    wait_for(is_freed)
    here.do("stream undelete c")
    assert len(here.do("read c")) == 400_001


def test_each_new_queue_displaces_the_oldest_of_too_many_deleted_ones(node: Node) -> None:
    def job(number: int) -> None:
        with channel_of(node, here.name) as channel:
            channel.queue_declare(f"job{number}", durable=True)
            channel.basic_publish("", f"job{number}", "result")
            channel.queue_delete(f"job{number}")

    here = Namespace(node, "jobs")
    here.bury("precious", "record")
    job(0)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(job, range(1, 520)))
    job(520)
    wait_for(lambda: len(here.deleted()) <= 501 + 8)  # those of the last second may have none
    assert len(here.deleted()) >= 500
    assert here.deleted() >= {"precious", "job520"} and "job0" not in here.deleted()


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0")
