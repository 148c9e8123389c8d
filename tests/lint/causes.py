"""Check that no program decides by the words of our errors, except through common/base/causes.h.

It knows the text of an error by the name of its variable. Each cause needs a test that names it.
Usage: causes.py [FILE...]
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

HEADER = Path("common/base/causes.h")
PHRASES = dict(re.findall(r'#define PHRASE_(\w+) +"(.*)"', HEADER.read_text()))
# The second file reads the errors of a foreign program.
EXEMPT = "common/base/causes.c", "tierd/store/role.c"
TEXT = r"[^,;]*?(?:detail|why|reason|problem|cause|said|error|refusal)\b(?!->|\.(?!data))[^,;]*"
IN_C = re.compile(
    rf"\b(?:strstr|strcasestr|memmem)\({TEXT},"
    rf'|\b(?:strn?cmp|span_is|span_equal|span_begins_with)\({TEXT},\s*(?:span_of\()?"[^"]'
)
IN_JS = re.compile(
    r"\b(?:detail|error\.message)\??\.(?:includes|startsWith|endsWith|indexOf|match)\((?!PHRASE_)"
    r"|\.(?:test|exec)\([\w.]*(?:detail|error\.message)\)"
)


def git(*words: str) -> list[str]:
    return subprocess.check_output(["git", *words], text=True).split()


def problems_of(file: str) -> Iterator[str]:
    text = Path(file).read_text()
    for found in (IN_JS if file.endswith(".js") else IN_C).finditer(text):
        line = text.count("\n", 0, found.start()) + 1
        yield f"{file}:{line}: decides by wording: use common/base/causes.h"
    for name, phrase in re.findall(r'const PHRASE_(\w+) = "(.*)"', text):
        if PHRASES.get(name) != phrase:
            yield f"{file}: PHRASE_{name} differs from common/base/causes.h"


def main(files: list[str]) -> int:
    """Print what is wrong. Return 1 if anything is."""
    files = files or git("ls-files", "*.[ch]", "frontd/*.js", ":!tests", ":!bench")
    problems = [each for file in files if file not in EXEMPT for each in problems_of(file)]
    tested = git("grep", "-ohE", "CAUSE_[A-Z_]+", "tests/*_test.*")
    problems += [f"no test provokes CAUSE_{it}" for it in PHRASES if f"CAUSE_{it}" not in tested]
    for each in problems:
        print(each)
    return int(bool(problems))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
