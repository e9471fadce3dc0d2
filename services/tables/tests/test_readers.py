"""Every reader finds exactly the rows that were produced, in a directory and in a bucket."""

import io
import json
import operator
import struct
from contextlib import nullcontext
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

import fastavro
import pytest
import requests
from confluent_kafka import Producer
from pyiceberg.manifest import DataFileContent

from readers import Lake, Query, plain, read_duckdb, read_java, read_pyiceberg, read_spark
from servers import PATIENCE_SECONDS, cluster, minio

MODES = ("append", "upsert")
COMMITS = 4
RECORDS_PER_COMMIT = 100
START = datetime(2026, 3, 1, tzinfo=UTC)
OPERATORS = {"=": operator.eq, "<": operator.lt}
# Spark has a second, vectorised reader for queries without nested columns.
FLAT_COLUMNS = ("id", "amount", "total", "total_double", "price", "fee", "paid", "seen", "due", "word", "digest")


def record(name, **fields):
    return {"type": "record", "name": name, "fields": [{"name": key, "type": kind} for key, kind in fields.items()]}


def logical(kind, name, **properties):
    return {"type": kind, "logicalType": name, **properties}


def order_schema(is_changed):
    return record(
        "Order",
        id="long",
        amount="long" if is_changed else "int",
        total="double" if is_changed else "int",
        price=logical("bytes", "decimal", precision=25, scale=2),
        fee=logical("bytes", "decimal", precision=9, scale=3),
        paid=logical("long", "timestamp-micros"),
        seen=logical("long", "local-timestamp-micros"),
        due=logical("int", "date"),
        word=["null", "string"],
        digest="bytes",
        tags={"type": "array", "items": "string"},
        sizes={"type": "map", "values": "int"},
        choice=["null", "string", "long"],
        buyer=["null", record("Buyer", is_new="boolean", address=record("Address", city="string"))],
    )


