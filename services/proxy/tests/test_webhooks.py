"""Any request's body as one record."""

import gzip

from api import ok, refusal


def test_a_body_is_stored_as_it_came_and_without_credentials(api, kafka, topic):
    body = gzip.compress(b"<push/>")
    copied = {"content-type": "text/xml", "content-encoding": "gzip", "x-signature": "abc"}
    others = {"X-Delivery": "17", "Authorization": "Bearer secret", "Cookie": "a=b"}
    query = {"key_header": "X-Delivery", "header": ["X-Signature", "Authorization", "Cookie"]}
    ok(api.post(f"/topics/{topic}/raw", body, copied | others, params=query))
    assert refusal(api.post(f"/topics/{topic}/raw?key_header=Authorization", body, others)) == 400

    [record] = kafka.stored(topic)
    assert (record.key(), record.value()) == (b"17", body)
    assert {name: value.decode() for name, value in record.headers()} == copied


def test_an_empty_body_is_no_tombstone(api, kafka):
    topic = api.new_topic(2)
    assert ok(api.call("PUT", f"/topics/{topic}/raw?key=a%20b&partition=1")) == {
        "topic": topic,
        "partition": 1,
        "offset": 0,
    }
    assert [(record.key(), record.value()) for record in kafka.stored(topic, 1)] == [(b"a b", b"")]


def test_the_status_shows_a_refused_record(api):
    topic = api.new_topic(settings={"max.message.bytes": "1000"})
    assert refusal(api.post(f"/topics/{topic}/raw", b"x" * 2000)) == 413
