"""world: the cluster of a round, the streams under watch, and the judgement after each step."""

import json
import threading
from collections.abc import Callable, Iterator, Set
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import dataclass, field, replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from random import Random

from .compare import SLACK_MS, changes, may_go, overdue
from .nodes import Machine, Node
from .rows import HOUR_MS
from .verdict import Broken, Law, NotYet, Refused, eventually, expect, require
from .views import Record, View, see

DAY_S = 86400
RETURN_S = 20  # a jump of the clocks causes elections, and new leaders wait 15 s for consumers
KAFKA_KEEPS_MS = 7 * 24 * HOUR_MS
COMMANDS_SHOWN = 40


@dataclass(frozen=True)
class Setup:
    nodes: int
    has_store: bool
    has_quotas: bool

    @property
    def has_machines(self) -> bool:
        """Node N then shares its machine with node N + 3."""
        return self.nodes > 3


@dataclass
class Subject:
    """A stream under watch. A step changes `view` to what the server's answer has promised."""

    view: View
    dice: Random
    job_dice: Random  # see uses.JOB_USES
    free: set[str] = field(default_factory=set)  # what else the step may have changed
    makes_letters: bool = False  # dead letters may come at any time
    excuses: set[str] = field(default_factory=set)  # all exceptions that have applied to it
    passing: set[int] = field(default_factory=set)  # records whose removal may have begun
    ids: dict[str, Record] = field(default_factory=dict)
    joined_ms: dict[str, float] = field(default_factory=dict)  # each group was surely in use then

    @property
    def name(self) -> str:
        return self.view.name

    @property
    def path(self) -> str:
        return f"streams/{self.name}"

    @property
    def is_in_store(self) -> bool:
        """May some of its records be only there?"""
        return "time of expiry" in self.excuses


class Stop(Exception):
    """The round cannot go on. The reason was printed."""


class Receiver(BaseHTTPRequestHandler):
    """Accepts all pushes."""

    payloads: set[tuple[str, str]] = set()  # with the name of their stream

    def do_POST(self) -> None:
        with suppress(OSError, ValueError):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
            records = json.loads(body)["records"] if body[:1] == "{" else [{"payload": body}]
            self.payloads.update((self.path[1:], record["payload"]) for record in records)
            self.send_response(204)
            self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        pass


