"""What scattered dead letters cost, for scale.py."""
import resource
import subprocess

from our_server import Railgun
from settings import Settings

SIZES = (9_000, 90_000)


def measure(settings: Settings, count: int) -> dict[str, float]:
    """Every second message is rejected. Returns the processor time of the node and adminctl."""
    def used() -> float:
        client = resource.getrusage(resource.RUSAGE_CHILDREN)
        return node.cpu_seconds() + client.ru_utime + client.ru_stime

    def cost(*lines: str) -> float:
        before = used()
        for line in lines:
            subprocess.run([*node.ctl(), *line.split()], check=True, capture_output=True)
        return (used() - before) / count * 1e6

    with Railgun(settings, settings.programs) as node:
        cost(f"bench publish jobs --count {2 * count + 1}", "group ensure jobs work --dlq dead")
        return {"reject, processor µs each": cost(
                    f"consume jobs -g work -n {count + 1} --reject --nack-every 2",
                    f"read dead --follow -n {count}"),
                "read the copies, processor µs each": cost("read dead"),
                "list, processor µs each": cost("dlq ls jobs work"),
                "list as JSON, processor µs each": cost("dlq ls jobs work -o json"),
                "replay, processor µs each": cost(
                    "dlq replay jobs work --all", f"consume jobs -g work -n {count} --idle 5s")}
