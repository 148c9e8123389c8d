"""Puts the tables of a run into the manual, between two comments such as `<!-- make bench -->` and
`<!-- end -->`, and a few of their figures into the README."""
import re
import sys

MANUAL, README = "docs/reference/performance.md", "README.md"
ROUNDS_MIN = 3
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
    row = rf"(?m)^(\| {re.escape(load)} \|[^|]*\|[^|]*\|) [\d,]+ (\| \w+:) [\d,]+"
    with open(README, encoding="utf-8") as file:
        text = re.sub(row, rf"\1 {ours:,.0f} \2 {theirs:,.0f}", file.read())
    with open(README, "w", encoding="utf-8") as file:
        file.write(text)


def replace_section(text: str, title: str, body: str) -> str:
    pattern = rf"(?ms)^### {re.escape(title)}\n.*?(?=^### |^<!-- end -->)"
    text, count = re.subn(pattern, lambda _: f"### {title}\n\n{body}", text)
    if count != 1:
        sys.exit(f"{MANUAL} must have one section '{title}'")
    return text


def write_all(text: str, is_cluster: bool) -> None:
    replace(MANUAL, "bench-cluster" if is_cluster else "bench", PROCESSOR_TABLE.sub("", text))


def write_one(title: str, body: str) -> None:
    """The body names its machine, which may differ from that of the other sections."""
    with open(MANUAL, encoding="utf-8") as file:
        text = replace_section(file.read(), title, PROCESSOR_TABLE.sub("", body))
    with open(MANUAL, "w", encoding="utf-8") as file:
        file.write(text)
