"""check: see check.sh."""
from argparse import Namespace

import questions
import reopen
from checks import check_configuration, count, judge, main
from gateways import Cluster, Nats
from nodes import KIT, wait_for
from receiver import Receiver


def check_gateways(cluster: Cluster) -> None:
    judge(cluster.kafka_next(2, 1) == 'k5,page=home,click 5\n', f'a group of Kafka goes on: {cluster.said}')
    with Nats(3) as nats:
        for stream in 'sales', 'tasks', 'alerts':
            config = nats.json(f'$JS.API.CONSUMER.INFO.{stream}.worker')['config']
            judge((config['max_deliver'], config['filter_subject']) == (5, stream + '.eu'), f'{stream}: {config}')
            judge(nats.take(stream, 'worker') == stream + ' 4', f'the consumer of {stream} goes on')


def check_stored_data(folder: str, arguments: Namespace) -> None:
    new, write = arguments.bin, arguments.write
    with Cluster(folder, KIT + '/data.tar.xz') as cluster, Receiver() as receiver:
        check_configuration(cluster, new)
        cluster.start_all(new)
        count(*questions.ask(cluster, 'data', new, 2, write))
        count(*questions.ask(cluster, 'after', new, 1, write))
        wait_for(lambda: 'news 8' in receiver.of('news'), lambda: 'the push does not go on')
        judge(receiver.of('news') == ['news 6', 'news 7', 'news 8'], f'the push goes on with {receiver.of("news")}')
        check_gateways(cluster)


main(check_stored_data, *reopen.checks_of(Cluster, 'data'))
