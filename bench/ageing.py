"""What a node costs after it has run for long, for scale.py. Each function measures one size on a
node of its own, and returns its figures by name."""
import json
import os
import subprocess
import time
from collections.abc import Callable

import dead_letters
import last_per_key
import made_up_chunks
import plain_clients as plain
import report
import subjects
import wide_gateways
from our_server import Railgun
from processes import output_of
from settings import Settings

Figures = dict[str, float]


def idle_percent(node: Railgun, seconds: float) -> float:
    before = node.cpu_seconds()
    time.sleep(seconds)
    return (node.cpu_seconds() - before) / seconds * 100


def start_cold(node: Railgun) -> float:
    """Returns the seconds until the node was ready. Only root can empty the page cache."""
    os.sync()
    if os.access("/proc/sys/vm/drop_caches", os.W_OK):
        with open("/proc/sys/vm/drop_caches", "w", encoding="ascii") as file:
            file.write("3")
    began = time.monotonic()
    output_of([*node.ctl(), "up", "--detach"])
    return time.monotonic() - began


def deleted_streams(settings: Settings, count: int) -> Figures:
    with Railgun(settings, settings.programs) as node:
        link = plain.Native(node.port())
        for first in range(0, count, 200):
            names = [f"job-{number}" for number in range(first, first + 200)]
            link.call_all(plain.ENSURE, [{1: 1, 2: name} for name in names])
            link.call_all(plain.ENSURE, [{1: 2, 2: name, 3: "work"} for name in names])
            link.call_all(plain.PUBLISH, [{1: name, 2: {1: {1: "result"}}} for name in names])
            link.call_all(plain.DELETE, [{1: 1, 2: name, 4: 1} for name in names])
        link.close()
        time.sleep(10)  # logd forgets a stream some seconds after its deletion
        figures = {"idle, % of a core": idle_percent(node, 10),
                   "memory, MiB": node.memory("RssAnon") / 2**20}
        node.restart()
        return {**figures, "memory after a restart, MiB": node.memory("RssAnon") / 2**20}


def many_chunk_files(settings: Settings, count: int) -> Figures:
    with Railgun(settings, settings.programs) as node:
        node.make_streams("large", 10)
        ids = [json.loads(output_of([*node.ctl(), "stream", "info", f"large-{number}", "-o",
                                     "json"]))["stream_id"] for number in range(10)]
        node.stop(0)
        made_up_chunks.write(node.path("data", "logd", "chunks"), count, ids)
        subprocess.run([*node.ctl(), "up", "--detach", "--timeout", "30m"], check=True,
                       capture_output=True)  # reads each file, and writes the index
        node.stop(0)
        ready = start_cold(node)
        node.find_daemons()
        while not os.path.exists(node.path("data", "logd", "reread")):
            time.sleep(1)  # the scan for damage begins after ten minutes
        return {"ready, s": ready, "idle with the scan, % of a core": idle_percent(node, 60),
                "memory, MiB": node.memory("RssAnon") / 2**20}


def quiet_streams(settings: Settings, turns: int) -> Figures:
    """In each turn of a small journal, 1,000 streams get a record of 10 bytes."""
    conf = ('journal = { file_size = "1M"; release_interval = "50ms"; };\n'
            'limits = { batch_size = "256K"; record_size = "256K"; };\n'
            'history = { journal = "2M"; };\ndb = { save_interval = "50ms"; };')
    with Railgun(settings, settings.programs, logd_conf=conf) as node:
        node.make_streams("quiet", 1000)
        output_of([*node.ctl(), "stream", "ensure", "busy", "--max-records", "1"])
        link = plain.Native(node.port())
        for _ in range(turns):
            link.call_all(plain.PUBLISH,
                          [{1: f"quiet-{number}", 2: {1: {1: "x" * 10}}} for number in range(1000)])
            for _ in range(13):
                link.call(plain.PUBLISH, {1: "busy", 2: {1: {1: "x" * 240_000}}})
            time.sleep(0.5)
        link.close()
        time.sleep(5)
        node.restart()
        sizes = [file.stat().st_size for file in os.scandir(node.path("data", "logd", "chunks"))
                 if file.name.endswith(".rgc")]
        return {"chunk files": len(sizes), "chunk files, MiB": sum(sizes) / 2**20,
                "memory after a restart, MiB": node.memory("RssAnon") / 2**20}


