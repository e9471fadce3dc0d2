import shutil

import pytest
from playwright.sync_api import expect, sync_playwright

from browsing import log_in
from cluster import PASSWORD, PATIENCE_SECONDS, console, eventually, member, thalweg

expect.set_options(timeout=PATIENCE_SECONDS * 1000)


@pytest.fixture(scope="session")
def nodes(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cluster")
    nodes = {number: member(folder, number) for number in (1, 2, 3)}
    try:
        for node in nodes.values():
            node.await_ready()
        eventually(lambda: thalweg("cluster health"))
        thalweg("user create admin", given=PASSWORD)
        yield nodes
    finally:
        for node in nodes.values():
            node.kill()
        shutil.rmtree(folder)


@pytest.fixture
def folder(tmp_path):
    """For a node of the test's own."""
    yield tmp_path
    shutil.rmtree(tmp_path)


@pytest.fixture(scope="session")
def browser():
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=shutil.which("chromium"), args=["--no-proxy-server"])


@pytest.fixture
def new_page(browser):
    """Opens browsers. A test fails if one of its pages runs into an error, opens a dialog, or calls another host."""
    contexts, faults = [], []

    def note_message(message):
        if message.type == "error" and "Failed to load resource" not in message.text:
            faults.append(message.text)

    def note_request(request):
        is_ours = request.frame.url.split("/")[:3] == request.url.split("/")[:3] or request.is_navigation_request()
        if not is_ours and "/interaction/" not in request.frame.url:
            faults.append(request.url)

    def open_page(base, **options):
        context = browser.new_context(base_url=base, **options)
        context.set_default_timeout(PATIENCE_SECONDS * 1000)
        contexts.append(context)
        page = context.new_page()
        page.on("pageerror", lambda error: faults.append(error))
        page.on("dialog", lambda dialog: (faults.append(dialog.message), dialog.dismiss()))
        page.on("console", note_message)
        page.on("request", note_request)
        return page

    yield open_page
    for context in contexts:
        context.close()
    assert not faults


@pytest.fixture
def visit(nodes, new_page):
    """Opens a browser that is logged in on a node."""

    def open_page(user="admin", password=PASSWORD, node=1, **options):
        page = new_page(console(node), **options)
        page.goto("/login?next=schemas")
        log_in(page, user, password)
        expect(page.get_by_role("heading", level=1)).to_have_text("Schemas")
        return page

    return open_page


@pytest.fixture
def page(visit):
    return visit()
