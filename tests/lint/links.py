"""Check that links in Markdown lead somewhere, and that paths of our files, in any text, exist.

Usage: links.py       checks the files of the repository
       links.py DIR   checks the Markdown below DIR; paths only if DIR has sources, as in logd/
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path

# These files belong to earlier releases, are wrong on purpose, or are not text.
SKIPPED = re.compile(r"tests/(lint/bad/|fuzz/corpus/|compat/[^/]+/)")
PROGRAMS = "adminctl client common copier frontd logd pushd raftd routerd tierd".split()
FOLDERS = [*PROGRAMS, *"bench debian docker docs examples mk monitoring systemd tests".split()]
ENDINGS = "c|h|md|py|sh|proto|txt|mk|awk|yml|yaml|html|js|go"
PATH = re.compile(
    rf"(?:(?<![\w/.$}})>-])|(?<=doc/railgun/))((?:{'|'.join(FOLDERS)})/[\w/.-]+\.(?:{ENDINGS}))"
    r"(?![\w*]|\.\w)(#[\w-]+)?"
)
PAGE = re.compile(r"(?<![\w/.*$}-])\w[\w-]*\.md\b")
# Generated files, and names that stand for any name.
NOT_STORED = re.compile(r"\.pb-c\.|\.view\.|wire/(fields|settings)\.h|\bNAME\b")
QUOTED_FOLDER = re.compile(rf"`((?:{'|'.join(PROGRAMS)}|tests|docs)/[\w/-]+)`")
LINK = re.compile(r"\]\(([^)\s]+)\)")
FENCED = re.compile(r"^ *```.*?^ *```", re.M | re.S)


def prose(text: str) -> str:
    """Replace blocks of code by empty lines."""
    return FENCED.sub(lambda block: "\n" * block[0].count("\n"), text)


@cache
def anchors(page: Path) -> set[str]:
    """Return the anchors of a page's headings, as GitHub makes them."""
    found: set[str] = set()
    for heading in re.findall(r"^#+ +(.*)", prose(page.read_text()), re.M):
        name = re.sub(r"[^\w -]", "", LINK.sub("", heading).strip().lower()).replace(" ", "-")
        candidates = [name, *(f"{name}-{number}" for number in range(1, len(found) + 1))]
        found.add(next(candidate for candidate in candidates if candidate not in found))
    return found


def problem(target: Path, anchor: str) -> str:
    """Say what is wrong with a reference, or return ""."""
    if not target.exists():
        return "does not exist"
    is_missing = anchor and target.suffix == ".md" and anchor not in anchors(target)
    return "has no such heading" if is_missing else ""


def check_links(page: Path, text: str) -> Iterator[tuple[int, str]]:
    """Yield the line and the problem of each bad relative link."""
    for number, line in enumerate(prose(text).splitlines(), 1):
        for link in LINK.findall(re.sub(r"`[^`]*`", "", line)):
            name, _, anchor = link.partition("#")
            if ":" not in name and (what := problem(page.parent / name if name else page, anchor)):
                yield number, f"the link {link} {what}"


def check_paths(root: Path, file: Path, text: str, pages: set[str]) -> Iterator[tuple[int, str]]:
    """Yield the line and the problem of each bad path. It may begin in a folder above the file."""
    bases = [root / folder for folder in file.parents]
    for number, line in enumerate(text.splitlines(), 1):
        paths = PATH.findall(line) if "/" in line else []
        if file.suffix == ".md":
            modules = QUOTED_FOLDER.findall(line)  # a folder, or a source without its ending
            paths += [(name, "") for name in modules if not (root / f"{name}.c").exists()]
        for name, anchor in paths:
            problems = [problem(base / name, anchor[1:]) for base in bases]
            if all(problems) and not NOT_STORED.search(name):
                yield number, f"the path {name}{anchor} {problems[-1]}"
        for name in PAGE.findall(line) if ".md" in line else []:
            if name not in pages and not NOT_STORED.search(name):
                yield number, f"there is no page {name}"


def main(folder: str | None) -> int:
    """Print what is wrong. Return 1 if anything is."""
    root = Path(folder or ".")
    if folder:
        files = [page.relative_to(root) for page in root.rglob("*.md")]
    else:
        names = subprocess.check_output(["git", "ls-files", "-co", "--exclude-standard"], text=True)
        files = [Path(name) for name in names.splitlines() if not SKIPPED.match(name)]
    pages = {file.name for file in files}
    failed = not files
    for file in sorted(file for file in files if (root / file).is_file()):
        text = (root / file).read_text(errors="replace")
        found = list(check_links(root / file, text)) if file.suffix == ".md" else []
        if (root / "logd").is_dir():
            found += check_paths(root, file, text, pages)
        for number, what in found:
            print(f"{file}:{number}: {what}")
            failed = True
    if not files:
        print(f"links: nothing to check below {root}")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1] if len(sys.argv) > 1 else None))
