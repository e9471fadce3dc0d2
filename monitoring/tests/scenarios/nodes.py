"""Nodes that die, restart or cannot be reached."""

import signal
import struct
import time

from ..applications import create_topic, producing, reading_schemas, register
from ..site import Site
from ..support import MONITORING, WORK, repeating, run


def lost_nodes(site: Site) -> None:
    survivor, second, third = site.nodes.values()
    create_topic("ledger", [[1, 2, 3]], {"min.insync.replicas": "3"})
    known = register(survivor, "ledger-value", "An entry")[1]["id"]
    without_one = [
        site.alert("NodeDown", instance=third.instance),
        site.alert("PartitionsUnderReplicated", instance=survivor.instance),
        site.alert("PartitionsRefusingWrites", instance=survivor.instance),
        site.alert("RequestsFailing", api="Produce", error="NOT_ENOUGH_REPLICAS"),
    ]
    without_two = [
        site.alert("ControllerLeaderless"),
        site.alert("PartitionsLeaderless"),
        site.alert("RegistryStale", instance=survivor.instance),
        site.alert("RegistryFailing", instance=survivor.instance),
    ]
    with producing("accounting", "ledger", per_second=2):
        with third.stopped():
            for alert in without_one:
                alert.fires()
            # A dead node is not reported as a network failure, and one node is no majority.
            site.prometheus.await_series('absent(ALERTS{alertname=~"Thalweg(PeerLinkFailing|.+Leaderless)"})')
            with second.stopped(), reading_schemas(survivor, known, known + 1):
                for alert in without_two:
                    alert.fires()
        for alert in without_one + without_two:
            alert.ends()


def wrong_clock(site: Site) -> None:
    node = site.nodes[3]
    disagrees = site.alert("ClockDisagrees", instance=node.instance)

    library = WORK / "shifted_clock.so"
    run("cc", "-shared", "-fPIC", "-o", library, MONITORING.parent / "tests/testkit/shifted_clock.c", "-ldl")
    seconds_ahead = WORK / "seconds_ahead"
    seconds_ahead.write_bytes(struct.pack("q", 600))

    with node.stopped(signal.SIGTERM):
        node.environment = [f"LD_PRELOAD={library}", f"SHIFTED_CLOCK_FILE={seconds_ahead}"]
    disagrees.fires()

    # The node has mapped the file, so it must not be truncated.
    with seconds_ahead.open("r+b") as file:
        file.write(struct.pack("q", 0))
    disagrees.ends()


def crash_loop(site: Site) -> None:
    node = site.nodes[2]
    restarting = site.alert("NodeRestarting", instance=node.instance)
    unstable = site.alert("LeadershipUnstable")

    def crash() -> None:
        with node.stopped():
            killed = time.time()
        site.prometheus.await_series(f'timestamp(thalweg_ready{{instance="{node.instance}"}}) > {killed}')

    with repeating(crash, 2):
        restarting.fires()
        unstable.fires()
    restarting.ends()
    unstable.ends()


def blocked_peer_port(site: Site) -> None:
    failing = site.alert("PeerLinkFailing")
    ports = f"{{ {site.nodes[2].peer_port}, {site.nodes[3].peer_port} }}"
    rule = f"type filter hook input priority 0; tcp dport {ports} reject with tcp reset;"
    run("nft", f"table inet firewall {{ chain input {{ {rule} }}; }}")
    failing.fires()
    run("nft", "delete table inet firewall")
    failing.ends()
