"""The rows about old records, which logd keeps in compressed chunks."""
import os
import sys
import time

import report
from our_server import Railgun
from processes import RUN_SECONDS_MAX
from report import Section
from settings import Settings

READERS = 20
SPARE_BYTES = 512 << 20  # the newest journal file, and empty ones
# Readers would be other machines, so they get only the processor time that the servers leave.
READ_AGAIN = 'echo 19 > /proc/self/autogroup; while "$@"; do :; done'


def node_with_journal(settings: Settings, programs: str, mib: int) -> Railgun:
    """Its journal keeps no more than this: older records are sealed into chunks."""
    node = Railgun(settings, programs)
    node.daemon_env["RAILGUN_LOGD_HISTORY_JOURNAL"] = f"{mib}M"
    return node


def bytes_in(node: Railgun, folder: str) -> int:
    path = node.path("data", "logd", folder)
    try:
        return sum(entry.stat().st_size for entry in os.scandir(path))
    except FileNotFoundError:  # not made yet, or a file was renamed just now
        return 0


def wait_until_sealed(node: Railgun, journal_mib: int) -> None:
    end = time.monotonic() + RUN_SECONDS_MAX
    before = -1
    while ((size := bytes_in(node, "chunks")) != before
           or bytes_in(node, "journal") > (journal_mib << 20) + SPARE_BYTES):
        if time.monotonic() > end:
            sys.exit("logd does not finish sealing")
        before = size
        time.sleep(1.5)


def sealing(settings: Settings, programs: str) -> dict[str, str]:
    options = {"count": settings.records(10_000_000), "size": 100}
    with node_with_journal(settings, programs, 64) as node:
        published = node.run("publish", "s", options)
        wait_until_sealed(node, 64)
        read = node.run("read", "s", {"count": options["count"] // 2})
    return {"publish while older records are sealed, records a second":
            f"{published['msgs_per_s']:,.0f}",
            "read in order from chunks, records a second": f"{read['msgs_per_s']:,.0f}"}


def burst(settings: Settings, programs: str) -> dict[str, str]:
    """With the default settings, and three times as much as the journal keeps by them."""
    with Railgun(settings, programs) as node:
        published = node.run("publish", "s", {"count": settings.records(3_000_000), "size": 1000})
        start = node.restart()
    return {"publish a burst of 1,000-byte records, records a second":
            f"{published['msgs_per_s']:,.0f}",
            "… start right afterwards, until all daemons are ready": f"{start:.1f} s"}


def large_node(settings: Settings, programs: str) -> dict[str, str]:
    count, streams = settings.scaled(1_100_000), settings.scaled(1_000)
    tail = {"clients": 2, "amount": 500, "longer": 4}
    with node_with_journal(settings, programs, 256) as node:
        node.run("publish", "s", {"count": count, "size": 1000, "streams": streams})
        wait_until_sealed(node, 256)
        peak = node.memory("VmHWM", node.logd_pids)
        start = node.restart()
        after = node.memory("VmRSS", node.logd_pids)
        node.run("publish", "s", {"count": count // 3, "size": 1000})  # the stream that is read
        wait_until_sealed(node, 256)
        alone = node.run("tail", "alone", tail)
        for _ in range(READERS):
            node.spawn(["sh", "-c", READ_AGAIN, "sh", *node.ctl(), "read", "s",
                        "--count", str(count // 3)])
        time.sleep(1)
        busy = node.run("tail", "busy", tail)
    return {
        f"logd's peak memory, {count * 1000 / 2**30:.1f} GiB in {streams:,} streams":
        f"{peak / 2**20:.0f} MiB",
        "… its memory after a restart": f"{after / 2**20:.0f} MiB",
        "… start until all daemons are ready": f"{start:.1f} s",
        "publisher to consumer, 500 records a second, p50 / p99":
        f"{alone['p50_us']:,.0f} / {alone['p99_us']:,.0f} µs",
        f"… beside {READERS} readers of old records":
        f"{busy['p50_us']:,.0f} / {busy['p99_us']:,.0f} µs"}


def old_records(settings: Settings) -> Section:
    return Section(report.by_build(settings, lambda programs: (
        sealing(settings, programs) | burst(settings, programs) | large_node(settings, programs))))
