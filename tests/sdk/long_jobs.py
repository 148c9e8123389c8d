"""long_jobs: workers are in the middle of jobs while leaders and their own node go and come.

In a group of each mode, a worker has begun a job, and a rival waits for work. After a fault the
worker finishes the job, and the rival has got nothing.
"""

import json
import queue
import signal
import socket
import threading
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from scenarios import same
from sdk_drivers import WAIT_MS, Driver, Process
from sdk_nodes import WAIT_SECONDS, Node, has_ended, send_signal, wait_for

STREAM = "jobs"
MODES = ["shared", "keyed", "exclusive", "relaxed"]


class Team:
    """A worker and its rival, in a group of each mode."""

    def __init__(self, library: str, new_driver: Callable[[str], Driver]) -> None:
        self.library, self.worker, self.rival = library, new_driver(library), new_driver("c")

    def begin(self, node: Node, other: Node, job: int) -> None:
        """Connect the worker to `node`, and let it take the job."""
        self.worker("connect", server=node.address, timeout_ms=WAIT_MS)
        self.rival("connect", server=other.address, timeout_ms=WAIT_MS)
        for mode in MODES:
            options = {"stream": STREAM, "group": f"{self.library}-{mode}", "mode": mode}
            self.worker("consume", mode, prefetch=10, transactional=mode == "keyed", **options)
            same(self.worker.offsets(mode, 1), [job])
            self.rival("consume", mode, **options)

    def finish(self, job: int) -> None:
        """Reports succeed only for a message that the worker still holds."""
        # A report on a connection whose loss is not noticed yet would have an unknown outcome.
        self.worker("describe", stream=STREAM)
        for mode in MODES:
            if mode == "keyed":
                commits = [{"offsets": [job], "outputs": []}]
                same(self.worker("commit", of=mode, commits=commits)["results"], [0])
            else:
                self.worker("ack", of=mode, offsets=[job], sync=True)
            same(self.worker.poll(mode) + self.rival.poll(mode), [])
        self.rival("disconnect")
        self.worker("disconnect")


def post(node: Node, verb: str, body: object) -> Any:
    """Use the work queue over HTTP."""
    url = f"http://{node.address}/v1/streams/{STREAM}/groups/http/{verb}"
    headers = {"Content-Type": "application/json"}
    request = urllib.request.Request(url, json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request, timeout=WAIT_SECONDS) as answer:
        return json.loads(answer.read() or "{}")


def restart_logd(node: Node, how: int) -> None:
    """The supervisor starts it again."""
    pids = node.pids("logd")
    send_signal(pids, how)
    wait_for("the end of logd", lambda: all(map(has_ended, pids)))


def is_closed(node: Node) -> bool:
    """Does the node refuse new connections?"""
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", int(node.ports[1]))) != 0


