"""Runs the scenarios, and then checks that they covered every alert and panel."""

import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from . import checks
from .cluster import await_health
from .scenarios import clients, drives, exposition, groups, links, nodes, proxy, registry, remote, security, tables
from .site import Site, running_site

Scenario = Callable[[Site], None]

# The scenarios of a round run at the same time. None of them may cause the alerts of another.
ROUNDS: list[list[Scenario]] = [
    [exposition.healthy_cluster],
    [
        groups.lagging_group,
        groups.records_beyond_the_lag,
        groups.rebalancing_group,
        groups.hanging_transaction,
        clients.misbehaving_client,
        clients.connection_leak,
        clients.client_over_quota,
        proxy.full_proxy,
        registry.full_registry,
        registry.killed_decoders,
        remote.absent_store,
        security.expiring_certificate,
        security.wrong_password,
        tables.blocked_table,
    ],
    [drives.slow_drive],
    [drives.filling_drive, groups.abandoned_groups, security.full_audit_drive],
    [exposition.partition_detail, exposition.missing_target, registry.second_registry, links.troubled_link],
    [clients.few_open_files],
    [remote.expired_objects],
    [nodes.crash_loop],
    [remote.stale_partition],
    [nodes.blocked_peer_port],
    [nodes.wrong_clock],
    [drives.rotten_byte],
    [drives.mistaken_settings],
    [drives.hanging_drive],
    [drives.dead_drive],
    [nodes.lost_nodes],
]


def play(site: Site, scenarios: list[Scenario]) -> None:
    names = ", ".join(scenario.__name__ for scenario in scenarios)
    print(f"{names} (at {time.time() - site.prometheus.started:.0f} s)")
    with ThreadPoolExecutor(len(scenarios)) as pool:
        running = [pool.submit(scenario, site) for scenario in scenarios]
    if failures := [failure for each in running if (failure := each.exception())]:
        raise BaseExceptionGroup("scenarios failed", failures)
    await_health()


def main(chosen: set[str]) -> None:
    known = [scenario.__name__ for scenarios in ROUNDS for scenario in scenarios]
    if unknown := chosen.difference(known):
        sys.exit(f"there is no scenario {', '.join(unknown)}; choose from {', '.join(known)}")
    problems = [
        *checks.every_alert_has_a_runbook(),
        *checks.panels_link_real_runbooks(),
        *checks.docs_name_real_panels_and_commands(),
    ]
    with running_site() as site:
        for scenarios in ROUNDS:
            if wanted := [scenario for scenario in scenarios if not chosen or scenario.__name__ in chosen]:
                play(site, wanted)
        problems += checks.no_rule_failed()
        if not chosen:
            problems += checks.every_alert_fired_and_ended(site.prometheus)
            problems += checks.every_panel_had_data(site.prometheus)
            problems += checks.every_variable_has_values(site.prometheus)
    if problems:
        sys.exit("\n".join(problems))
    print(f"{len(site.prometheus.proven_alerts)} alerts fired and ended")


main(set(sys.argv[1:]))
