"""Puts the tables of a run into the manual, between two comments such as `<!-- make bench -->` and
`<!-- end -->`, and a few of their figures into the README."""
import re
import sys

import batches
from comparison import OURS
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


def headline(load: str, ours: float, theirs: float) -> None:
    """Replace the figures of a load, if the README's table has it."""
    row = rf"(?m)^(\| {re.escape(load)} \|[^|]*\|) [\d,]+ (\| \w+:) [\d,]+"
    with open(README, encoding="utf-8") as file:
        text = re.sub(row, rf"\1 {ours:,.0f} \2 {theirs:,.0f}", file.read())
    with open(README, "w", encoding="utf-8") as file:
        file.write(text)


def write(text: str, sections: dict[str, Section], is_cluster: bool) -> None:
    replace(MANUAL, "bench-cluster" if is_cluster else "bench", PROCESSOR_TABLE.sub("", text))
    if is_cluster:
        rows = {f"publish and wait, {row}": ("single", row) for row in WRITERS}
        rows[f"{batches.PUBLISH}, in batches"] = "batches", batches.PUBLISH
        for load, (section, row) in rows.items():
            results = sections[section].results
            headline(load, results.median(row, OURS), results.median(row, JETSTREAM))
