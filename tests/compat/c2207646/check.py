"""check: see check.sh."""
import questions
from checks import check_configuration, count, main
from nodes import KIT, Cluster


def check_stored_data(folder, arguments):
    new, write = arguments.bin, arguments.write
    with Cluster(folder, KIT + '/data.tar.xz') as cluster:
        check_configuration(cluster, new)
        cluster.start_all(new)
        count(*questions.ask(cluster, 'data', new, 2, write))
        count(*questions.ask(cluster, 'after', new, 1, write))


main(check_stored_data)
