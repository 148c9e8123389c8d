"""timer_loads: the programs of timer_storm.py. Each load uses one stream, and judges it."""

import random
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime

import railgun
from gateway_node import wait_for
from table_loads import DAY, NUMBERS, Load

NEVER, ONCE, UNKNOWN = (0,), (1,), (0, 1)  # how many runs a timer may have


class Watched(Load):
    """Notes when each record is first seen, by the true time."""

    def __init__(self, client: railgun.Client, name: str) -> None:
        client.ensure_stream(name, timers=True, dedup="off")  # dedup would hide a second run
        self.name = name
        self.seen: list[tuple[railgun.Record, float]] = []
        self.followers = [self.watch]

    def watch(self, stream: railgun.Stream, _: random.Random) -> Iterator[bool]:
        with stream.read(len(self.seen) + 1, follow=True) as reader:
            while True:
                while record := reader.receive(0):
                    self.seen.append((record, time.time()))
                yield False

    def catch_up(self, stream: railgun.Stream) -> None:
        """Wait for all runs that are due now. They come before that of a later timer."""
        last = f"last {next(NUMBERS)}"
        stream.schedule(last, after=1)
        wait_for(lambda: any(record.text == last for record, _ in self.seen))
        with stream.read() as reader:
            for (seen, _), stored in zip(self.seen, reader, strict=False):
                assert (seen.offset, seen.text) == (stored.offset, stored.text), (seen, stored)


@dataclass
class Setting:
    """One call that sets a timer. Its payload is unique."""

    name: str
    earliest: float
    is_distant: bool  # it must still wait in the end, unless it is cancelled or moved
    runs: tuple[int, ...] = NEVER
    story: str = ""


class Reminders(Watched):
    """Timers are set, moved and cancelled, often just as they fire."""

    def __init__(self, client: railgun.Client) -> None:
        super().__init__(client, "reminders")
        self.settings: dict[str, Setting] = {}
        self.outcomes: Counter[str] = Counter()
        self.writers = [self.write] * 3

    def __str__(self) -> str:
        return f"{len(self.seen)} runs; {dict(self.outcomes)}"

    def note(self, setting: Setting, outcome: str, runs: tuple[int, ...]) -> None:
        setting.runs = runs
        setting.story += f"{time.strftime('%T')} {outcome}; "
        self.outcomes[outcome] += 1

    @contextmanager
    def changing(self, *settings: Setting | None) -> Iterator[None]:
        """Any other error says that nothing has changed."""
        try:
            yield
        except railgun.TimeoutError:
            for setting in filter(None, settings):
                self.note(setting, "no answer", UNKNOWN)
            raise

    def set(self, stream: railgun.Stream, dice: random.Random, old: Setting | None) -> Setting:
        payload, delay = str(next(NUMBERS)), dice.choice([0, 0.1, 0.3, 1, 5, 10, DAY])
        new = Setting(old.name if old else f"t{payload}", time.time() + delay, delay == DAY)
        self.settings[payload] = new
        at = datetime.fromtimestamp(new.earliest, UTC) if dice.random() < 0.5 else None
        with self.changing(old, new):
            timer = stream.schedule(payload, name=new.name, at=at, after=None if at else delay)
        self.note(new, "set", ONCE)
        if old and timer.change == "moved":
            self.note(old, "moved", NEVER)
        elif old and timer.change == "created":
            self.note(old, "too late to move", ONCE)
        elif old:
            self.note(old, "moved by a repeated request", NEVER if old.is_distant else UNKNOWN)
        return new

    def cancel(self, stream: railgun.Stream, setting: Setting) -> None:
        try:
            with self.changing(setting):
                stream.cancel(setting.name)
            self.note(setting, "cancelled", NEVER)
        except railgun.NotFoundError:
            assert time.time() > setting.earliest, f"it is gone early: {setting}"
            self.note(setting, "too late to cancel", ONCE)

    def write(self, stream: railgun.Stream, dice: random.Random) -> Iterator[bool]:
        """After an error, its names are not used again: a request may still be on its way."""
        mine: list[Setting] = []
        while True:
            choice = dice.random()
            old = mine.pop(dice.randrange(len(mine))) if mine and choice < 0.5 else None
            if old and choice < 0.25:
                self.cancel(stream, old)
            else:
                mine = [*mine[-4:], self.set(stream, dice, old)]
            yield True

    def settle(self, stream: railgun.Stream) -> None:
        last = max(each.earliest for each in self.settings.values() if not each.is_distant)
        wait_for(lambda: time.time() > last)
        wait_for(lambda: all(t.due and t.due.timestamp() > last + 60 for t in stream.timers()))
        self.catch_up(stream)

    def check(self, stream: railgun.Stream) -> None:
        runs = Counter(record.text for record, _ in self.seen)
        for record, seen in self.seen:
            if setting := self.settings.get(record.text):
                early = setting.earliest - seen
                assert early <= 0, f"{early:.6f} s early: {setting}"
        for timer in (stream.timer(each.name) for each in stream.timers()):
            assert timer.record
            setting = self.settings[timer.record.text]
            assert setting.is_distant, f"{setting} waits until {timer.due}"
            runs[timer.record.text] += 1
        for payload, setting in self.settings.items():
            assert runs[payload] in setting.runs, f"{runs[payload]} runs of {payload}: {setting}"


