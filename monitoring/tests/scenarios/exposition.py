"""The metrics themselves, and gaps in them."""

from ..cluster import setting
from ..site import Site
from ..support import run


def healthy_cluster(site: Site) -> None:
    site.prometheus.await_series("count(instance:thalweg_produce_duration_seconds:p99_5m > 0) == 3 unless on () ALERTS")


def partition_detail(site: Site) -> None:
    node = site.nodes[1]
    dropped = site.alert("MetricsDropped", instance=node.instance)
    with setting("default", "thalweg.metrics.detail", "partition"):
        site.panel_names("topics", "Busiest partitions", topic="orders")
        site.prometheus.await_series("count_over_time(thalweg_group_partition_lag_records[5s]) > 2")
        for each in site.nodes.values():
            run("promtool", "check", "metrics", stdin=each.get("/metrics"))
        with setting(node.id, "thalweg.metrics.series.max", 2):
            dropped.fires()
    dropped.ends()


def missing_target(site: Site) -> None:
    unmonitored = site.alert("NodeUnmonitored")
    with site.prometheus.without_target(site.nodes[3].instance):
        unmonitored.fires()
    unmonitored.ends()