def order(number, is_changed):
    """Most values grow with the number and pass zero, so that each file has other bounds."""
    signed = number - 150
    return {
        "id": number,
        "amount": signed << 32 if is_changed else signed,
        "total": signed + 0.5 if is_changed else signed,
        "price": signed * Decimal("0.64"),
        "fee": signed * Decimal("1.001"),
        "paid": START + timedelta(hours=signed, microseconds=number),
        "seen": datetime(1970, 1, 1) + timedelta(days=signed, microseconds=number),
        "due": date(1970, 1, 1) + timedelta(days=signed),
        # Bounds hold only the start of a long string.
        "word": None if number % 7 == 0 else "ä" * (number // 5) + str(number),
        "digest": struct.pack(">i", signed),
        "tags": ["new", "gift"][: number % 3],
        "sizes": {f"size-{index}": signed for index in range(number % 3)},
        "choice": [None, "text", number][number % 3],
        "buyer": {"is_new": number % 2 == 0, "address": {"city": f"city-{number:03}"}} if number % 5 else None,
    }


def columns_of(value):
    """The mapping of docs/applications/parquet.md."""
    row = value | {"total_double": None}
    if isinstance(value["total"], float):
        row |= {"total": None, "total_double": value["total"]}
    match value["choice"]:
        case str(text):
            row["choice"] = {"string": text, "long": None}
        case int(number):
            row["choice"] = {"string": None, "long": number}
    return row


def encoder(node, topic, schema):
    url = f"{node.registry}/subjects/{topic}-value/versions"
    response = requests.post(url, json={"schema": json.dumps(schema)}, timeout=PATIENCE_SECONDS)
    assert response.ok, response.text

    def encode(value):
        body = io.BytesIO()
        fastavro.schemaless_writer(body, schema, value)
        return struct.pack(">bi", 0, response.json()["id"]) + body.getvalue()

    return encode


def fill(node, mode):
    """Creates a table that is named after its mode, and returns the rows that it must have."""
    node.thalweg("topic", "create", mode, "-p", "2", f"--config=thalweg.table.mode={mode}")
    producer = Producer({"bootstrap.servers": node.bootstrap, "enable.idempotence": True})
    rows = {}
    for commit in range(COMMITS):
        is_changed = commit >= COMMITS // 2
        encode = encoder(node, mode, order_schema(is_changed))
        for number in range(commit * RECORDS_PER_COMMIT, (commit + 1) * RECORDS_PER_COMMIT):
            value = order(number, is_changed)
            # A few keys of each commit are replaced or deleted by the next. With many, their files would be rewritten.
            key = b"%d" % (number - RECORDS_PER_COMMIT if number % 13 == 0 else number)
            is_tombstone = number % 26 == 0
            timestamp = START + timedelta(seconds=number)
            producer.produce(
                mode,
                None if is_tombstone else encode(value),
                key=key,
                partition=number % 2,
                timestamp=int(timestamp.timestamp()) * 1000,
                headers={"trace": b"\xff" + key},
            )

            row = dict.fromkeys(columns_of(value)) if is_tombstone else columns_of(value)
            row["kafka"] = {
                "partition": number % 2,
                "offset": number // 2,
                "timestamp": timestamp,
                "key": key,
                "headers": [{"key": "trace", "value": b"\xff" + key}],
                "is_tombstone": is_tombstone,
            }
            rows[key if mode == "upsert" else number] = row
        assert producer.flush(PATIENCE_SECONDS) == 0
        assert node.await_cut(mode)["errors"] == 0
    return [row for row in rows.values() if mode == "append" or not row["kafka"]["is_tombstone"]]


def member(row, path):
    for name in path.split("."):
        row = row and row[name]
    return row


def answers(table, rows):
    """Queries, and the rows that each must return."""
    found = {
        Query(table): rows,
        Query(table, FLAT_COLUMNS): [{column: row[column] for column in FLAT_COLUMNS} for row in rows],
        Query(table, where="word IS NULL"): [row for row in rows if row["word"] is None],
    }
    columns = ["amount", "total", "total_double", "price", "fee", "paid", "seen", "due", "word"]
    for column in [*columns, "buyer.address.city", "kafka.timestamp"]:
        filled = [row for row in rows if member(row, column) is not None]
        values = sorted(member(row, column) for row in filled)
        # Only the rows at the upper and the lower bound of a file match.
        for sign, value in [("=", values[-1]), ("<", values[1])]:
            literal = value if isinstance(value, int | float | Decimal) else f"'{plain(value)}'"
            query = Query(table, where=f"{column} {sign} {literal}")
            found[query] = [row for row in filled if OPERATORS[sign](member(row, column), value)]
    return found


def in_order(rows):
    """As text, so that 1 differs from 1.0."""
    return sorted(json.dumps(row, sort_keys=True) for row in rows)


@pytest.fixture(scope="module", params=["directory", "bucket"])
def place(request):
    return request.param


@pytest.fixture(scope="module")
def node(place, tmp_path_factory):
    folder = tmp_path_factory.mktemp(place)
    store = minio(folder / "minio") if place == "bucket" else nullcontext({"thalweg.tables.url": folder / "tables"})
    with store as settings, cluster(folder, 1, settings) as [node]:
        yield node


@pytest.fixture(scope="module")
def lake(place, node):
    return Lake(node.catalog, is_in_bucket=place == "bucket")


@pytest.fixture(scope="module")
def tables(node):
    return {mode: fill(node, mode) for mode in MODES}


@pytest.mark.usefixtures("tables")
def test_the_tables_have_position_deletes_and_useful_bounds(lake):
    deletes = {file.content for task in lake.load("upsert").scan().plan_files() for file in task.delete_files}
    assert deletes == {DataFileContent.POSITION_DELETES}

    table = lake.load("append")
    assert len(list(table.scan("id = 1").plan_files())) < len(list(table.scan().plan_files()))


@pytest.mark.parametrize("read", [read_pyiceberg, read_duckdb, read_java, read_spark])
def test_scans_and_filters_return_the_produced_rows(lake, tables, read):
    expected = {}
    for table, rows in tables.items():
        expected |= answers(table, rows)
    print({table: len(rows) for table, rows in tables.items()}, f"rows, {len(expected)} queries")

    for query, rows in zip(expected, read(lake, list(expected)), strict=True):
        assert in_order(rows) == in_order(plain(expected[query])), query


@pytest.mark.parametrize("place", ["directory"], indirect=True)
def test_a_column_of_times(node, lake):
    node.thalweg("topic", "create", "shifts", "-p", "1", "--config=thalweg.table.mode=append")
    encode = encoder(node, "shifts", record("Shift", id="int", begins=logical("long", "time-micros")))
    shift = {"id": 1, "begins": time(8, 15, 0, 123456)}
    producer = Producer({"bootstrap.servers": node.bootstrap})
    producer.produce("shifts", encode(shift))
    assert producer.flush(PATIENCE_SECONDS) == 0
    node.await_cut("shifts")

    for read in (read_pyiceberg, read_duckdb, read_java):
        assert read(lake, [Query("shifts", ("id", "begins"))]) == [[plain(shift)]]
    # Spark refuses the whole table, even for a query without that column.
    with pytest.raises(AssertionError, match="Spark does not support time fields"):
        read_spark(lake, [Query("shifts", ("id",))])
