"""make_lists: writes the manual's lists of errors, metrics and daemons' settings.

Usage: make_lists.py ADMINCTL            writes the pages in docs/reference
       make_lists.py ADMINCTL --check    fails if a page is outdated
"""

import json
import re
import subprocess
import sys
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
DAEMONS = "frontd", "logd", "raftd", "routerd", "tierd", "pushd"
LITERAL = r'"(?:[^"\\]|\\.)*"\s*'
HELP = rf'((?="[A-Z0-9])(?:{LITERAL})+)'


def table(titles: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table in Markdown."""
    lines = [titles, ["---"] * len(titles), *rows]
    return "".join(f"| {' | '.join(c.replace('|', r'&#124;') for c in line)} |\n" for line in lines)


def errors(adminctl: str) -> str:
    rows = [
        (str(each["code"]), f"`{each['name']}`", each["meaning"], each["retry"], each["remedy"])
        for each in json.loads(subprocess.check_output([adminctl, "explain", "-o", "json"]))
    ]
    return (
        "# Errors\n\nThe libraries, adminctl and the HTTP API report these errors. "
        "`adminctl explain CODE` prints one.\n\n"
        + table(("code", "name", "meaning", "retry?", "what to do"), rows)
    )


def metrics_in(source: str) -> Iterator[tuple[str, str]]:
    """Yield each metric of a C file with its help, which follows its name or its constant."""
    for constant, name in re.findall(r'(?:(\w+)\[\] = )?"(railgun_\w+)"', source):
        mention = rf"\(\s*out, {constant}" if constant else f'"{name}"'
        if found := re.search(rf'{mention}\s*,[^;"]*?{HELP}', source):
            text = "".join(json.loads(part) for part in re.findall(LITERAL, found[1]))
            yield name.replace("_us_", "_seconds_"), text


def metrics(_: str) -> str:
    text = (
        "# All metrics\n\n[Monitoring](../operate/monitor.md) says how to scrape these Prometheus "
        "metrics, and\n[the main metrics](metrics.md) have a page of their own.\n"
        "The gateway is a frontd. The metrics of single streams and groups are in logd's\n"
        "`/metrics/detailed`.\n"
    )
    for folder in *DAEMONS, "common":
        files = sorted((ROOT / folder).rglob("*.c"))
        found = dict(pair for file in files for pair in metrics_in(file.read_text()))
        rows = [(f"`{name}`", found[name]) for name in sorted(found)]
        title = "Shared by several daemons" if folder == "common" else folder
        text += f"\n## {title}\n\n" + table(("metric", "meaning"), rows)
    return text


def settings_in(conf: str) -> Iterator[tuple[str, str, str]]:
    """Yield the key, the default and the comment of each setting in a daemon's default file."""
    groups: list[str] = []
    comment: list[str] = []
    for line in map(str.strip, conf.splitlines()):
        key, _, value = line.partition(" = ")
        if line.startswith("#"):
            comment.append(line[2:])
            continue
        if value == "{":
            groups.append(key)
        elif line == "};":
            groups.pop()
        elif value:
            yield f"`{'.'.join([*groups, key])}`", f"`{value.removesuffix(';')}`", " ".join(comment)
        comment = []


def settings(_: str) -> str:
    text = (
        "# Settings of the daemons\n\n[Configure](../operate/configure.md) says where to put these "
        "settings. Streams, groups and exchanges\nhave [settings of their own](fields.md).\n"
    )
    for daemon in DAEMONS:
        rows = settings_in((ROOT / f"etc/{daemon}.conf").read_text())
        text += f"\n## {daemon}\n\n" + table(("key", "default", "meaning"), rows)
    return text


def main(adminctl: str, *options: str) -> int:
    pages = {"errors": errors, "all-metrics": metrics, "settings": settings}
    outdated = 0
    for name, make in pages.items():
        page = ROOT / f"docs/reference/{name}.md"
        text = make(adminctl) + "\n<!-- `make fields` writes this page. -->\n"
        if not options:
            page.write_text(text)
        elif page.read_text() != text:
            print(f"{page} is outdated: run `make fields`", file=sys.stderr)
            outdated = 1
    return outdated


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
