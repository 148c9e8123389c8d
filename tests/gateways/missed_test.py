"""Subscribers are told when the other daemons have left their frontd out."""

from confirmed_test import stall
from gateway_node import Node, main, wait_for
from rights_native import Link, decode, enum


def test_the_subscribers_of_a_frontd_that_hung_are_told_that_they_missed_messages(_: Node) -> None:
    with Node() as node:
        link = Link(node, "")
        link.ask("es_subscribe", {"matchers": "a"}, 1)
        with stall(node, "frontd"):
            wait_for(lambda: node.metric("bus_silent_total", "routerd-0") > 0)
        while "group_event" not in (frame := link.receive()):
            pass
        event = decode("GroupEvent", frame["group_event"])
        assert event["type"] == enum("GroupEvent", "Type")["EVENT_MISSED"], event
        assert b"stood still" in event["detail"]


if __name__ == "__main__":
    main(globals())
