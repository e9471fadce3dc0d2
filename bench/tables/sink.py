"""Iceberg's sink, with one task in a standalone worker of Kafka Connect, and a Hadoop catalog in a directory."""

import json
import os
import urllib.request
from pathlib import Path

from node import BOOTSTRAP, TOPIC, Node, thalweg
from processes import Process, answers, post, running
from records import SCHEMA

URL = "http://127.0.0.1:8083"
WARM_UP_TOPIC = "warm_up"
WORKER = f"""
bootstrap.servers={BOOTSTRAP}
listeners={URL}
key.converter=org.apache.kafka.connect.converters.ByteArrayConverter
value.converter=org.apache.kafka.connect.converters.ByteArrayConverter
offset.storage.file.filename=offsets
# A scan of Hadoop's classes would prolong the start.
plugin.discovery=service_load
# A task without new records sees the request for a commit only after this time.
offset.flush.interval.ms=1000
"""
CONNECTOR = {
    "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
    "tasks.max": "1",
    "value.converter": "AvroConverter",
    "value.converter.schema": SCHEMA,
    "iceberg.catalog.type": "hadoop",
    "iceberg.tables.auto-create-enabled": "true",
    "iceberg.control.commit.timeout-ms": "10000",
}
# These are the heap and the collector of Kafka's connect-standalone.sh.
JVM_FLAGS = ["-Xms256M", "-Xmx2G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"]


def committed_rows(warehouse: Path, topic: str) -> int:
    rows = 0
    for file in warehouse.glob(f"bench/{topic}/metadata/v*.metadata.json"):
        for snapshot in json.loads(file.read_text()).get("snapshots", []):
            rows = max(rows, int(snapshot["summary"]["total-records"]))
    return rows


def copy_topic(worker: Process, warehouse: Path, topic: str, rows: int, interval_ms: int) -> None:
    """Creates a connector with the topic's name, and waits until its table has all rows."""
    own_settings = {
        "topics": topic,
        "iceberg.tables": f"bench.{topic}",
        "iceberg.catalog.warehouse": warehouse.as_uri(),
        "iceberg.control.commit.interval-ms": str(interval_ms),
    }
    post(f"{URL}/connectors", {"name": topic, "config": CONNECTOR | own_settings})

    def is_full() -> bool:
        with urllib.request.urlopen(f"{URL}/connectors/{topic}/status", timeout=60) as response:
            status = json.load(response)
        assert all(part["state"] != "FAILED" for part in [status["connector"], *status["tasks"]]), status
        return committed_rows(warehouse, topic) >= rows

    worker.wait_until(is_full, pause_seconds=1)
    assert committed_rows(warehouse, topic) == rows, f"the sink has more than {rows} rows"


def measure_sink(node: Node, rows: int) -> float:
    """Returns the CPU seconds of a warm worker and the node, from the connector's creation until its table is full."""
    warm_up_rows = rows // 10
    thalweg("topic", "create", "control-iceberg", WARM_UP_TOPIC, "--partitions", "1")
    node.produce(range(warm_up_rows), WARM_UP_TOPIC)
    warehouse = node.folder / "warehouse"
    (node.folder / "worker.properties").write_text(WORKER)

    build = os.environ["CONNECT_BUILD"]
    java = [
        "java",
        *JVM_FLAGS,
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
        "-cp",
        f"{build}/classes:{build}/libs/*",
    ]
    with running([*java, "org.apache.kafka.connect.cli.ConnectStandalone", "worker.properties"], node.folder) as worker:
        worker.wait_until(lambda: answers(f"{URL}/health"))
        # Loading and compiling the sink's classes is part of the worker's start.
        copy_topic(worker, warehouse, WARM_UP_TOPIC, warm_up_rows, interval_ms=2000)
        urllib.request.urlopen(
            urllib.request.Request(f"{URL}/connectors/{WARM_UP_TOPIC}", method="DELETE"), timeout=60
        ).close()

        before = worker.cpu_seconds() + node.process.cpu_seconds()
        copy_topic(worker, warehouse, TOPIC, rows, interval_ms=10_000)
        return worker.cpu_seconds() + node.process.cpu_seconds() - before
