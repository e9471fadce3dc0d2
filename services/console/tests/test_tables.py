"""The pages of Iceberg tables."""

from playwright.sync_api import expect

from browsing import inspect, opens, row
from cluster import thalweg


def test_a_table_shows_its_state_and_a_query(page):
    thalweg("topic create lake.orders payments.lake -c thalweg.table.mode=upsert")
    thalweg("produce lake.orders --key-separator : ada:tea bob:coffee ada:cocoa")

    opens(page, "/tables/lake.orders", "Following", "ATTACH", 'lake.thalweg."lake.orders"')
    inspect(page, "table")
    opens(page, "/tables/payments.lake", "cannot follow its topic", "the console masks fields")
    inspect(page, "table-blocked")

    page.goto("/tables")
    expect(row(page, "Tables", "payments.lake")).to_contain_text("Blocked")
    inspect(page, "tables")

    thalweg("topic delete lake.orders payments.lake")
    for name in ("lake.orders", "payments.lake"):
        thalweg(f"table drop {name}")
