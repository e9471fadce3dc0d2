"""Clients that misbehave."""

import resource
import socket
from contextlib import ExitStack
from pathlib import Path

from ..applications import create_topic, limit_producer, producing
from ..cluster import top_names
from ..site import Site


def misbehaving_client(site: Site) -> None:
    """Which client misbehaves? This one keeps sending records that its topic refuses."""
    create_topic("sensors", [[1, 2, 3]], {"max.message.bytes": "500"})
    with producing("gateway", "sensors", per_second=40, linger_ms=0):
        for title in ("Requests", "Failed requests"):
            site.panel_names("clients", title, client_id="gateway", address="127.0.0.1")
        site.panel_names("clients", "Failed requests", error="MESSAGE_TOO_LARGE")
        top_names("clients --sort errors_per_second", client_id="gateway", address="127.0.0.1")


def client_over_quota(site: Site) -> None:
    create_topic("imports", [[3, 1, 2]])
    limit_producer(site.nodes[1].port, "importer", bytes_per_second=1000)
    with producing("importer", "imports", per_second=5):
        site.panel_names("clients", "Throttled clients", client_id="importer")


def few_open_files(site: Site) -> None:
    node = site.nodes[2]
    pid = node.process.pid
    low = site.alert("OpenFilesLow", instance=node.instance)
    usual = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    leaks = 120
    used = len(list(Path(f"/proc/{pid}/fd").iterdir())) + leaks
    with ExitStack() as leaked:
        for _ in range(leaks):
            leaked.enter_context(socket.create_connection(("127.0.0.1", node.port)))
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (used * 9 // 8, usual[1]))
        low.fires()
        resource.prlimit(pid, resource.RLIMIT_NOFILE, usual)
    low.ends()


def connection_leak(site: Site) -> None:
    node = site.nodes[2]
    near_limit = site.alert("ConnectionsNearLimit", instance=node.instance)
    with ExitStack() as leaked:
        for _ in range(161):
            leaked.enter_context(socket.create_connection(("127.0.0.1", node.port)))
        near_limit.fires()
    near_limit.ends()
