"""Writes to topics that have tables, and reads those with pyiceberg and DuckDB.

Usage: `tables.py BOOTSTRAP PREFIX`, with the variables of `generated.py` and `lake.py`.
"""

import json
import random
import struct
import time
from datetime import UTC, datetime
from decimal import Decimal

import lake
from confluent_kafka import Producer
from generated import encoder, logical, record, thalweg
from suite import BOOTSTRAP, PATIENCE_S, check, equal, finish, name

SEEDS = 4
producer = Producer({"bootstrap.servers": BOOTSTRAP, "linger.ms": 5, "compression.type": "zstd"})
catalog = lake.iceberg()
duck = lake.duck()


def run(*arguments):
    outcome = thalweg(*arguments)
    equal(0, outcome.returncode, outcome.stderr)
    return outcome.stdout


def create(text, mode, partitions=1, **settings):
    topic = name(text)
    more = [f"--config=thalweg.table.{key.replace('_', '.')}={value}" for key, value in settings.items()]
    run("topic", "create", topic, "-p", str(partitions), f"--config=thalweg.table.mode={mode}", *more)
    return topic


def caught_up(*topics):
    """Their states, once all have reached one cut that began after this call."""
    equal(0, producer.flush(PATIENCE_S), "unsent records")
    began_ms = time.time() * 1000
    while True:
        found = [table for table in json.loads(run("table", "list", "--json"))["tables"] if table["name"] in topics]
        times = {table["as_of_ms"] or 0 for table in found}
        if len(found) == len(topics) and len(times) == 1 and min(times) > began_ms:
            return found[0]
        assert time.time() * 1000 < began_ms + 6000 * PATIENCE_S, found
        time.sleep(0.1)


def in_order(table):
    rows = table.to_pylist(maps_as_pydicts="strict")
    return sorted(rows, key=lambda row: (row["kafka"]["partition"], row["kafka"]["offset"]))


def without_empty(value):
    """pyiceberg turns a null list or map of structs into an empty one, when it builds its offsets again."""
    if isinstance(value, dict):
        return {key: without_empty(member) for key, member in value.items()} or None
    if isinstance(value, list):
        return [without_empty(item) for item in value] or None
    return value


def rows_of(topic, where="true", namespace="thalweg"):
    """Both readers must agree."""
    query = f'FROM lake.{namespace}."{topic}" WHERE {where}'
    rows = in_order(duck.sql(query).to_arrow_table())
    scanned = in_order(catalog.load_table((namespace, topic)).scan(row_filter=where).to_arrow())
    equal(without_empty(rows), without_empty(scanned), "pyiceberg's rows")
    equal(len(rows), duck.sql(f"SELECT count(*) {query}").fetchall()[0][0], "DuckDB's count")
    return rows


def of_fields(**kinds):
    return {"type": "record", "name": "R", "fields": [{"name": field, "type": kind} for field, kind in kinds.items()]}


def generated_values_outlast_merges():
    """Nine small commits are merged, and upserts leave rows out."""
    rng = random.Random(1)
    tables = []
    for seed in range(SEEDS):
        schema, draw = record(random.Random(seed), 3, 10)
        topic = create(f"generated-{seed}", "upsert" if seed % 2 else "append")
        tables.append((topic, encoder(topic, schema), draw, {}))

    for number in range(9 * 6):
        for seed, (topic, encode, draw, expected) in enumerate(tables):
            key = b"%d" % (rng.randrange(25) if seed % 2 else number)
            value, expected[key] = draw()
            producer.produce(topic, encode(value), key=key)
        if number % 6 == 5:
            caught_up(*(topic for topic, *_ in tables))

    for topic, _, _, expected in tables:
        equal(expected, {row.pop("kafka")["key"]: row for row in rows_of(topic)}, topic)
    assert caught_up(tables[0][0])["files"] < 8, "the small files are not merged"


