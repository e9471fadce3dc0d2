"""What a visitor does, in the words of the pages."""

import os
from pathlib import Path

from playwright.sync_api import expect

from cluster import PASSWORD, eventually

AXE = Path(os.environ["KEPT"]) / "node_modules/axe-core/axe.min.js"
AUDITS_ACCESSIBILITY = os.environ["CONSOLE_FORM"] == "long"


def log_in(page, user="admin", password=PASSWORD):
    page.get_by_label("User").fill(user)
    page.get_by_label("Password").fill(password)
    press(page, "Log in")


def follow(scope, name):
    scope.get_by_role("link", name=name, exact=True).click()


def press(page, name):
    page.get_by_role("button", name=name, exact=True).click()


def says(page, *texts):
    for text in texts:
        expect(page.get_by_role("main")).to_contain_text(text)


def opens(page, address, *texts):
    """Loads a page until it has the texts. A page that keeps itself current would take some seconds longer."""

    def check():
        page.goto(address)
        shown = page.get_by_role("main").inner_text()
        assert all(text in shown for text in texts), shown

    eventually(check)


def row(page, table, text):
    return page.get_by_role("table", name=table, exact=True).get_by_role("row").filter(has_text=text)


def column(page, table, number):
    cells = page.get_by_role("table", name=table, exact=True).locator(f"> tbody > tr > td:nth-child({number})")
    return cells.all_inner_texts()


def review(page, **fields):
    """Fills a change's form, by the names of its fields."""
    for name, value in fields.items():
        field = page.locator(f"[name={name.replace('_', '-')}]")
        if field.evaluate("it => it.tagName") == "SELECT":
            field.select_option(value)
        elif value is True:
            field.check()
        else:
            field.fill(str(value))
    press(page, "Review")


def download(page, label):
    page.get_by_text("Export").click()
    with page.expect_download() as started:
        follow(page, label)
    page.keyboard.press("Escape")
    return Path(started.value.path()).read_bytes()


def upload(page, topic, name, content, **fields):
    page.goto(f"/topics/{topic}/upload")
    page.get_by_label("File", exact=True).set_input_files({"name": name, "mimeType": "text/plain", "buffer": content})
    review(page, **fields)


def command(page):
    return page.locator(".command code").inner_text()


def apply(page, outcome, confirming=None):
    if confirming is not None:
        page.get_by_label("to confirm").fill(confirming)
    page.locator("button[value=apply]").click()
    expect(page.locator("#messages")).to_contain_text(outcome)


def token(page):
    return page.locator("[name=token]").first.get_attribute("value")


def audit(page, name, look):
    only = {"light": "{}", "dark": "{runOnly: ['color-contrast', 'link-in-text-block']}"}
    options = only.get(look, "{runOnly: ['target-size', 'scrollable-region-focusable']}")
    found = page.evaluate(f"axe.run(document, {{...{options}, preload: false, resultTypes: ['violations']}})")
    flaws = [(it["id"], it["nodes"][0]["html"], it["nodes"][0]["failureSummary"]) for it in found["violations"]]
    assert not flaws, f"{name}, {look}: {flaws}"


def inspect(page, name):
    """Checks the accessibility and the width of a page in three looks, and saves their pictures."""
    if AUDITS_ACCESSIBILITY:
        page.evaluate(AXE.read_text())
    for look, scheme, width in [("light", "light", 1280), ("dark", "dark", 1280), ("narrow", "light", 360)]:
        page.emulate_media(color_scheme=scheme, reduced_motion="reduce")
        page.set_viewport_size({"width": width, "height": 800})
        if folder := os.environ.get("CONSOLE_PICTURES"):
            page.screenshot(path=f"{folder}/{name}-{look}.png", full_page=True, caret="initial")
        if AUDITS_ACCESSIBILITY:
            audit(page, name, look)
        assert page.evaluate("document.documentElement.scrollWidth") <= width, f"{name}, {look}: it is too wide"
    page.set_viewport_size({"width": 1280, "height": 800})
