"""Sends generated Avro schemas and values through `thalweg consume --parquet` to Arrow's reader.

Usage: `columns.py BOOTSTRAP PREFIX`, with the variables SCHEMAS_URL and THALWEG.
"""

import random
import struct
import tempfile
from pathlib import Path

import pyarrow.parquet
from confluent_kafka import Producer
from generated import URL, encoder, record, thalweg
from suite import BOOTSTRAP, PATIENCE_S, check, equal, finish, name

SEEDS = 12
FIELDS = 12
ROWS = 40
producer = Producer({"bootstrap.servers": BOOTSTRAP, "linger.ms": 0})


def export(topic, values):
    """The command's outcome, and the rows of each file that it has written."""
    equal(0, thalweg("topic", "create", topic, "-p", "1").returncode, "creation")
    for value in values:
        producer.produce(topic, value, key=b"k", headers=[("trace", None)])
    equal(0, producer.flush(PATIENCE_S), "unsent records")

    with tempfile.TemporaryDirectory() as folder:
        arguments = ["consume", topic, "--registry", URL, "--parquet", f"{folder}/out.parquet"]
        outcome = thalweg(*arguments)
        tables = {file.name: pyarrow.parquet.read_table(file) for file in Path(folder).iterdir()}
        assert "exists already" in thalweg(*arguments).stderr, "a second run replaces the file"
    return outcome, {file: table.to_pylist(maps_as_pydicts="strict") for file, table in tables.items()}


def generated_values_arrive(seed):
    rng = random.Random(seed)
    topic = name(f"generated-{seed}")
    schema, draw = record(rng, 3, FIELDS)
    values, expected = zip(*(draw() for _ in range(ROWS)), strict=True)
    outcome, files = export(topic, map(encoder(topic, schema), values))

    equal(0, outcome.returncode, outcome.stderr)
    equal(["out.parquet"], list(files), "files")
    for offset, (wanted, row) in enumerate(zip(expected, files["out.parquet"], strict=True)):
        equal(offset, row.pop("kafka")["offset"], "offset")
        equal(wanted, row, f"row {offset}")


def every_record_is_in_one_of_two_files():
    topic = name("mixed")
    whole, fraction = (
        encoder(topic, {"type": "record", "name": "R", "fields": [{"name": "n", "type": kind}]})
        for kind in ("int", "double")
    )
    undecodable = [whole({"n": 1}) + b"!", struct.pack(">bi", 0, 999_999)]
    outcome, files = export(topic, [whole({"n": 1}), None, b"text", *undecodable, fraction({"n": 0.5})])

    equal(1, outcome.returncode, "exit code")
    rows = files["out.parquet"]
    columns = [(row["n"], row["n_double"], row["value"], row["kafka"]["is_tombstone"]) for row in rows]
    wanted = [(1, None, None, False), (None, None, None, True), (None, None, b"text", False), (None, 0.5, None, False)]
    equal(wanted, columns, "rows")
    equal([{"key": "trace", "value": None}], rows[0]["kafka"]["headers"], "headers")

    errors = files["out.errors.parquet"]
    equal(undecodable, [row["value"] for row in errors], "errors")
    assert "no schema with id 999999" in errors[1]["reason"], errors


for seed in range(SEEDS):
    check(f"generated values arrive, seed {seed}", generated_values_arrive, seed)
check("every record is in one of two files", every_record_is_in_one_of_two_files)
finish()
