"""Whatever is unknown, stale or hidden is never shown as zero or as green."""

import json
import os
from contextlib import contextmanager

import pytest
from playwright.sync_api import expect

from applications import commit, consuming, fill, repeating, write
from browsing import column, follow, inspect, opens, row, says
from cluster import Node, eventually, shell, thalweg

SOURCE = "127.0.0.1:19493"
OF_TOPIC = [f"topics/figures{it}" for it in ("", "/records", "/consumers", "/settings")]
OF_ACCESS = [f"access{it}" for it in ("", "/rules", "/roles", "/quotas", "/clients", "/transactions", "/audit")]
OF_NODES = ["nodes", "nodes/1", "nodes/3", "nodes/1/settings"]
OF_LINKS = ["links", "links/far"]
PAGES = ["", "partitions", "topics", "groups", "groups/figures", "schemas", "connect", "store"]
PAGES += [*OF_TOPIC, *OF_ACCESS, *OF_NODES, *OF_LINKS]

# A figure that is known to be zero is faint. An id or an offset is not.
CLAIMS = """() => {
  const green = getComputedStyle(document.documentElement).getPropertyValue("--good");
  const all = (selector) => [...document.querySelectorAll(`#content :is(${selector})`)];
  return {
    zeros: all(".faint").map((it) => it.textContent).filter((text) => text.startsWith("0")),
    green: all(".badge, .notice").filter((it) => getComputedStyle(it).getPropertyValue("--tone") === green)
      .map((it) => it.textContent),
  };
}"""


def claims_nothing(page, state, may_know):
    """Opens every page. `may_know` has the kinds of claim that are true on a page in this state."""

    def check(address):
        page.goto(f"/{address}")
        claims = page.evaluate(CLAIMS)
        unfounded = {kind: found for kind, found in claims.items() if found and kind not in may_know(address)}
        assert not unfounded, f"{state}, /{address}: {unfounded}"

    for address in PAGES:
        eventually(lambda address=address: check(address))
        inspect(page, f"{state}-{address.replace('/', '-') or 'overview'}")


@contextmanager
def linked(folder, options=""):
    with Node(folder, {"listeners": f"PLAINTEXT://{SOURCE}", "log.dirs": "data", "thalweg.cores": 1}) as source:
        shell(f"thalweg -b {SOURCE} topic create far-orders")
        thalweg(f"link create far --from {SOURCE} --topics far-.* {options}")
        try:
            yield source
        finally:
            eventually(lambda: thalweg("link delete far --with-mirrors"))


@contextmanager
def without(folder):
    away = folder.with_name("away")
    folder.rename(away)
    try:
        yield
    finally:
        away.rename(folder)


@pytest.mark.long
def test_no_page_claims_what_it_cannot_know(page, visit, nodes, folder):
    def only_apart_from(*concerned):
        return lambda address: {"": ["zeros"]}.get(address, [] if address in concerned else ["zeros", "green"])

    fill("figures", 3, [{"value": "v" * 100_000, "partition": n % 3} for n in range(30)])
    commit("figures", "figures", [10, 10, 10])
    thalweg("backup create figures")
    thalweg("user create nobody", given="password")
    with linked(folder) as source:
        opens(page, "/links", "mirroring")
        opens(page, "/groups/figures", "has read everything")
        assert all(page.evaluate(CLAIMS).values()), "a healthy page has both"

        claims_nothing(visit("nobody", "password"), "no-rights", lambda _: [])

        with without(nodes[1].folder.parent / "store"):
            page.goto("/store")
            says(page, "The remote store cannot be read")
            assert "No backups yet" not in page.content()
            opens(page, "/", "Needs attention", "The remote store cannot be read")
            claims_nothing(page, "no-store", only_apart_from("store"))

        with source.frozen():
            opens(page, "/", "Needs attention", "Link far has a problem")
            assert "unknown" in thalweg("link status far")
            claims_nothing(page, "no-source", only_apart_from(*OF_LINKS))

        with nodes[2].killed(), nodes[3].killed():
            shell(f"seq 5000 | thalweg -b {SOURCE} produce far-orders")
            opens(page, "/links", "This page may be out of date.")
            # The node that is left measures itself, and counts its own rules.
            claims_nothing(page, "no-majority", lambda it: ["zeros"] if it in ("nodes", "nodes/1", "access") else [])
        eventually(lambda: thalweg("cluster health"))
    thalweg("backup delete figures")


