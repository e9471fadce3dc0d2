"""A table of Debezium's change events equals its table in PostgreSQL, although nodes and decoders are killed."""

import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psycopg
import pytest
from psycopg.rows import dict_row

from readers import Lake, Query, plain, read_duckdb, read_java, read_pyiceberg
from servers import PATIENCE_SECONDS, Server, cluster, eventually, java, run

TOPIC = "shop.public.orders"
IDS = 3000
# PostgreSQL refuses to run as root.
AS_USER = ["unshare", "--map-user=1000", "--map-group=1000"]
CREATE = """
    CREATE TABLE orders (
        id int PRIMARY KEY, amount int, price numeric(8, 2), weight real, note text, is_paid boolean,
        due date, begins time, seen timestamp, changed timestamptz, tags text[], digest bytea
    )
"""
INSERT = """
    INSERT INTO orders
    SELECT id, id - 500, id * 0.07, id / 4.0, nullif('ä' || id %% 9, 'ä0'), id %% 2 = 0,
        date '1969-01-01' + id, localtime, localtimestamp, now(), ARRAY['tag', id::text], int4send(id)
    FROM generate_series(%(id)s::int, %(id)s::int + %(more)s::int) id
    ON CONFLICT DO NOTHING
"""
CHANGES = [
    INSERT,
    "UPDATE orders SET amount = amount + 1, price = -price, changed = now() WHERE id - %(id)s BETWEEN 0 AND %(more)s",
    "UPDATE orders SET id = -id WHERE id = %(id)s AND NOT EXISTS (SELECT FROM orders WHERE id = -%(id)s)",
    "DELETE FROM orders WHERE id - %(id)s BETWEEN 0 AND %(more)s / 2",
]
# Each is followed by values that need it. The other rows keep their earlier schemas.
ALTERATIONS = [
    "ALTER TABLE orders ADD city text; UPDATE orders SET city = 'city-' || id WHERE id % 7 = 0",
    "ALTER TABLE orders ALTER amount TYPE bigint; UPDATE orders SET amount = amount + 1e12 WHERE id % 11 = 0",
    """ALTER TABLE orders ALTER price TYPE numeric(20, 2), ALTER weight TYPE double precision;
    UPDATE orders SET price = price + 1e15, weight = weight + 0.1 WHERE id % 13 = 0""",
]


def connect():
    return psycopg.connect("host=127.0.0.1 user=postgres", autocommit=True, row_factory=dict_row)


@pytest.fixture
def database(tmp_path):
    folder = tmp_path / "postgresql"
    run(*AS_USER, "initdb", "--no-sync", "--auth=trust", "--username=postgres", "--encoding=UTF8", folder / "data")
    settings = ["--wal_level=logical", "--fsync=off", "--listen_addresses=127.0.0.1", "--unix_socket_directories="]
    with Server(folder, [*AS_USER, "postgres", "-D", "data", *settings]):
        eventually(lambda: run("pg_isready", "--host=127.0.0.1"))
        with connect() as connection:
            yield connection


@pytest.fixture
def nodes(tmp_path):
    with cluster(tmp_path, 3, {"thalweg.tables.url": tmp_path / "tables"}) as nodes:
        yield nodes


def debezium(folder, nodes):
    worker = {
        "bootstrap.servers": ",".join(node.bootstrap for node in nodes),
        "listeners": "http://127.0.0.1:8083",
        "offset.storage.file.filename": "offsets",
        "plugin.discovery": "service_load",
        "key.converter": "AvroConverter",
        "key.converter.schema.registry.url": nodes[0].registry,
        "value.converter": "AvroConverter",
        "value.converter.schema.registry.url": nodes[0].registry,
    }
    connector = {
        "name": "shop",
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "database.hostname": "127.0.0.1",
        "database.user": "postgres",
        "database.dbname": "postgres",
        "plugin.name": "pgoutput",
        "topic.prefix": "shop",
        # The converter waits for the registry of a killed node.
        "errors.retry.timeout": PATIENCE_SECONDS * 1000,
        "errors.retry.delay.max.ms": 1000,
    }
    main = "org.apache.kafka.connect.cli.ConnectStandalone"
    server = Server(folder, java("connect", "-Dlog4j2.level=WARN", main, "worker.properties", "connector.properties"))
    for name, settings in {"worker": worker, "connector": connector}.items():
        (folder / f"{name}.properties").write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return server


@contextmanager
def random_changes():
    """Inserts, updates and deletes rows in the background."""
    stop = threading.Event()

    def change():
        rng = random.Random(1)
        with connect() as connection:
            while not stop.wait(0.05):
                connection.execute(rng.choice(CHANGES), {"id": rng.randrange(1, IDS), "more": rng.randrange(10)})

    with ThreadPoolExecutor() as pool:
        changing = pool.submit(change)
        try:
            yield
        finally:
            stop.set()
        changing.result(PATIENCE_SECONDS)


def assert_has_rows(node):
    assert node.table(TOPIC)["rows"] > 0


def await_new_rows(node):
    """The table gets a change that the database made after this call."""
    began = time.strftime("%FT%T+00:00", time.gmtime(time.time() + 1))

    def look():
        assert read_duckdb(Lake(node.catalog), [Query(TOPIC, ("id",), f"changed > '{began}'")]) != [[]], node.table(
            TOPIC
        )

    node.await_cut(TOPIC)
    eventually(look)


def kill_decoders(nodes):
    """Goes on for some cuts, so that decoders die at work too. Returns their number."""
    count = 0
    for _ in range(30):
        count += sum(node.kill_decoders() for node in nodes)
        time.sleep(0.1)
    return count


def assert_equal(database, node, read):
    expected = plain(database.execute("SELECT * FROM orders ORDER BY id").fetchall())
    [rows] = read(Lake(node.catalog), [Query(TOPIC)])
    for row in rows:
        del row["kafka"]
    assert sorted(rows, key=lambda row: row["id"]) == expected, node.table(TOPIC)


def test_the_table_equals_the_database(database, nodes, tmp_path):
    database.execute(CREATE)
    database.execute(INSERT, {"id": 1, "more": IDS // 2})
    eventually(lambda: nodes[0].thalweg("topic", "create", TOPIC, "-p", "3", "--config=thalweg.table.mode=upsert"))

    with debezium(tmp_path / "connect", nodes):
        eventually(lambda: assert_has_rows(nodes[0]))
        with random_changes():
            for index, alteration in enumerate(ALTERATIONS):
                victim = nodes[index]
                survivor = nodes[index - 1]
                is_writer = survivor.table(TOPIC)["node"] == index + 1
                database.execute(alteration)
                victim.kill()
                survivor.await_cut(TOPIC)
                victim.start()
                victim.await_ready()
                await_new_rows(survivor)

                killed = kill_decoders(nodes)
                assert killed > 0
                await_new_rows(survivor)
                print(f"killed node {index + 1} ({is_writer=}) and {killed} decoders")
        eventually(lambda: assert_equal(database, nodes[0], read_duckdb))

    assert_equal(database, nodes[1], read_pyiceberg)
    assert_equal(database, nodes[2], read_java)
    status = nodes[0].table(TOPIC)
    print(status["rows"], "rows")
    assert (status["state"], status["errors"], status["missed_offsets"]) == ("following", 0, 0)
    assert status["rows"] == database.execute("SELECT count(*) FROM orders").fetchone()["count"]
