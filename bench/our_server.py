"""Runs one node of Railgun or a cluster, and its clients."""
import contextlib
import glob
import json
import os
import re
import subprocess
import sys
import time

from processes import START_SECONDS_MAX, Command, Options, Run, Server, output_of
from settings import LOAD_WORKS, Settings

FIRST_CLUSTER_PORT, PORTS_OF_NODE = 20000, 100
SMALL_JOURNAL = {"RAILGUN_LOGD_HISTORY_JOURNAL": "64M", "RAILGUN_LOGD_JOURNAL_FILE_SIZE": "16M"}
FILLING = {"count": 800_000, "size": 100}  # more than it keeps


class Railgun(Server):
    """Clients connect to the node that leads the stream, or with `indirect` to another one."""

    def __init__(self, settings: Settings, programs: str, *, nodes: int = 1, tls: bool = False,
                 indirect: bool = False, logd_conf: str = "") -> None:
        super().__init__()
        self.settings = settings
        self.programs = programs
        self.nodes = nodes
        self.tls = tls
        self.indirect = indirect
        self.logd_conf = logd_conf
        self.up_options: list[str] = []
        self.daemon_env: dict[str, str] = {}
        self.logd_pids: list[int] = []
        self.env = {"LD_LIBRARY_PATH": os.path.join(programs, "..", "lib")}

    def path(self, *parts: str, node: int = 0) -> str:
        return os.path.join(self.folder, str(node), *parts)

    def ctl(self, node: int = 0) -> list[str]:
        return [os.path.join(self.programs, "adminctl"), "--dir", self.path(node=node)]

    def port(self, node: int = 0) -> int:
        with open(self.path("run", "frontd-0.port", node=node), encoding="ascii") as file:
            return int(file.read())

    def knows_bursts(self) -> bool:
        """An older build always seals at once."""
        return "burst =" in output_of([os.path.join(self.programs, "logd"), "--print-config"])

    def start(self) -> None:
        if self.seals_at_once:
            self.daemon_env |= SMALL_JOURNAL
        if "RAILGUN_LOGD_HISTORY_JOURNAL" in self.daemon_env and self.knows_bursts():
            self.daemon_env["RAILGUN_LOGD_HISTORY_BURST"] = "0"  # as under a load that lasts
        for node in range(self.nodes):
            self.start_node(node)
        if self.nodes > 1:
            output_of([*self.ctl(), "cluster", "status", "--wait"])
        if self.logd_conf:
            with open(self.path("etc", "logd.conf"), "a", encoding="utf-8") as conf:
                conf.write(self.logd_conf + "\n")
            self.restart()
        if self.tls:
            self.env["RAILGUN_SERVER"] = output_of(
                [*self.ctl(), "user", "add", "bench", "--role", "write,consume,admin"]).strip()
        self.find_daemons()
        if self.seals_at_once:
            Railgun.run(self, "publish", "filling", FILLING)

    def start_node(self, node: int) -> None:
        """All nodes but the first join it."""
        join = ["--join", output_of([*self.ctl(), "cluster", "token"]).strip()] if node else []
        self.cleanup.callback(self.stop, node)
        output_of([*self.ctl(node), "up", "--detach", "--port", "0", "--cluster-port",
                   str(FIRST_CLUSTER_PORT + node * PORTS_OF_NODE), *join, *self.up_options],
                  os.environ | self.daemon_env)

    def stop(self, node: int) -> None:
        """It is no error if the node has not started."""
        subprocess.run([*self.ctl(node), "down"], capture_output=True, check=False,
                       start_new_session=True)

    def find_daemons(self) -> None:
        daemons = [daemon for node in range(self.nodes) for daemon in
                   json.loads(output_of([*self.ctl(node), "status", "-o", "json"]))["daemons"]]
        self.pids = [daemon["pid"] for daemon in daemons]
        self.logd_pids = [each["pid"] for each in daemons if each["daemon"].startswith("logd")]

    def sealed_bytes(self) -> list[int]:
        sizes = [0] * self.nodes
        for node in range(self.nodes):
            for path in glob.glob(self.path("data", "logd", "chunks", "*", node=node)):
                with contextlib.suppress(FileNotFoundError):  # it was renamed just now
                    sizes[node] += os.path.getsize(path)
        return sizes

    def restart(self) -> float:
        """Restarts the first node. Returns the seconds until it was ready."""
        output_of([*self.ctl(), "down"])
        began = time.monotonic()
        output_of([*self.ctl(), "up", "--detach"], os.environ | self.daemon_env)
        took = time.monotonic() - began
        self.find_daemons()
        return took

    def make_streams(self, prefix: str, count: int) -> None:
        """Much faster than one after the other."""
        plan = os.path.join(self.folder, "streams.conf")
        with open(plan, "w", encoding="utf-8") as file:
            streams = ", ".join(f'{{ name = "{prefix}-{number}"; }}' for number in range(count))
            file.write(f"streams = ({streams});\n")
        output_of([*self.ctl(), "stream", "ensure", "-f", plan])

    def node_for(self, stream: str) -> int:
        if self.nodes == 1:
            return 0
        output_of([*self.ctl(), "stream", "ensure", stream])
        end = time.monotonic() + START_SECONDS_MAX
        while time.monotonic() < end:
            info = output_of([*self.ctl(), "stream", "info", stream])
            if leader := re.search(r"^\s*(\d+)\s+leader\b", info, re.M):
                return (int(leader[1]) - 1 + self.indirect) % self.nodes
            time.sleep(0.05)
        sys.exit(f"the stream {stream} has no leader")

    def run(self, work: str, stream: str, options: Options) -> Run:
        node = self.node_for(stream)
        if "streams" in options:
            self.make_streams(stream, options["streams"])
        if work in LOAD_WORKS:
            words = self.settings.load("railgun", work, self.port(node), stream, options)
        elif work.startswith(("http ", "keys ")):
            driver, name = work.split()
            words = self.settings.load(driver, name, self.port(node), stream, options)
        else:
            words = [*self.ctl(node)[:1 if self.tls else None], "bench", work, stream, "--json"]
            for key, value in options.items():
                words += [f"--{key}"] if value is True else [f"--{key}", str(value)]
        return self.measure(Command(words, self.env))
