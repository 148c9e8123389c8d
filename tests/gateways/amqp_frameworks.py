"""Celery, Spring AMQP, NestJS and Symfony lose no confirmed job while nodes are killed in turn.

    amqp_frameworks.py BUILD_DIR KILLS [celery | newest | quorum | spring | nest | symfony]...

Needs PyPI, Maven Central and npm.
"""

import random
import sys
import traceback
from collections.abc import Callable
from contextlib import ExitStack, nullcontext

from amqp_programs import Celery, Nest, Program, Spring, Symfony
from gateway_cluster import Cluster, enter_network
from gateway_node import SEED

PROGRAMS: dict[str, Callable[[], Program]] = {
    # After a reconnect, it lowers its prefetch for each countdown of the old connection.
    "celery": lambda: Celery("5.6.2", for_tomorrow=60, prefetch=50),
    "newest": lambda: Celery("5.7.0"),
    "quorum": lambda: Celery("5.7.0", "quorum"),
    "spring": Spring,
    "nest": Nest,
    "symfony": Symfony,
}


def storm(program: Program, cluster: Cluster) -> None:
    chance = random.Random(SEED)
    program.urls = [f"amqp://{node.address('amqp')}" for node in cluster.nodes]
    for role in program.roles:
        program.start(role)
    program.work(10)
    program.check_monitor()
    for kill in range(int(sys.argv[2])):
        program.work(chance.randint(5, 30))
        with ExitStack() as outage:
            with nullcontext() if kill % 2 else program.backlog():
                outage.enter_context(cluster.kill((SEED + kill) % 3))
            program.work(20)
        cluster.wait_until_healthy()
    program.check_monitor()
    program.work(10)
    program.stop("client")
    program.wait_for(lambda: not program.unfinished())
    print(f"ok {program.name}: {len(program.events('confirmed'))} jobs", flush=True)


def main() -> None:
    programs = [PROGRAMS[name]() for name in sys.argv[3:] or PROGRAMS]
    if not enter_network():
        sys.exit(1)
    failed = 0
    for site, program in enumerate(programs):
        with ExitStack() as stack:
            cluster = Cluster(stack, "--amqp", site=site)
            try:
                with program:
                    storm(program, cluster)
            except Exception:
                failed += 1
                traceback.print_exc()
                print(*(node.log()[-2000:] for node in cluster.nodes), sep="\n", flush=True)
    print(f"{len(programs) - failed} passed, {failed} failed")
    sys.exit(failed != 0)


if __name__ == "__main__":
    main()
