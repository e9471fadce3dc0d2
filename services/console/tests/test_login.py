import time
from contextlib import closing
from http.client import HTTPConnection, IncompleteRead
from pathlib import Path

import pytest
from playwright.sync_api import expect

from applications import fill
from browsing import follow, inspect, log_in, opens, press, review, says, token
from cluster import OIDC_SECRET, PROVIDER_PORT, PROXY, SETTINGS, Node, console, eventually, get, running, shell, thalweg

NGINX = """daemon off; master_process off; pid pid; error_log stderr; events {}
http {
  access_log off; client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
  server { listen 127.0.0.1:18000; %s }
}"""
DOCUMENTED = Path("../../../docs/security/console-access.md").read_text().split("In nginx:\n```")[1].split("```")[0]
ALONE = {"listeners": "SASL_SSL://127.0.0.1:9092", "thalweg.console.listener": "0.0.0.0:8443", "thalweg.cores": 1}


def is_logged_in(page, base=""):
    return page.request.get(f"{base}/topics", max_redirects=0).status == 200


def test_a_session_works_on_every_node_and_ends_with_its_password_or_user(visit):
    thalweg("user create dora", given="first-password")
    page = visit("dora", "first-password")
    assert all(is_logged_in(page, console(number)) for number in (1, 2, 3))
    thalweg("user password dora", given="second-password")
    eventually(lambda: assert_logged_out(page))
    page = visit("dora", "second-password")
    page.goto("/topics")
    thalweg("user delete dora")
    expect(page.get_by_role("heading", level=1)).to_have_text("Log in")


def test_a_download_and_a_late_form_end_with_their_user(visit):
    fill("outlasted", 1, [{"value": b"x" * 100_000}] * 400)
    thalweg("acl grant erik --topic outlasted --operation all")
    thalweg("user create erik", given="a-password")
    page = visit("erik", "a-password")
    page.goto("/topics")
    form = f"token={token(page)}".encode()
    cookies = {"Cookie": "; ".join(f"{it['name']}={it['value']}" for it in page.context.cookies())}
    address = console(1).removeprefix("http://")

    with closing(HTTPConnection(address)) as reader, closing(HTTPConnection(address)) as writer:
        reader.request("GET", "/topics/outlasted/download", headers=cookies)
        download = reader.getresponse()
        assert download.status == 200 and download.read(1000)
        announced = {"Content-Length": str(len(form)), "Origin": console(1)}
        writer.request("POST", "/topics/outlasted/delete", headers=cookies | announced)
        # Headers that arrived after the deletion would be refused in any case.
        time.sleep(1)
        thalweg("user delete erik")
        eventually(lambda: assert_logged_out(page))

        writer.send(form)
        assert writer.getresponse().status == 401
        with pytest.raises(IncompleteRead):
            download.read()


def assert_logged_out(page):
    assert not any(is_logged_in(page, console(number)) for number in (1, 2, 3))


def test_a_cookie_is_worthless_after_a_logout_or_a_change(page):
    (cookie,) = [it for it in page.context.cookies() if "session" in it["name"]]
    assert cookie["httpOnly"] and cookie["sameSite"] == "Lax"
    content, signature = cookie["value"].split(".")
    for forged in (content + ".", f"{content[:-4]}AAAA.{signature}", "x"):
        page.context.add_cookies([cookie | {"value": forged}])
        assert not is_logged_in(page)
    page.context.add_cookies([cookie])
    press(page, "Log out")
    says(page, "Password")

    def is_refused(number):
        page.context.add_cookies([cookie])
        assert not is_logged_in(page, console(number))

    is_refused(1)
    eventually(lambda: is_refused(2))


def test_a_login_returns_to_its_page_and_to_no_other_site(nodes, new_page):
    page = new_page(console(1))
    page.goto("/topics?q=a%26b")
    log_in(page)
    expect(page).to_have_url(f"{console(1)}/topics?q=a%26b")
    for target in ("//other.example", "/other.example", "\\other.example", "https://other.example"):
        location = page.request.get("/login", params={"next": target}, max_redirects=0).headers["location"]
        assert location in ("/", "/https://other.example")


def test_failed_logins_are_slowed_and_audited(nodes, new_page):
    page = new_page(console(2))
    page.goto("/")
    log_in(page, "mallory", "guess")
    says(page, "The user or the password is wrong.")
    inspect(page, "login")
    form = {"user": "mallory", "password": "guess", "token": token(page)}
    statuses = []
    while 429 not in statuses and len(statuses) < 20:
        statuses.append(page.request.post("/login", form=form).status)
    assert statuses[:4] == [403] * 4 and statuses[-1] == 429
    opens(page, "/login", "Password")
    log_in(page)
    opens(page, "/access/audit?failed=1&user=mallory", "login.http", "SASL_AUTHENTICATION_FAILED")


def test_forged_requests_change_nothing_and_no_page_can_be_framed(page, visit):
    form = {"name": "forged", "step": "apply"}
    for sent, headers in [
        ({}, {}),
        ({"token": token(visit())}, {}),
        ({"token": token(page)}, {"Origin": "http://127.0.0.1:1"}),
        ({"token": token(page)}, {"Sec-Fetch-Site": "same-site"}),
    ]:
        assert page.request.post("/create-topic", form=form | sent, headers=headers).status == 403
    page.request.get("/create-topic", params=form | {"token": token(page)})
    assert "forged" not in thalweg("topic list")
    assert page.request.post("/create-topic", form=form | {"token": token(page)}).ok
    assert "forged" in thalweg("topic list")
    for address in ("/topics", "/nowhere", "/topics/forged/download"):
        policy = page.request.get(address).headers["content-security-policy"]
        assert "default-src 'none'" in policy and "frame-ancestors 'none'" in policy and "unsafe" not in policy


