"""gateway_cluster: three nodes that can be killed, hang, and lose their links.

    if enter_network():
        with ExitStack() as stack:
            cluster = Cluster(stack, "--nats")
            with cluster.cut(0, 1, 2): ...
"""

import json
import os
import signal
import subprocess
import sys
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from gateway_node import Node, run, wait_for


def enter_network() -> bool:
    """Start this program again in a network of its own. Return False if that is not allowed."""
    unshare = ["unshare", "--map-root-user", "--net"]
    if "GATEWAY_NETWORK" in os.environ:
        return True
    if subprocess.run([*unshare, "true"], check=False).returncode == 0:
        os.environ["GATEWAY_NETWORK"] = "own"
        os.execvp("unshare", [*unshare, sys.executable, "-B", *sys.argv])
    print(f"skipped {Path(sys.argv[0]).stem}: no network namespaces")
    return False


class Cluster:
    """Three nodes, each with a network of its own. Node i has the address 10.9.SITE.(i + 1)."""

    def __init__(self, stack: ExitStack, *options: str, site: int = 0, size: int = 3) -> None:
        self.nodes: list[Node] = []
        self.net, self.bridge = f"10.9.{site}", f"br{site}"
        bridge = f"ip link add br{site} up type bridge; ip addr add {self.net}.9/24 dev br{site}"
        run("sh", "-ec", f"ip link set lo up; {bridge}")
        self.options = options
        self.networks = [self.make_network(stack, number) for number in (1, 2, 3, 4)]
        joining: list[str] = []
        for number in range(1, size + 1):
            self.nodes.append(stack.enter_context(self.make_node(number, *joining)))
            if number == 1 < size:
                joining = ["--join", self.nodes[0].adminctl("cluster", "token").strip()]
        self.wait_until_healthy()

    def make_node(self, number: int, *joining: str) -> Node:
        env = {"RAILGUN_FRONTD_INSECURE_LISTEN": "true"}
        env["RAILGUN_FRONTD_TIMEOUTS_REQUEST"] = "2s"
        env["RAILGUN_FRONTD_LISTEN_ADVERTISE"] = f"{self.net}.{number}"
        node = Node(*self.options, "--listen", "0.0.0.0", *joining, env=env)
        node.prefix = self.networks[number - 1]
        return node

    def make_network(self, stack: ExitStack, number: int) -> list[str]:
        """Return the words that run a command in the new network."""
        command = ["unshare", "--net", "sh", "-c", "echo; exec cat"]
        holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert stack.enter_context(holder).stdout and holder.stdout and holder.stdout.read(1)
        prefix = ["nsenter", f"--net=/proc/{holder.pid}/ns/net"]
        port = f"{self.bridge}v{number}"
        link = f"ip link add {port} type veth peer name eth0 netns {holder.pid}"
        run("sh", "-ec", f"{link}; ip link set {port} master {self.bridge} up")
        address = f"ip addr add {self.net}.{number}/24 dev eth0"
        run(*prefix, "sh", "-ec", f"ip link set lo up; {address}; ip link set eth0 up")
        return prefix

    def wait_until_healthy(self) -> None:
        self.nodes[0].adminctl("cluster", "status", "--wait")

    @contextmanager
    def kill(self, victim: int) -> Iterator[None]:
        self.nodes[victim].signal_all(signal.SIGKILL)
        yield
        self.nodes[victim].up()

    def boot(self, victim: int) -> None:
        """Start a node as if its machine had been off: it sees a new boot ID from now on."""
        node = self.nodes[victim]
        boot_id = node.dir / "boot-id"
        boot_id.write_text(f"{uuid.uuid4()}\n")
        script = 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"'
        node.prefix = [*self.networks[victim], "unshare", "-m", "sh", "-c", script, str(boot_id)]
        node.up()

    @contextmanager
    def restart(self, victim: int) -> Iterator[None]:
        """Drain a node and stop it, as the manual says."""
        node, other = self.nodes[victim], self.nodes[victim - 1]
        other.adminctl("node", "drain", str(victim + 1))
        node.adminctl("down")
        yield
        node.up()
        other.adminctl("node", "undrain", str(victim + 1))

    @contextmanager
    def restart_gateway(self, victim: int) -> Iterator[None]:
        node = self.nodes[victim]
        starts = node.log().count('event="ready"')
        node.kill("frontd-15", signal.SIGTERM)
        wait_for(lambda: node.log().count('event="ready"') > starts)
        yield

    @contextmanager
    def grow(self) -> Iterator[None]:
        """Add a fourth node, and remove it afterwards."""
        first = self.nodes[0]
        with self.make_node(4, "--join", first.adminctl("cluster", "token").strip()):
            self.wait_until_healthy()
            yield
            nodes = json.loads(first.adminctl("node", "ls", "-o", "json"))
            first.adminctl("node", "remove", str(max(each["node"] for each in nodes)))

    @contextmanager
    def hang(self, victim: int, daemon: str = "") -> Iterator[None]:
        def send(how: int) -> None:
            if daemon:
                node.kill(daemon, how)
            else:
                node.signal_all(how)

        node = self.nodes[victim]
        send(signal.SIGSTOP)
        try:
            yield
        finally:
            with suppress(ProcessLookupError):  # a gateway that hangs is killed
                send(signal.SIGCONT)

    @contextmanager
    def cut(self, victim: int, *others: int) -> Iterator[None]:
        """Lose all packets between a node and these others. Clients still reach it."""
        pairs = [pair for i in others for pair in ((i, victim), (victim, i))]
        for one, other in pairs:
            wrong = f"ip neigh replace {self.net}.{other + 1} lladdr 02:00:00:00:00:00 dev eth0"
            run(*self.nodes[one].prefix, *wrong.split())
        try:
            yield
        finally:
            for one, other in pairs:
                right = f"ip neigh del {self.net}.{other + 1} dev eth0"
                run(*self.nodes[one].prefix, *right.split())
