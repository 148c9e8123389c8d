"""Troubles of AMQP's queues that take long to arise are reported."""
# mypy: allow-untyped-calls

import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

from amqp_monitor_test import channel_of, get
from amqp_wire import Wire, message
from gateway_node import PATIENCE, Node, Skipped, main, run, wait_for
from pika.spec import Basic, Channel, Confirm, Connection, Queue  # type: ignore[import]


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
def small_node(*options: str) -> Iterator[Node]:
    if "OWN_MOUNTS" not in os.environ:
        raise Skipped("it cannot mount a file system")
    node = Node("--amqp-port", "0", *options)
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


def fill(node: Node, stream: str) -> None:
    """The first refusals may pass, because logd gives up its spare files."""
    refusals = 0

    def stays_full() -> bool:
        nonlocal refusals
        refusals = refusals + 1 if is_refused(node, stream) else 0
        return refusals == 15

    wait_for(stays_full)


def jam(node: Node, queue: str) -> None:
    """Fill the disk and its working room, as a worker does whose results are too large."""
    fill(node, queue)
    with Wire(node) as wire:
        wire.call(Queue.Declare(queue="bait"))
        wire.send(*(message("bait", "job") for _job in range(100)))
        wire.call(Confirm.Select())
        wire.call(Basic.Qos(prefetch_count=1))
        wire.consume("bait")
        while isinstance(job := wire.read(), Basic.Deliver):
            wire.send(message(queue, os.urandom(800_000)))
            if isinstance(wire.read(), Connection.Blocked):
                break
            wire.send(Basic.Ack(job.delivery_tag))
    assert not is_refused(node, "bait")  # it is not durable, so it may take the rest


def test_ship_fails_if_the_disk_has_no_room_for_an_upload(_: Node) -> None:
    with small_node() as node:
        (node.dir / "store").mkdir()
        node.adminctl("store", "set", f"dir:{node.dir}/store")
        node.adminctl("stream", "ensure", "s")
        node.adminctl("pub", "s", stdin=os.urandom(200_000).hex())
        disk = node.dir / "data/logd"

        def shrink() -> bool:
            """This fails if logd has written more since the look."""
            size = f"remount,size={shutil.disk_usage(disk).used}"
            return subprocess.run(["mount", "-o", size, disk], check=False).returncode == 0

        wait_for(shrink)
        command = node.command("store", "ship")
        ship = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE)
        assert ship.returncode == 5 and "full disk" in ship.stderr, ship.stderr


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


def test_transient_queues_leave_full_followers_their_reserve(_: Node) -> None:
    with ExitStack() as stack:
        node = stack.enter_context(small_node())
        run("mount", "-o", "remount,size=400M", node.dir / "data/logd")
        token = node.adminctl("cluster", "token").strip()
        joining = "--join", token, "--cluster-port"
        followers = [stack.enter_context(small_node(*joining, port)) for port in ("7580", "7680")]
        node.adminctl("cluster", "status", "--wait")
        channel = stack.enter_context(channel_of(node))
        replies = [f"replies{number}" for number in range(16)]
        for queue in "jobs", *replies:
            channel.queue_declare(queue, durable=queue == "jobs")
        fill(node, "jobs")
        taken = sum(not is_refused(node, queue) for queue in replies * 2)
        channel.queue_purge("jobs")
        wait_for(lambda: not any(each.metric("journal_full") for each in followers))
        assert 0 < taken * 800_000 <= 4 << 20, taken  # half of the reserve
        fill(node, "jobs")
        assert not is_refused(node, replies[-1])


@contextmanager
def full_of_dead_letters() -> Iterator[tuple[Node, Any]]:
    """They are in the queue `jobs`. The queue `brief` has ended with one, which must survive."""
    route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
    with small_node() as node, channel_of(node) as channel:
        channel.queue_declare("dead", durable=True)
        channel.queue_declare("jobs", durable=True, arguments=route)
        channel.queue_declare("brief", durable=True, auto_delete=True, arguments=route)
        node.adminctl("pub", "brief", "pear")
        log = node.dir / "log/logd.log"
        jam(node, "jobs")
        while channel.basic_get("jobs")[0] is not None:
            pass
        channel.basic_nack(0, multiple=True, requeue=False)
        wait_for(lambda: "error=STORAGE_FULL messages=" in log.read_text())
        channel.basic_reject(next(channel.consume("brief"))[0].delivery_tag, requeue=False)
        channel.cancel()
        wait_for(lambda: "STORAGE_FULL messages=1 " in log.read_text())
        yield node, channel
        wait_for(lambda: channel.basic_get("dead", auto_ack=True)[2] == b"pear")


