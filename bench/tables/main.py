"""Measures Iceberg tables, and prints a row of Markdown for each figure."""

import argparse
import json
import random
import time
from dataclasses import dataclass
from statistics import fmean, median

from node import BOOTSTRAP, Node, started, thalweg
from processes import peak_bytes_of, run
from records import Orders
from sink import measure_sink

PHASES = ["append", "sink", "upsert", "commit", "backfill"]
APPENDED_RECORDS = 2_000_000
KEYS = 10_000_000
KEYS_PER_UPDATE = 5
CHANGED_KEYS = 1000
COMMITS = 11
SHORT_INTERVAL_MS = 1000
LONG_INTERVAL_MS = 3_600_000
IDLE_SECONDS = 3
BACKFILLS = 3
QUIET_RUNS_PER_BACKFILL = 5
LATENCY_RECORDS = 2000


@dataclass
class Work:
    value_bytes: int
    cpu_seconds: float

    def __str__(self) -> str:
        megabytes = self.value_bytes / 1e6
        rate = megabytes / self.cpu_seconds
        return f"{rate:.1f} MB for each CPU second ({megabytes:.0f} MB in {self.cpu_seconds:.2f} CPU s)"


@dataclass
class Commits:
    """The cost of each commit. The idle node's CPU time is already subtracted."""

    cpu_ms: list[float]
    kilobytes: list[float]
    idle_cpu_ms_per_second: float


def report(phase: str, figure: str, value: object) -> None:
    print(f"| {phase} | {figure} | {value} |", flush=True)


def report_ratio(phase: str, figure: str, value: float, base: float, unit: str) -> None:
    ratio = f"{value / base:.2f} times" if base > 0 else "no ratio"
    report(phase, figure, f"{ratio} ({value:.1f} {unit} against {base:.1f} {unit})")


def fill_table(node: Node, mode: str, rows: int) -> float:
    """Returns the CPU seconds in which a new table reads its topic."""
    before = node.process.cpu_seconds()
    node.set_mode(mode)
    node.await_table(rows)
    return node.process.cpu_seconds() - before


