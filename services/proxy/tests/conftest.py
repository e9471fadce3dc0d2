import pytest

from nodes import load_balancer, three


@pytest.fixture(scope="session")
def nodes():
    with three("127.0.1", {"thalweg.http.host.names": "proxy.example"}) as nodes:
        yield nodes


@pytest.fixture(scope="session")
def api(nodes):
    """Each request reaches another node."""
    with load_balancer("127.0.1.10", nodes) as api:
        yield api


@pytest.fixture(scope="session")
def kafka(nodes):
    return nodes[0].kafka


@pytest.fixture
def topic(api):
    return api.new_topic()
