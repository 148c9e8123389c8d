"""Troubles of AMQP's queues that take long to arise are reported."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from amqp_monitor_test import channel_of, get
from gateway_node import Node, Skipped, main, run, wait_for


def test_dead_letters_that_wait_for_a_gateway_are_reported(_: Node) -> None:
    def restart(port: str) -> None:
        node.adminctl("down")
        node.options = "--amqp-port", port
        node.up()

    def is_reported() -> bool:
        time.sleep(1)  # it takes a minute
        command = node.command("cluster", "status")
        return b"_amqp.relay" in subprocess.run(command, capture_output=True, check=False).stdout

    with Node("--amqp-port", "0") as node:
        with channel_of(node) as channel:
            route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
            channel.queue_declare("dead", durable=True)
            channel.queue_declare("jobs", durable=True, arguments=route | {"x-message-ttl": 1})
        restart("off")
        node.adminctl("pub", "jobs", "pear")
        wait_for(is_reported)
        restart("0")
        node.adminctl("cluster", "status", "--wait")
        assert node.adminctl("read", "dead") == "pear\n"


@contextmanager
def small_node() -> Iterator[Node]:
    if "OWN_MOUNTS" not in os.environ:
        raise Skipped("it cannot mount a file system")
    node = Node("--amqp-port", "0")
    disk = node.dir / "data/logd"
    disk.mkdir(parents=True)
    node.env["XDG_STATE_HOME"] = str(node.dir)
    run("mount", "-t", "tmpfs", "-o", "size=64M,mode=0700", "none", disk)
    with node:
        try:
            yield node
        finally:
            run("umount", "--lazy", disk)


def is_refused(node: Node, stream: str) -> bool:
    command, noise = node.command("pub", stream, "--whole"), os.urandom(800_000)
    return b"STORAGE_FULL" in subprocess.run(command, input=noise, capture_output=True).stderr


def test_a_full_disk_is_an_alarm(_: Node) -> None:
    def alarms() -> set[int]:
        return {get(node, f"health/checks/{name}")[0] for name in ("alarms", "local-alarms")}

    with small_node() as node:
        node.adminctl("stream", "ensure", "logs")
        wait_for(lambda: is_refused(node, "logs"))
        wait_for(lambda: alarms() == {503})
        run("mount", "-o", "remount,size=400M", node.dir / "data/logd")
        wait_for(lambda: alarms() == {200})


def test_workers_can_talk_a_little_on_a_full_disk(_: Node) -> None:
    with small_node() as node, channel_of(node) as channel:
        node.adminctl("stream", "ensure", "logs")
        wait_for(lambda: is_refused(node, "logs"))
        wait_for(lambda: node.metric("journal_full"))
        channel.queue_declare("replies", auto_delete=True)
        node.adminctl("pub", "replies", "--whole", stdin="x" * 100_000)
        assert len(channel.basic_get("replies", auto_ack=True)[2]) == 100_000
        assert any(is_refused(node, "replies") for _ in range(3))


@contextmanager
def full_of_dead_letters() -> Iterator[Any]:
    """They are in the queue `jobs`. The queue `brief` has ended with one, which must survive."""
    route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
    with small_node() as node, channel_of(node) as channel:
        channel.queue_declare("dead", durable=True)
        channel.queue_declare("jobs", durable=True, arguments=route)
        channel.queue_declare("brief", durable=True, auto_delete=True, arguments=route)
        node.adminctl("pub", "brief", "pear")
        log = node.dir / "log/logd.log"
        wait_for(lambda: is_refused(node, "jobs"))
        while channel.basic_get("jobs")[0] is not None:
            pass
        channel.basic_nack(0, multiple=True, requeue=False)
        wait_for(lambda: "error=STORAGE_FULL messages=" in log.read_text())
        channel.basic_reject(next(channel.consume("brief"))[0].delivery_tag, requeue=False)
        channel.cancel()
        wait_for(lambda: "STORAGE_FULL messages=1 " in log.read_text())
        yield channel
        wait_for(lambda: channel.basic_get("dead", auto_ack=True)[2] == b"pear")


def test_a_purge_frees_a_disk_that_is_full_of_dead_letters(_: Node) -> None:
    with full_of_dead_letters() as channel:
        channel.queue_purge("jobs")


def test_a_deletion_frees_a_disk_that_is_full_of_dead_letters(_: Node) -> None:
    with full_of_dead_letters() as channel:
        channel.queue_delete("jobs")


if __name__ == "__main__":
    if "OWN_MOUNTS" not in os.environ and subprocess.call(["unshare", "--mount", "true"]) == 0:
        os.environ["OWN_MOUNTS"] = "1"
        os.execvp("unshare", ["unshare", "--mount", sys.executable, "-B", *sys.argv])
    main(globals(), "--amqp-port", "0")
