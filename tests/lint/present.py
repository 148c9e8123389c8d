"""Check that only the pages about upgrades name levels and old versions.

Usage: present.py [PAGE...]
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

from links import LINK

UPGRADE = Path("docs/operate/upgrade.md")
DETAILS = Path("docs/reference/upgrade-details.md")
LEVEL = re.compile(r"(?<!API )\blevels?\s+[2-9]\b|\bcluster('s)?\s+levels?\b", re.I)
VERSION = re.compile(r"(?<![\w.])0\.\d+\.\d+(?!\.?\d)")
# Release notes have versions as headings, and a measurement names what was measured.
ALLOWED = re.compile(r"^## [\d.]+$|<!-- make .*?<!-- end -->", re.M | re.S)


def old_versions() -> list[str]:
    """Return all versions of Railgun but the newest."""
    return re.findall(r"^railgun \((.*?)\)", Path("debian/changelog").read_text(), re.M)[1:]


def problems(page: Path) -> Iterator[str]:
    """Yield each mention of a level or an old version, also within a link or across lines."""
    text = ALLOWED.sub(lambda part: "\n" * part[0].count("\n"), page.read_text())
    text = LINK.sub("", text).replace("[", "")
    versions = [found for found in VERSION.finditer(text) if found[0] in old_versions()]
    for found in (*LEVEL.finditer(text), *versions):
        line = text.count("\n", 0, found.start()) + 1
        yield f"{page}:{line}: '{' '.join(found[0].split())}' belongs in {DETAILS}"


def main(names: list[str]) -> int:
    """Print what is wrong. Return 1 if anything is."""
    patterns = names or ["*.md", "docs/**/*.md", "sdk/*/README.md"]
    pages = {page for pattern in patterns for page in Path().glob(pattern)} - {UPGRADE, DETAILS}
    wrong = [problem for page in sorted(pages) for problem in problems(page)]
    for problem in wrong:
        print(problem)
    return int(bool(wrong) or not pages)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
