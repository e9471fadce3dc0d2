"""Certificates, logins and the audit log."""

from concurrent.futures import wait
from itertools import count, islice

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from ..applications import properties
from ..cluster import AUDIT
from ..site import Site
from ..support import PATIENCE_SECONDS, repeating, run


def expiring_certificate(site: Site) -> None:
    node = site.nodes[2]
    expiring = site.alert("CertificateExpiring", instance=node.instance, listener="SASL_SSL")
    node.issue_certificate(days=13)
    expiring.fires()
    node.issue_certificate(days=15)
    expiring.ends()


def wrong_password(site: Site) -> None:
    failing = site.alert("LoginsFailing", mechanism="SCRAM-SHA-256")
    login = properties(
        "reports",
        bootstrap_servers=f"127.0.0.1:{site.nodes[1].secure_port}",
        security_protocol="SASL_SSL",
        ssl_ca_location=str(site.nodes[1].keystore),
        ssl_endpoint_identification_algorithm="none",
        sasl_mechanism="SCRAM-SHA-256",
        sasl_username="reports",
        sasl_password="outdated",
    )
    with repeating(lambda: Producer(login).poll(0.3), 0.1):
        failing.fires()
    failing.ends()


def full_audit_drive(site: Site) -> None:
    """The audit files' drive is full, and a script fills their queue by deleting topics that don't exist."""
    lost = site.alert("AuditEventsLost", sink="file")
    admin = AdminClient(properties("cleanup"))
    names = (f"{number:0240}" for number in count())
    run("mount", "-o", "remount,size=1M", AUDIT)
    with repeating(lambda: wait(admin.delete_topics(list(islice(names, 1000))).values(), PATIENCE_SECONDS), 1):
        lost.fires()
    run("mount", "-o", "remount,size=1G", AUDIT)
    lost.ends()
