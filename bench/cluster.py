#!/usr/bin/env python3
"""cluster: three of our nodes beside three NATS servers of the newest version in Debian, all on this
machine, with the same work, in turn, in one run. Streams have three replicas on both sides. Ours are
on stable storage of two nodes before each acknowledgement; NATS acknowledges before any sync.
With one outstanding record, three nodes are compared with one node of ours instead.
  cluster.py --bin build/release/bin [--rounds 3] [--quick]      BENCH_OUT=file.json saves the result
"""
import argparse
import json
import os
import re
import statistics
import subprocess
import sys
import time
from typing import Any

import bench

NODES = 3
PORTS = 100  # how many ports a node uses, from its cluster port on
IDLE_AFTER_S, IDLE_S = 10, 30  # how long to wait until a cluster is idle, and how long to measure it
OURS = ("railgun", "indirect")  # the client is on the leader's node, or on another one
Result = dict[str, Any]


class RailgunCluster(bench.Server):
    """The client connects to the node that leads the stream, or with `indirect` to another one.
    That costs an encrypted hop, so runs can be compared only if this is the same in both."""

    def __init__(self, binaries: str, nodes: int = NODES, indirect: bool = False) -> None:
        super().__init__()
        self.indirect = indirect
        self.entry = 0  # index of the client's node
        self.ctl = os.path.join(binaries, "adminctl")
        self.folders = [os.path.join(self.dir, str(i)) for i in range(nodes)]
        token: list[str] = []
        for i, folder in enumerate(self.folders):
            subprocess.run([self.ctl, "--dir", folder, "up", "--port", "0", "--cluster-port", str(20000 + i * PORTS),
                            "--detach", *token], check=True, stdout=subprocess.DEVNULL)
            if not token:
                made = subprocess.check_output([self.ctl, "--dir", folder, "cluster", "token"], text=True)
                token = ["--join", made.strip()]
        for folder in self.folders:
            status = json.loads(subprocess.check_output([self.ctl, "--dir", folder, "status", "-o", "json"]))
            self.pids += [d["pid"] for d in status["daemons"]]

    def ensure(self, streams: int) -> None:
        """Makes the stream, and chooses the client's node."""
        ctl = [self.ctl, "--dir", self.folders[0], "stream"]
        subprocess.run([*ctl, "ensure", "s"], check=True, stdout=subprocess.DEVNULL)
        end = time.time() + 30
        while len(self.folders) > 1:
            leader = re.search(r"^\s*(\d+)\s+leader\b", subprocess.check_output([*ctl, "info", "s"], text=True), re.M)
            if leader:
                self.entry = (int(leader[1]) - 1 + self.indirect) % len(self.folders)
                return
            if time.time() > end:
                sys.exit("the stream has no leader")
            time.sleep(0.1)

    def bench(self, work: str, **options: Any) -> Result:
        command = [self.ctl, "--dir", self.folders[self.entry], "bench", work, "s", "--json"]
        for key, value in options.items():
            command += [f"--{key}", str(value)]
        return bench.run_json(command)

    def close(self) -> None:
        for folder in self.folders:
            subprocess.run([self.ctl, "--dir", folder, "down"], stdout=subprocess.DEVNULL, check=False)
        super().close()


