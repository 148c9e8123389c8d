"""rounds: the rounds that a seed stands for. Each has a cluster of its own."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from random import Random

from . import (
    archive,
    costs,
    disasters,
    erasures,
    interfaces,
    life,
    limits,
    maintenance,
    recoveries,
    rows,
    work,
)
from .world import Setup, World

STREAMS = 20  # of a seed, at least


@dataclass
class Round:
    name: str
    setup: Setup
    play: Callable[[World], None]


def free_space(trials: list[tuple[str, str]], world: World) -> None:
    for way, pressure in trials:
        costs.data_goes(world, way, pressure)
    costs.jobs_go_while_raftd_hangs(world)


def be_large(shape: rows.Settings, world: World) -> None:
    work.small_requests(world, shape)
    maintenance.verify_after_damage(world, "large")


def rounds_of(seed: int, only: str = "") -> list[Round]:
    """The longest come first. `only` leaves out all other drawn streams."""
    dice = Random(seed)
    draws = [(f"s{at}", draw) for at, draw in enumerate(rows.draw_all_pairs(dice, STREAMS))]
    odd = seed % 2 == 1
    setups = [
        Setup(3, seed % 3 != 0, odd),
        Setup(6, seed % 3 == 0, not odd),
        Setup(1, True, not odd),
        Setup(1, False, odd),
    ]
    rounds = []
    for at, setup in enumerate(setups):
        share = {name: draw for name, draw in draws[at :: len(setups)] if only in ("", name)}
        rounds.append(Round(f"life{at + 1}", setup, partial(life.live, draws=share)))

    def any_setup(has_store: bool) -> Setup:
        return Setup(dice.choice([1, 1, 1, 3]), has_store, dice.random() < 0.5)

    ways, shapes = dice.sample(list(costs.WAYS), len(costs.WAYS)), dice.sample(work.SHAPES, 2)
    for at, has_store in enumerate([True, False]):
        trials = [(way, dice.choice(list(costs.PRESSURES))) for way in ways[at::2]]
        rounds.append(Round(f"space{at + 1}", any_setup(has_store), partial(free_space, trials)))
        rounds.append(Round(f"work{at + 1}", any_setup(has_store), partial(be_large, shapes[at])))
    rounds.append(Round("quiet", Setup(1, not odd, odd), work.quiet_beside_busy))
    rounds.append(Round("idle", any_setup(False), life.idle_through_maintenance))
    rounds.append(Round("crowd", any_setup(odd), costs.crowd_comes_and_goes))
    for way, (_, clusters) in disasters.WAYS.items():
        share = {name: draw for name, draw in dice.sample(draws, 2) if only in ("", name)}
        setup = Setup(*dice.choice(clusters), dice.random() < 0.5)
        rounds.append(Round(f"back-{way}", setup, partial(disasters.survive, way, share)))
    rounds.append(Round("archive", any_setup(True), archive.outgrow_the_disks))
    rounds.append(Round("interfaces", Setup(3 if odd else 1, False, False), interfaces.compare))
    rounds.append(Round("wide", Setup(1, False, odd), work.read_a_wide_topic))
    for way, (_, clusters) in recoveries.WAYS.items():
        setup = Setup(*dice.choice(clusters), False)
        rounds.append(Round(f"kept-{way}", setup, partial(recoveries.recover, way)))
    for limit in limits.LIMITS:
        setup = Setup(dice.choice([1, 1, 3]), dice.random() < 0.2, False)
        rounds.append(Round(f"kept-at-{limit}", setup, partial(limits.meet, limit)))
    for limit in "disk", "bytes":
        setup = Setup(dice.choice([1, 1, 3]), False, False)
        rounds.append(Round(f"kept-drain-{limit}", setup, partial(limits.drain, limit)))
    for way in erasures.WAYS:
        rounds.append(Round(f"erase-{way}", Setup(3, True, False), partial(erasures.play, way)))
    rounds.append(Round("erase-outage", Setup(1, True, False), erasures.outlast_an_outage))
    return rounds
