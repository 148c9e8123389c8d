"""The rows for erasing 1,000 keys among 10 GB, while a small program publishes."""
import glob
import os
import time
from collections.abc import Callable
from functools import partial

import large_jobs
import report
from neighbours import SmallProgram, seconds_of
from our_server import Railgun
from processes import output_of
from report import Section
from settings import Settings
from small_program import STREAM

KEYS, PARTS = 1000, 200  # the stream is published in so many parts
WORKS = {  # by column: the format of the keys for `seq`
    "keys in one place": "near.%g",
    "keys all over": "far.%g",
}


def fill(server: Railgun, records: int) -> None:
    """The keys `far` lie after each part, and the keys `near` after the first."""
    def publish(lines: str) -> None:
        large_jobs.run(server, *server.ctl(), "pub", "bulk", "-K", ":", fed_by=lines)

    size = large_jobs.RECORD_BYTES
    for part in range(PARTS):
        publish(f"base64 -w {size} /dev/urandom | head -n {records // PARTS} | nl -s : -w 1")
        publish(f"seq -f far.%g:secret {part + 1} {PARTS} {KEYS}")
        if part == 0:
            publish(f"seq -f near.%g:secret {KEYS}")


def files(*folders: str) -> set[tuple[str, int]]:
    """Chunk files and objects with records. A file that is written again has another inode."""
    paths = [path for folder in folders for path in glob.glob(f"{folder}/**/*.rgc", recursive=True)]
    return {(path, os.stat(path).st_ino) for path in paths}


def erase(server: Railgun, key_format: str) -> None:
    large_jobs.run(server, *server.ctl(), "stream", "erase", "bulk", "--keys-from", "-", "--wait",
                   "--timeout", "10m", "--yes", "bulk", fed_by=f"seq -f {key_format} {KEYS}")


def columns_of(server: Railgun, store: str) -> dict[str, dict[str, str]]:
    publisher = SmallProgram(server, "railgun", server.port())
    disk = SmallProgram(server, "disk", os.path.join(server.folder, "bare"))
    chunks = server.path("data", "logd", "chunks")

    def measure(job: Callable[[], None]) -> dict[str, str]:
        before = files(chunks), files(store)
        publisher.start_or_stop()
        disk.start_or_stop()
        seconds = seconds_of(job)
        waits = publisher.start_or_stop(), disk.start_or_stop()
        return {"seconds": f"{seconds:.0f}",
                "chunk files replaced": f"{len(before[0] - files(chunks))} of {len(before[0])}",
                "objects replaced": f"{len(before[1] - files(store))} of {len(before[1])}",
                **{f"{name} wait in ms, a small program's / the bare disk's":
                   " / ".join(f"{each[name]:.0f}" for each in waits) for name in ("p99", "longest")}}

    columns = {column: measure(partial(erase, server, keys)) for column, keys in WORKS.items()}
    # The longest wait grows with the time, so this column takes as long as the others.
    seconds = max(int(cells["seconds"]) for cells in columns.values())
    return columns | {"no erasure": measure(partial(time.sleep, seconds))}


def on_one_node(settings: Settings) -> Section:
    records = 1_000_000 if settings.quick else 10_000_000
    with Railgun(settings, settings.programs) as server:
        store = os.path.join(server.folder, "store")
        os.mkdir(store)
        output_of([*server.ctl(), "store", "set", f"dir:{store}"])
        for stream in STREAM, "bulk":
            output_of([*server.ctl(), "stream", "ensure", stream])
        fill(server, records)
        large_jobs.run(server, *server.ctl(), "store", "ship", "--timeout", "10m")
        erase(server, "none.%g")  # seals what the journal still has
        os.sync()
        columns = columns_of(server, store)
    gigabytes = records * large_jobs.RECORD_BYTES / 1e9
    text = f"{KEYS:,} keys among {gigabytes:.0f} GB of random text, with a folder as object store."
    rows = [[row, *(cells[row] for cells in columns.values())] for row in columns["no erasure"]]
    return Section(f"{text}\n\n{report.table(['one round', *columns], rows)}")
