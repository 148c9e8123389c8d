"""The fixtures for pytest. Each test gets new, empty nodes."""

from collections.abc import Iterator

import pytest

from . import Cluster, Node


@pytest.fixture
def railgun_node() -> Iterator[Node]:
    """A Railgun node, with .address, .kafka, .nats, .amqp_url, .http and .adminctl()."""
    with Node() as node:
        yield node


@pytest.fixture
def railgun_cluster() -> Iterator[Cluster]:
    """Three Railgun nodes. Each of .nodes has .kill() and .start()."""
    with Cluster() as cluster:
        yield cluster