class JetStreamCluster(bench.Server):
    """Three servers; the client connects to the first."""

    def __init__(self, server: str, client: str) -> None:
        super().__init__()
        self.client = client
        self.ports = [bench.free_port() for _ in range(NODES)]
        routes = [bench.free_port() for _ in range(NODES)]
        others = ",".join(f"nats://127.0.0.1:{port}" for port in routes)
        self.processes = [
            subprocess.Popen([server, "-a", "127.0.0.1", "-p", str(self.ports[i]), "-js", "-sd", os.path.join(self.dir, str(i)),
                              "-n", f"n{i}", "--cluster_name", "bench", "--cluster", f"nats://127.0.0.1:{routes[i]}",
                              "--routes", others], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            for i in range(NODES)]
        self.pids = [process.pid for process in self.processes]
        for port, process in zip(self.ports, self.processes):
            bench.wait_port(port, process)

    def ensure(self, streams: int) -> None:
        end = time.time() + 30
        while True:  # until the servers have found a leader
            done = subprocess.run(self.command("ensure", streams=streams, replicas=NODES), capture_output=True, check=False)
            if done.returncode == 0:
                return
            if time.time() > end:
                sys.exit(f"no stream with {NODES} replicas: {done.stderr.decode()}")
            time.sleep(0.5)

    def command(self, work: str, **options: Any) -> list[str]:
        command = [self.client, work, "-url", f"nats://127.0.0.1:{self.ports[0]}"]
        for key, value in options.items():
            command += [f"-{key}", str(value)]
        return command

    def bench(self, work: str, **options: Any) -> Result:
        return bench.run_json(self.command(work, **options))

    def close(self) -> None:
        for process in self.processes:
            process.terminate()
        for process in self.processes:
            process.wait()
        super().close()


def newest_nats(out: str) -> str:
    """Returns the server of Debian's unstable release (it needs only libc), or the installed one."""
    out = os.path.abspath(out)
    os.makedirs(os.path.join(out, "lists", "partial"), exist_ok=True)
    os.makedirs(os.path.join(out, "cache", "archives", "partial"), exist_ok=True)
    sources = os.path.join(out, "sid.list")
    with open(sources, "w", encoding="utf-8") as f:
        f.write("deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian sid main\n")
    apt = ["apt-get", "-qq", "-o", f"Dir::Etc::sourcelist={sources}", "-o", "Dir::Etc::sourceparts=-",
           "-o", f"Dir::State::lists={out}/lists", "-o", f"Dir::Cache={out}/cache"]
    steps = [apt + ["update"], apt + ["download", "nats-server"]]
    if all(subprocess.run(step, cwd=out, capture_output=True, check=False).returncode == 0 for step in steps):
        packages = [name for name in os.listdir(out) if name.endswith(".deb")]
        subprocess.run(["dpkg-deb", "-x", packages[0], "."], cwd=out, check=True)
        return os.path.join(out, "usr", "sbin", "nats-server")
    return "nats-server"


def row(title: str, sides: dict[str, Any], steps: dict[str, list[tuple[str, Result]]], rounds: int, target: float) -> Result:
    """Measures the last step of each side; the others prepare it."""
    seen: dict[str, list[Result]] = {name: [] for name in steps}
    for _ in range(rounds):
        for name, works in steps.items():
            server = sides[name]()
            try:
                server.ensure(1)
                for work, options in works[:-1]:
                    server.bench(work, **options)
                cpu = server.cpu_seconds()
                result = server.bench(works[-1][0], **works[-1][1])
                result["cpu_s"] = server.cpu_seconds() - cpu
                seen[name].append(result)
            finally:
                server.close()
    median = {name: statistics.median(r["msgs_per_s"] for r in runs) for name, runs in seen.items()}
    print(f"\n{title}")
    for name, runs in seen.items():
        middle = sorted(runs, key=lambda r: r["msgs_per_s"])[len(runs) // 2]
        ratio = "" if name in OURS else f"  railgun is {median['railgun'] / median[name]:.2f} x (target {target} x)"
        bad = "  WRONG: lost, duplicate or out of order" if any(r.get("bad") for r in runs) else ""
        print(f"  {name:10} {median[name]:12,.0f} msg/s  p50 {middle['p50_us']:8.1f} us  p99 {middle['p99_us']:8.1f} us"
              f"  cpu {middle['cpu_s'] / middle['count'] * 1e6:7.2f} us/msg{ratio}{bad}")
    return {"title": title, "median_msgs_per_s": median, "runs": seen, "target": target}


def idle(binaries: str, streams: int) -> Result:
    """Measures what a node takes without any traffic, before and after the streams are made."""
    cluster = RailgunCluster(binaries)
    title = f"{streams:,} idle streams with 3 replicas"
    percent: list[float] = []
    memory: list[float] = []
    try:
        plan = os.path.join(cluster.dir, "streams.conf")
        with open(plan, "w", encoding="utf-8") as f:
            f.write("streams = (" + ", ".join(f'{{ name = "idle{i}"; }}' for i in range(streams)) + ");\n")
        for ensure in ([], [cluster.ctl, "--dir", cluster.folders[0], "stream", "ensure", "-f", plan]):
            if ensure:
                subprocess.run(ensure, check=True, stdout=subprocess.DEVNULL)
            time.sleep(IDLE_AFTER_S)
            cpu = cluster.cpu_seconds()
            time.sleep(IDLE_S)
            percent.append((cluster.cpu_seconds() - cpu) / IDLE_S / NODES * 100)
            memory.append(cluster.memory("VmRSS") / NODES)
    finally:
        cluster.close()
    print(f"\n{title}\n  a node takes {percent[1]:.2f} % of a core, {percent[0]:.2f} % without streams (target: 0.5 % more), "
          f"and {(memory[1] - memory[0]) / streams / 1024:.1f} KiB for each stream")
    return {"title": title, "cpu_percent": percent, "memory_bytes": memory, "target": 0.5}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", default="build/release/bin")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--quick", action="store_true", help="a tenth of the work")
    args = parser.parse_args()
    peers = bench.build_peers(os.path.abspath(os.path.join("build", "peers")))
    server = newest_nats(os.path.join("build", "peers", "nats-sid"))
    print(subprocess.check_output([server, "--version"], text=True).strip())
    sides = {"railgun": lambda: RailgunCluster(args.bin), "one node": lambda: RailgunCluster(args.bin, 1),
             "indirect": lambda: RailgunCluster(args.bin, indirect=True),
             "jetstream": lambda: JetStreamCluster(server, peers["nats"])}
    n = 10 if args.quick else 1
    ours, theirs, single = 2_000_000 // n, 200_000 // n, 10_000 // n
    rows = [
        row("publish to 3 replicas, 100 B, pipelined", sides,
            {**dict.fromkeys(OURS, [("publish", {"count": ours, "size": 100})]),
             "jetstream": [("publish", {"count": theirs, "size": 100, "inflight": 4000})]}, args.rounds, 6),
        row("group consume + ack from 3 replicas, 100 B", sides,
            {**dict.fromkeys(OURS, [("publish", {"count": ours, "size": 100}), ("consume", {"count": ours})]),
             "jetstream": [("publish", {"count": theirs, "size": 100, "inflight": 4000}), ("consume", {"count": theirs, "batch": 500})]},
            args.rounds, 8),
        row("publish to 3 replicas, 100 B, one outstanding", sides,
            {name: [("publish", {"count": single, "size": 100, "inflight": 1, "batch": 1})] for name in (*OURS, "one node")},
            args.rounds, 0.5),
        idle(args.bin, 10_000 // n),
    ]
    if os.environ.get("BENCH_OUT"):
        with open(os.environ["BENCH_OUT"], "w", encoding="utf-8") as f:
            json.dump(rows, f, indent=1)


if __name__ == "__main__":
    main()
