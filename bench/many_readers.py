"""Readers that follow a quiet stream on the connection that does the work, for scale.py."""
import plain_clients as plain
from many_things import Node, Steps

AT_LATEST, WAIT_MS = 2, 60_000
FIRST_CORR = 1000


def readers(node: Node, ranges: list[range]) -> Steps:
    """A step is a get. Each Read waits for a minute, so the readers are renewed for each size."""
    for numbers in ranges:
        link = node.native()
        link.call(plain.PUBLISH, {1: "busy", 2: {1: {1: "value", 3: "key"}}})
        for number in range(numbers.stop):
            link.send(plain.READ, {1: "idle", 2: {1: AT_LATEST}, 5: WAIT_MS},
                      corr=FIRST_CORR + number)
        yield lambda: link.call(plain.READ, {1: "busy", 4: 1, 8: "key", 9: 1})


THINGS = {"readers": ("readers that wait on the connection", 10, "nats", readers)}
