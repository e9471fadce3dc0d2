"""Generated Avro schemas with their values, and the way to the registry and to `thalweg`."""

import io
import itertools
import json
import os
import struct
import subprocess
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

import fastavro
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from suite import BOOTSTRAP, PATIENCE_S

URL = os.environ["SCHEMAS_URL"]
registry = SchemaRegistryClient({"url": URL})
numbers = itertools.count()


def same(schema, draw):
    """A type is its schema, and a function that draws a value for fastavro and the one that the reader must give."""

    def both():
        value = draw()
        return value, value

    return schema, both


def logical(base, kind, **more):
    return {"type": base, "logicalType": kind, **more}


def decimal(rng):
    precision = rng.choice([1, 9, 10, 18, 19, 20, 38, 50])
    scale = rng.randint(0, precision)

    def draw():
        most = 10**precision - 1
        value = Decimal(f"{rng.choice([-most, most, rng.randint(-most, most)])}E-{scale}")
        return value, value if precision <= 38 else f"{value:f}"

    return logical("bytes", "decimal", precision=precision, scale=scale), draw


def scalar(rng):
    def moment():
        return datetime(1970, 1, 1, tzinfo=UTC) + timedelta(milliseconds=rng.randint(-(10**12), 10**13))

    enum = {"type": "enum", "name": f"E{next(numbers)}", "symbols": ["A", "B"]}
    return rng.choice(
        [
            same("boolean", lambda: rng.random() < 0.5),
            same("int", lambda: rng.randint(-(2**31), 2**31 - 1)),
            same("long", lambda: rng.randint(-(2**63), 2**63 - 1)),
            same("float", lambda: rng.randint(-999, 999) / 8),
            same("double", rng.random),
            same("string", lambda: "".join(rng.choices("aä€\0𝄞", k=rng.randint(0, 5)))),
            same("bytes", lambda: rng.randbytes(rng.randint(0, 5))),
            same(enum, lambda: rng.choice("AB")),
            same({"type": "fixed", "name": f"F{next(numbers)}", "size": 3}, lambda: rng.randbytes(3)),
            same(logical("int", "date"), lambda: date.fromordinal(rng.randint(1, 3_000_000))),
            same(logical("int", "time-millis"), lambda: time(rng.randint(0, 23), 1, 2, 3000)),
            same(logical("long", "timestamp-millis"), moment),
            same(logical("long", "timestamp-micros"), moment),
            decimal(rng),
            decimal(rng),
        ]
    )


def record(rng, depth, count):
    fields = {f"f{index}": any_type(rng, depth) for index in range(count)}

    def draw():
        pairs = {field: draw() for field, (_, draw) in fields.items()}
        return tuple({field: pair[side] for field, pair in pairs.items()} for side in (0, 1))

    listed = [{"name": field, "type": schema} for field, (schema, _) in fields.items()]
    return {"type": "record", "name": f"R{next(numbers)}", "fields": listed}, draw


def collection(rng, depth):
    inner, draw_inner = any_type(rng, depth)
    is_map = rng.random() < 0.5

    def draw():
        pairs = [draw_inner() for _ in range(rng.randint(0, 3))]
        sides = [[pair[side] for pair in pairs] for side in (0, 1)]
        return tuple({f"k{index}": item for index, item in enumerate(side)} if is_map else side for side in sides)

    return {"type": "map", "values": inner} if is_map else {"type": "array", "items": inner}, draw


def union(rng, depth):
    records = [record(rng, depth, 2) for _ in range(rng.randint(2, 3))]

    def draw():
        schema, draw_branch = rng.choice(records)
        value, expected = draw_branch()
        return (schema["name"], value), {other["name"]: None for other, _ in records} | {schema["name"]: expected}

    return [schema for schema, _ in records], draw


def any_type(rng, depth):
    nested = [lambda: record(rng, depth - 1, 2), lambda: collection(rng, depth - 1), lambda: union(rng, depth - 1)]
    schema, draw = rng.choice(nested)() if depth > 0 and rng.random() < 0.6 else scalar(rng)
    if rng.random() < 0.6:
        return schema, draw
    branches = schema if isinstance(schema, list) else [schema]
    return ["null", *branches], lambda: (None, None) if rng.random() < 0.3 else draw()


def thalweg(*arguments):
    command = [os.environ["THALWEG"], "-b", BOOTSTRAP, *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=6 * PATIENCE_S, check=False)


def encoder(topic, schema):
    registry.set_compatibility(f"{topic}-value", "NONE")
    prefix = struct.pack(">bi", 0, registry.register_schema(f"{topic}-value", Schema(json.dumps(schema))))

    def encode(value):
        body = io.BytesIO()
        fastavro.schemaless_writer(body, schema, value)
        return prefix + body.getvalue()

    return encode
