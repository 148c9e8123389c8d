"""check: see check.sh."""
from argparse import Namespace
from pathlib import Path

import answers
import questions
import reopen
from checks import check_configuration, count, main
from gateways import Cluster
from nodes import KIT
from sites import Sites


def check_stored_data(folder: str, arguments: Namespace) -> None:
    new, write = arguments.bin, arguments.write
    with Cluster(folder, KIT + '/data.tar.xz') as cluster:
        check_configuration(cluster, new)
        if not write:
            key, _ = answers.questions(KIT + '/expected/data')['store key']
            Path(folder, 'store.key').write_text(key.strip())
            Sites().restore(cluster, new)
        cluster.start_all(new)
        count(*questions.ask(cluster, 'data', new, 2, write))
        count(*questions.ask(cluster, 'after', new, 1, write))


main(check_stored_data, *reopen.checks_of(Cluster, 'data'))