def fill_and_update(node: Node, keys: int) -> tuple[Work, Work]:
    """Fills an upsert table, and then updates random keys in one cut. The producer's requests are not measured."""
    node.set_interval(LONG_INTERVAL_MS)
    value_bytes = node.produce(range(keys))
    node.process.reset_peak_bytes()
    node.resident_bytes_before_table = peak_bytes_of(node.process.pid)
    inserts = Work(value_bytes, fill_table(node, "upsert", keys))

    value_bytes = node.produce(random.sample(range(keys), keys // KEYS_PER_UPDATE))
    produced_ms = time.time_ns() // 1_000_000
    before = node.process.cpu_seconds()
    node.set_interval(SHORT_INTERVAL_MS)
    node.await_table(keys, as_of_ms=produced_ms)
    return inserts, Work(value_bytes, node.process.cpu_seconds() - before)


def commit_once(node: Node, keys: int, idle_cpu_share: float) -> tuple[float, float]:
    """Returns the CPU milliseconds and the kB of new files. It watches the folder, which costs the node nothing."""
    files = node.table_files()
    node.produce(random.sample(range(keys), min(CHANGED_KEYS, keys)))
    began = time.monotonic()
    before = node.process.cpu_seconds()

    node.process.wait_until(lambda: node.table_files("state/*-state.json") - files, pause_seconds=0.02)
    # The state is a commit's last file. Its entry in the metadata follows.
    time.sleep(0.15)
    cpu_seconds = node.process.cpu_seconds() - before - idle_cpu_share * (time.monotonic() - began)

    return cpu_seconds * 1000, sum(file.stat().st_size for file in node.table_files() - files) / 1000


def measure_commits(node: Node, keys: int) -> Commits:
    before = node.process.cpu_seconds()
    time.sleep(IDLE_SECONDS)
    idle_cpu_share = (node.process.cpu_seconds() - before) / IDLE_SECONDS

    # After this commit, each change is produced early in an interval, so no cut divides it.
    commit_once(node, keys, idle_cpu_share)
    commits = Commits([], [], idle_cpu_share * 1000)
    for _ in range(COMMITS):
        cpu_ms, kilobytes = commit_once(node, keys, idle_cpu_share)
        commits.cpu_ms.append(cpu_ms)
        commits.kilobytes.append(kilobytes)

    node.await_table(keys)
    return commits


def producer_p99_us(records: int) -> float:
    options = ["--bootstrap", BOOTSTRAP, "--topic", "latency", "--records", str(records), "--warmup", "20", "--json"]
    return float(json.loads(run("thalweg-bench", "latency", *options))["p99_us"])


def measure_backfill(node: Node, rows: int, latency_records: int) -> None:
    thalweg("topic", "create", "latency", "--partitions", "1")
    quiet: list[float] = []
    beside: list[float] = []
    for _ in range(BACKFILLS):
        quiet += [producer_p99_us(latency_records) for _ in range(QUIET_RUNS_PER_BACKFILL)]

        node.set_mode("append")
        # The table has no writer before its first cut.
        node.process.wait_until(lambda: node.table().get("node") is not None, pause_seconds=0.05)
        while True:
            p99_us = producer_p99_us(latency_records)
            # A run counts only if the backfill has outlasted it.
            if node.table()["as_of_ms"] is not None:
                break
            beside.append(p99_us)

        node.await_table(rows)
        node.drop_table()

    assert beside, "each backfill ended before a producer's run did: raise --scale"
    runs = f"{len(beside)} runs beside it and {len(quiet)} without"
    report_ratio("backfill", f"a producer's p99, median of {runs}", median(beside), median(quiet), "µs")
    report_ratio("backfill", "a producer's p99, worst run", max(beside), max(quiet), "µs")


def append_phases(orders: Orders, phases: list[str], scale: float) -> None:
    rows = round(APPENDED_RECORDS * scale)
    with started(orders) as node:
        value_bytes = node.produce(range(rows))

        if "append" in phases or "sink" in phases:
            append = Work(value_bytes, fill_table(node, "append", rows))
            report("append", f"{rows:,} records of {value_bytes / rows:.0f} B", append)
            node.drop_table()

        if "sink" in phases:
            sink = Work(value_bytes, measure_sink(node, rows))
            report("sink", "the same records through Iceberg's sink", sink)
            report_ratio("sink", "CPU time of append, against the sink", append.cpu_seconds, sink.cpu_seconds, "s")

        if "backfill" in phases:
            measure_backfill(node, rows, latency_records=max(100, round(LATENCY_RECORDS * scale)))


def upsert_phases(orders: Orders, phases: list[str], scale: float) -> None:
    keys = round(KEYS * scale)
    with started(orders) as node:
        inserts, updates = fill_and_update(node, keys)
        if "upsert" in phases:
            both = Work(inserts.value_bytes + updates.value_bytes, inserts.cpu_seconds + updates.cpu_seconds)
            report("upsert", f"{keys:,} new keys", inserts)
            report("upsert", f"{keys // KEYS_PER_UPDATE:,} updates", updates)
            report("upsert", "both", both)

            peak_mib = peak_bytes_of(node.process.pid) >> 20
            before_mib = node.resident_bytes_before_table >> 20
            report("upsert", "peak resident memory of the node", f"{peak_mib} MiB ({before_mib} MiB before the table)")
            report("upsert", "peak resident memory of its decoders", f"{node.decoders_peak_bytes >> 20} MiB")

        if "commit" not in phases:
            return
        large = measure_commits(node, keys)

    with started(orders) as node:
        fill_and_update(node, keys // 10)
        small = measure_commits(node, keys // 10)

    sizes = f"{keys:,} keys against {keys // 10:,}"
    report_ratio("commit", f"median CPU time, {sizes}", median(large.cpu_ms), median(small.cpu_ms), "ms")
    report_ratio("commit", "median bytes written", median(large.kilobytes), median(small.kilobytes), "kB")
    # The medians leave out the commits that merge files.
    report_ratio("commit", "mean CPU time", fmean(large.cpu_ms), fmean(small.cpu_ms), "ms")
    report_ratio("commit", "mean bytes written", fmean(large.kilobytes), fmean(small.kilobytes), "kB")
    idle = f"{large.idle_cpu_ms_per_second:.1f} and {small.idle_cpu_ms_per_second:.1f} ms a second"
    report("commit", "idle CPU time, which was subtracted", idle)


def main() -> None:
    parser = argparse.ArgumentParser(prog="run.sh FOLDER", description=__doc__)
    parser.add_argument("--scale", type=float, default=1, metavar="FRACTION", help="of the records and the keys")
    parser.add_argument("phases", nargs="*", choices=PHASES, help="all by default; sink includes append")
    arguments = parser.parse_intermixed_args()
    if not arguments.scale >= 0.001:
        parser.error("--scale must be at least 0.001")
    phases = arguments.phases or PHASES

    random.seed(1)
    orders = Orders()
    print("| phase | figure | result |\n|---|---|---|", flush=True)
    if {"append", "sink", "backfill"}.intersection(phases):
        append_phases(orders, phases, arguments.scale)
    if {"upsert", "commit"}.intersection(phases):
        upsert_phases(orders, phases, arguments.scale)


if __name__ == "__main__":
    main()
