import json
from contextlib import ExitStack

from playwright.sync_api import expect

from applications import MARKUP, commit, consuming, fill, repeating, sharing, streaming, write
from browsing import apply, column, command, follow, inspect, opens, review, row, says
from cluster import eventually, shell, thalweg


def offsets(group):
    (lag,) = json.loads(thalweg("group lag --json", group))["groups"]
    return [partition["committed"] for partition in lag["partitions"]]


def test_a_group_without_members_is_explained_and_its_offsets_move(page):
    fill("invoices", 2, [{"value": "v", "partition": n % 2} for n in range(200)])
    commit("billing", "invoices", [10, 40])
    page.goto("/groups?q=billing")
    expect(row(page, "Groups", "billing")).to_contain_text("150")
    follow(page, "billing")
    says(page, "The group lags by 150 records because it has no member.")
    follow(page, "Reset offsets")
    review(page, to="shift", number=-20)
    says(page, "It will read 30 records again.")
    assert column(page, "Offsets", 4) == ["0\nnearest to -10", "20"]
    inspect(page, "reset-review")
    page.get_by_label("to confirm").fill("other")
    page.locator("button[value=apply]").click()
    says(page, "Type billing to confirm. Nothing was changed.")
    assert offsets("billing") == [10, 40]
    apply(page, "The offsets in 2 partitions are reset.", confirming="billing")
    assert offsets("billing") == [0, 20]
    follow(page, "Reset offsets")
    review(page, to="latest", topics="invoices:1")
    shell(command(page))
    assert offsets("billing") == [0, 100]


def test_one_stuck_partition_is_named(page):
    fill("jobs", 3, [{"value": "v", "partition": 1}] * 500)
    commit("workers", "jobs", [0, 7, 0])
    traffic = repeating(lambda: write("jobs", [{"value": "v", "partition": n} for n in range(3)]))
    with traffic, consuming("workers", "jobs", handles=lambda record: record.partition() != 1):
        page.goto("/groups/workers")
        says(page, "One partition is stuck: jobs-1 has not moved", "client worker, and at the record at offset 7")
        inspect(page, "group-stuck")
        follow(page, "Reset offsets")
        review(page, to="latest")
        says(page, "is in use", "Stop the group's members first.")


def test_all_four_kinds_show_their_members_and_assignments(page):
    fill("events", 2, [{"value": "v"}])
    with ExitStack() as members:
        members.enter_context(consuming("kind-classic", "events"))
        members.enter_context(consuming("kind-consumer", "events", **{"group.protocol": "consumer"}))
        members.enter_context(sharing("kind-share", "events"))
        members.enter_context(streaming("kind-streams", "events"))
        for kind in ("Classic", "Consumer", "Share", "Streams"):
            opens(page, f"/groups/kind-{kind.lower()}", kind, "worker", "events: 0, 1")
        page.goto("/groups?q=kind-")
        assert column(page, "Groups", 3) == ["Classic", "Consumer", "Share", "Streams"]
        opens(page, "/topics/events/consumers", "kind-classic", "kind-consumer")


def test_any_name_of_a_group_is_text_and_has_its_page(page):
    fill("named", 1, [{"value": "v"}])
    for name in (MARKUP, "..", "a/b?c#d%2F", "--help"):
        eventually(lambda name=name: commit(name, "named", [0]))
        page.goto("/groups")
        page.get_by_label("Search groups").fill(name)
        expect(page.get_by_role("table", name="Groups").get_by_role("row")).to_have_count(2)
        follow(page, name)
        expect(page.get_by_role("heading", level=1)).to_have_text(name)
        follow(page, "Reset offsets")
        review(page, to="latest")
        shell(command(page))
        follow(page, "Cancel")
        says(page, "The group has read everything.")
        follow(page, "Delete")
        assert page.locator("main img, main script").count() == 0
        apply(page, f"Group {name} is deleted.", confirming=name)
