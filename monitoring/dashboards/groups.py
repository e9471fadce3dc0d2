"""Who lags, and why?"""

from .panels import NEEDS_PARTITIONS, Unit, any_of, board, graph, ranking
from .promql import CLUSTER, top

GROUPS = CLUSTER.where('group=~"$group"')
# Two nodes can report a group while its coordinator moves, so a sum would count it twice.
LAG = GROUPS.max("group_lag_records", "group, topic")
AGE = GROUPS.max("group_lag_seconds", "group, topic")

DASHBOARD = board(
    "Groups",
    [any_of("group", CLUSTER.metric("group_members"), "group")],
    "Who lags?",
    [
        ranking(
            "Most records behind",
            "Offsets between the group's commits and the ends of the partitions.",
            Unit.COUNT,
            "lag",
            top(LAG),
        ),
        ranking(
            "Most time behind",
            "Age of the oldest record that the group has not committed.",
            Unit.SECONDS,
            "age",
            top(AGE),
        ),
        ranking(
            "Partitions behind",
            "`thalweg group lag GROUP` shows them at any level of detail.",
            Unit.COUNT,
            "lag",
            f"topk(10, {GROUPS.max('group_partition_lag_records', 'group, topic, partition')})",
            empty=NEEDS_PARTITIONS,
        ),
    ],
    [
        graph(
            "Lag in records",
            "A rising line is a group that reads more slowly than producers write.",
            Unit.COUNT,
            {"{{group}} on {{topic}}": top(LAG)},
        ),
        graph(
            "Lag in time",
            "The group misses records once this reaches the topic's retention.ms.",
            Unit.SECONDS,
            {"{{group}} on {{topic}}": top(AGE)},
        ),
        graph(
            "Partitions missing from the lag",
            "Their leaders did not respond, so the real lag may be higher.",
            Unit.COUNT,
            {"partitions": GROUPS.sum("group_unmeasured_partitions")},
        ),
    ],
    "Why does it lag?",
    [
        graph(
            "Members of lagging groups",
            "At 0, the consumers have stopped, or they assign partitions themselves.",
            Unit.COUNT,
            {"{{group}}": f"{GROUPS.max('group_members', 'group')} and on (group) {top(LAG)}"},
        ),
        graph(
            "Rebalances",
            "Constant rebalances suggest a consumer that crashes or exceeds max.poll.interval.ms.",
            Unit.PER_SECOND,
            {"{{group}}": top(GROUPS.rate("group_rebalances_total", "group"))},
        ),
        graph(
            "Idle time of open transactions",
            "Consumers with read_committed cannot read past an open transaction.",
            Unit.SECONDS,
            {"node {{node_id}}": CLUSTER.max("transaction_oldest_open_seconds", "instance")},
        ),
    ],
    "All groups and transactions",
    [
        graph(
            "Groups by state",
            "Classic, consumer, share and streams groups.",
            Unit.COUNT,
            {"{{protocol}} {{state}}": CLUSTER.sum("groups", "protocol, state")},
        ),
        graph(
            "Transactional ids by state",
            "`thalweg txn list` names them.",
            Unit.COUNT,
            {"{{state}}": CLUSTER.sum("transactions", "state")},
        ),
        graph(
            "Dead letters",
            "Records that share groups could not deliver.",
            Unit.PER_SECOND,
            {"written": CLUSTER.rate("dead_letters_total"), "failed": CLUSTER.rate("dead_letters_failed_total")},
        ),
    ],
)
