"""plan: the names of trials, and which faults each message of an operation gets.

The name `purge/far/cut/logd.b-frontd.a/LOG_PURGE.reply/1` has the operation, the layout, the fault,
the sender and the receiver, the message, and which of these messages it is.
"""

import re
from collections import Counter
from fnmatch import fnmatchcase
from typing import NamedTuple

from .cluster import FAR, Layout
from .injector import KINDS, TYPES
from .scene import Operation

# Daemons send these by the clock, or for ephemeral messages, which a fault may lose.
BACKGROUND = re.compile("HEALTH_|STARTS|STATUS|TIER_|ROUTE_|ES_|RS_|LOG_FITNESS|CATALOG_SIGN")
# These only ask or tell how far a daemon is.
PROGRESS = re.compile("REVISION|_SEEN|_CONFIRM|STREAM_INFO|_COUNTS|_LEADS|ECHO")
REPEATS_MAX = 3  # more messages of one type between two daemons get no faults


class Message(NamedTuple):
    sender: str  # such as "logd.b"
    receiver: str
    kind: int
    type: int

    def __str__(self) -> str:
        return f"{self.sender}-{self.receiver}/{TYPES[self.type]}.{KINDS[self.kind]}"


class Trial(NamedTuple):
    operation: Operation
    layout: Layout
    fault: str
    message: Message
    nth: int

    def __str__(self) -> str:
        return f"{self.operation.name}/{self.layout.name}/{self.fault}/{self.message}/{self.nth}"


def is_chosen(name: str, only: str) -> bool:
    """`only` has patterns with commas between them. A pattern or a name may lack its last parts."""
    return not only or any(
        all(map(fnmatchcase, name.split("/"), pattern.split("/"))) for pattern in only.split(",")
    )


def faults_at(message: Message, nth: int, layout: Layout, has_undo: bool) -> list[str]:
    name = TYPES[message.type]
    leaders = f"logd.{layout.streams_at}", f"raftd.{layout.catalog_at}"
    is_raft, is_progress = name.endswith("_RAFT"), bool(PROGRESS.search(name))
    asks_work = KINDS[message.kind] == "request" and not is_progress
    # A leader has written the entry, and no follower has it yet.
    proposes = is_raft and nth == 1 and message.sender in leaders
    # Can another node stand in for the receiver? A logd asks only the raftd of its own node.
    is_to_logd = message.receiver.startswith("logd")
    can_replace = layout.replicas > 1 and (is_to_logd or not message.sender.startswith("logd"))
    is_stored = message.sender.startswith(("logd", "raftd"))
    wanted = {
        "cut": not is_raft or nth == 1,
        "late": not is_raft or proposes,  # one slow follower delays nothing
        "crash": is_stored and (proposes or not (is_raft or is_progress)),
        "handover": layout == FAR and (proposes or (asks_work and message.receiver in leaders)),
        "stall": has_undo and asks_work and can_replace,
    }
    return [fault for fault, is_wanted in wanted.items() if is_wanted]


def bystander(messages: Counter[Message]) -> str:
    """Each node has a frontd and a gateway. Return which the operation does not use.

    Both follow the catalogue in the same way, so other operations try its messages."""
    asking = {
        message.sender.split(".")[0]
        for message in messages
        if KINDS[message.kind] == "request" and not BACKGROUND.match(TYPES[message.type])
    }
    unused = {"frontd", "gateway"} - asking
    return unused.pop() if len(unused) == 1 else "none"


def plan(
    operation: Operation, layout: Layout, messages: Counter[Message], has_undo: bool
) -> list[Trial]:
    trials: dict[object, Trial] = {}
    unused = bystander(messages)
    for message, count in sorted(messages.items()):
        if BACKGROUND.match(TYPES[message.type]) or unused in message.sender + message.receiver:
            continue
        for nth in range(1, min(count, REPEATS_MAX) + 1):
            for fault in faults_at(message, nth, layout, has_undo):
                # A daemon sends an event to all its peers at once, so one copy stands for all.
                is_broadcast = fault in ("crash", "handover") and KINDS[message.kind] == "event"
                key = fault, message._replace(receiver="") if is_broadcast else message, nth
                trials.setdefault(key, Trial(operation, layout, fault, message, nth))
    return list(trials.values())
