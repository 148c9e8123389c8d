"""The rows for programs that use HTTP."""
import contextlib
import resource
import socket
import sys

import report
from comparison import Side, Step, compare, our_sides
from our_server import Railgun
from processes import output_of
from report import Section
from settings import Settings

FOLLOW = (b"GET /v1/streams/idle/records HTTP/1.1\r\nHost: localhost\r\n"
          b"Accept: text/event-stream\r\n\r\n")
WRITERS = {"one record a request, 1 connection": 1, "one record a request, 256 connections": 256}


def idle_events(settings: Settings, programs: str) -> dict[str, str]:
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    count = min(settings.scaled(5000), files // 2)  # viewers get only a part of the connections
    with Railgun(settings, programs) as node, contextlib.ExitStack() as stack:
        output_of([*node.ctl(), "stream", "ensure", "idle"])
        memory = node.memory()
        address = ("127.0.0.1", node.port())
        connections = []
        for _ in range(count):
            connections.append(stack.enter_context(socket.create_connection(address, 30)))
            connections[-1].sendall(FOLLOW)
        for connection in connections:
            if b"\nid: " not in connection.recv(4096):
                sys.exit("an event stream has not begun")
        each = (node.memory() - memory) / count
    return {f"memory for each of {count:,} idle event streams": f"{each / 1024:.1f} KiB"}


def on_one_node(settings: Settings) -> Section:
    def writers(work: str) -> list[Step]:
        return [Step(row, work, f"w{count}", {"clients": count}) for row, count in WRITERS.items()]
    lines = {"clients": 1, "amount": settings.scaled(50_000)}
    steps = [*writers("http writers"),
             Step("JSON Lines in", "http import", "in", lines | {"longer": 3}),
             Step("JSON Lines out", "http export", "out", lines)]
    results = compare(settings, our_sides(settings, steps), lambda: [
        Side("with librailgun", lambda: Railgun(settings, settings.programs), writers("writers"))])
    idle = report.by_build(settings, lambda programs: idle_events(settings, programs))
    return Section(report.rates(results) + report.processor_times(results) + idle, results)
