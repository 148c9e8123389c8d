"""What the first search for the last record of each key costs without a table, for scale.py."""
import resource
import subprocess

from our_server import Railgun
from settings import Settings

SIZES = (200_000, 2_000_000)


def measure(settings: Settings, count: int) -> dict[str, float]:
    """Neighbouring keys are far apart in the stream. Returns the processor time of the node and
    adminctl."""
    def used() -> float:
        client = resource.getrusage(resource.RUSAGE_CHILDREN)
        return node.cpu_seconds() + client.ru_utime + client.ru_stime

    def cost(line: str, text: str = "") -> float:
        before = used()
        subprocess.run([*node.ctl(), *line.split()], input=text, text=True, check=True,
                       stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        return (used() - before) / count * 1e6

    with Railgun(settings, settings.programs) as node:
        cost("stream ensure orders")
        cost("pub orders --key-delimiter :",
             "".join(f"a.{number % 1000}.{number}:{number:020}\n" for number in range(count)))
        return {"plain read, processor µs each": cost("read orders"),
                "first last-per-key, processor µs each": cost("read orders --last-per-key"),
                "repeated last-per-key, processor µs each": cost("read orders --last-per-key")}
