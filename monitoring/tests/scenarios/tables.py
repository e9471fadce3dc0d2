"""A table that cannot follow its topic."""

import json

from ..applications import create_topic
from ..cluster import thalweg
from ..site import Site
from ..support import eventually


def blocked_table(site: Site) -> None:
    """Somebody changes the mode of a table that has begun."""
    lagging = site.alert("TableLagging", table="clicks")
    create_topic("clicks", [[1, 2, 3]], {"thalweg.table.mode": "upsert"})
    thalweg("produce clicks without-a-key")

    eventually(lambda: has_state("following"))
    thalweg("topic alter clicks --set thalweg.table.mode=append")
    lagging.fires()
    for title in ("Table lag", "Table size"):
        site.panel_names("topics", title, table="clicks")

    thalweg("topic alter clicks --set thalweg.table.mode=none")
    lagging.ends()


def has_state(state: str) -> None:
    [table] = json.loads(thalweg("table list --json"))["tables"]
    assert (table["state"], table["errors"]) == (state, 1), table
