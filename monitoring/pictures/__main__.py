"""Causes several problems at once on the tests' cluster, and draws each dashboard."""

import time
from contextlib import ExitStack
from pathlib import Path

from tests.applications import create_topic, limit_producer, producing
from tests.cluster import setting, thalweg
from tests.grafana import dashboards
from tests.scenarios import groups, links, nodes, security
from tests.site import Site, running_site
from tests.support import repeating

from .drawing import draw


def cause_trouble(site: Site, lasting: ExitStack) -> None:
    lasting.enter_context(setting("default", "thalweg.metrics.detail", "partition"))
    create_topic("clicks", [[2]])
    create_topic("imports", [[3, 1, 2]])
    create_topic("sensors", [[1, 2, 3]], {"max.message.bytes": "500"})
    limit_producer(site.nodes[1].port, "importer", bytes_per_second=2000)
    lasting.enter_context(producing("tracker", "clicks", per_second=10))
    lasting.callback(links.start_source().kill)
    links.start_slow_link()
    for scenario in (nodes.lost_nodes, security.wrong_password, groups.hanging_transaction):
        scenario(site)

    thalweg("consume orders --group billing -e")
    lasting.enter_context(producing("gateway", "sensors", per_second=40, linger_ms=0))
    lasting.enter_context(producing("importer", "imports", per_second=3))
    filling, slow = site.nodes[3].drives[1], site.nodes[2]
    lasting.enter_context(repeating(lambda: filling.fill_to(filling.used_ratio() + 0.005), 0.5))
    groups.rebalancing_group(site)
    lasting.enter_context(slow.drives[0].throttled(slow.process.pid, writes_per_second=8))
    time.sleep(30)


def main() -> None:
    with running_site() as site:
        with ExitStack() as lasting:
            cause_trouble(site, lasting)
            site.prometheus.viewed_at = time.time()
        for board in dashboards():
            draw(board, site.prometheus, Path(__file__).with_name(f"{board.name}.png"))


main()
