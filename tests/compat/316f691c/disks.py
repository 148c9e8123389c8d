"""disks: a cluster of three machines. The first has three disks, with the nodes 1, 4 and 5."""
import gateways
import logins
from nodes import Done, expect, wait_for

MACHINE = 'big'
SIBLINGS = (4, 5)
FIRST_PORT = 29000


class Cluster(gateways.Cluster):
    def __init__(self, folder: str, archive: str | None = None) -> None:
        super().__init__(folder, archive)
        self.has_moved = archive is not None
        logins.make_certificate(self)

    def disk_options(self) -> list[str]:
        return [f'--disk={self.dir(number)}' for number in SIBLINGS]

    def begin(self, number: int, programs: str, *words: str) -> Done:
        """The first start names the disks' new paths. Later ones must remember them."""
        if number == 1 and self.has_moved:
            words, self.has_moved = (*words, *self.disk_options()), False
        return super().begin(number, programs, *words)

    def to_drain(self, number: int) -> list[str]:
        return ['--machine', MACHINE] if number == 1 else [str(number)]

    def others(self, number: int) -> str:
        return ','.join([super().others(number), *map(str, SIBLINGS)])

    def expect_siblings(self) -> None:
        """They are on one machine, and run the programs of the first node."""
        def are_alike() -> bool:
            found = {node['node']: node for node in self.json(2, 'node', 'ls')}
            expect([found[number]['machine'] for number in (1, *SIBLINGS)], [MACHINE] * 3)
            return all(found[number]['version'] == version for number in (1, *SIBLINGS))

        version = self.ctl('--version').split()[1]
        wait_for(are_alike, lambda: self.said)