def filters_find_the_rows_of_a_full_scan():
    topic = create("bounds", "append")
    price = logical("bytes", "decimal", precision=25, scale=2)
    narrow, wide = (
        encoder(topic, of_fields(n=kind, price=price, word=["null", "string"], ratio="double"))
        for kind in ("int", "long")
    )
    for file in range(4):
        for row in range(3):
            n = (file - 2) * 200 + row
            word = None if file == 0 else "ä" * 40 * (file - 1) + f"{file}{row}"
            value = {"n": n, "price": Decimal(n) * Decimal("0.64"), "word": word, "ratio": row / 2}
            producer.produce(topic, (wide if file == 3 else narrow)(value), timestamp=1_700_000_000_000 + n)
        caught_up(topic)

    whole = rows_of(topic)
    equal(12, len(whole), "rows")
    filters = {"word IS NULL": lambda row: row["word"] is None, "ratio > 0.7": lambda row: row["ratio"] > 0.7}
    for probe in whole[::2]:
        for column in ("n", "price", "word"):
            if (value := probe[column]) is not None:
                text = value if column == "n" else f"'{value}'"
                filters[f"{column} = {text}"] = lambda row, at=column, value=value: row[at] == value
    filters["n < -199"] = lambda row: row["n"] < -199
    for where, holds in filters.items():
        equal([row for row in whole if holds(row)], rows_of(topic, where), where)

    late = f"""SELECT count(*) FROM lake.thalweg."{topic}" WHERE kafka.timestamp >= '2023-11-14 22:13:20.002+00'"""
    equal(4, duck.sql(late).fetchall()[0][0], "rows after a time")
    equal(1, len(list(catalog.load_table(("thalweg", topic)).scan(row_filter="n = 201").plan_files())), "scanned files")


def every_record_is_a_row_or_an_error():
    topic = create("mixed", "append")
    whole, fraction = (encoder(topic, of_fields(n=kind)) for kind in ("int", "double"))
    undecodable = [whole({"n": 1}) + b"!", struct.pack(">bi", 0, 999_999)]
    for values in ([whole({"n": 1}), None], [*undecodable, fraction({"n": 0.5}), whole({"n": 2})]):
        for value in values:
            producer.produce(topic, value, headers=[("trace", b"1")])
        status = caught_up(topic)

    rows = rows_of(topic)
    equal([(1, None), (None, None), (None, 0.5), (2, None)], [(row["n"], row["n_double"]) for row in rows], "rows")
    equal([{"key": "trace", "value": b"1"}], rows[0]["kafka"]["headers"], "headers")
    equal(undecodable, [row["value"] for row in rows_of(topic, namespace="thalweg_errors")], "errors")
    equal((4, 2), (status["rows"], status["errors"]), "counts")


def unlisted_fields_stay_out_of_the_files():
    topic = create("listed", "append", fields="value,buyers.city,note,labels,trace")
    buyers = {"type": "array", "items": of_fields(city="string", card="string") | {"name": "Buyer"}}
    labels = {"type": "map", "values": "string"}
    encode = encoder(topic, of_fields(card="string", value="int", buyers=buyers, note="string", labels=labels))
    place = {"city": "Bonn", "card": "secret"}
    whole = encode({"card": "secret", "value": 7, "buyers": [place], "note": json.dumps(place), "labels": place})
    for value in (whole, whole + b"secret", b"secret"):
        producer.produce(topic, value, key=b"secret", headers=[("card", b"secret"), ("trace", b"1")])
    equal(2, caught_up(topic)["errors"], "errors")

    [row] = rows_of(topic)
    equal([{"key": "trace", "value": b"1"}], row["kafka"]["headers"], "headers")
    equal((7, [{"city": "Bonn"}], {"city": "Bonn"}), (row["value"], row["buyers"], row["labels"]), "the listed fields")
    assert "secret" not in repr([row, rows_of(topic, namespace="thalweg_errors")])


def a_topic_without_a_subject_has_bytes():
    topic = name("bytes")
    run("topic", "create", topic, "-p", "1")
    values = [struct.pack(">q", number) for number in (7, 1 << 24)]
    for value in values:
        producer.produce(topic, value)
    producer.flush(PATIENCE_S)
    run("topic", "alter", topic, "--set=thalweg.table.mode=append")
    caught_up(topic)
    equal(values, [row["value"] for row in rows_of(topic)], "values")


def a_key_has_one_row_also_after_partitions_are_added():
    topic = create("keys", "upsert", partitions=2)
    rng, expected = random.Random(2), {}
    for number in range(2400):
        key = rng.randrange(300)
        expected[key] = None if rng.random() < 0.2 else b"%d" % number
        partition = key % (2 if number < 1000 else 3)
        producer.produce(topic, expected[key], key=b"%d" % key, partition=partition, timestamp=10**12 + number)
        if number == 999:
            run("topic", "add-partitions", topic, "1")
            producer.list_topics(topic)
        elif number % 200 == 100:
            caught_up(topic)

    wanted = {b"%d" % key: value for key, value in expected.items() if value}
    for _ in ("as it was written", "from the topic's start"):
        caught_up(topic)
        rows = rows_of(topic)
        equal((len(wanted), wanted), (len(rows), {row["kafka"]["key"]: row["value"] for row in rows}), "rows")
        run("table", "drop", topic)


