"""What a machine gains from a node on each disk, for scale.py. A small machine stands in for a large
one: a cgroup gives each node a part of a core, or slows its disk. It needs root."""
import json
import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import report
from our_server import SMALL_JOURNAL, Railgun
from processes import output_of
from settings import Settings

CGROUPS = Path("/sys/fs/cgroup")
PERIOD_US, QUOTA_US, DISK_RATE = 100_000, 25_000, 20_000_000
STREAMS_FOR_NODE, RECORD_BYTES, RECORDS_FOR_STREAM = 2, 1000, 500_000
THROTTLED_LEAST = 0.8
LIMITS = {"cpu": f"{QUOTA_US / PERIOD_US:.0%} of a core".replace("%", " %"),
          "blkio": f"a disk that writes {DISK_RATE // 10**6} MB/s"}


class Machine(Railgun):
    """Each node has its own file system, and its own cgroup."""

    def __init__(self, settings: Settings, nodes: int, limit: str) -> None:
        super().__init__(settings, settings.programs, nodes=nodes)
        self.limit = limit
        self.share = 0.0  # of throttled periods, when the load has ended
        self.is_unified = (CGROUPS / "cgroup.controllers").exists()
        parent = CGROUPS if self.is_unified else CGROUPS / limit
        self.groups = [parent / f"railgun-{os.getpid()}-{node}-of-{nodes}" for node in range(nodes)]

    def start(self) -> None:
        for node, group in enumerate(self.groups):
            disk = self.path(node=node)
            os.mkdir(disk)
            if self.limit == "cpu":  # or the one real disk would be the limit
                output_of(["mount", "-t", "tmpfs", "-o", "size=4G,mode=0700", "none", disk])
            else:
                output_of(["mkfs.ext4", "-q", f"{disk}.image", "8G"])
                output_of(["mount", "-o", "loop,noinit_itable", f"{disk}.image", disk])
            self.cleanup.callback(output_of, ["umount", "--lazy", disk])
            group.mkdir()
            self.cleanup.callback(group.rmdir)
        self.cleanup.callback(self.stop, 0)
        disks = [f"--disk={self.path(node=node)}" for node in range(1, self.nodes)]
        output_of([*self.ctl(), "up", "--detach", "--port", "0", *disks],
                  os.environ | SMALL_JOURNAL | {"XDG_STATE_HOME": self.folder})
        output_of([*self.ctl(), "cluster", "status", "--wait"])

    def slow_down(self) -> None:
        for node, group in enumerate(self.groups):
            number = os.stat(self.path(node=node)).st_dev
            disk = f"{os.major(number)}:{os.minor(number)}"
            file, value = {
                ("cpu", True): ("cpu.max", f"{QUOTA_US} {PERIOD_US}"),
                ("cpu", False): ("cpu.cfs_quota_us", str(QUOTA_US)),
                ("blkio", True): ("io.max", f"{disk} wbps={DISK_RATE}"),
                ("blkio", False): ("blkio.throttle.write_bps_device", f"{disk} {DISK_RATE}"),
            }[self.limit, self.is_unified]
            (group / file).write_text(value)
            for daemon in json.loads(output_of([*self.ctl(node), "status", "-ojson"]))["daemons"]:
                (group / "cgroup.procs").write_text(str(daemon["pid"]))

    def throttled(self) -> float:
        """The share of periods in which a node has used all its time; the lowest of all nodes."""
        stats = [dict(line.split() for line in (group / "cpu.stat").read_text().splitlines())
                 for group in self.groups]
        return min(int(each["nr_throttled"]) / int(each["nr_periods"]) for each in stats)

    def prepare(self) -> list[list[str]]:
        """Returns the publishers' commands. The cluster places the streams, and each publisher
        connects to the node of its stream."""
        load = f"-n {RECORDS_FOR_STREAM} --size {RECORD_BYTES} --inflight 4000 --timeout 60s"
        names = [f"s{number}" for number in range(STREAMS_FOR_NODE * self.nodes)]
        commands = [[*self.ctl(self.node_for(name)), "bench", "publish", name, *load.split()]
                    for name in names]
        self.slow_down()
        return commands

    def publish(self, commands: list[list[str]]) -> float:
        """Returns MB a second."""
        began = time.monotonic()
        publishers = [subprocess.Popen(words, stdout=subprocess.DEVNULL) for words in commands]
        for publisher in publishers:
            self.cleanup.callback(publisher.kill)
        if any(publisher.wait() for publisher in publishers):
            sys.exit("a publisher has failed")
        seconds = time.monotonic() - began
        self.share = self.throttled() if self.limit == "cpu" else 0
        return len(commands) * RECORDS_FOR_STREAM * RECORD_BYTES / 1e6 / seconds


def measure(settings: Settings, limit: str) -> tuple[float, float, float]:
    """Returns the rates of one node and of three, and how often their processors were throttled.
    Both run at the same time, because the speed of a virtual machine varies."""
    with ThreadPoolExecutor() as pool:
        with Machine(settings, 1, limit) as small, Machine(settings, 3, limit) as large:
            one, three = pool.map(Machine.publish, (small, large),
                                  (small.prepare(), large.prepare()))
            return one, three, min(small.share, large.share)


def table(settings: Settings) -> str:
    if not os.access("/dev/loop-control", os.W_OK):
        return "Several disks were not measured: that needs root and loop devices.\n"
    rows = []
    for limit, title in LIMITS.items():
        one, three, share = measure(settings, limit)
        throttled = f"{share * 100:.0f} %" if limit == "cpu" else ""
        if throttled and share < THROTTLED_LEAST:
            throttled += ": too few, so this run does not count"
        rows.append([title, f"{one:.1f}", f"{three:.1f} ({three / one:.1f} ×)", throttled])
    return report.table(["each node has", "1 node, MB/s", "3 nodes, MB/s", "throttled periods"],
                        rows)
