"""What the command line says about all measurements."""
import os
from dataclasses import dataclass

from processes import Options

LOAD_WORKS = ("writers", "workers", "tail", "overload")  # see load/


@dataclass
class Settings:
    programs: str  # the folder with adminctl and the daemons
    against: str  # a second such folder, which takes the place of the peers; or empty
    rounds: int
    quick: bool
    share: float = 1  # of the records, so that a slow machine does not take longer

    @property
    def seconds(self) -> float:
        """How long a run with single records is measured."""
        return 0.2 if self.quick else 1

    def scaled(self, count: int) -> int:
        return count // 10 if self.quick else count

    def records(self, count: int) -> int:
        """For work that has a count, not a time. `count` takes about a second on a fast machine."""
        return int(self.scaled(count) * self.share)

    def tool(self, name: str) -> str:
        """A program that mk/bench.mk builds."""
        return os.path.join(os.path.dirname(self.programs), "bench", name)

    def load(self, driver: str, work: str, port: int, stream: str, options: Options) -> list[str]:
        return [self.tool(f"load_{driver}"), work, f"127.0.0.1:{port}", stream,
                str(options["clients"]), str(self.seconds * options.get("longer", 1)),
                str(options.get("amount", 0)), str(options.get("ahead", 1))]
