"""crashes: finds the traces of a crash in daemons' logs. crashes.c does the same for C."""

import re
from pathlib import Path

SANITIZER = r"(?:ERROR|WARNING): [A-Za-z]+Sanitizer:|: runtime error: "
CRASH = re.compile(rf"level=fatal |{SANITIZER}| signal=(?:4|6|7|8|11)\b")


def reports_in(folder: Path, files: str = "log/*.log") -> str:
    """Return the first report of a crash from each of these files below a folder."""
    reports = ""
    for file in sorted(filter(Path.is_file, folder.rglob(files))):
        text = file.read_text(errors="replace")
        if found := CRASH.search(text):
            start = text.rfind("\n", 0, found.start()) + 1
            reports += f"CRASH in {file}: {text[start : start + 8000]}\n"
    return reports
