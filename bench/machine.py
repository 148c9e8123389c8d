"""Describes the machine: hardware, versions, and what it can do without any server."""
import math
import os
import platform
import re
import statistics
import tempfile
import time

import peer_programs
import report
from our_server import Railgun
from peer_programs import version_of
from processes import data_folder, output_of
from report import Section
from settings import Settings

TRIAL_MESSAGES, MESSAGES_A_SECOND_IF_FAST, SHARE_MIN = 2_000_000, 14_000_000, 0.3
SYNCS, SYNC_BYTES = 1000, 100


def share_of_records(settings: Settings) -> float:
    """A short trial shows how slow the machine is."""
    with Railgun(settings, settings.programs) as node:
        rate = node.run("ephemeral", "trial", {"count": TRIAL_MESSAGES})["msgs_per_s"]
    return max(SHARE_MIN, min(1, rate / MESSAGES_A_SECOND_IF_FAST))


def hardware() -> str:
    with open("/proc/cpuinfo", encoding="utf-8") as file:
        info = file.read()
    model = re.search(r"^model name\s*: (.*)", info, re.M)
    kind = ", virtual" if " hypervisor" in info else ""
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    disk = output_of(["findmnt", "-n", "-o", "FSTYPE", "-T", data_folder()]).split()[0]
    return (f"{len(os.sched_getaffinity(0))} cores ({model[1] if model else platform.machine()}"
            f"{kind}), {memory / 2**30:.0f} GiB, {disk}, Linux {platform.release().split('-')[0]}")


def sync_us() -> float:
    """The median time of a write and a sync. The file has its blocks already, like the journal."""
    times = []
    with tempfile.TemporaryFile(dir=data_folder(), buffering=0) as file:
        file.write(bytes(SYNCS * SYNC_BYTES))
        os.sync()
        file.seek(0)
        for _ in range(SYNCS):
            began = time.perf_counter()
            file.write(b"x" * SYNC_BYTES)
            os.fdatasync(file.fileno())
            times.append(time.perf_counter() - began)
    return statistics.median(times) * 1e6


def written_bytes() -> float:
    """By the whole device, because Linux counts too much for a process that writes into large
    pages. Not a number if the file system has no device of its own."""
    device = os.stat(data_folder()).st_dev
    try:
        with open(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat", "rb") as file:
            return int(file.read().split()[6]) * 512
    except FileNotFoundError:
        return math.nan


def loopback_bytes() -> int:
    with open("/proc/net/dev", encoding="utf-8") as file:
        return int(re.findall(r"^ *lo: *(\d+)", file.read(), re.M)[0])


def versions(settings: Settings, is_cluster: bool) -> str:
    programs = {"Railgun": [os.path.join(settings.programs, "adminctl"), "--version"]}
    if settings.against:
        programs["other build"] = [os.path.join(settings.against, "adminctl"), "--version"]
    else:
        programs["NATS"] = [peer_programs.nats_server(), "--version"]
        programs["its client nats.go"] = [settings.tool("nats"), "version"]
    if not settings.against and not is_cluster:
        programs[peer_programs.valkey_name()] = [peer_programs.valkey_server(), "--version"]
        programs["Mosquitto"] = [peer_programs.installed("mosquitto"), "-h"]
    return ", ".join(f"{name} {version_of(command)}" for name, command in programs.items())


def bare_limits(settings: Settings) -> Section:
    lines = output_of([settings.tool("bare_limits"), data_folder(), str(settings.seconds / 2)])
    rows = [line.split("\t") for line in lines.splitlines()]
    return Section(report.table(["without a server", "a second", "µs, p50 / p99"],
                                [[row, f"{int(rate):,}", times] for row, rate, times in rows]))
