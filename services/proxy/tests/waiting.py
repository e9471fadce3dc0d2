"""Tests wait for a condition, and only a failing one uses up its patience."""

import os
import time

PATIENCE_SECONDS = int(os.environ.get("PROXY_PATIENCE_SECONDS", "90"))


def eventually(look):
    """The first result that is true. A server may not be listening yet."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        try:
            if seen := look():
                return seen
        except OSError as error:
            seen = error
        time.sleep(0.05)
    raise AssertionError(f"still {seen!r} after {PATIENCE_SECONDS} s")
