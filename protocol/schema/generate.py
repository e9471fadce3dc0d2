#!/usr/bin/env python3
"""Brings this crate to a release of Apache Kafka, from the message definitions in its client library:

    schema/generate.py kafka-clients-4.x.jar && cargo fmt -p thalweg-protocol

kafka/version.txt says which release that is. src/shape/ gets the shape of every request and response, and
src/response_errors/table.rs the error codes of every response. What comes next is in README.md.
"""

import sys
from pathlib import Path

from definitions import read_apis
from errors import write_error_codes
from shapes import write_shapes

CRATE = Path(__file__).resolve().parent.parent


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    release, apis = read_apis(sys.argv[1])
    (CRATE / "kafka" / "version.txt").write_text(f"{release}\n")
    write_shapes(CRATE / "src" / "shape" / "requests.rs", "request", [api.request for api in apis])
    write_shapes(CRATE / "src" / "shape" / "responses.rs", "response", [api.response for api in apis])
    write_error_codes(CRATE / "src" / "response_errors" / "table.rs", apis)
    print(f"Kafka {release}")


main()
