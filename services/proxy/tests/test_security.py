"""TLS, logins, ACLs, quotas and the audit log."""

import base64
import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import requests

from api import LATEST, Api, media, ok, place, refusal, unique
from nodes import run, single, three
from waiting import eventually

PASSWORD = "a password: with signs"
UNSIGNED = (
    "org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"
)


@pytest.fixture(scope="module")
def keys(tmp_path_factory):
    folder = tmp_path_factory.mktemp("keys")
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc"
    run(*f"{request} -subj /CN=ca -addext keyUsage=keyCertSign -keyout ca.key -out ca.pem".split(), cwd=folder)
    addresses = ",".join(f"IP:127.0.3.{number}" for number in (1, 2, 3, 4))
    signed = f"-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName={addresses}"
    for name in ("node", "carol"):
        (folder / f"{name}.pem").write_text(run(*f"{request} {signed} -subj /CN={name} -keyout -".split(), cwd=folder))
    return folder


def secured(keys, protocol):
    """The proxy shares the second listener. The setup uses the first, as a super user."""
    return {
        "listeners": f"PLAINTEXT://{{host}}:9092,{protocol}://{{host}}:9094",
        "thalweg.proxy.security.listener": protocol,
        "thalweg.registry.security.listener": protocol,
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": keys / "node.pem",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": keys / "ca.pem",
    }


def over_tls(node, keys, **options):
    return Api(f"https://{node.host}:8082", verify=str(keys / "ca.pem"), **options)


@pytest.fixture(scope="module")
def nodes(keys):
    """Alice may use the topics and groups of the tests, and Bob only the groups."""
    logins = {
        "sasl.enabled.mechanisms": "SCRAM-SHA-512,OAUTHBEARER",
        "listener.name.sasl_ssl.oauthbearer.sasl.server.callback.handler.class": UNSIGNED,
        "quota.window.num": 2,
        "thalweg.oauth.groups.claim": "groups",
    }
    with three("127.0.3", secured(keys, "SASL_SSL") | logins) as nodes:
        nodes[0].thalweg("acl grant alice --topic test-* --group test-* --operation all")
        nodes[0].thalweg("acl grant bob --group test-* --operation read")
        for user in ("alice", "bob"):
            nodes[0].thalweg(f"user create {user}", given=PASSWORD)
        eventually(lambda: all("bob" in node.thalweg("user list") for node in nodes))
        yield nodes


@pytest.fixture
def alice(nodes, keys):
    return over_tls(nodes[0], keys, auth=("alice", PASSWORD))


@pytest.fixture
def bob(nodes, keys):
    return over_tls(nodes[0], keys, auth=("bob", PASSWORD))


@pytest.fixture
def topic(alice):
    return alice.new_topic()


