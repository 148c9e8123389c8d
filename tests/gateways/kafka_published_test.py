"""Kafka's second port tells its clients another address than the first one does."""

import re
import socket
import ssl
import subprocess
import tempfile
from pathlib import Path

from gateway_node import PATIENCE, Node, main, run, wait_for

PORTS = "--nats-port", "0", "--kafka-port", "0"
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


def brokers(node: Node, port: str) -> list[str]:
    return re.findall(r"broker \d at (\S+)", run("kcat", "-b", node.address(port), "-L"))


def is_certified(node: Node, name: str) -> bool:
    context = ssl.create_default_context(cadata=node.adminctl("cert", "ca"))
    host, port = node.address("kafka_published").split(":")
    with socket.create_connection((host, int(port)), PATIENCE) as raw:
        try:
            context.wrap_socket(raw, server_hostname=name).close()
        except ssl.SSLCertVerificationError:
            return False
    return True


def test_a_file_has_the_published_addresses_of_all_brokers(_: Node) -> None:
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "brokers")
        env = SECOND | {
            "RAILGUN_FRONTD_KAFKA_PUBLISHED_BROKERS": str(file),
            "RAILGUN_FRONTD_KAFKA_PUBLISHED_ADVERTISE": "localhost:9",
            "RAILGUN_RAFTD_CLUSTER_ADVERTISE": "127.0.0.1",
        }
        file.touch()
        with Node(*PORTS, "--cluster-port", "24700", env=env) as one:
            token = one.adminctl("cluster", "token").strip()
            with Node(*PORTS, "--cluster-port", "24800", "--join", token, env=env) as two:
                inner = [one.address("kafka"), two.address("kafka")]
                wait_for(lambda: brokers(one, "kafka") == brokers(two, "kafka") == inner)
                assert brokers(one, "kafka_published") == ["localhost:9"] * 2

                file.write_text(f"{inner[0]} PLAINTEXT://localhost:1\n{inner[1]} 127.0.0.3:2\n")
                assert brokers(one, "kafka_published") == ["localhost:9", "127.0.0.3:2"]

                file.write_text(f"\n{inner[1]}  127.0.0.3:2\r\n{inner[0]} 127.0.0.2:1")
                for node in one, two:
                    assert brokers(node, "kafka_published") == ["127.0.0.2:1", "127.0.0.3:2"]
                    assert brokers(node, "kafka") == inner
                wait_for(lambda: is_certified(one, "127.0.0.2") and is_certified(two, "127.0.0.3"))
                assert not is_certified(one, "127.0.0.3")


def test_the_second_port_is_off_by_default(node: Node) -> None:
    assert announce(node, "localhost:1") == 3


if __name__ == "__main__":
    main(globals())
