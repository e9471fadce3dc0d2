"""The few shapes of PromQL that the panels use."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Scope:
    """Label matchers for all queries of a dashboard. Metric names omit `thalweg_`, except in `series`."""

    matchers: str

    def where(self, matchers: str) -> Scope:
        return Scope(f"{self.matchers}, {matchers}")

    def series(self, name: str) -> str:
        return f"{name}{{{self.matchers}}}"

    def metric(self, name: str) -> str:
        return self.series(f"thalweg_{name}")

    def sum(self, gauge: str, by: str = "") -> str:
        return aggregate("sum", self.metric(gauge), by)

    def max(self, gauge: str, by: str = "") -> str:
        return aggregate("max", self.metric(gauge), by)

    def rate(self, counter: str, by: str = "") -> str:
        return aggregate("sum", f"rate({self.metric(counter)}[$__rate_interval])", by)

    def growth(self, gauge: str, by: str) -> str:
        return aggregate("sum", f"deriv({self.metric(gauge)}[10m])", by)

    def p99(self, histogram: str, by: str) -> str:
        """The comparison drops idle series, whose quantile is NaN."""
        return f"histogram_quantile(0.99, {self.rate(f'{histogram}_bucket', f'{by}, le')}) >= 0"

    def mean(self, histogram: str, by: str) -> str:
        return f"{self.rate(f'{histogram}_sum', by)} / ({self.rate(f'{histogram}_count', by)} > 0)"

    def stages(self, api: str) -> str:
        """Mean time per request in each stage of each node. `waited` is deliberate, as in a long poll."""
        requests = self.where(f'api="{api}"')
        seconds = requests.where('stage!="waited"').rate("request_stage_seconds_sum", "instance, stage")
        count = requests.rate("request_duration_seconds_count", "instance")
        return f"{seconds} / on (instance) group_left () ({count} > 0)"


def aggregate(operator: str, query: str, by: str) -> str:
    return f"{operator} by ({by}) ({query})" if by else f"{operator}({query})"


def top(query: str) -> str:
    """The ten largest series above zero."""
    return f"topk(10, ({query}) > 0)"


CLUSTER = Scope('cluster="$cluster"')


def with_node_id(query: str) -> str:
    """Adds the id that commands take to each series with the label `instance`."""
    return f"({query}) * on (instance) group_left (node_id) {CLUSTER.max('node_info', 'instance, node_id')}"
