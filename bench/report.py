"""Turns results into Markdown tables."""
import statistics
from collections.abc import Callable
from dataclasses import dataclass, field

from comparison import OTHER_BUILD, OURS, Results
from settings import Settings

NOT_SEALING = ", not sealing"


@dataclass
class Section:
    text: str
    results: Results = field(default_factory=Results)


def table(header: list[str], rows: list[list[str]]) -> str:
    lines = [header, ["---"] + ["---:"] * (len(header) - 1), *rows]
    return "".join(f"| {' | '.join(line)} |\n" for line in lines) + "\n"


def by_side(results: Results, corner: str, cell: Callable[[str, str], str]) -> str:
    return table([corner, *results.sides],
                 [[row, *(cell(row, side) if side in runs else "" for side in results.sides)]
                  for row, runs in results.runs.items()])


def ratio(results: Results, row: str, side: str, name: str) -> str:
    """Railgun's figure divided by that of this side."""
    if side.startswith(OURS):
        return ""
    return f" ({results.median(row, OURS, name) / results.median(row, side, name):.2f} ×)"


def sealing_note(results: Results, row: str, side: str) -> str:
    """Marks a figure if, in one of its rounds, Railgun should have sealed but has not."""
    runs = results.runs[row][side]
    return NOT_SEALING if any(run.get("sealed_mb", 1) <= 0 for run in runs) else ""


def rates(results: Results) -> str:
    def cell(row: str, side: str) -> str:
        return (f"{results.median(row, side):,.0f}" + ratio(results, row, side, "msgs_per_s")
                + sealing_note(results, row, side))
    return by_side(results, "records a second", cell)


def latencies(results: Results) -> str:
    def cell(row: str, side: str) -> str:
        p50, p99 = (results.median(row, side, name) for name in ("p50_us", "p99_us"))
        return f"{p50:,.0f} / {p99:,.0f}"
    return by_side(results, "µs, p50 / p99", cell)


def processor_times(results: Results) -> str:
    def cell(row: str, side: str) -> str:
        runs = results.runs[row][side]
        times = [statistics.median(run[name] / run["count"] * 1e6 for run in runs)
                 for name in ("client_cpu_s", "server_cpu_s")]
        return " + ".join(f"{us:,.{0 if us >= 10 else 1 if us >= 1 else 2}f}" for us in times)
    return by_side(results, "processor µs a record, clients + servers", cell)


def by_build(settings: Settings, cells_of: Callable[[str], dict[str, str]]) -> str:
    """A table without peers. `cells_of` measures the programs in a folder, once."""
    builds = {OURS: settings.programs, OTHER_BUILD: settings.against}
    columns = {name: cells_of(programs) for name, programs in builds.items() if programs}
    return table(["one round", *columns],
                 [[row, *(cells[row] for cells in columns.values())] for row in columns[OURS]])
