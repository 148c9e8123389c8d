"""Kafka's second port tells its clients another address than the first one does."""

import re
import subprocess

from gateway_node import Node, main, run, wait_for

SECOND = {
    "RAILGUN_FRONTD_KAFKA_PUBLISHED_ENABLED": "true",
    "RAILGUN_FRONTD_KAFKA_PUBLISHED_PORT": "0",
}


def told(node: Node, port: str) -> str:
    (broker,) = re.findall(r"broker 1 at (\S+)", run("kcat", "-b", node.address(port), "-L"))
    return str(broker)


def announce(node: Node, address: str) -> int:
    command = node.command("node", "announce", address)
    return subprocess.run(command, capture_output=True, check=False).returncode


def test_only_the_second_port_tells_an_address_that_is_given_while_running(_: Node) -> None:
    with Node(env=SECOND) as node:
        first, second = node.address("kafka"), node.address("kafka_published")
        assert told(node, "kafka_published") == second.replace("127.0.0.1", "localhost")
        run("kcat", "-b", second, "-P", "-t", "orders", stdin="pear\n")
        assert run("kcat", "-b", first, "-C", "-t", "orders", "-e", "-q") == "pear\n"
        for address in "localhost:1", "127.0.0.2:2":
            assert announce(node, address) == 0
            assert (told(node, "kafka"), told(node, "kafka_published")) == (first, address)
        for address in "", "0.0.0.0:1", "localhost:", "localhost:65536", "PLAINTEXT://localhost:1":
            assert announce(node, address) == 2, address
        node.kill("frontd-15")
        wait_for(lambda: node.log().count("the catalogue is known") > 1)
        assert told(node, "kafka_published") == "127.0.0.2:2"

        # After a new start, each port has its own setting.
        node.adminctl("down")
        assert announce(node, "localhost:1") == 3
        node.env["RAILGUN_FRONTD_KAFKA_ADVERTISE"] = "localhost:3"
        node.env["RAILGUN_FRONTD_KAFKA_PUBLISHED_ADVERTISE"] = "localhost:4"
        node.up()
        assert told(node, "kafka") == "localhost:3"
        assert told(node, "kafka_published") == "localhost:4"


def test_the_second_port_is_off_by_default(node: Node) -> None:
    assert announce(node, "localhost:1") == 3


if __name__ == "__main__":
    main(globals())
