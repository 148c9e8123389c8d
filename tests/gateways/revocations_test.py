"""A change that takes rights away succeeds only if it holds on all nodes."""

import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

from confirmed_test import stall
from gateway_cluster import Cluster, enter_network
from gateway_node import Node, main, run, wait_for
from lone_start_test import get, token_of

TIMEOUT = 5
DOUBT = "the change is stored, but the old rights may still hold"


def attempt(node: Node, line: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(node.command(*line.split()), capture_output=True, text=True, check=False)


def run_file(node: Node, name: str) -> bytes:
    with suppress(FileNotFoundError):
        return (node.dir / "run" / name).read_bytes()
    return b""


def test_a_revocation_fails_while_a_node_may_not_know_of_it(_: Node) -> None:
    with ExitStack() as stack:
        cluster = Cluster(stack)
        first, _second, third = cluster.nodes
        tokens = {name: token_of(first, name) for name in ("fired", "robbed", "demoted", "kept")}
        first.adminctl("user", "bind", "kept", "cert:dns:old.example")
        repeatable = "user set demoted --role write"
        revocations = [
            "user delete fired --yes fired",
            f"user token revoke robbed {tokens['robbed'][5:13]}",
            "user unbind kept cert:dns:old.example",
            repeatable,
        ]
        with cluster.cut(2, 0, 1), ThreadPoolExecutor(len(revocations)) as pool:
            wait_for(lambda: attempt(first, "stream ensure settled").returncode == 0)
            for done in pool.map(lambda line: attempt(first, line), revocations):
                assert done.returncode == TIMEOUT and DOUBT in done.stderr, done
                assert "node 3" in done.stderr, done
            for done in pool.map(lambda line: attempt(first, line), revocations):
                assert done.returncode != 0, done
            assert get(first, "/v1/streams", tokens["fired"]).endswith(" 401")
            assert get(third, "/v1/streams", tokens["kept"]).endswith(" 200")
            grants = "user add new --role read", "user bind kept cert:dns:new.example"
            for done in pool.map(lambda line: attempt(first, line), grants):
                assert done.returncode == 0, done
        wait_for(lambda: attempt(first, repeatable).returncode == 0)
        for name in "fired", "robbed":
            wait_for(lambda: get(third, "/v1/streams", tokens[name]).endswith(" 401"))

        with stall(third):  # its frontds serve alone
            third.kill("raftd")
            third.kill("logd")
            assert attempt(first, repeatable).returncode == TIMEOUT
        third.signal_all(signal.SIGKILL)
        wait_for(lambda: attempt(first, repeatable).returncode == 0)
        first.adminctl("user", "delete", "kept", "--yes", "kept")


def test_a_frontd_that_was_down_does_not_start_with_a_revoked_token(_: Node) -> None:
    with Node("--nats-port", "0") as node:
        token_of(node, "fired")
        token_of(node, "kept")
        wait_for(lambda: b"kept" in run_file(node, "frontd-15.users"))
        with stall(node):
            node.kill("frontd-15")
            node.adminctl("user", "delete", "fired", "--yes", "fired")
            wait_for(lambda: b"fired" not in run_file(node, "frontd-15.users"))
            assert b"kept" in run_file(node, "frontd-0.users")
        wait_for(lambda: b"kept" in run_file(node, "frontd-15.users"))


if __name__ == "__main__" and enter_network():
    run("ip", "link", "set", "lo", "up")
    main(globals())
