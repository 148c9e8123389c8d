"""A node that starts without a majority may have missed a revocation, so it refuses logins."""

import re
import signal
import socket
import subprocess
from contextlib import ExitStack

import pika  # type: ignore[import]
from gateway_cluster import Cluster, enter_network
from gateway_node import PATIENCE, Node, main, run, wait_for

REASON = "has not reached a majority since its start"


def token_of(node: Node, user: str) -> str:
    login = node.adminctl("user", "add", user, "--role", "admin")
    return str(re.findall(r"//(.*)@", login)[0])


def get(node: Node, path: str, token: str = "") -> str:
    """Return the body, and then the status."""
    port = (node.dir / "run/frontd-0.port").read_text().strip()
    login = ["--oauth2-bearer", token] if token else []
    url = f"http://{node.env['RAILGUN_FRONTD_LISTEN_ADVERTISE']}:{port}{path}"
    words = "curl", "-s", "--noproxy", "*", "-w", " %{http_code}", *login, url
    return subprocess.run(words, capture_output=True, text=True, check=False).stdout


def nats_answer(node: Node, token: str) -> bytes:
    host, port = node.address("nats").split(":")
    with socket.create_connection((host, int(port)), PATIENCE) as client:
        lines = client.makefile("rb")
        lines.readline()
        client.sendall(b'CONNECT {"verbose":false,"auth_token":"%s"}\r\nPING\r\n' % token.encode())
        return lines.readline()


def amqp_answer(node: Node, token: str) -> str:
    try:
        pika.BlockingConnection(pika.URLParameters(node.amqp_url(f"any:{token}"))).close()
    except pika.exceptions.AMQPError as error:
        return repr(error)
    return "open"


def restart_frontd(node: Node) -> None:
    def starts() -> int:
        return (node.dir / "log/frontd.log").read_text().count("the catalogue is known")

    before = starts()
    node.kill("frontd")
    wait_for(lambda: starts() > before)


def test_logins_wait_until_the_node_has_caught_up(_: Node) -> None:
    with ExitStack() as stack:
        cluster = Cluster(stack, "--nats", "--amqp")
        first, second, third = cluster.nodes
        fired, kept = token_of(first, "fired"), token_of(first, "kept")
        assert get(third, "/v1/streams", fired).endswith(" 200")
        third.signal_all(signal.SIGKILL)
        first.adminctl("user", "delete", "fired", "--yes", "fired")
        assert "fired" not in first.adminctl("user", "ls")
        first.signal_all(signal.SIGKILL)
        second.signal_all(signal.SIGKILL)

        third.up()
        wait_for(lambda: REASON in third.log())
        for restarts in False, True:
            if restarts:
                restart_frontd(third)
            for token in fired, kept:
                answer = get(third, "/v1/streams", token)
                assert REASON in answer and answer.endswith(" 503"), answer
        assert nats_answer(third, fired) == b""  # after -ERR, a client would give up
        assert re.search(f"320.*{REASON}", amqp_answer(third, fired))
        assert get(third, "/v1/health").endswith(" 503")
        assert REASON in third.adminctl("status")
        assert run("find", third.dir / "run", "-name", "*.users") == ""

        first.up()
        wait_for(lambda: get(third, "/v1/streams", kept).endswith(" 200"))
        wait_for(lambda: nats_answer(third, kept) == b"PONG\r\n")
        assert get(third, "/v1/streams", fired).endswith(" 401")
        assert amqp_answer(third, kept) == "open"
        assert REASON not in third.adminctl("status")

        first.signal_all(signal.SIGKILL)  # the node has caught up, and loses its majority
        restart_frontd(third)
        assert get(third, "/v1/streams", kept).endswith(" 200")
        # Only the catalogue's leader can confirm that a token does not exist.
        assert get(third, "/v1/streams", fired).endswith(" 503")


if __name__ == "__main__" and enter_network():
    run("ip", "link", "set", "lo", "up")
    main(globals())
