import json
import re

from playwright.sync_api import expect

from applications import fill, read, repeating, write
from browsing import apply, column, command, follow, inspect, opens, press, review, row, says
from cluster import eventually, shell, thalweg


def test_a_killed_node_is_seen_and_so_is_its_return(page, nodes):
    fill("fragile", 3, [{"key": str(n), "partition": n} for n in range(3)], "-r 1")
    fill("sturdy", 3, [{"key": str(n), "partition": n} for n in range(3)])
    page.goto("/")
    verdict = page.locator(".title .badge")
    expect(verdict).to_have_text("Healthy")
    with nodes[3].killed():
        says(page, "Nodes down: node 3", "without leader", "under-replicated", "fragile-")
        expect(verdict).to_have_text("Not healthy")
        page.get_by_text("Runbook: ThalwegNodeDown").click()
        expect(page.get_by_text("journalctl -u thalweg -n 50")).to_be_visible()
        inspect(page, "broken-overview")
        for address, *texts in [
            ("nodes", "Down"),
            ("nodes/3", "Down"),
            ("topics", "1 without leader", "3 under-replicated"),
            ("topics/fragile", "Without leader"),
            ("topics/fragile/records", "2 records", "are missing here"),
            ("topics/sturdy/records", "3 records"),
            ("access/audit", "Events of node 3 are missing"),
        ]:
            opens(page, f"/{address}", *texts)
            inspect(page, f"broken-{address.replace('/', '-')}")
        assert page.request.get("/topics/fragile/download").status == 503
        opens(page, "/", "Nodes down: node 3")
    expect(verdict).to_have_text("Healthy")
    opens(page, "/topics/fragile/records", "3 records")


def test_a_page_says_when_its_own_node_is_gone_and_the_session_outlasts_that(visit, nodes):
    page = visit(node=2)
    page.goto("/nodes")
    with nodes[2].killed():
        expect(page.get_by_text("This node does not respond.")).to_be_visible()
    expect(page.get_by_text("This node does not respond.")).to_be_hidden()
    says(page, "rack-2")
    eventually(lambda: thalweg("cluster health"))


def test_charts_have_units_and_show_their_values(page):
    thalweg("topic create traffic")
    with repeating(lambda: write("traffic", [{"value": "v" * 1000}] * 50)):
        page.goto("/")
        throughput = page.get_by_role("figure").filter(has_text="Throughput")
        expect(throughput.locator(".series-1 b")).to_contain_text("KiB/s")
        expect(page.get_by_role("figure").filter(has_text="latency").locator(".series-2 b")).to_contain_text("s")
        expect(row(page, "Busiest topics", "traffic")).to_contain_text("KiB/s")
    throughput.get_by_role("img").hover()
    expect(page.locator(".marker")).to_contain_text("UTCIn ")
    page.mouse.move(0, 0)
    expect(page.locator(".marker")).to_be_hidden()

    def step_back():
        page.reload()
        throughput.get_by_role("img").press("ArrowLeft")
        assert "B/s" in page.locator(".marker").inner_text()

    # The point before the newest is a gap if a node was down at that time.
    eventually(step_back)


def test_a_node_goes_into_maintenance_and_back(page):
    thalweg("topic create spread -p 3")
    page.goto("/nodes/2")
    follow(page, "Begin maintenance")
    assert command(page) == "thalweg node maintenance 2 on --no-wait"
    apply(page, "Node 2 is in maintenance.")
    assert "in maintenance: 2" in shell("thalweg cluster health || true")
    opens(page, "/nodes/2", "In maintenance")
    follow(page, "End maintenance")
    apply(page, "Node 2 is active.")
    follow(page, "Decommission")
    says(page, "replicas")
    expect(page.locator("button[value=apply]")).to_have_count(0)
    page.goto("/nodes")
    follow(page, "Balance")
    apply(page, "Balancing has begun.")
    thalweg("cluster balance")


def test_a_topic_is_created_changed_trimmed_and_deleted(page):
    page.goto("/topics")
    follow(page, "Create topic")
    review(page, name="life", partitions=2, settings="retention.mss=1")
    says(page, "Did you mean retention.ms")
    inspect(page, "create-error")
    review(page, settings="retention.ms=86400000")
    says(page, "Topic life is created with 2 partitions of 3 replicas each.")
    assert command(page) == "thalweg topic create life -p 2 -c retention.ms=86400000"
    assert "life" not in thalweg("topic list")
    apply(page, "Topic life is created.")
    follow(page, "Add partitions")
    review(page, total=3)
    apply(page, "Topic life has 3 partitions.")
    follow(page, "Settings")
    follow(row(page, "Settings", re.compile("This topic")), "Change")
    review(page, value=3_600_000)
    says(page, "changes from 86400000 (24 h) to 3600000 (60 min)")
    apply(page, "retention.ms is changed.", confirming="life")
    assert "3600000" in thalweg("config get topic life retention.ms")
    write("life", [{"value": "v", "partition": n % 3} for n in range(30)])
    page.goto("/topics/life/alter")
    review(page, key="retention.ms", value=1)
    says(page, "records older than retention.ms=1 will be deleted")
    assert column(page, "Losses", 3) == ["30"]
    page.goto("/topics/life/settings")
    follow(page, "Partitions")
    follow(page, "Trim")
    review(page, before="offset", offset=4, partitions="0, 2")
    assert command(page) == "thalweg topic trim life:0,2 --before 4"
    apply(page, "Deleted 8 offsets", confirming="life")
    assert column(page, "Partitions", 6) == ["4", "0", "4"] and len(read("life")) == 22
    follow(page, "Delete")
    inspect(page, "delete-review")
    apply(page, "Topic life is deleted.", confirming="life")
    assert "life" not in [it["name"] for it in json.loads(thalweg("topic list --json"))["topics"]]
    page.goto("/topics/life")
    says(page, "There is no topic life")


def test_the_server_searches_sorts_and_pages_and_the_address_keeps_it(page):
    thalweg("topic create -r 1", *(f"many-{n:02}" for n in range(60)))
    thalweg("topic add-partitions many-17 2")
    page.goto("/topics")
    page.keyboard.press("/")
    page.keyboard.type("MANY")
    says(page, "1–50 of 60")
    follow(page, "Partitions")
    assert column(page, "Topics", 1)[:2] == ["many-17", "many-00"]
    follow(page, "Next")
    page.goto(page.url)
    assert column(page, "Topics", 1) == [f"many-{n}" for n in range(50, 60)]
    press(page, "Switch between light and dark")
    page.reload()
    expect(page.locator("html")).to_have_attribute("data-theme", "dark")
    thalweg("topic delete", *(f"many-{n:02}" for n in range(60)))
