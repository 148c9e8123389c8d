"""Troubles of AMQP's queues that take long to arise are reported."""

import subprocess
import time

from amqp_monitor_test import channel_of
from gateway_node import Node, main, wait_for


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
            channel.queue_declare("jobs", durable=True, arguments={"x-message-ttl": 1, **route})
        restart("off")
        node.adminctl("pub", "jobs", "pear")
        wait_for(is_reported)
        restart("0")
        node.adminctl("cluster", "status", "--wait")
        assert node.adminctl("read", "dead") == "pear\n"


if __name__ == "__main__":
    main(globals(), "--amqp-port", "0")
