"""Which drive fills when, and which is slow?"""

from .panels import Unit, board, graph, number, one_node, ranking, several
from .promql import CLUSTER, aggregate, top, with_node_id

NODES = CLUSTER.where('instance=~"$nodes"')
DRIVE = "instance, dir"
LEGEND = "node {{node_id}} {{dir}}"
USED = NODES.series("dir:thalweg_drive_used:ratio")
WAL_USED = f"{NODES.metric('wal_used_bytes')} / {NODES.metric('wal_limit_bytes')}"

DASHBOARD = board(
    "Device",
    [several(one_node("nodes"))],
    [
        number("Fullest drive", "Used share of its file system.", Unit.RATIO, f"max({USED})"),
        number(
            "Nodes with a full drive",
            "They accept no records.",
            Unit.COUNT,
            f"sum({NODES.max('disk_full', 'instance')})",
            alert="ThalwegDriveFull",
        ),
        number(
            "Dead drives",
            "Kafka's offline log directories.",
            Unit.COUNT,
            NODES.sum("dead_drives"),
            alert="ThalwegDriveDead",
        ),
        number(
            "Damaged replicas",
            "Replicas with corrupt or missing files.",
            Unit.COUNT,
            NODES.sum("damaged_partitions"),
            alert="ThalwegReplicaDamaged",
        ),
    ],
    "Which drive fills when?",
    [
        ranking(
            "Time until full",
            "At the last hour's growth. Retention may start to delete before then.",
            Unit.SECONDS,
            "full in",
            with_node_id(aggregate("min", NODES.series("dir:thalweg_drive_full_in_seconds:deriv1h"), DRIVE)),
            ascending=True,
            empty="No drive is filling",
        ),
        ranking(
            "Fastest-growing topics",
            "Growth in the last 10 minutes, after retention and compaction.",
            Unit.BYTES_PER_SECOND,
            "growth",
            with_node_id(top(NODES.growth("topic_size_bytes", "instance, topic"))),
        ),
        ranking(
            "Largest topics",
            "The topic's replicas on each node.",
            Unit.BYTES,
            "size",
            with_node_id(top(NODES.sum("topic_size_bytes", "instance, topic"))),
        ),
    ],
    [
        graph("Used space", "Share of each data directory's file system.", Unit.RATIO, {LEGEND: USED}),
        graph(
            "Free space",
            "The broker reserves the last 5 %, at most 256 MiB.",
            Unit.BYTES,
            {LEGEND: NODES.metric("drive_free_bytes")},
        ),
        graph(
            "Space outside replicas",
            "Write-ahead logs, the file system's reserve, and files of other programs.",
            Unit.BYTES,
            {LEGEND: " - ".join(NODES.metric(f"drive_{part}_bytes") for part in ("size", "free", "log"))},
        ),
    ],
    "Which drive is slow?",
    [
        graph(
            "Durable writes, p99",
            "Producers wait for these writes.",
            Unit.SECONDS,
            {LEGEND: NODES.where('operation="durable_write"').p99("drive_operation_seconds", DRIVE)},
        ),
        graph(
            "Reads, p99",
            "Lagging consumers wait for these reads.",
            Unit.SECONDS,
            {LEGEND: NODES.where('operation="read"').p99("drive_operation_seconds", DRIVE)},
        ),
        graph(
            "Queue depth",
            "Mean number of operations in flight.",
            Unit.COUNT,
            {LEGEND: NODES.rate("drive_operation_seconds_sum", DRIVE)},
        ),
    ],
    [
        graph(
            "Operations",
            "Compare them with the volume's IOPS limit.",
            Unit.PER_SECOND,
            {LEGEND: NODES.rate("drive_operation_seconds_count", DRIVE)},
        ),
        graph(
            "Bytes written",
            "Write-ahead logs, segments and checkpoints.",
            Unit.BYTES_PER_SECOND,
            {LEGEND: NODES.rate("drive_written_bytes_total", DRIVE)},
        ),
        graph(
            "Bytes read",
            "Consumers at the end of a log are served from memory.",
            Unit.BYTES_PER_SECOND,
            {LEGEND: NODES.rate("drive_read_bytes_total", DRIVE)},
        ),
    ],
    "What keeps the drives busy?",
    [
        graph(
            "Bytes written per byte produced",
            "Each replica writes a large batch once and a small one twice, in whole blocks of 4 KiB.",
            Unit.COUNT,
            {"cluster": f"{CLUSTER.rate('drive_written_bytes_total')} / ({CLUSTER.rate('produced_bytes_total')} > 0)"},
        ),
        graph(
            "Write-ahead log in use",
            "The fullest core. A checkpoint empties the log, and at 100 % producers wait for one.",
            Unit.RATIO,
            {"node {{node_id}}": aggregate("max", WAL_USED, "instance")},
        ),
        graph(
            "Background work",
            "The scrub reads old segments to find corruption.",
            Unit.BYTES_PER_SECOND,
            {
                "compaction reads": NODES.rate("compaction_read_bytes_total"),
                "compaction writes": NODES.rate("compaction_written_bytes_total"),
                "retention deletes": NODES.rate("retention_deleted_bytes_total"),
                "scrub reads": NODES.rate("scrub_read_bytes_total"),
            },
        ),
    ],
    "Remote store",
    [
        graph(
            "Age of the newest cut",
            "A restore from the store would lose this much.",
            Unit.SECONDS,
            {
                "age": CLUSTER.max("remote_cut_age_seconds"),
                "newest whole cut": CLUSTER.max("remote_stale_age_seconds"),
                "interval": CLUSTER.max("remote_cut_interval_seconds"),
            },
        ),
        graph(
            "Waiting for the store",
            "Committed records that are in no remote segment yet.",
            Unit.BYTES,
            {"node {{node_id}}": with_node_id(NODES.sum("remote_waiting_bytes", "instance"))},
        ),
        graph("In the store", "The partitions' remote segments.", Unit.BYTES, {"size": NODES.sum("remote_bytes")}),
        graph(
            "Findings in the store",
            "The differences between the store and the partitions' lists.",
            Unit.COUNT,
            {
                "unreadable segments": NODES.sum("remote_unreadable_segments"),
                "segments uploaded again": NODES.sum("remote_mended_segments_total"),
                "unnamed objects": CLUSTER.max("remote_unnamed_objects"),
            },
        ),
    ],
    [
        graph(
            "Traffic of the store",
            "Uploads, and reads of old records.",
            Unit.BYTES_PER_SECOND,
            {"{{operation}}": NODES.rate("remote_transferred_bytes_total", "operation")},
        ),
        graph(
            "Requests to the store",
            "A cloud bills them.",
            Unit.PER_SECOND,
            {"{{operation}}": NODES.rate("remote_requests_total", "operation")},
        ),
        graph(
            "Failed requests to the store",
            "They are repeated.",
            Unit.PER_SECOND,
            {"{{operation}}": NODES.rate("remote_failed_requests_total", "operation")},
        ),
    ],
)
