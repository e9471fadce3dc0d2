"""One node with a topic of orders, and that topic's table."""

import json
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from confluent_kafka import KafkaError, Producer

from processes import PATIENCE_SECONDS, Process, answers, peak_bytes_of, post, run, running
from records import SCHEMA, Orders

BOOTSTRAP = "127.0.0.1:9092"
TOPIC = "orders"
SETTINGS = [
    f"listeners=PLAINTEXT://{BOOTSTRAP}",
    "thalweg.admin.listener=127.0.0.1:9644",
    "thalweg.registry.listener=127.0.0.1:8081",
    "thalweg.tables.url=tables",
    "group.initial.rebalance.delay.ms=0",
]
PRODUCER_SETTINGS = {
    "bootstrap.servers": BOOTSTRAP,
    "enable.idempotence": True,
    "linger.ms": 50,
    "delivery.report.only.error": True,
}


def thalweg(*arguments: str) -> str:
    return run("thalweg", "--bootstrap", BOOTSTRAP, "--timeout", "60", *arguments)


class Node:
    def __init__(self, process: Process, folder: Path, orders: Orders) -> None:
        self.process = process
        self.folder = folder
        self.decoders_peak_bytes = 0
        self.resident_bytes_before_table = 0

        thalweg("topic", "create", TOPIC, "--partitions", "6")
        registered = post(f"http://127.0.0.1:8081/subjects/{TOPIC}-value/versions", {"schema": SCHEMA})
        self.values = orders.values(registered["id"])

        self.failures: list[KafkaError] = []
        self.producer = Producer(PRODUCER_SETTINGS | {"on_delivery": lambda error, _: self.failures.append(error)})

    def produce(self, keys: Iterable[int], topic: str = TOPIC) -> int:
        """Writes an order for each key, and returns the bytes of the values."""
        value_bytes = 0
        for key, value in zip(keys, self.values, strict=False):
            value_bytes += len(value)
            while True:
                try:
                    self.producer.produce(topic, value, b"order-%010d" % key)
                    break
                except BufferError:
                    self.producer.poll(0.01)

        unsent = self.producer.flush(PATIENCE_SECONDS)
        assert unsent == 0 and not self.failures, self.failures[:1]
        return value_bytes

    def set_mode(self, mode: str) -> None:
        thalweg("topic", "alter", TOPIC, "--set", f"thalweg.table.mode={mode}")

    def set_interval(self, interval_ms: int) -> None:
        thalweg("config", "set", "broker", "default", f"thalweg.tables.interval.ms={interval_ms}")

    def table(self) -> dict[str, Any]:
        """Returns the table's status, which is empty before the table begins."""
        tables = json.loads(thalweg("--json", "table", "list"))["tables"]
        status: dict[str, Any] = tables[0] if tables else {}
        assert not status.get("problem") and not status.get("errors"), status
        return status

    def await_table(self, rows: int, as_of_ms: int = 0) -> None:
        """Waits until the table has reached a cut after that time, and checks its number of rows."""

        def has_reached_cut() -> bool:
            peak_bytes = sum(map(peak_bytes_of, self.process.children()))
            self.decoders_peak_bytes = max(self.decoders_peak_bytes, peak_bytes)
            return (self.table().get("as_of_ms") or 0) > as_of_ms

        self.process.wait_until(has_reached_cut)
        assert self.table()["rows"] == rows, f"expected {rows} rows: {self.table()}"

    def table_files(self, pattern: str = "**/*.*") -> set[Path]:
        return set((self.folder / "tables").glob(f"{TOPIC}-*/{pattern}"))

    def drop_table(self) -> None:
        self.set_mode("none")
        thalweg("table", "drop", TOPIC)
        self.process.wait_until(lambda: not self.table_files())


@contextmanager
def started(orders: Orders) -> Iterator[Node]:
    overrides = [word for setting in SETTINGS for word in ("--override", setting)]
    with (
        tempfile.TemporaryDirectory(prefix="bench-tables-") as folder,
        running(["thalwegd", *overrides], Path(folder)) as process,
    ):
        process.wait_until(lambda: answers("http://127.0.0.1:9644/ready"))
        process.wait_until(lambda: answers("http://127.0.0.1:8081/subjects"))
        node = Node(process, Path(folder), orders)
        try:
            yield node
        finally:
            node.producer.purge()
            node.producer.close()