class Schedules(Watched):
    """Schedules run each second. One is set again and again; the others are soon cancelled."""

    def __init__(self, client: railgun.Client) -> None:
        super().__init__(client, "schedules")
        self.began = {"lasting": time.time()}
        self.ends: dict[str, int] = {}  # an offset after each confirmed cancel
        self.living: list[str] = []
        self.writers = [self.write]

    def __str__(self) -> str:
        return f"{len(self.seen)} records, {len(self.ends)} of {len(self.began)} cancelled"

    def write(self, stream: railgun.Stream, dice: random.Random) -> Iterator[bool]:
        while True:
            if dice.random() < 0.5:
                version = {"version": dice.choice("112")}
                stream.schedule("lasting", name="lasting", every=1, headers=version)
            elif len(self.living) < 10:
                name = f"s{next(NUMBERS)}"
                self.began[name] = time.time()
                stream.schedule(name, name=name, cron="* * * * * *")
                self.living.append(name)
            else:
                name = self.living.pop(0)
                if not stream.cancel(name).run_on_its_way:
                    self.ends[name] = stream.publish("cancelled")
            yield True

    def settle(self, stream: railgun.Stream) -> None:
        self.catch_up(stream)
        before = len(self.seen)
        wait_for(lambda: {"lasting", *self.living} <= {r.text for r, _ in self.seen[before:]})

    def check(self, stream: railgun.Stream) -> None:
        dues: defaultdict[str, float] = defaultdict(float)
        for record, seen in self.seen.copy():
            if (name := record.text) in self.began:
                header = dict(record.headers)["railgun-due"].decode()
                due = datetime.fromisoformat(header).timestamp()
                assert due > dues[name] + 0.99, f"{record} repeats the run of {header}"
                assert self.began[name] <= due <= seen, (record, header)
                assert record.offset <= self.ends.get(name, record.offset), f"cancelled: {record}"
                dues[name] = due


class Relay(Load):
    """Each job sets the timer of the next one, in a transaction. A lost run would end that."""

    name = "relay"

    def __init__(self, client: railgun.Client) -> None:
        stream = client.ensure_stream(self.name, timers=True)
        stream.ensure_group("workers", backoff=[0.1], priorities="strict")
        stream.publish("1")
        self.writers, self.followers = [], [self.work]
        self.last = 0

    def __str__(self) -> str:
        return f"{self.last} jobs"

    def work(self, stream: railgun.Stream, dice: random.Random) -> Iterator[bool]:
        with stream.consume("workers", transactional=True) as consumer:
            while True:
                if job := consumer.receive(0.2):
                    self.last, priority = int(job.text), dice.randrange(3)
                    timer = railgun.NewTimer(str(self.last + 1), after=0.05, priority=priority)
                    consumer.commit(job, {self.name: timer})
                yield job is not None

    def settle(self, stream: railgun.Stream) -> None:
        before = self.last
        wait_for(lambda: self.last > before + 1)

    def check(self, stream: railgun.Stream) -> None:
        with stream.read() as reader:
            for record in reader:
                assert int(record.text) == record.offset, record
