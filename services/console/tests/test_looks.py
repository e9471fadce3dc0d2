"""Every page is accessible, and fits a telephone: in an empty cluster and in a usual one."""

import json
import random
import socket

import pytest
from playwright.sync_api import expect

from applications import commit, consuming, fill
from browsing import apply, follow, inspect, opens, review, says
from cluster import Node

SECTIONS = ["", "nodes", "topics", "groups", "schemas", "access", "access/rules", "access/roles", "access/check"]
SECTIONS += ["access/quotas", "access/clients", "access/transactions", "access/audit", "spaces", "usage", "flow"]
SECTIONS += ["tables"]


def inspect_all(page, state, addresses):
    for address in addresses:
        assert page.goto(f"/{address}").ok, address
        expect(page.locator("#content")).not_to_have_attribute("data-refresh", "1")
        inspect(page, f"{state}-{address.replace('/', '-') or 'overview'}")


def test_a_start_without_settings_prints_the_address_of_an_empty_console(new_page, folder):
    with Node(folder, {}) as node:
        assert "the console is at http://127.0.0.1:8080/" in node.log()
        page = new_page("http://127.0.0.1:8080")
        inspect_all(page, "empty", [it for it in SECTIONS if it not in ("access/roles", "access/check")])
        for host, status in [("localhost:9000", 200), ("[::1]:8080", 200), ("rebound.example:8080", 403)]:
            assert page.request.get("/topics", headers={"Host": host}).status == status
        page.goto("/")
        page.keyboard.press("Tab")
        expect(page.get_by_role("link", name="Skip to the content")).to_be_in_viewport()
        follow(page, "Create topic")
        review(page, name="greetings")
        apply(page, "Topic greetings is created.")
        follow(page, "Records")
        says(page, "No records yet")
        inspect(page, "empty-records")


def test_a_taken_default_port_is_only_a_warning(folder):
    with socket.create_server(("127.0.0.1", 8080)), Node(folder, {}) as node:
        assert "WARN this node serves no console" in node.log()


@pytest.mark.long
def test_the_pages_of_a_usual_cluster(page):
    def order(number):
        value = {"id": number, "customer": f"c-{random.randrange(900)}", "total": random.randrange(9000) / 100}
        return {"key": f"order-{number}", "value": json.dumps(value), "headers": {"source": "shop"}}

    fill("orders", 6, map(order, range(3000)))
    commit("reports", "orders", [100] * 6)
    with consuming("shipping", "orders"):
        opens(page, "/groups/shipping", "has read everything")
        of_topic = [f"topics/orders{it}" for it in ("", "/records", "/settings", "/consumers", "/produce", "/trim")]
        others = ["nodes/1", "groups/shipping", "groups/reports", "access/grant", "topics/orders/alter"]
        inspect_all(page, "usual", [*SECTIONS, *of_topic, *others])
