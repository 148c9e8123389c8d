"""copies: what each copy of the stored streams must have, beside their records."""
import clients
from gateways import Cluster, Nats
from nodes import expect
from sites import Sites

STREAMS = ('prices', 'orders', 'recent', 'full', 'clicks', 'paid', 'sales')


def expect_positions(cluster: Cluster, number: int) -> None:
    """The groups go on where they were, and pass over removed records."""
    expect(cluster.must(number, *'consume orders -g billing -n 3 --prefetch 1 -f %o,'.split()), '11,1501,1503,')
    expect(cluster.kafka_next(number, 1), 'k0,,click 6\n')
    with Nats(number) as nats:
        expect(nats.take('sales', 'worker'), 'sale 3')


def expect_state(cluster: Cluster, number: int) -> None:
    clients.expect_settings(number)
    expect_positions(cluster, number)


sites = Sites(STREAMS, expect_state)
