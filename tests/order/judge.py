"""judge: no client may notice a fault while its frontd lives and a majority is up."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from laws.verdict import Broken, Late, Unsure, eventually, expect

from .cluster import Node
from .scene import Case


class Finding(Exception):
    """A fault has shown."""


def outcome_of(act: Callable[[], object]) -> object:
    """Return the answer or the error."""
    try:
        return act()
    except Broken as error:
        return error


def check_state(case: Case, nodes: list[Node], state: object, otherwise: str) -> None:
    def check(node: Node, look: Callable[[Node], object]) -> None:
        seen = look(node)
        expect(seen == state, f"{seen!r} instead of {state!r}")

    for letter, node in zip("abc", nodes):
        if case.look is None:
            return
        if case.lags:
            seen = outcome_of(partial(eventually, partial(check, node, case.look)))
            if isinstance(seen, Broken):
                raise Finding(f"{otherwise} at node {letter}: {seen}")
        elif isinstance(seen := outcome_of(partial(case.look, node)), Broken):
            raise Finding(f"error in the look at node {letter}: {seen}")
        elif seen != state:
            raise Finding(f"{otherwise} at node {letter}: {seen!r} instead of {state!r}")


def check_answer(case: Case, outcome: object) -> None:
    if not isinstance(outcome, Broken) and outcome != case.answer:
        raise Finding(f"wrong answer: {outcome!r} instead of {case.answer!r}")


def judge(case: Case, outcome: object, nodes: list[Node]) -> None:
    """The answer must be right, and the change must be in effect on all nodes."""
    check_answer(case, outcome)
    if not isinstance(outcome, Broken):
        check_state(case, nodes, case.state, "not in effect")
        return
    is_done = False
    if case.look is not None:
        is_done = outcome_of(partial(eventually, partial(case.look, nodes[-1]))) == case.state
    if is_done and not isinstance(outcome, Unsure):
        raise Finding(f"refused, but done: {outcome}")
    raise Finding(f"error{', but done' * is_done}: {outcome}")


def take_back(case: Case, node: Node) -> None:
    """Undo the change while a daemon stands still, which may leave the undo unconfirmed."""

    def attempt() -> None:
        assert case.undo and case.look
        with suppress(Unsure):
            case.undo(node)
        seen = case.look(node)
        expect(seen == case.undone, f"{seen!r} instead of {case.undone!r}")

    try:
        eventually(attempt)
    except Late as error:
        raise Finding(f"the change cannot be undone: {error}") from None
