"""Troubles of AMQP's queues that take long to arise are reported."""

import os
import subprocess
import sys
import time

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


def test_a_full_disk_is_an_alarm(_: Node) -> None:
    def alarms() -> set[int]:
        return {get(node, f"health/checks/{name}")[0] for name in ("alarms", "local-alarms")}

    def is_refused() -> bool:
        command, lines = node.command("pub", "logs"), os.urandom(400_000).hex().encode()
        return subprocess.run(command, input=lines, capture_output=True).returncode != 0

    if "OWN_MOUNTS" not in os.environ:
        raise Skipped("it cannot mount a file system")
    node = Node("--amqp-port", "0")
    disk = node.dir / "data/logd"
    disk.mkdir(parents=True)
    node.env["XDG_STATE_HOME"] = str(node.dir)
    run("mount", "-t", "tmpfs", "-o", "size=64M,mode=0700", "none", disk)
    with node:
        try:
            node.adminctl("stream", "ensure", "logs")
            wait_for(is_refused)
            wait_for(lambda: alarms() == {503})
            run("mount", "-o", "remount,size=400M", disk)
            wait_for(lambda: alarms() == {200})
        finally:
            run("umount", "--lazy", disk)


if __name__ == "__main__":
    if "OWN_MOUNTS" not in os.environ and subprocess.call(["unshare", "--mount", "true"]) == 0:
        os.environ["OWN_MOUNTS"] = "1"
        os.execvp("unshare", ["unshare", "--mount", sys.executable, "-B", *sys.argv])
    main(globals(), "--amqp-port", "0")
