from playwright.sync_api import expect

from browsing import follow, inspect, row, says
from cluster import Node, shell, thalweg

SOURCE = "127.0.0.1:19492"


def test_a_link_shows_its_mirrors_and_why_one_is_stopped(page, folder):
    page.goto("/links")
    says(page, "This cluster has no links")
    inspect(page, "links-empty")
    with Node(folder, {"listeners": f"PLAINTEXT://{SOURCE}", "log.dirs": "data", "thalweg.cores": 1}):
        shell(f"thalweg -b {SOURCE} topic create east-orders east-clicks -p 2")
        shell(f"thalweg -b {SOURCE} produce east-orders one two")
        thalweg(f"link create east --from {SOURCE} --topics east-.*")
        try:
            page.goto("/links")
            expect(row(page, "Links", "east")).to_contain_text("mirroring")
            inspect(page, "links")
            follow(page, "east")
            shell(f"thalweg -b {SOURCE} topic delete east-clicks")
            shell(f"thalweg -b {SOURCE} topic create east-clicks -p 2")
            says(page, "the source's topic was deleted and created again")
            expect(row(page, "Mirrors", "east-clicks")).to_contain_text("stopped")
            inspect(page, "link")
            follow(page, "east-orders")
            expect(page.get_by_role("heading", level=1)).to_contain_text("east-orders")
        finally:
            thalweg("link delete east --with-mirrors")
