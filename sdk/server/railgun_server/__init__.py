"""Railgun's server for tests: a node or a cluster that leaves nothing behind.

    with railgun_server.Node() as node:
        node.adminctl("stream", "ensure", "orders")
        print(node.address, node.kafka, node.nats, node.amqp_url, node.http)
"""

from ._program import Error, adminctl_path
from ._temporary import Cluster, Member, Node

__all__ = ["Cluster", "Error", "Member", "Node", "adminctl_path"]