def test_the_lag_of_a_link_follows_its_source_while_the_bandwidth_holds_it_back(page, folder):
    def lag():
        (link,) = json.loads(thalweg("link status far --json"))
        (partition,) = link["mirrors"][0]["partitions"]
        assert partition["end"] and partition["source_end"] is not None
        return partition["source_end"] - partition["end"]["offset"], partition["end"]["offset"]

    def has_lag(expected):
        assert lag() == expected

    with linked(folder, "--bandwidth 1000"):
        shell(f"thalweg -b {SOURCE} produce far-orders --whole", given=os.urandom(400_000).hex())
        eventually(lambda: has_lag((0, 1)))
        shell(f"seq 6000 | thalweg -b {SOURCE} produce far-orders")
        eventually(lambda: has_lag((6000, 1)))
        opens(page, "/links", "6,000")


@pytest.mark.long
def test_a_group_whose_consumer_has_stopped_or_was_reset_makes_no_progress(page):
    def says_only(words):
        page.goto("/groups/pausing")
        assert words in page.locator(".notice").first.inner_text()

    fill("pausing", 2, [])
    with repeating(lambda: write("pausing", [{"value": "v", "partition": n} for n in (0, 1)])):
        with consuming("pausing", "pausing"):
            opens(page, "/groups/pausing", "The group keeps up.")
        write("pausing", [{"value": "v"}] * 1000)
        says_only("because it has no member")
        thalweg("group reset-offsets pausing --all-topics --shift-by 10 --execute")
        for _ in range(7):
            says_only("because it has no member")
            page.wait_for_timeout(2000)


def test_a_user_without_rights_is_not_told_that_there_is_nothing(visit):
    fill("secrets", 1, [{"value": "v"}] * 5)
    commit("keepers", "secrets", [1])
    thalweg("user create outsider", given="password")
    thalweg("acl grant outsider --group keepers --operation describe")
    page = visit("outsider", "password")
    opens(page, "/topics", "No topics that you may see")
    opens(page, "/groups", "No right")
    opens(page, "/groups/keepers", "topics that you may not see", "No right")
    assert "has committed no" not in page.content() and "secrets" not in page.content()
    inspect(page, "group-hidden")


def test_a_denied_topic_makes_the_totals_lower_bounds(visit):
    thalweg("topic create salaries holidays")
    thalweg("user create intern", given="password")
    thalweg("acl grant intern --cluster --topic '*' --operation describe")
    page = visit("intern", "password")
    count = page.locator("dt:text-is('Topics') + dd")
    page.goto("/")
    expect(count).not_to_contain_text("≥")
    thalweg("acl deny intern --topic salaries --operation all")
    expect(count).to_contain_text("≥")


def test_a_comparison_that_is_taken_as_text_says_so(page):
    fill("totals", 1, [{"value": json.dumps({"total": total, "note": "n" * 200})} for total in (50, 150)])
    page.goto("/topics/totals/records?q=total > 100")
    says(page, "This was searched for as text.", "No record has this text")
    inspect(page, "records-as-text")
    follow(page, "Search for value.total > 100")
    says(page, "1 recordSearched all")

    key, value = (cell.bounding_box()["width"] for cell in page.locator("#records td:nth-child(n + 4)").all())
    assert value > 5 * key, "a column without keys takes little room"
    inspect(page, "records-without-keys")


def test_the_settings_fit_a_telephone(page):
    thalweg("topic create pocket")
    page.set_viewport_size({"width": 360, "height": 800})
    for address in ("topics/pocket/settings", "nodes/1/settings"):
        page.goto(address)
        assert page.locator(".scroll").evaluate("box => box.scrollWidth <= box.clientWidth"), address


@pytest.mark.long
def test_all_partitions_of_a_dead_node_can_be_listed(page, nodes):
    thalweg("topic create a-many -p 32")
    with nodes[3].killed():
        opens(page, "/", "under-replicated", " more")
        follow(page.locator(".notice").filter(has_text="under-replicated").first, "Show all")
        expect(row(page, "Partitions", "a-many")).to_have_count(32)
        inspect(page, "partitions-in-trouble")
        opens(page, "/nodes/3?partitions.q=a-many", "Under-replicated")
        assert len(column(page, "Partitions", 1)) == 32
        inspect(page, "node-down")
    thalweg("topic delete a-many")
    eventually(lambda: thalweg("cluster health"))
