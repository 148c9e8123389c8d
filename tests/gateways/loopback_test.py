"""The name localhost stands for both 127.0.0.1 and ::1, so each port for loopback takes both."""

import re
import socket
import subprocess
import tempfile
import urllib.request

from gateway_node import PATIENCE, Node, Skipped, main, run

GATEWAYS = ("--nats-port", "0", "--kafka-port", "0")


def ipv6_listener() -> socket.socket:
    try:
        return socket.create_server(("::1", 0), family=socket.AF_INET6)
    except OSError:
        raise Skipped("this machine has no IPv6") from None


def port_in(node: Node, file: str) -> int:
    return int((node.dir / "run" / file).read_text().rpartition(":")[2])


def get(url: str) -> str:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(url, timeout=PATIENCE) as answer:
        return str(answer.read().decode())


def check_all_ports(node: Node) -> None:
    """A client without a token has the same rights at both addresses."""
    brokers = set()
    for host in "127.0.0.1", "[::1]":
        native = f"{host}:{port_in(node, 'frontd-0.port')}"
        run(node.program, "--server", native, "stream", "ensure", "orders")
        assert "orders" in get(f"http://{native}/v1/streams")
        pages = [file.name for file in node.dir.glob("run/*.http")]
        assert len(pages) > 4
        for page in pages:
            assert "railgun_" in get(f"http://{host}:{port_in(node, page)}/metrics")
        nats = host.strip("[]"), port_in(node, "frontd-15.nats.port")
        with socket.create_connection(nats, PATIENCE) as client, client.makefile("rb") as lines:
            client.sendall(b'CONNECT {"verbose":false}\r\nSUB a 1\r\nPUB a 0\r\n\r\n')
            assert lines.readline().startswith(b"INFO") and lines.readline() == b"MSG a 1 0\r\n"
        kcat = "kcat", "-b", f"{host}:{port_in(node, 'frontd-15.kafka.port')}"
        run(*kcat, "-P", "-t", "orders", stdin="pear\n")
        brokers |= set(re.findall(r"broker 1 at (\S+)", run(*kcat, "-L")))
    assert node.adminctl("read", "orders") == "pear\npear\n"
    assert len(brokers) == 1, brokers  # else a client would think that the broker has moved


def test_each_port_takes_both_addresses(node: Node) -> None:
    ipv6_listener().close()
    check_all_ports(node)


def test_so_does_a_node_that_listens_on_the_loopback_of_ipv6_or_on_all_of_ipv4(_: Node) -> None:
    ipv6_listener().close()
    for address in "::1", "0.0.0.0":
        with Node(*GATEWAYS, "--listen", address) as node:
            check_all_ports(node)


def test_a_port_is_in_use_if_another_program_has_it_at_the_other_address(node: Node) -> None:
    """Else that program would get the clients that connect to localhost, and their tokens."""
    with ipv6_listener() as other, tempfile.TemporaryDirectory() as folder:
        port = str(other.getsockname()[1])
        up = str(node.program), "up", "--dir", folder, "--detach", "--port", port
        done = subprocess.run(up, capture_output=True, text=True, timeout=PATIENCE, check=False)
        subprocess.run([node.program, "down", "--dir", folder], capture_output=True, check=False)
        assert done.returncode != 0 and "in use" in done.stderr, done


def test_a_node_starts_on_a_machine_without_ipv6(_: Node) -> None:
    network = ["unshare", "--map-root-user", "--net"]
    if subprocess.run([*network, "true"], check=False).returncode != 0:
        raise Skipped("no network namespaces")
    node = Node()
    setup = 'ip link set lo up && { ip -6 address flush dev lo; exec "$@"; }'
    node.prefix = [*network, "sh", "-c", setup, "sh"]
    with node:
        assert "level=warn" not in node.log() and "level=error" not in node.log()


if __name__ == "__main__":
    main(globals())
