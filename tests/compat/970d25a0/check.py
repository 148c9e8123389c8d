"""check: see check.sh, which builds the programs of the release and then runs this."""
from argparse import Namespace

import questions
import upgrade
from checks import check_configuration, check_program, count, judge, main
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


def check_all_at_once(folder: str, arguments: Namespace) -> None:
    old, new, write = arguments.old + '/bin', arguments.bin, arguments.write
    with Cluster(folder, KIT + '/data.tar.xz') as cluster, Receiver() as receiver:
        check_configuration(cluster, new)
        cluster.start_all(new)
        count(*questions.ask(cluster, 'data', new, 2, write))
        count(*questions.ask(cluster, 'data', old, 3))
        count(*questions.ask(cluster, 'after', new, 1, write))
        wait_for(lambda: 'news 8' in receiver.of('news'), lambda: 'the push does not go on')
        judge(receiver.of('news') == ['news 6', 'news 7', 'news 8'], f'the push goes on with {receiver.of("news")}')
        check_gateways(cluster)
        check_program(cluster, arguments, 'order 2\norder 5\n')
    if not write and not arguments.without_upgrade:
        upgrade.run_alone(folder + '/alone', old, new)
        count(1, 0)


def check_node_by_node(folder: str, arguments: Namespace) -> None:
    upgrade.run(folder, arguments.old, arguments.bin,
                lambda cluster, programs: count(*questions.ask(cluster, 'data', programs)))
    count(1, 0)


main(Cluster, check_all_at_once, check_node_by_node)