def test_a_real_provider_logs_in_with_pkce_and_renews_the_session(visit, new_page):
    fill("for-olga", 1, [{"value": "hers"}])
    # Her groups must reach another node than the console's.
    thalweg("elect for-olga --to 1")
    thalweg("acl grant Group:finance --topic for-olga --consume")
    page = new_page(console(2))
    page.goto("/topics/for-olga/records")
    follow(page, "Log in with single sign-on")
    says(page, "The login at the provider failed")

    def log_in_there(page, name):
        follow(page, "Log in with single sign-on")
        page.locator("[name=login]").fill(name)
        page.locator("[name=password]").fill("any")
        press(page, "Sign-in")
        press(page, "Continue")

    with running("node", "provider.mjs", str(PROVIDER_PORT), OIDC_SECRET, f"{console(2)}/login/callback"):
        eventually(lambda: get(f"http://127.0.0.1:{PROVIDER_PORT}/jwks"))
        log_in_there(page, "OLGA")
        says(page, "hers")
        assert page.request.get("/nodes").status == 403
        assert page.request.get("/login/callback?code=stolen&state=other").status == 403

        page = new_page(console(2))
        page.goto("/topics")
        log_in_there(page, "brief")
        with page.expect_request("**/login/callback*"):
            says(page, "No topics that you may see")
        says(page, "No topics that you may see")
        # While the token is fresh: at its expiry the list reloads, which would abort this navigation.
        page.goto("/create-topic")

        # Both ID tokens expire while the forms are open. Only one user has a refresh token.
        renewed = new_page(console(2))
        renewed.goto("/create-topic")
        log_in_there(renewed, "brief-renewed")
        for user in ("brief", "brief-renewed"):
            thalweg(f"acl grant {user} --topic typed --operation create")
        time.sleep(6)
        review(renewed, name="typed")
        says(renewed, "Topic typed is created")
        review(page, name="typed")
        says(page, "Nothing was changed", "typed")
        inspect(page, "login-again")
        follow(page, "Log in and go on")
        expect(page.get_by_label("Name")).to_have_value("typed")
    assert "in=Group:finance" in thalweg("audit --action login.http --user olga")

    page = visit()
    question = f"{console(2)}/access/check?user=olga&operation=read&type=topic&name=for-olga"
    opens(page, question, "may not do that", "Rules for groups count only")
    opens(page, f"{question}&groups=choir;finance", "may do that", "Group:finance")
    inspect(page, "access-check-groups")


@pytest.mark.parametrize("stripping", ["", "/"])
def test_a_read_only_console_works_under_a_prefix_behind_nginx(nodes, new_page, folder, stripping):
    topic = f"proxied{len(stripping)}"
    fill(topic, 1, [{"value": str(n)} for n in range(60)])
    (folder / "nginx.conf").write_text(NGINX % DOCUMENTED.replace("10.0.0.11:8080", f"127.0.0.1:18083{stripping}"))
    with running("nginx", "-p", folder, "-c", "nginx.conf", "-e", "stderr"):
        eventually(lambda: get("http://127.0.0.1:18000/kafka/login"))
        page = new_page(PROXY)
        page.goto(f"{PROXY}/topics?q={topic}")
        log_in(page)
        follow(page, topic)
        follow(page, "More records")
        says(page, "60 records")
        assert page.url == f"{PROXY}/topics/{topic}/records"
        expect(page.get_by_role("banner")).to_contain_text("Read-only")
        expect(page.get_by_role("link", name="Produce")).to_have_count(0)
        form = {"token": token(page), "step": "apply", "confirm": topic}
        post = "([to, form]) => fetch(to, {method: 'POST', body: new URLSearchParams(form)}).then(it => it.text())"
        assert "This console is read-only." in page.evaluate(post, [f"topics/{topic}/delete", form])
        press(page, "Log out")
        expect(page).to_have_url(f"{PROXY}/login")


def test_other_hosts_need_a_login_and_tls_and_sessions_expire(new_page, folder):
    for settings, words in [
        ("thalweg.console.listener=0.0.0.0:8080", "needs a login"),
        (f"thalweg.console.listener=127.0.0.1:8080 authorizer.class.name={SETTINGS['authorizer.class.name']}", "login"),
    ]:
        assert words in shell(f"! thalwegd --check --override {settings.replace(' ', ' --override ')} 2>&1")
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node -keyout -"
    (folder / "node.pem").write_text(shell(f"openssl {request}"))
    jaas = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_eve="eve-password";'
    own = {
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": folder / "node.pem",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.sasl_ssl.plain.sasl.jaas.config": jaas,
        "thalweg.console.session.ms": 6000,
    }
    with Node(folder, ALONE | own):
        page = new_page("https://127.0.0.2:8443", ignore_https_errors=True)
        page.goto("/topics")
        with page.expect_response(lambda it: it.url.endswith("/login") and it.request.method == "POST") as login:
            log_in(page, "eve", "eve-password")
        assert "; Secure" in login.value.header_value("set-cookie")
        page.wait_for_url("**/login?next=topics")
