"""A model of changing the master key of the object store (raftd/store/master_keys.h).

Two nodes share a store. One stream has replicas on both, or only on node 1. In random order, the
operator changes the master key and destroys the old one as soon as `store status` allows it,
daemons die, and messages arrive late. Node 1 returns with an older copy of its data, or one or both
raftds lose their settings, and the operator gives the cluster the keys that he has saved. No step
may make the uploaded records unreadable, and in the end only the newest key is needed.

Without any one of the RULES, this must fail.

Not modelled: an older copy of the only raftd that knows a key; a majority of the replicas
that is set back.

Usage: keys.py [broken]    broken: leave out one rule after the other
"""
import os
import random
import sys
from typing import Callable, NamedTuple, Optional

RULES = {
    "keep": "a raftd keeps the keys that newer settings lack, until its logd is done with them",
    "forget": "a new session forgets what the node has said",
    "heard": "a node uses the store only after the other raftd has sent its settings",
    "all": "old keys are dropped only when all nodes are done",
    "head": "the head with the new wrapped key is in the store before the stream's state has it",
    "replace": "a key that no master key opens is replaced if nothing was uploaded with it",
    "newest": "`store status` says which key is the newest",
    "print": "the operator gets the new key before it is used",
    "refuse": "no master key is made for a store that has a stream",
    "check": "a key that is given back must open a stream in the store",
    "file": "all keys of the operator's file are given back",
}


class Settings(NamedTuple):
    changed: int
    newest: int  # master keys are numbered in the order in which they were made
    old: frozenset[int] = frozenset()

    def keys(self) -> frozenset[int]:
        return (self.old | {self.newest}) - {0}


FIRST = Settings(1, 1)
LOST = Settings(0, 0)
FOREIGN = -1  # the master key of another cluster


class Node:
    """The raftd and the logd of a node, and its replica of the stream."""

    def __init__(self) -> None:
        self.settings = FIRST
        self.logd: Optional[Settings] = None  # what logd knows; None: it has just started
        self.done = 0  # logd needs no old keys of the settings with this `changed`
        self.applied = 0  # entries of the log
        self.has_heard = True


