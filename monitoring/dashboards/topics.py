"""Traffic, size and health by topic and partition."""

from .panels import NEEDS_PARTITIONS, Unit, any_of, board, graph, ranking
from .promql import CLUSTER, top, with_node_id

TOPICS = CLUSTER.where('topic=~"$topic"')
PARTITION = "topic, partition"

DASHBOARD = board(
    "Topics",
    [any_of("topic", CLUSTER.metric("topic_size_bytes"), "topic")],
    "Which topics are busy?",
    [
        graph(
            "Bytes in",
            "Kafka's BytesInPerSec.",
            Unit.BYTES_PER_SECOND,
            {"{{topic}}": top(TOPICS.rate("topic_produced_bytes_total", "topic"))},
        ),
        graph(
            "Records in",
            "Kafka's MessagesInPerSec.",
            Unit.PER_SECOND,
            {"{{topic}}": top(TOPICS.rate("topic_produced_records_total", "topic"))},
        ),
        graph(
            "Size", "All replicas together.", Unit.BYTES, {"{{topic}}": top(TOPICS.sum("topic_size_bytes", "topic"))}
        ),
    ],
    [
        graph(
            "Bytes out",
            "Kafka's BytesOutPerSec.",
            Unit.BYTES_PER_SECOND,
            {"{{topic}}": top(TOPICS.rate("topic_fetched_bytes_total", "topic"))},
        ),
        graph(
            "Records out",
            "Records sent to consumers.",
            Unit.PER_SECOND,
            {"{{topic}}": top(TOPICS.rate("topic_fetched_records_total", "topic"))},
        ),
        graph(
            "Leaders by node",
            "Partitions of the selected topics that each node leads.",
            Unit.COUNT,
            {"node {{node_id}}": TOPICS.sum("topic_leaders", "instance")},
        ),
    ],
    "Which topics are at risk?",
    [
        graph(
            "Offline partitions",
            "They have no leader, and can be neither read nor written.",
            Unit.COUNT,
            {"{{topic}}": top(TOPICS.max("topic_leaderless_partitions", "topic"))},
        ),
        graph(
            "Partitions under min ISR",
            "They refuse records with acks=all.",
            Unit.COUNT,
            {"{{topic}}": top(TOPICS.sum("topic_under_min_isr_partitions", "topic"))},
        ),
        graph(
            "Under-replicated partitions",
            "`thalweg topic describe` shows the replicas that are out of sync.",
            Unit.COUNT,
            {"{{topic}}": top(TOPICS.sum("topic_under_replicated_partitions", "topic"))},
        ),
    ],
    "Which partitions stand out?",
    [
        ranking(
            "Busiest partitions",
            "One partition far above the others suggests a hot key.",
            Unit.BYTES_PER_SECOND,
            "bytes in",
            f"topk(10, {TOPICS.rate('partition_produced_bytes_total', PARTITION)})",
            empty=NEEDS_PARTITIONS,
        ),
        ranking(
            "Largest partitions",
            "The size of the largest replica.",
            Unit.BYTES,
            "size",
            top(TOPICS.max("partition_size_bytes", PARTITION)),
            empty=NEEDS_PARTITIONS,
        ),
        ranking(
            "Fewest in-sync replicas",
            "The node is the leader.",
            Unit.COUNT,
            "in sync",
            with_node_id(f"bottomk(10, {TOPICS.max('partition_in_sync_replicas', f'{PARTITION}, instance')})"),
            ascending=True,
            empty=NEEDS_PARTITIONS,
        ),
    ],
    "Tables",
    [
        graph(
            "Table lag",
            "The time since the last cut that an Iceberg table has reached.",
            Unit.SECONDS,
            {"{{table}}": f"topk(10, {CLUSTER.max('table_lag_seconds', 'table')})"},
        ),
        graph(
            "Table rows",
            "Rows, and records that could not become rows.",
            Unit.COUNT,
            {
                "{{table}}": f"topk(10, {CLUSTER.max('table_rows', 'table')})",
                "errors of {{table}}": f"{CLUSTER.max('table_error_rows', 'table')} > 0",
            },
        ),
        graph(
            "Table size",
            "The files of each table's current snapshot.",
            Unit.BYTES,
            {"{{table}}": f"topk(10, {CLUSTER.max('table_size_bytes', 'table')})"},
        ),
    ],
    "Links",
    [
        graph(
            "Link lag in time",
            "The time since a mirror had all of its source, and the age of the cut at which a failover would end.",
            Unit.SECONDS,
            {
                "{{topic}}": f"topk(10, {TOPICS.max('link_lag_seconds', 'topic')})",
                "cut of {{link}}": CLUSTER.max("link_cut_age_seconds", "link"),
            },
        ),
        graph(
            "Link lag in records",
            "Offsets that the source has beyond the mirrors.",
            Unit.COUNT,
            {"{{link}}": TOPICS.sum("link_lag_records", "link")},
        ),
        graph(
            "Link traffic",
            "Batches fetched from the source.",
            Unit.BYTES_PER_SECOND,
            {"{{link}}": CLUSTER.rate("link_received_bytes_total", "link")},
        ),
        graph(
            "Records stranded at the source",
            "Offsets that the source has added to promoted topics.",
            Unit.COUNT,
            {"{{link}}": CLUSTER.max("link_stranded_records", "link")},
        ),
    ],
)