class LongJobs:
    """The faults. The workers use the leader's node, or another one."""

    def __init__(self, nodes: list[Node], teams: list[Team]) -> None:
        self.nodes, self.teams, self.job = nodes, teams, 0
        nodes[0].adminctl("stream", "ensure", STREAM)
        nodes[0].adminctl("group", "ensure", STREAM, "marker")

    def leader_and_other(self) -> tuple[Node, Node]:
        """Return the leader's node and another one, once the cluster is well."""
        self.nodes[0].adminctl("cluster", "status", "--wait")
        replicas = self.nodes[0].ask("stream", "info", STREAM)["replicas"]
        at = next(each["node"] for each in replicas if each.get("leads")) - 1
        return self.nodes[at], self.nodes[at - 1]

    def survive(self, fault: Callable[[Node], object], is_own_node: bool) -> None:
        """Let the fault hit the leader's node."""
        leader, other = self.leader_and_other()
        other.adminctl("pub", STREAM, "--key", "ann", "job")
        self.job += 1
        (leased,) = post(other, "fetch?wait=30s&lease=10m", {})["messages"]
        for team in self.teams:
            team.begin(leader if is_own_node else other, other, self.job)
        self.teams[0].rival.poll("shared")
        # The log learns of a new member a moment later. It has when a later entry is committed.
        other.adminctl("group", "pause" if self.job % 2 else "resume", STREAM, "marker")
        fault(leader)
        for team in self.teams:
            team.finish(self.job)
        post(other, "extend", {"receipts": [leased["receipt"]]})
        post(other, "ack", {"receipts": [leased["receipt"]]})
        if not leader.pids("logd"):
            leader.start()

    def move_twice(self, _: Node) -> None:
        """Drain the leader's node, and then that of the next leader."""
        for _round in range(2):
            leader, other = self.leader_and_other()
            number = str(self.nodes.index(leader) + 1)
            other.adminctl("node", "drain", number)
            other.adminctl("node", "undrain", number)

    def kill_all_logds(self, _: Node) -> None:
        """So the next leader has read the members from its disk."""
        for node in self.nodes:
            restart_logd(node, signal.SIGKILL)

    def requests_go_on(self) -> None:
        """The only responder has a request when its node stops, and the next one waits for it."""
        node, other = self.leader_and_other()

        def ask_twice(team: Team) -> None:
            for _ in range(2):
                team.rival("request", topic=team.library, payload="?", timeout_ms=WAIT_MS)

        def take(team: Team) -> None:
            same(len(team.worker("take", of="asked", count=1, wait_ms=WAIT_MS)["records"]), 1)

        with ThreadPoolExecutor(len(self.teams) + 1) as pool:
            calls: list[Future[Any]] = []
            for team in self.teams:
                team.worker("connect", server=node.address, timeout_ms=WAIT_MS)
                team.rival("connect", server=other.address, timeout_ms=WAIT_MS)
                team.worker("subscribe", "asked", matchers=[team.library], group="shop")
                calls.append(pool.submit(ask_twice, team))
                take(team)
            calls.append(pool.submit(node.adminctl, "down"))
            wait_for("the stop", partial(is_closed, node))
            for team in self.teams:
                team.worker("reply", of="asked", payload="before")
                take(team)
                team.worker("reply", of="asked", payload="after")
            for call in calls:
                call.result()
        for team in self.teams:
            team.rival("disconnect")
            team.worker("disconnect")
        node.start()

    def push_goes_on(self) -> None:
        """A request that is open while the leader changes is not sent again."""
        bodies: queue.Queue[bytes] = queue.Queue()
        may_answer = threading.Event()

        class Receiver(BaseHTTPRequestHandler):
            def do_POST(self) -> None:  # noqa: N802
                bodies.put(self.rfile.read(int(self.headers["Content-Length"])))
                may_answer.wait(WAIT_SECONDS)
                self.send_response_only(204)
                self.end_headers()

        with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            leader, other = self.leader_and_other()
            options = f"--url http://127.0.0.1:{server.server_port}/ --format single --from latest"
            other.adminctl("push", "ensure", STREAM, "shop", *options.split())
            other.adminctl("pub", STREAM, "--key", "ann", "first")
            same(bodies.get(timeout=WAIT_SECONDS), b"first")
            restart_logd(leader, signal.SIGTERM)
            other.adminctl("pub", STREAM, "--key", "ann", "second")
            may_answer.set()
            same(bodies.get(timeout=WAIT_SECONDS), b"second")
            server.shutdown()

    def dead_worker_is_replaced(self) -> None:
        """Its job goes to the rival."""
        leader, other = self.leader_and_other()
        team = self.teams[0]
        team.begin(leader, other, self.job + 1)
        team.rival.poll("shared")
        assert isinstance(team.worker, Process)
        team.worker.process.send_signal(signal.SIGSTOP)
        leader.kill()
        for mode in MODES:
            assert self.job + 1 in team.rival.offsets(mode, 1 if mode == "keyed" else 2)

    def tests(self) -> Iterator[tuple[str, Callable[[], None]]]:
        """Yield each test with its name."""
        faults: dict[str, Callable[[Node], object]] = {
            "stop": lambda node: node.adminctl("down"),
            "crash": Node.kill,
        }
        for name, fault in faults.items():
            yield f"jobs_outlast_a_{name}_of_the_leader", partial(self.survive, fault, False)
            yield f"jobs_outlast_a_{name}_of_their_node", partial(self.survive, fault, True)
        yield "jobs_outlast_two_drains", partial(self.survive, self.move_twice, False)
        yield "jobs_outlast_a_crash_of_all_logds", partial(self.survive, self.kill_all_logds, False)
        yield "requests_outlast_a_stop_of_the_responders_node", self.requests_go_on
        yield "a_push_outlasts_its_leader", self.push_goes_on
        yield "the_job_of_a_worker_that_stays_away_comes_again", self.dead_worker_is_replaced
