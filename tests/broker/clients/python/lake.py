"""The catalog at CATALOG_URL, through pyiceberg and DuckDB. S3_URL, S3_USER and S3_SECRET name a bucket.

As a program, `lake.py TABLE` prints the values of a table of bytes, in the order of their offsets.
"""

import os
import sys
from importlib.resources import files

import duckdb
from pyiceberg.catalog.rest import RestCatalog

URL = os.environ["CATALOG_URL"]
BUCKET = [os.environ.get(f"S3_{part}") for part in ("URL", "USER", "SECRET")]


def iceberg():
    keys = ["s3.endpoint", "s3.access-key-id", "s3.secret-access-key", "s3.region"]
    return RestCatalog("lake", uri=URL, **(dict(zip(keys, [*BUCKET, "us-east-1"], strict=True)) if BUCKET[0] else {}))


def duck():
    """It must not download extensions."""
    database = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 2})
    for extension in ("httpfs", "avro", "iceberg"):
        file = files(f"duckdb_extension_{extension}") / f"extensions/v{duckdb.__version__}/{extension}.duckdb_extension"
        database.execute(f"LOAD '{file}'")
    if BUCKET[0]:
        url, user, secret = BUCKET
        place = f"ENDPOINT '{url.removeprefix('http://')}', URL_STYLE 'path', USE_SSL false, REGION 'us-east-1'"
        database.execute(f"CREATE SECRET (TYPE s3, KEY_ID '{user}', SECRET '{secret}', {place})")
    database.execute("SET TimeZone = 'UTC'")
    database.execute(f"ATTACH '' AS lake (TYPE iceberg, URI '{URL}', AUTHORIZATION_TYPE 'none')")
    return database


if __name__ == "__main__":
    query = f'SELECT decode(value) FROM lake.thalweg."{sys.argv[1]}" ORDER BY kafka.partition, kafka."offset"'
    print(*(value for (value,) in duck().execute(query).fetchall()), sep="\n")