def test_a_purge_of_the_stream_frees_a_disk_that_is_full_of_dead_letters(_: Node) -> None:
    with full_of_dead_letters() as (node, _):
        node.adminctl("stream", "purge", "jobs", "--yes", "jobs")


def test_a_deletion_frees_a_disk_that_is_full_of_dead_letters(_: Node) -> None:
    with full_of_dead_letters() as (_, channel):
        channel.queue_delete("jobs")


@contextmanager
def full_with_one_dead_letter(**flags: bool) -> Iterator[tuple[Node, Any]]:
    """The other messages of the queue `jobs` fill the disk. The letter must survive."""
    route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
    with small_node() as node, channel_of(node) as other:
        other.queue_declare("dead", durable=True)
        with channel_of(node) as channel:
            channel.queue_declare("jobs", durable=True, arguments=route, **flags)
            node.adminctl("pub", "jobs", "pear")
            jam(node, "jobs")
            channel.basic_reject(channel.basic_get("jobs")[0].delivery_tag, requeue=False)
            wait_for(lambda: "STORAGE_FULL messages=1 " in (node.dir / "log/logd.log").read_text())
            yield node, channel
        wait_for(lambda: other.basic_get("dead", auto_ack=True)[2] == b"pear")


def test_purges_spare_dead_letters(_: Node) -> None:
    with full_with_one_dead_letter() as (_, channel):
        assert channel.queue_purge("jobs").method.message_count != 0
        assert channel.queue_purge("jobs").method.message_count == 0


def test_a_queue_that_is_jammed_by_dead_letters_can_be_left_and_deleted(_: Node) -> None:
    route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
    with small_node() as node, Wire(node) as wire:
        wire.declare("jobs", range(17_000), **route)
        jam(node, "jobs")
        wire.call(Basic.Qos(prefetch_count=17_000))
        wire.consume("jobs")
        wire.numbers(17_000)
        wire.call(Basic.Cancel("jobs"))
        for tag in range(1, 17_000, 2):  # each is a run of its own
            wire.send(Basic.Reject(tag, requeue=False))
        wire.call(Channel.Close(200, "", 0, 0))
        wire.call(Channel.Open())
        wire.consume("jobs", no_ack=True)
        wire.numbers(8_500)  # what was given back is not new
        wire.call(Channel.Close(200, "", 0, 0))
        wire.call(Channel.Open())
        assert isinstance(wire.call(Basic.Get(queue="jobs")), Basic.GetEmpty)
        assert wire.call(Queue.Delete(queue="jobs")).message_count != 0
        wait_for(lambda: not node.metric("journal_full"))


def test_an_exclusive_queue_ends_without_losing_dead_letters(_: Node) -> None:
    with full_with_one_dead_letter(exclusive=True):
        pass


def test_an_ended_queue_makes_room_for_its_dead_letters(_: Node) -> None:
    with full_with_one_dead_letter(auto_delete=True) as (_, channel):
        channel.basic_qos(prefetch_count=1)
        next(channel.consume("jobs"))


def test_dead_letters_are_listed_until_they_have_room(_: Node) -> None:
    def dying() -> dict[str, int]:
        queues = json.loads(node.adminctl("queue", "ls", "-o", "json"))
        return {queue["name"]: queue["dying"] for queue in queues}

    with full_with_one_dead_letter() as (node, _):
        assert dying() == {"bait": 0, "dead": 0, "jobs": 1}
        run("mount", "-o", "remount,size=400M", node.dir / "data/logd")
        wait_for(lambda: dying() == {"bait": 0, "dead": 0, "jobs": 0})


def main_with_own_mounts(names: dict[str, Any], *options: str) -> None:
    """Like `main`, but small_node can mount its disks."""
    unshare = "unshare", "--mount", "--net"
    if "OWN_MOUNTS" in os.environ:
        run("ip", "link", "set", "lo", "up")
    elif subprocess.call([*unshare, "true"]) == 0:
        os.environ["OWN_MOUNTS"] = "1"
        os.execvp("unshare", [*unshare, sys.executable, "-B", *sys.argv])
    main(names, *options)


if __name__ == "__main__":
    main_with_own_mounts(globals(), "--amqp-port", "0")