class World:
    def __init__(self, seed: int, rules: set[str]) -> None:
        self.random = random.Random(seed)
        self.rules = rules
        self.nodes = [Node(), Node()]
        self.is_replicated = seed % 2 == 0
        self.clock = 1
        self.log: list[int] = []  # committed entries: the master key that wraps the stream's key
        self.proposed = 0  # an entry that may still be committed
        self.leader: Optional[Node] = None
        self.step = ""  # of the leader
        self.wrap = 0  # the master key that it uses
        self.late = 0  # a head of an earlier leader may still arrive
        self.heads: list[int] = []  # in the store; the last one is the newest
        self.has_objects = False
        self.saved = {1}  # the keys that the operator has
        self.copy: Optional[tuple[Settings, int, bool]] = None
        self.deaths = 2
        self.changes = 2
        self.is_lost = False  # a raftd has lost its settings

    # --- raftd ---

    def now(self) -> int:
        self.clock += 1
        return self.clock

    def known(self) -> frozenset[int]:
        return self.nodes[0].settings.keys() | self.nodes[1].settings.keys()

    def change_key(self, node: Node) -> None:
        if node.settings == LOST:
            return
        self.changes -= 1
        old = node.settings
        new = self.now()
        if "print" in self.rules:
            self.saved.add(new)
        node.settings = Settings(new, new, old.keys())

    def tell(self, node: Node, other: Node) -> None:
        mine, theirs = other.settings, node.settings
        other.has_heard = True
        if theirs.changed > mine.changed:
            is_done = other.done == mine.changed
            own = mine._replace(old=frozenset()).keys() if is_done else mine.keys()
            lacks = own - theirs.keys() if "keep" in self.rules else frozenset()
            changed = self.now() if lacks else theirs.changed
            other.settings = Settings(changed, theirs.newest, theirs.old | lacks)

    def drop_old(self, node: Node) -> None:
        others = self.nodes if "all" in self.rules else [node]
        if node.settings.old and all(o.done == node.settings.changed for o in others):
            node.settings = Settings(self.now(), node.settings.newest)

    def give_back(self, node: Node) -> None:
        """The operator gives the cluster his file, or a wrong one, and then keeps only this one."""
        if not self.is_lost or not self.heads:
            return
        file = {FOREIGN} if self.random.random() < 0.2 else self.saved
        if "check" in self.rules and self.heads[-1] not in file:
            return
        self.saved = file
        keys = node.settings.keys() | (file if "file" in self.rules else {max(file)})
        node.settings = Settings(self.now(), max(file), keys - {max(file)})

    def set_store(self, node: Node) -> None:
        """The operator sets the store without a key, and saves the one that is made."""
        if not self.known() and not ("refuse" in self.rules and self.heads):
            new = self.now()
            node.settings = Settings(new, new)
            self.saved = {new}

    def destroy_old(self, node: Node) -> None:
        newest = node.settings.newest
        if node.settings != LOST and not node.settings.old:
            later = {k for k in self.saved if k >= newest}
            self.saved = later if "newest" in self.rules else {newest}

    # --- logd ---

    def has_replica(self, node: Node) -> bool:
        return self.is_replicated or node is self.nodes[1]

    def ask(self, node: Node) -> None:
        if node.settings != LOST and (node.has_heard or "heard" not in self.rules):
            node.logd = node.settings

    def report(self, node: Node) -> None:
        needs = node.applied != 0 and self.log[node.applied - 1] != (node.logd or FIRST).newest
        node.done = node.logd.changed if node.logd and not needs else 0

    def apply(self, node: Node) -> None:
        if self.has_replica(node) and node.logd and node.applied < len(self.log):
            node.applied += 1
            node.done = 0

    def elect(self, node: Node, is_committed: bool) -> None:
        if self.has_replica(node) and node.logd:
            self.end_leader()
            if is_committed and self.proposed:
                self.log.append(self.proposed)
            self.proposed = 0
            self.leader = node
            node.applied = len(self.log)

    def end_leader(self) -> None:
        if self.step == "head":
            self.late = self.wrap
        self.leader = None
        self.step = ""

    def lead(self) -> None:
        """The next step of the leader."""
        node = self.leader
        if node is None or node.logd is None:
            return
        key = self.log[-1] if self.log else 0
        if self.step == "head":
            self.heads.append(self.wrap)
            self.propose()
        elif self.step == "first head":
            self.heads.append(self.wrap)
            self.has_objects = True
            self.step = ""
        elif self.step == "commit":
            self.log.append(self.proposed)
            self.proposed = 0
            node.applied = len(self.log)
            self.step = ""
        else:
            self.wrap = node.logd.newest
            if key == self.wrap:
                self.step = "first head"
            elif key in node.logd.keys():
                self.step = "head"
                if "head" not in self.rules:
                    self.propose()
            elif key == 0 or (not self.has_objects and "replace" in self.rules):
                self.propose()

    def propose(self) -> None:
        self.proposed = self.wrap
        self.step = "commit"

    # --- faults ---

    def kill(self, node: Node) -> None:
        self.deaths -= 1
        self.stop(node)

    def stop(self, node: Node) -> None:
        node.logd = None
        if node is self.leader:
            self.end_leader()

    def lose(self) -> None:
        self.is_lost = True
        for node in self.random.choice((self.nodes, self.nodes[:1], self.nodes[1:])):
            self.stop(node)
            node.settings = LOST
            node.done = 0

    def set_back(self) -> None:
        node, other = self.nodes[1], self.nodes[0]
        if self.copy is None or not node.settings.keys() <= other.settings.keys():
            return
        self.stop(node)
        node.settings, node.applied, had_objects = self.copy
        node.has_heard = False
        if "forget" in self.rules:
            node.done = 0
        if self.is_replicated:
            other.applied = len(self.log)
            other.done = 0
        else:
            del self.log[node.applied:]
            self.proposed = 0
            self.has_objects = had_objects

    def arrive(self) -> None:
        if self.late:
            self.heads.append(self.late)
            self.late = 0

    # --- a run ---

    def run(self) -> str:
        """Returns what went wrong, or an empty text."""
        copied, returned = sorted(self.random.sample(range(300), 2))
        for step in range(300):
            if step == copied:
                self.copy = (self.nodes[1].settings, self.nodes[1].applied, self.has_objects)
            if step == returned:
                self.random.choice((self.set_back, self.lose))()
            node, other = self.random.sample(self.nodes, 2)
            steps: list[Callable[[], None]] = [
                lambda: self.tell(node, other), lambda: self.drop_old(node),
                lambda: self.destroy_old(node), lambda: self.ask(node), lambda: self.report(node),
                lambda: self.apply(node), self.lead, self.lead, self.lead, self.arrive,
                lambda: self.elect(node, self.random.random() < 0.5)]
            if self.changes:
                steps.append(lambda: self.change_key(node))
            if self.deaths:
                steps.append(lambda: self.kill(node))
            if self.is_lost:
                steps += [lambda: self.give_back(node), lambda: self.set_store(node)]
            self.random.choice(steps)()
            if self.problem():
                return self.problem()
        return self.settle()

    def problem(self) -> str:
        known = self.known() | (self.saved if self.is_lost else set())
        if self.has_objects and self.log and self.log[-1] not in known:
            return "no node has the master key of the stream"
        if self.has_objects and not self.saved.intersection(self.heads[-3:]):
            return "the operator cannot restore the stream"
        return ""

    def settle(self) -> str:
        """All daemons run, and nothing else happens."""
        self.end_leader()
        for _ in range(100):
            if not self.known() or (self.has_objects and self.log[-1] not in self.known()):
                self.give_back(self.nodes[0])
                self.set_store(self.nodes[0])
        for _ in range(30):
            for node, other in (self.nodes, self.nodes[::-1]):
                self.tell(node, other)
                self.ask(node)
                self.apply(node)
                self.report(node)
                if self.leader is None:
                    self.elect(node, True)
                self.lead()
                self.drop_old(node)
        node = self.nodes[0]
        if self.log[-1] != node.settings.newest:
            return "the stream does not use the newest master key"
        return "an old master key is kept for ever" if node.settings.old else ""


def search(rules: set[str], seeds: int) -> str:
    first = int(os.environ.get("SEED") or 1) - 1
    for seed in range(first, first + seeds):
        problem = World(seed, rules).run()
        if problem:
            return f"{problem} (seed {seed})"
    return ""


def main() -> int:
    if sys.argv[1:] != ["broken"]:
        problem = search(set(RULES), 1000)
        print(problem or "no problem")
        return 1 if problem else 0
    result = 0
    for rule, text in RULES.items():
        problem = search(set(RULES) - {rule}, 100000)
        print(f"without '{text}': {problem or 'NO PROBLEM FOUND'}")
        result = result if problem else 1
    return result


if __name__ == "__main__":
    sys.exit(main())
