"""stored: what the stored cluster, and each copy of its streams, must do beside its answers."""
from functools import partial

import queues
from gateways import Cluster
from nodes import expect, wait_for
from sites import Sites

# In the order of a restore from files.
STREAMS = (*queues.STREAMS, 'alarms', 'jobs', 'orders.dead', 'orders', 'payments', 'plain', 'clicks',
           'locks')


def expect_state(cluster: Cluster, number: int, is_restored: bool = False) -> None:
    """A restored group repeats what it had acknowledged above its floor."""
    def ctl(command: str) -> str:
        return cluster.must(number, *command.split())

    if is_restored:  # after a restore from files, delayed messages wait for this
        ctl(f'group resume {queues.RELAY} relay')
    queues.expect_stored(number)
    wait_for(lambda: ctl('read alarms -f %p;') == 'wake up;', lambda: cluster.said)
    jobs = 'high 1;' * is_restored + 'high 2;middle;low;'
    expect(ctl(f'consume jobs -g workers -n {jobs.count(";")} --prefetch 1 -f %p;'), jobs)
    expect(ctl('consume orders -g billing -n 1 --prefetch 1 -f %p'), 'order 3')
    expect(cluster.kafka_next(number, 1), 'k2,,click 2\n')
    ctl('pub payments paid --key ann --header shop=north --id invoice-1')
    expect(ctl('read payments -f %o,%p;'), '1,paid;')


mirrors = Sites(STREAMS, expect_state)
restores = Sites(STREAMS, partial(expect_state, is_restored=True))
