"""Puts the tables of a run into the manual and the README, between two comments such as
`<!-- make bench -->` and `<!-- end -->`."""
import re
import sys

import batches
import peer_programs
import report
from comparison import OURS
from partitions import PARTITIONS, WORKS
from report import Section
from single_records import JETSTREAM, WRITERS

MANUAL, README = "docs/reference/performance.md", "README.md"
PROCESSOR_TABLE = re.compile(r"^\| processor µs a record.*\n(\|.*\n)+\n", re.MULTILINE)


def replace(path: str, target: str, text: str) -> None:
    with open(path, encoding="utf-8") as file:
        before, begin, rest = file.read().partition(f"<!-- make {target} -->")
    _, end, after = rest.partition("<!-- end -->")
    if not end:
        sys.exit(f"{path} lacks the comments <!-- make {target} --> and <!-- end -->")
    with open(path, "w", encoding="utf-8") as file:
        file.write(f"{before}{begin}\n\n{text}{end}{after}")


def headlines(sections: dict[str, Section], is_cluster: bool) -> str:
    """The README's table. For Valkey it has the faster of its two clients."""
    single, batch = sections["single"].results, sections["batches"].results
    rows = {f"publish and wait, {row}": (single, row) for row in WRITERS}
    rows |= {f"{row}, in batches": (batch, row) for row in (batches.PUBLISH, batches.CONSUME)}
    columns = {OURS: [OURS], f"NATS {JETSTREAM}": [JETSTREAM]}
    if not is_cluster:
        valkey = peer_programs.valkey_name()
        columns[valkey] = [valkey, f"{valkey}, one thread"]
    cells = [[title, *(format(max(results.median(row, side) for side in sides
                                  if side in results.runs[row]), ",.0f")
                       for sides in columns.values())]
             for title, (results, row) in rows.items()]
    corner = f"records a second, {'three replicas' if is_cluster else 'one node'}"
    return report.table([corner, *columns], cells)


def real_loads(sections: dict[str, Section]) -> str:
    """The README's tables for records of 1 KiB."""
    results = sections["partitions"].results
    cells = [[verb, *(format(results.median(f"{verb}, {name}", OURS), ",.0f")
                      for name in PARTITIONS)] for verb in WORKS]
    text = report.table(["the same with librdkafka and 1 KiB", *PARTITIONS], cells)
    if "production" in sections:
        text += "With 1 ms for each round trip and each sync:\n\n"
        text += sections["production"].text.partition("\n\n")[0] + "\n\n"
    return text


def write(text: str, sections: dict[str, Section], versions: str, is_cluster: bool) -> None:
    target = "bench-cluster" if is_cluster else "bench"
    replace(MANUAL, target, PROCESSOR_TABLE.sub("", text))
    tables = headlines(sections, is_cluster) + real_loads(sections)
    named = versions.partition(", Mosquitto")[0]  # these tables have no column for it
    replace(README, target, f"{tables}{named}.\n\n")
