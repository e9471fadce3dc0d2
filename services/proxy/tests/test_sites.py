"""Requests that a browser makes for a page."""

from api import ok, refusal

BROWSER = {"User-Agent": "Mozilla/5.0"}


def test_another_sites_page_can_neither_write_nor_read(api, kafka, topic):
    for headers in [
        {"Origin": "https://other.example"},
        {"Origin": "null"},
        {"Sec-Fetch-Site": "cross-site"},
        {"Sec-Fetch-Site": "same-site"},
        # The site has pointed its own name at the node.
        {"Host": "other.example:8082", "Origin": "http://other.example:8082"},
        {"Host": "other.example:8082"},
    ]:
        assert refusal(api.post(f"/topics/{topic}/raw", b"a", BROWSER | headers)) == 403, headers
        assert refusal(api.get("/topics", headers=BROWSER | headers)) == 403, headers
    assert kafka.values(topic) == []


def test_the_same_origin_and_programs_are_served(api, topic):
    for headers in [
        BROWSER | {"Host": "localhost:8082", "Sec-Fetch-Site": "none"},
        BROWSER | {"Host": "proxy.example", "Origin": "https://proxy.example", "Sec-Fetch-Site": "same-origin"},
        {"Host": "tunnel.example"},
    ]:
        response = api.post(f"/topics/{topic}/raw", b"a", headers)
        ok(response)
        assert response.headers["X-Content-Type-Options"] == "nosniff"
        assert "Access-Control-Allow-Origin" not in response.headers


def test_an_image_on_another_sites_page_takes_no_records(api, topic):
    api.fill(topic, [1])
    with api.instance(topic) as instance:
        assert refusal(api.get(f"{instance.path}/records", headers=BROWSER | {"Host": "proxy.example"})) == 403
        assert instance.values(1) == [1]