def bearer(user, lifetime_seconds, **claims):
    now = int(time.time())
    parts = [{"alg": "none"}, {"sub": user, "iat": now - 7200, "exp": now + lifetime_seconds, **claims}]
    encoded = [base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") for part in parts]
    return {"Authorization": f"Bearer {'.'.join(encoded)}."}


def test_a_request_needs_tls_and_a_password_or_a_token(nodes, keys, topic):
    with pytest.raises(requests.RequestException):
        nodes[0].api.get("/topics", auth=("alice", PASSWORD)).raise_for_status()
    stranger = over_tls(nodes[0], keys)
    assert stranger.get("/").headers["WWW-Authenticate"].startswith("Basic")
    assert refusal(stranger.produce(topic, {"value": 1})) == 40101
    assert refusal(stranger.get("/topics", auth=("alice", "wrong"))) == 40101
    assert refusal(stranger.get("/topics", headers=bearer("alice", -3600))) == 40101
    assert topic in ok(stranger.get("/topics", headers=bearer("alice", 3600)))


def test_a_token_is_not_called_invalid_before_the_providers_keys_are_loaded(keys):
    provider = {
        "sasl.enabled.mechanisms": "OAUTHBEARER",
        "sasl.oauthbearer.jwks.endpoint.url": "http://127.0.3.4:9901/nobody-listens",
        "sasl.oauthbearer.expected.issuer": "provider",
        "sasl.oauthbearer.expected.audience": "kafka",
    }
    with single("127.0.3.4", secured(keys, "SASL_SSL") | provider) as node:
        assert refusal(over_tls(node, keys).get("/topics", headers=bearer("alice", 3600))) == 50301
        registry = Api(f"https://{node.host}:8081", verify=str(keys / "ca.pem"))
        assert registry.get("/subjects", headers=bearer("alice", 3600)).status_code == 503


def test_a_certificate_names_its_user(keys):
    with single("127.0.3.4", secured(keys, "SSL") | {"ssl.client.auth": "required"}) as node:
        node.thalweg("acl grant User:CN=carol --topic own --operation all")
        carol = over_tls(node, keys, cert=str(keys / "carol.pem"))
        carol.fill("own", [1])
        assert refusal(carol.produce("other", {"value": 1})) == 40301
        with pytest.raises(requests.RequestException):
            over_tls(node, keys).get("/topics")

        def logins():
            events = map(json.loads, node.thalweg("audit --json").splitlines())
            return {
                (event["client"]["principal"], event["client"]["listener"])
                for event in events
                if event["action"] == "login.tls"
            }

        eventually(lambda: ("User:CN=carol", "service:proxy") in logins())


def test_each_route_has_the_callers_rights(nodes, alice, bob, topic):
    alice.fill(topic, [1])
    path = f"{bob.v3}/topics/{topic}"
    with bob.instance() as instance:
        for response in [
            bob.produce(topic, {"value": 2}),
            bob.post(f"/topics/{topic}/raw", b"2"),
            bob.post(f"{path}/records", {}),
            bob.post(f"{path}/records:batch", {"entries": [{"id": "a"}]}),
            bob.get(f"/topics/{topic}/events", stream=True),
            bob.post("/consumers/other", {}),
            bob.post(f"{instance.path}/subscription", {"topics": [topic]}),
            bob.post(f"{instance.path}/assignments", {"partitions": place(topic)}),
            bob.post(f"{instance.path}/offsets", {"offsets": place(topic, offset=0)}),
            bob.get(f"/topics/{topic}"),
            bob.get(f"{path}/configs"),
            bob.delete(path),
            bob.post(f"{bob.v3}/topics", {"topic_name": unique()}),
            bob.get(f"{bob.v3}/acls"),
            bob.get(f"{bob.v3}/brokers/1/configs"),
        ]:
            assert refusal(response) == 40301, response.url
    assert topic not in bob.get("/topics").text + bob.get(f"{bob.v3}/topics/-/configs").text
    assert nodes[0].kafka.values(topic) == [b"1"]


def test_a_denial_also_stops_records_that_were_read_ahead(nodes, alice, topic):
    alice.fill(topic, [1, 2])
    with alice.instance(topic) as instance, alice.events(topic) as events:
        assert instance.values(1, max_bytes=1) == [1]
        nodes[0].thalweg(f"acl deny alice --topic {topic} --operation all")
        eventually(lambda: topic not in ok(alice.get("/topics")))
        assert refusal(instance.poll()) == 40301
        nodes[0].kafka.store(topic, b"3")
        assert events.next("error")["error_code"] == 40301
        # Meanwhile the instance joins again, and gets no partition.
        time.sleep(3)
        assert refusal(instance.poll()) == 40301


@pytest.mark.parametrize("polled", [0, 1], ids=["direct", "relayed"])
def test_a_deleted_user_gets_no_later_record(nodes, keys, alice, topic, polled):
    user = unique()
    nodes[0].thalweg(f"acl grant {user} --topic {topic} --group test-* --operation read")
    nodes[0].thalweg(f"user create {user}", given=PASSWORD)
    apis = [over_tls(node, keys, auth=(user, PASSWORD)) for node in nodes]
    eventually(lambda: all(api.get("/topics").ok for api in apis))
    alice.fill(topic, ["before"])

    with apis[0].instance(topic) as instance, ThreadPoolExecutor() as pool:
        assert instance.values(1) == ["before"]
        with apis[0].events(topic) as events:
            waiting = pool.submit(instance.through(apis[polled]).poll)
            # A poll that began after the deletion would be refused in any case.
            time.sleep(1)
            nodes[0].thalweg(f"user delete {user}")
            eventually(lambda: all(user not in node.thalweg("user list") for node in nodes))

            alice.fill(topic, ["after"])
            assert events.next("error")["error_code"] == 40101
            assert refusal(waiting.result()) == 40101


@pytest.mark.parametrize("route", ["v2", "v3", "registry"])
def test_a_body_that_follows_its_users_deletion_changes_nothing(nodes, keys, alice, topic, route):
    user = unique()
    nodes[0].thalweg(f"acl grant {user} --topic {topic} --operation all")
    nodes[0].thalweg(f"user create {user}", given=PASSWORD)
    api = over_tls(nodes[0], keys, auth=(user, PASSWORD))
    eventually(lambda: topic in ok(api.get("/topics")))
    path, media_type, body = {
        "v2": (f"/topics/{topic}", media("json"), {"records": [{"value": 1}]}),
        "v3": (f"{api.v3}/topics/{topic}/records", "application/json", {"value": {"type": "JSON", "data": 1}}),
        "registry": (f"/subjects/{topic}-value/versions", "application/json", {"schema": '"long"'}),
    }[route]
    if route == "registry":
        api.url = f"https://{nodes[0].host}:8081"

    def late_body():
        # Headers that arrived after the deletion would be refused in any case.
        time.sleep(1)
        nodes[0].thalweg(f"user delete {user}")
        yield json.dumps(body).encode()

    assert api.post(path, late_body(), {"Content-Type": media_type}).status_code == 401


def test_a_deletion_reports_the_commit_that_failed_when_its_group_was_denied(nodes, alice, topic):
    alice.fill(topic, [1])
    group = unique()
    path = f"/consumers/{group}/instances/denied"
    ok(alice.post(f"/consumers/{group}", {"name": "denied", "format": "json", "auto.offset.reset": "earliest"}))
    ok(alice.post(f"{path}/subscription", {"topics": [topic]}), 204)
    eventually(lambda: ok(alice.get(f"{path}/records")))

    nodes[0].thalweg(f"acl deny alice --group {group} --operation read")
    # Meanwhile a heartbeat is refused, and the instance gives its partition up.
    time.sleep(3)
    assert refusal(alice.delete(path)) == 40301


def test_an_instance_has_the_groups_of_its_latest_token(nodes, keys, alice, topic):
    alice.fill(topic, [1, 2])
    nodes[0].thalweg(f"acl grant Group:readers --topic {topic} --operation read")

    def bob_in(*groups):
        def log_in(request):
            request.headers.update(bearer("bob", 3600, groups=groups))
            return request

        return over_tls(nodes[0], keys, auth=log_in)

    with bob_in("others").instance() as outsider:
        reader = outsider.through(bob_in("readers"))
        eventually(lambda: topic in ok(reader.api.get("/topics")))
        reader.tell("subscription", topics=[topic])
        assert reader.values(2) == [1, 2]
        reader.commit()
        assert refusal(outsider.api.post(f"{outsider.path}/offsets", {"offsets": place(topic, offset=0)})) == 40301
    assert nodes[0].kafka.committed(reader.group, topic) == 2


def test_a_pattern_leaves_out_a_topic_that_its_user_may_only_see(nodes, alice, bob, topic):
    visible = alice.new_topic(name=f"{topic}-visible")
    nodes[0].thalweg(f"acl grant bob --topic {topic} --operation read")
    nodes[0].thalweg(f"acl grant bob --topic {visible} --operation describe")
    eventually(lambda: visible in ok(bob.get("/topics")))
    with bob.instance(settings=LATEST) as instance:
        instance.tell("subscription", topic_pattern=f"{topic}.*")
        assert ok(instance.poll(timeout=1)) == []
        alice.fill(topic, [1])
        assert instance.values(1) == [1]


def test_an_instance_belongs_to_its_user_on_every_node(nodes, keys, alice, topic):
    alice.fill(topic, range(3))
    with alice.instance(topic) as instance:
        for number, node in enumerate(nodes):
            assert instance.through(over_tls(node, keys, auth=("alice", PASSWORD))).values(1, max_bytes=1) == [number]
            bob = over_tls(node, keys, auth=("bob", PASSWORD))
            assert refusal(instance.through(bob).poll()) == 40403
            assert refusal(bob.delete(instance.path)) == 40403


def test_the_audit_log_names_the_caller(nodes, bob, topic):
    def logged():
        events = map(json.loads, nodes[0].thalweg(f"audit --topic {topic} --json").splitlines())
        return {(event["action"], event["client"]["principal"], event["client"]["listener"]) for event in events}

    assert refusal(bob.produce(topic, {"value": 1})) == 40301
    expected = {("topic.create", "User:alice", "service:proxy"), ("access.deny", "User:bob", "service:proxy")}
    eventually(lambda: logged() == expected)


def test_a_quota_slows_its_user(nodes, bob, topic):
    nodes[0].thalweg(f"acl grant bob --topic {topic} --produce")
    nodes[0].thalweg("quota set --user bob --client-id proxy --produce 10kB")
    eventually(lambda: all("bob" in node.thalweg("quota list") for node in nodes))
    began = time.monotonic()
    bob.fill(topic, ["x" * 35_000])
    bob.fill(topic, [1])
    assert time.monotonic() - began > 1
