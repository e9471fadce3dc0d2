"""Four readers of tables. Each takes a `Lake` and queries, and returns their rows in the form of `plain`."""

import json
import re
import tempfile
from dataclasses import asdict, dataclass
from datetime import date, datetime, time
from decimal import Decimal
from functools import cache
from importlib.resources import files
from pathlib import Path

import duckdb
from pyiceberg.catalog.rest import RestCatalog

from servers import S3_ADDRESS, S3_SECRET, S3_USER, java, run

MANUAL = Path(__file__).parents[3] / "docs/applications/tables.md"
# spark-submit would pass these.
SPARK_OPTIONS = [
    *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in ("java.nio", "sun.nio.ch", "java.lang.invoke")),
    "--sun-misc-unsafe-memory-access=allow",
    "-Dio.netty.tryReflectionSetAccessible=true",
]


@dataclass(frozen=True)
class Query:
    table: str
    columns: tuple[str, ...] = ("*",)
    where: str = "true"


@dataclass(frozen=True)
class Lake:
    catalog: str
    is_in_bucket: bool = False

    def properties(self):
        """Those of Iceberg's libraries, for the catalog and the files."""
        if not self.is_in_bucket:
            return {"uri": self.catalog}
        return {
            "uri": self.catalog,
            "s3.endpoint": f"http://{S3_ADDRESS}",
            "s3.path-style-access": "true",
            "s3.access-key-id": S3_USER,
            "s3.secret-access-key": S3_SECRET,
            "client.region": "us-east-1",
        }

    def load(self, table):
        return RestCatalog("lake", **self.properties()).load_table(("thalweg", table))


def plain(value):
    """A value as JSON can hold it, without a loss."""
    match value:
        case dict():
            return {key: plain(member) for key, member in value.items()}
        case list():
            return [plain(item) for item in value]
        case bytes():
            return value.hex()
        case Decimal():
            return f"{value:f}"
        case datetime() | time():
            return value.isoformat(timespec="microseconds")
        case date():
            return value.isoformat()
    return value


def from_arrow(table):
    return plain(table.to_pylist(maps_as_pydicts="strict"))


def read_pyiceberg(lake, queries):
    load = cache(lake.load)
    scans = [load(query.table).scan(query.where, query.columns) for query in queries]
    return [from_arrow(scan.to_arrow()) for scan in scans]


def read_duckdb(lake, queries):
    with duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1}) as database:
        for name in ("httpfs", "avro", "iceberg"):
            file = files(f"duckdb_extension_{name}") / f"extensions/v{duckdb.__version__}/{name}.duckdb_extension"
            database.execute(f"LOAD '{file}'")
        if lake.is_in_bucket:
            place = f"ENDPOINT '{S3_ADDRESS}', URL_STYLE 'path', USE_SSL false, REGION 'us-east-1'"
            database.execute(f"CREATE SECRET (TYPE s3, KEY_ID '{S3_USER}', SECRET '{S3_SECRET}', {place})")
        database.execute(f"ATTACH '' AS lake (TYPE iceberg, ENDPOINT '{lake.catalog}', AUTHORIZATION_TYPE 'none')")

        results = []
        for query in queries:
            sql = f'SELECT {", ".join(query.columns)} FROM lake.thalweg."{query.table}" WHERE {query.where}'
            results.append(from_arrow(database.sql(sql).to_arrow_table()))
        return results


def read_java(lake, queries):
    return run_job(java("iceberg", "IcebergReader"), lake.properties(), queries)


def read_spark(lake, queries):
    """It connects as the manual says, and adds only the access to a bucket."""
    [line] = [line for line in MANUAL.read_text().splitlines() if line.startswith("| Spark |")]
    (catalog, implementation), *options = re.findall(r"`([^`=]+)=([^`]+)`", line)

    settings = {f"{catalog}.{key}": value for key, value in lake.properties().items() if key != "uri"}
    settings[catalog] = implementation
    for suffix, value in options:
        settings[catalog + suffix] = value.replace("http://HOST:8181", lake.catalog)
    return run_job(java("spark", *SPARK_OPTIONS, "SparkReader"), settings, queries)


def run_job(command, settings, queries):
    with tempfile.TemporaryDirectory() as folder:
        job = {"settings": settings, "queries": [asdict(query) for query in queries]}
        Path(folder, "job.json").write_text(json.dumps(job))
        run(*command, cwd=folder)
        return json.loads(Path(folder, "rows.json").read_text())
