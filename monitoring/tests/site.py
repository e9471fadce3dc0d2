"""The installation that all scenarios share: a cluster, its Prometheus and a well-behaved application."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from .applications import consuming, create_topic, producing
from .cluster import AUDIT, Node, await_health
from .grafana import dashboard
from .prometheus import Alert, Prometheus
from .support import WORK, eventually, run

ONE_LEADER_EACH = [[1, 2, 3], [2, 3, 1], [3, 1, 2]]


@dataclass(frozen=True)
class Site:
    prometheus: Prometheus
    nodes: dict[int, Node]

    def alert(self, name: str, **labels: str) -> Alert:
        return Alert(self.prometheus, name, **labels)

    def panel_names(self, board: str, title: str, **expected: str) -> float:
        """Waits until the first row of a table has the expected labels, and returns its value."""
        query = dashboard(board).query_of(title)

        def first_value() -> float:
            rows = self.prometheus.now(query)
            assert rows and expected.items() <= rows[0].labels.items(), f"{title}: {expected} is not first in {rows}"
            return rows[0].value

        return eventually(first_value)


@contextmanager
def running_site() -> Iterator[Site]:
    """The processes and mounts end with the namespaces of run.sh."""
    if f"thalweg-tests {WORK} " not in Path("/proc/mounts").read_text():
        sys.exit("start this with monitoring/tests/run.sh, which isolates it from the host")
    run("mount", "--mkdir", "-t", "tmpfs", "audit", AUDIT)
    try:
        site = Site(Prometheus(), {1: Node(1, "a"), 2: Node(2, "a"), 3: Node(3, "ab")})
        eventually(lambda: [node.get("/ready") for node in site.nodes.values()])
        await_health()
        create_topic("orders", ONE_LEADER_EACH)
        with producing("shop", "orders", per_second=6, partitions=3), consuming("shipping", "orders"):
            yield site
    except BaseException:
        for log in sorted(WORK.glob("*.log")):
            print(f"\nThe end of {log.name}:", *log.read_text().splitlines()[-15:], sep="\n")
        raise