def read_bytes(node: Railgun) -> int:
    with open(f"/proc/{node.logd_pids[0]}/io", encoding="ascii") as file:
        return int(file.readline().split()[1])


def many_keys(settings: Settings, count: int) -> Figures:
    with Railgun(settings, settings.programs) as node:
        output_of([*node.ctl(), "stream", "ensure", "orders"])
        output_of([*node.ctl(), "put", "orders", "first", "x"])
        output_of([*node.ctl(), "get", "orders", "first"])
        for first in range(0, count, 100_000):
            lines = "".join(f"order.{number // 5}.{number % 5}:{number:0100}\n"
                            for number in range(first, first + 100_000))
            subprocess.run([*node.ctl(), "pub", "orders", "--key-delimiter", ":"], input=lines,
                           text=True, capture_output=True, check=True)
        node.restart()
        node.find_daemons()
        figures = {}
        for name, command in (("oldest key", ["get", "orders", "first"]),
                              ("missing key", ["read", "orders", "--key", "no", "--last-per-key"]),
                              ("five by prefix", ["read", "orders", "--filter", "order.7777.*"])):
            before, began = read_bytes(node), time.monotonic()
            output_of([*node.ctl(), *command])
            figures[f"{name}, ms"] = (time.monotonic() - began) * 1000
            figures[f"{name}, MiB read"] = (read_bytes(node) - before) / 2**20
        return {**figures, "memory, MiB": node.memory("RssAnon") / 2**20}


# name: what the size counts, two sizes, and the function
ROWS: dict[str, tuple[str, tuple[int, int], Callable[[Settings, int], Figures]]] = {
    "quiet-streams": ("turns of the journal with 1,000 quiet streams", (30, 300), quiet_streams),
    "deleted-streams": ("streams that were deleted for good", (2_800, 28_000), deleted_streams),
    "chunk-files": ("chunk files of 8 MiB, made up", (120_000, 1_200_000), many_chunk_files),
    "subjects": ("subjects of a JetStream stream", subjects.SUBJECTS, subjects.many_subjects),
    "account": ("streams of a JetStream account", subjects.STREAMS, subjects.many_streams),
    "objects": ("objects of a NATS bucket", subjects.OBJECTS, subjects.many_objects),
    "consumers": ("filtered consumers of a work queue", subjects.CONSUMERS,
                  subjects.many_consumers),
    "kafka-commits": ("partitions of a Kafka group", wide_gateways.PARTITIONS,
                      wide_gateways.short_lived_groups),
    "kafka-deletions": ("Kafka groups in one DeleteGroups", wide_gateways.DELETED_GROUPS,
                        wide_gateways.groups_deleted_together),
    "keys": ("keys in a stream, after a restart", (600_000, 6_000_000), many_keys),
    "last-per-key": ("records with different keys", last_per_key.SIZES, last_per_key.measure),
    "dead-letters": ("scattered dead letters", dead_letters.SIZES, dead_letters.measure),
}


def table(settings: Settings, names: list[str]) -> str:
    rows = []
    for name in names:
        title, sizes, measure = ROWS[name]
        small, large = (measure(settings, size) for size in sizes)
        begin = [title, f"{sizes[0]:,} / {sizes[1]:,}"]
        for figure in small:
            rows.append([*begin, figure, f"{small[figure]:,.1f} / {large[figure]:,.1f}"])
            begin = ["", ""]
    return report.table(["", "number", "figure", "result"], rows)
