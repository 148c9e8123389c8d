"""A node calls something absent only after the catalogue's leader has confirmed the node's copy."""

import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from confirmed_test import CORR, PORTS, cluster, has_input, outcome, stall
from gateway_node import Node, main, wait_for
from kafka.protocol import admin  # type: ignore[import]
from kafka_wire_test import Client
from rights_native import BATCH, ERRORS, RECEIPT, Fields, Link, decode

COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR, REQUEST_TIMED_OUT = 15, 16, 7


@contextmanager
def without_raftd(node: Node) -> Iterator[None]:
    """Kill raftd. The supervisor starts it again only afterwards."""
    with stall(node):
        os.kill(node.pid("raftd"), signal.SIGKILL)
        yield


def sent(node: Node, frame: str, fields: Fields) -> Link:
    link = Link(node, "")
    link.send(frame, fields, 0, CORR)
    return link


def test_what_is_new_is_found_at_a_node_whose_raftd_restarts(_: Node) -> None:
    with cluster() as (first, _second, last):
        for name in "jobs", "back":
            first.adminctl("stream", "ensure", name)
        first.adminctl("stream", "delete", "back", "--yes", "back")
        first.adminctl("pub", "jobs", "x")
        group = {"stream": "jobs", "group": "new"}
        with without_raftd(last):
            first.adminctl("consume", "jobs", "-g", "new", "-n", "1")
            described = sent(last, "describe", {"kind": "GROUP", "name": "jobs", "group": "new"})
            listed = sent(last, "list", {"kind": "GROUP", "stream": "jobs"})
            letters = sent(last, "dead_letters", {**group, "op": "LIST"})
            settled = sent(last, "settle", {**group, "op": "ACK", "receipts": RECEIPT})
            first.adminctl("stream", "undelete", "back")
            first.adminctl("exchange", "ensure", "new")
            found = [
                sent(last, "publish", {"stream": "back", "batch": BATCH}),
                sent(last, "es_publish", {"exchange": "new", "messages": {"topic": "a"}}),
                sent(last, "describe", {"kind": "EXCHANGE", "name": "new"}),
            ]
            absent = sent(last, "publish", {"stream": "never", "batch": BATCH})
            wait_for(lambda: has_input(absent) or last.metric("connections_blocked", "frontd-0"))
        assert [outcome(link) for link in found] == ["OK"] * len(found)
        assert outcome(absent) == "ENSURE_FIRST"
        for link in letters, settled:
            assert (got := outcome(link)) not in ("NOT_FOUND", "NO_QUORUM"), got
        # These two wait only briefly, and a busy machine may need longer.
        assert (got := outcome(described)) in ("OK", "NO_QUORUM"), got
        page = decode("ListOk", listed.receive()["list_ok"])
        assert page.get("may_be_old") or "items" in page, page


def test_without_a_majority_nothing_is_absent_and_known_names_work(_: Node) -> None:
    with cluster(request_timeout="4s") as (first, second, last):
        first.adminctl("stream", "ensure", "jobs")
        link, kafka = Link(last, ""), Client(last)
        memory = {"stream": "jobs", "group": "_mine", "ephemeral": True}
        assert "consume_ok" in link.ask("consume", memory, 1)

        def code(frame: str, fields: Fields) -> str:
            answer = link.ask(frame, fields)
            return ERRORS[decode("Error", answer["error"])["code"]] if "error" in answer else "OK"

        with stall(first, "raftd"), stall(second, "raftd"):
            unknown: list[tuple[str, Fields]] = [
                ("publish", {"stream": "never", "batch": BATCH}),
                ("read", {"stream": "never"}),
                ("describe", {"kind": "GROUP", "name": "jobs", "group": "never"}),
                ("pending", {"stream": "jobs", "group": "never"}),
                ("list", {"kind": "GROUP", "stream": "never"}),
                ("es_publish", {"exchange": "never", "messages": {"topic": "a"}}),
                ("delete", {"kind": "STREAM", "name": "jobs"}),
            ]
            for frame, fields in unknown:
                assert (got := code(frame, fields)) == "NO_QUORUM", (frame, got)
            assert code("publish", {"stream": "jobs", "batch": BATCH}) == "OK"
            assert code("describe", {"kind": "GROUP", "name": "jobs", "group": "_mine"}) == "OK"
            done = subprocess.run(last.command("stream", "ls"), capture_output=True, check=True)
            assert b"jobs" in done.stdout and b"may be old" in done.stderr, done

            groups = kafka.send(admin.DescribeGroupsRequest[0](["never"])).receive().groups
            assert groups[0][0] in (COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR), groups
            deleted = kafka.send(admin.DeleteTopicsRequest[0](["never"], 1000)).receive()
            assert deleted.topic_error_codes == [("never", REQUEST_TIMED_OUT)], deleted
        wait_for(lambda: code("read", {"stream": "never"}) == "NOT_FOUND")
        assert code("publish", {"stream": "jobs", "batch": BATCH}) == "OK"


if __name__ == "__main__":
    main(globals(), *PORTS)