def change_events_become_the_present_state():
    topic = create("changes", "upsert")
    row = of_fields(id="int", city="string") | {"name": "Value"}
    encode = encoder(topic, of_fields(before=["null", row], after=["null", "Value"], source="string", op="string"))
    events = [("r", 1, "Bonn"), ("c", 2, "Oslo"), ("u", 1, "Rome"), ("d", 2, None)]
    for operation, key, city in [*events, ("u", 1, "__debezium_unavailable_value")]:
        after = city and {"id": key, "city": city}
        producer.produce(
            topic, encode({"before": None, "after": after, "source": "db", "op": operation}), key=b"%d" % key
        )
    equal(1, caught_up(topic)["errors"], "errors")
    equal([{"id": 1, "city": "Rome"}], [{"id": row["id"], "city": row["city"]} for row in rows_of(topic)], "rows")


def a_cut_has_whole_transactions():
    orders, items = create("orders", "append"), create("items", "upsert")
    writers = {}
    for role in ("late", "aborted", "quick"):
        writers[role] = Producer({"bootstrap.servers": BOOTSTRAP, "transactional.id": name(role)})
        writers[role].init_transactions(3 * PATIENCE_S)
        writers[role].begin_transaction()
        for topic in [orders] if role == "late" else [orders, items]:
            writers[role].produce(topic, role, key=role)
        writers[role].flush(PATIENCE_S)
    # It is outranked by a later tombstone, which an earlier cut has.
    writers["late"].produce(items, "late", key="erased")
    writers["late"].flush(PATIENCE_S)
    producer.produce(items, None, key="erased")
    writers["quick"].commit_transaction()
    earlier_ms = caught_up(orders, items)["as_of_ms"]

    writers["late"].produce(items, "late", key="late")
    writers["late"].commit_transaction()
    writers["aborted"].abort_transaction()
    # The markers follow the answers.
    run("consume", orders, "--until-end", "--no-registry")
    run("consume", items, "--until-end", "--no-registry")
    caught_up(orders, items)
    for topic in (orders, items):
        equal([b"late", b"quick"], sorted(row["value"] for row in rows_of(topic)), topic)

    at = f"AT (TIMESTAMP => TIMESTAMP '{datetime.fromtimestamp(earlier_ms / 1000, UTC):%F %T.%f}')"
    join = f'SELECT o.value, i.value FROM lake.thalweg."{orders}" o {at} FULL JOIN lake.thalweg."{items}" i {at}'
    equal([(b"quick", b"quick")], duck.execute(f"{join} ON o.kafka.key = i.kafka.key").fetchall(), "the earlier join")


def a_readers_transaction_outlasts_a_commit():
    topic = create("growing", "append")
    producer.produce(topic, "first")
    caught_up(topic)
    session = lake.duck()
    session.execute("SET iceberg_metadata_log_clock_skew_ms = 0")
    session.execute("BEGIN")
    session.execute(f'FROM lake.thalweg."{name("bytes")}"').fetchall()

    producer.produce(topic, "second")
    caught_up(topic)
    equal([(b"first",)], session.execute(f'SELECT value FROM lake.thalweg."{topic}"').fetchall(), "the earlier rows")


def the_catalog_only_reads():
    assert ("thalweg", name("bytes")) in catalog.list_tables("thalweg")
    equal([("thalweg",), ("thalweg_errors",)], catalog.list_namespaces(), "namespaces")
    assert not catalog.table_exists(("thalweg", "absent"))
    try:
        duck.execute(f'DROP TABLE lake.thalweg."{name("bytes")}"')
    except Exception as error:
        print(error)
    equal(2, len(rows_of(name("bytes"))), "rows")


for body in (
    generated_values_outlast_merges,
    filters_find_the_rows_of_a_full_scan,
    every_record_is_a_row_or_an_error,
    unlisted_fields_stay_out_of_the_files,
    a_topic_without_a_subject_has_bytes,
    a_key_has_one_row_also_after_partitions_are_added,
    change_events_become_the_present_state,
    a_cut_has_whole_transactions,
    a_readers_transaction_outlasts_a_commit,
    the_catalog_only_reads,
):
    check(body.__name__.replace("_", " "), body)
finish()
