"""With three nodes, only a stream's leader judges its groups, and each node shows that."""

import os
import re
import subprocess
from contextlib import ExitStack

from gateway_cluster import Cluster, enter_network
from gateway_node import Node, run, wait_for
from stalled_clients import IMPATIENT, ask, native_holder


def stall_at(node: Node) -> dict[str, str]:
    return dict(ask(node, "group", "ls", "orders")[0].get("stall", {}))


def stalled_series(node: Node) -> list[str]:
    address = (node.dir / "run/logd-0.http").read_text().strip()
    text = run(*node.prefix, "curl", "-sf", "--noproxy", "*", f"http://{address}/metrics/detailed")
    return re.findall(r"^railgun_group_stalled{.*", text, re.M)


def complaint(node: Node, *words: str) -> str:
    said = subprocess.run(node.command(*words), capture_output=True, text=True, check=False)
    assert said.returncode == (5 if said.stderr else 0), said
    return said.stderr


def test_each_node_shows_the_leaders_verdict(cluster: Cluster) -> None:
    nodes = cluster.nodes
    with native_holder(nodes[0], "orders", "work"):
        wait_for(lambda: all(stall_at(node).get("cause") == "member_holds" for node in nodes))
        [connection] = ask(nodes[2], "connection", "ls", stall_at(nodes[1])["connection"])
        assert connection["node"] == 1 and connection["consumers"] == 1, connection
    wait_for(lambda: stall_at(nodes[0]).get("cause") == "no_member")
    reports = [stalled_series(node) for node in nodes]
    wanted = ['railgun_group_stalled{stream="orders",group="work",cause="no_member"} 1']
    assert sorted(reports) == [[], [], wanted], reports
    wait_for(lambda: complaint(nodes[0], "connection", "ls") + complaint(nodes[0], "es", "info") == "")
    leader = reports.index(wanted)
    with cluster.kill(leader):
        others = [node for node in nodes if node is not nodes[leader]]
        wait_for(lambda: wanted in map(stalled_series, others))
        for words in ["connection", "ls"], ["top", "--once", "-i", "100ms"]:
            assert f"on node {leader + 1} are unknown" in complaint(others[0], *words)
        assert "not answered" in complaint(others[0], "connection", "close", f"{leader + 1}-frontd-0-1-1")
        assert "counts of 1 node are missing" in complaint(others[0], "es", "info")


if __name__ == "__main__" and enter_network():
    os.environ |= IMPATIENT
    with ExitStack() as stack:
        test_each_node_shows_the_leaders_verdict(Cluster(stack, "--nats"))
    print("1 passed, 0 failed")
