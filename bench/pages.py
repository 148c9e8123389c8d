"""Writes the medians that for_manual.py has saved into the manual and the README."""
import json
import statistics
import sys
from pathlib import Path

import report
import startup
from beside_rabbit import FULL, PACED
from comparison import OURS, Results
from gateways import ONE_REQUEST

FOLDER = Path("build/bench-manual")
PARTS = "kafka-1", "kafka-3", "nats", "rabbit-1", "rabbit-3", "start"
BEGIN, END = "<!-- make bench-manual -->", "<!-- end -->"


def pair(results: Results, row: str, name: str, digits: int = 0) -> list[str]:
    """Railgun's figure, and that of the other system."""
    return [f"{results.median(row, side, name):,.{digits}f}"
            + report.sealing_note(results, row, side) for side in results.sides]


def tables(parts: dict[str, Results]) -> str:
    def by_nodes(system: str, row: str, name: str, digits: int = 0) -> list[str]:
        return [cell for nodes in (1, 3)
                for cell in pair(parts[f"{system}-{nodes}"], row, name, digits)]

    nats = parts["nats"]
    return (report.table(["Kafka's tools, MB a second", f"{OURS}, one node", "Kafka, one node",
                          f"{OURS}, three nodes", "Kafka, three nodes"],
                         [[row, *by_nodes("kafka", row, "mb_per_s")]
                          for row in parts["kafka-1"].runs])
            + report.table(["nats.go, messages a second", f"{OURS}, one node", "nats-server"],
                           [[row, *pair(nats, row, "msgs_per_s")] for row in nats.runs
                            if row != ONE_REQUEST]
                           + [[f"{ONE_REQUEST}: µs, p50", *pair(nats, ONE_REQUEST, "p50_us")],
                              [f"{ONE_REQUEST}: µs, p99", *pair(nats, ONE_REQUEST, "p99_us")]])
            + report.table(["PerfTest", f"{OURS}, one node", "RabbitMQ, classic queues",
                            f"{OURS}, three nodes", "RabbitMQ, quorum queues"], [
                ["messages a second, confirmed", *by_nodes("rabbit", FULL, "confirmed")],
                ["paced: ms until confirmed, p99", *by_nodes("rabbit", PACED, "confirm_p99", 1)],
                ["paced: ms until consumed, p99", *by_nodes("rabbit", PACED, "consumer_p99", 1)]])
            + startup.table(parts["start"], startup.ROWS[::2]))


def headlines(parts: dict[str, Results]) -> str:
    kafka = pair(parts["kafka-3"], "produce", "mb_per_s")
    nats = pair(parts["nats"], "JetStream: publish", "msgs_per_s")
    rabbit = pair(parts["rabbit-3"], FULL, "confirmed")
    return f"""\
| load | client | per second | Railgun | other system |
| --- | --- | --- | ---: | ---: |
| produce | Kafka's load tool, three nodes | MB | {kafka[0]} | Kafka: {kafka[1]} |
| JetStream: publish | nats.go, one node | records | {nats[0]} | NATS: {nats[1]} |
| publish with confirms | PerfTest, three nodes | messages | {rabbit[0]} | RabbitMQ: {rabbit[1]} |

"""


def replace(page: Path, text: str) -> None:
    before, _, rest = page.read_text(encoding="utf-8").partition(BEGIN)
    _, end, after = rest.partition(END)
    if not end:
        sys.exit(f"{page} lacks the comments {BEGIN} and {END}")
    page.write_text(f"{before}{BEGIN}\n\n{text}{END}{after}", encoding="utf-8")
    print(f"wrote {page}")


def main() -> None:
    if missing := [part for part in PARTS if not (FOLDER / f"{part}.json").exists()]:
        sys.exit(f"figures are missing: run make bench-manual PARTS='{' '.join(missing)}'")
    saved = [json.loads((FOLDER / f"{part}.json").read_bytes()) for part in PARTS]
    if len({(each["machine"], each["railgun"]) for each in saved}) > 1:
        sys.exit(f"the files in {FOLDER} come from different machines or versions of Railgun")
    parts = {part: Results(each["sides"], each["runs"]) for part, each in zip(PARTS, saved)}
    versions = dict.fromkeys(each["versions"] for each in saved if each["versions"])
    syncs = [each["sync_us"] for each in saved]
    sync = f"{statistics.median(syncs):,.0f} µs"
    replace(Path("docs/reference/performance.md"),
            f"- Machine: {saved[0]['machine']}\n"
            f"- Disk: a write and `fdatasync` take {sync} ({min(syncs):,.0f} to {max(syncs):,.0f} "
            "in the course of the run)\n"
            f"- Versions: Railgun {saved[0]['railgun']}, {', '.join(versions)}\n\n{tables(parts)}")
    replace(Path("README.md"),
            f"{headlines(parts)}On this disk, a write and a sync take {sync}.\n\n")


if __name__ == "__main__":
    main()