class World:
    def __init__(self, machine: Machine, setup: Setup, seed: str, keeps_going: bool) -> None:
        self.machine, self.setup, self.seed, self.keeps_going = machine, setup, seed, keeps_going
        self.dice = Random(seed)
        self.subjects: dict[str, Subject] = {}
        self.deleted: set[str] = set()  # subjects that an older catalogue still has
        self.ailments: set[str] = set()  # the reasons that the health may have for now
        self.exchanges: dict[str, list[str]] = {}
        self.users: list[object] = []  # as they were listed after the last change
        self.password = 0  # how often it was changed
        self.nodes: list[Node] = []
        self.store = machine.folder
        self.failures: list[Broken] = []
        self.unsure = 0
        self.has_jobs = False  # not in disasters: a table of timers may go back without its stream
        # From the last copy of the data until its loss. See `traffic`.
        self.clients_rest: Callable[[], AbstractContextManager[None]] = nullcontext
        self.wait_for_clients: Callable[[int], None] = lambda _: None  # to handle so many records
        server = ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.receiver = f"127.0.0.1:{server.server_port}"

    @property
    def node(self) -> Node:
        return self.nodes[0]

    def found_cluster(self) -> None:
        """Go on with new, empty nodes."""
        self.nodes = [Node(self.machine, at + 1) for at in range(self.setup.nodes)]
        for at, node in enumerate(self.nodes if self.setup.has_machines else []):
            node.env["RAILGUN_RAFTD_CLUSTER_MACHINE"] = f"m{at % 3 + 1}"
        programs = self.machine.programs
        self.machine.programs = self.machine.earlier or programs
        self.node.up()
        for node in self.nodes[1:]:
            self.join(node)
        self.wait_until_healthy()
        if self.machine.earlier:
            self.switch_to(programs)

    def switch_to(self, programs: Path) -> None:
        """An earlier release does not start if the level has been raised."""
        self.machine.remark(f"a restart with {programs}")
        for node in self.nodes:
            node.run("down")
        self.machine.programs = programs
        for node in self.nodes:
            node.up()
        self.wait_until_healthy()

    def join(self, node: Node) -> None:
        node.up("--join", eventually(lambda: self.node.run("cluster", "token")).strip())

    def equip(self) -> None:
        if self.setup.has_store:
            self.store = self.machine.folder / f"store-of-{self.node.dir.name}"
            self.store.mkdir()
            self.node.insist("store", "set", f"dir:{self.store}")
        if self.setup.has_quotas:
            self.node.insist(*"quota set default --streams 5000 --groups 5000 --bytes 1G".split())

    def wait_until_healthy(self) -> None:
        """A slow machine delays uploads and syncs, and pushes rightly miss removed records."""

        def check() -> None:
            for node in self.nodes:
                node.get("health")
                found = node.get("cluster")["health"]["reasons"]
                reasons = {each["kind"] for each in found}
                reasons -= {"store_behind", "store_down", "disk_slow", "disk_full", "push_lost"}
                reasons.discard("seal_behind")  # days may pass while the disk is full
                expect(reasons <= self.ailments, f"the cluster's health has {found}")

        eventually(check)

    def skip(self, seconds: int) -> None:
        self.machine.skip(seconds)
        self.wait_until_healthy()

    @contextmanager
    def quietly(self) -> Iterator[None]:
        """Leave the commands out of the list."""
        subject, self.machine.subject = self.machine.subject, None
        try:
            yield
        finally:
            self.machine.subject = subject

    @contextmanager
    def checking(self, law: Law, step: str, name: str = "") -> Iterator[None]:
        """Report a broken law. The stream with this name is then no longer watched."""
        outer, self.machine.subject = self.machine.subject, name
        try:
            yield
        except Broken as fault:
            self.failures.append(fault)
            commands = [
                text for of, text in self.machine.commands if of in ("", name.split("-")[0])
            ]
            if len(commands) > COMMANDS_SHOWN:
                commands[8 : 8 - COMMANDS_SHOWN] = ["... (TRACE=1 shows all)"]
            print(f"BROKEN law {law.value}: {step}: {name}: {fault}", *commands, sep="\n    ")
            self.subjects.pop(name, None)
            if not (self.keeps_going and name):
                raise Stop from None
        finally:
            self.machine.subject = outer

    def watch(self, name: str) -> Subject:
        view = eventually(lambda: see(self.node, name))
        seed = f"{self.seed} {name}"
        self.subjects[name] = Subject(view, Random(seed), Random(f"{seed} jobs"))
        return self.subjects[name]

    def idle_groups(self, subject: Subject) -> Iterator[str]:
        """Yield the groups that may expire by now."""
        now_ms = self.machine.now_ms()
        for name, group in subject.view.groups.items():
            ttl_ms = group.spec.number("inactive_ttl_ms") or KAFKA_KEEPS_MS * ("kafka" in name)
            if subject.joined_ms.setdefault(name, now_ms) + ttl_ms < now_ms + SLACK_MS and ttl_ms:
                yield name

    def changes(self, subject: Subject, new: View, free: Set[str]) -> list[str]:
        source = self.subjects.get(subject.name.removesuffix("-letters"))
        if subject.name.endswith("-letters") and (not source or source.makes_letters):
            free = free | {"new records"}
        idle = {f"group {name}" for name in self.idle_groups(subject)}
        passing = {f"record {at}" for at in subject.passing}
        return [*changes(subject.view, new, self.machine.now_ms() + 60_000, free | idle | passing)]

    def judge(self, subject: Subject, free: Set[str] = frozenset()) -> None:
        """Compare what clients see with what they should, and wait for what must go."""
        free, subject.free = free | subject.free, set()
        subject.excuses |= free

        def check() -> None:
            try:
                new = see(self.node, subject.name)
            except Refused as refusal:
                raise NotYet(refusal) from None
            now_ms, idle = self.machine.now_ms(), {*self.idle_groups(subject)}
            found = self.changes(subject, new, free)
            require(not found, "; ".join(found[:3]))
            subject.view = new
            held = replace(new, groups={n: g for n, g in new.groups.items() if n not in idle})
            subject.passing |= {
                at for at, r in new.records.items() if may_go(held, r, now_ms + SLACK_MS)
            }
            subject.makes_letters |= any(g.buries or g.is_push for g in new.groups.values())
            late = list(overdue(new, now_ms, subject.is_in_store))
            expect(not late, "; ".join(late[:3]))

        eventually(check, hurry=lambda: self.skip(61))

    def judge_all(self, law: Law, step: str, free: Set[str] = frozenset()) -> None:
        for name, subject in list(self.subjects.items()):
            with self.checking(law, step, name):
                self.judge(subject, free)
