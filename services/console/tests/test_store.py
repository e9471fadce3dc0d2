from playwright.sync_api import expect

from browsing import inspect, row, says
from cluster import thalweg


def test_a_backup_and_its_topics_show_what_is_in_the_store(page):
    page.goto("/store")
    says(page, "No backups yet")
    thalweg("topic create archive -p 1")
    thalweg("produce archive", given=f"{'x' * 500_000}\n" * 10)
    thalweg("backup create before-upgrade")
    try:
        page.goto("/store")
        expect(row(page, "Backups", "before-upgrade")).to_be_visible()
        inspect(page, "store")
        page.goto("/topics/archive")
        expect(page.get_by_role("columnheader", name="In the store")).to_be_visible()
        inspect(page, "topic-in-store")
    finally:
        thalweg("backup delete before-upgrade")
        thalweg("topic delete archive")
