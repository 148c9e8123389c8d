"""Draws expressions, and prints their runs as croniter and Python's zones have them.

Usage: croniter_runs.py SEED. Each line has a zone, a time, its next two runs, and the expression.
croniter gets only local times, because it has other rules for changes of the clocks.
"""

import random
import sys
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from croniter import croniter  # type: ignore[import]

ZONES = "UTC Europe/Berlin America/New_York Australia/Lord_Howe Asia/Kathmandu America/Havana"
LIMITS = (0, 59), (0, 23), (1, 28), (1, 12), (0, 6), (0, 59)  # croniter has the second last
CASES = 1000


def draw_field(first: int, last: int) -> str:
    """A list never has all values: croniter would take that for a star."""
    low, high = sorted(random.sample(range(first, last + 1), 2))
    step = random.randint(2, 5)
    span = f"{low}-{min(high, low + last - first - 1)}"
    return random.choice(["*", "*", f"{low}", f"{low},{high}", span, f"*/{step}", f"{span}/{step}"])


def is_plain(local: datetime, zone: ZoneInfo) -> bool:
    """Do the clocks show this time exactly once?"""
    return zone.utcoffset(local.replace(fold=0)) == zone.utcoffset(local.replace(fold=1))


def run_after(time: datetime, expression: str, takes_either: bool) -> datetime:
    """Begin again with each March: on its way to a 31st, croniter skips the first days of it."""
    run: datetime = croniter(expression, time, day_or=takes_either).get_next(datetime)
    ends = [datetime(time.year + years, 3, 1) - timedelta(seconds=1) for years in (0, 1)]
    end_of_february = min(end for end in ends if end > time)
    return run if run <= end_of_february else run_after(end_of_february, expression, takes_either)


def draw_case() -> str:
    """Return a line, or nothing for a case that depends on those rules."""
    fields = [draw_field(*limits) for limits in LIMITS[: random.choice([5, 6])]]
    zone = ZoneInfo(random.choice(ZONES.split()))
    time = random.randrange(1_700_000_000, 2_100_000_000)
    local = datetime.fromtimestamp(time, zone).replace(tzinfo=None)
    takes_either = "*" not in fields[2] + fields[4]  # as in Vixie cron
    first = run_after(local, " ".join(fields), takes_either)
    second = run_after(first, " ".join(fields), takes_either)
    if not all(is_plain(each, zone) for each in (local, first, second)):
        return ""
    stamps = [str(int(each.replace(tzinfo=zone).timestamp())) for each in (first, second)]
    return " ".join([zone.key, str(time), *stamps, *fields[5:], *fields[:5]]) + "\n"


if __name__ == "__main__":
    random.seed(sys.argv[1])
    sys.stdout.writelines(draw_case() for _ in range(CASES))
