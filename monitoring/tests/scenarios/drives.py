"""Drives that are slow, hanging, full, corrupt or dead."""

import signal
import time

from ..applications import create_topic, producing
from ..cluster import setting, thalweg, top_names
from ..site import Site
from ..support import eventually, repeating


def slow_drive(site: Site) -> None:
    """Why is produce slow?"""
    node = site.nodes[2]
    [drive] = node.drives
    create_topic("clicks", [[node.id]])
    create_topic("payments", [[1, node.id]])
    slow = site.alert("DriveSlow", instance=node.instance, dir=str(drive.data))
    produce = site.alert("ProduceSlow", instance=node.instance)
    replication = site.alert("ReplicationSlow", instance=site.nodes[1].instance)
    with producing("tracker", "clicks", per_second=10):
        with drive.throttled(node.process.pid, writes_per_second=8):
            slow.fires()
            produce.fires()
            site.panel_names("cluster", "Where Produce spends its time", node_id=str(node.id), stage="device")
            top_names("requests --sort p99_seconds", node=node.id, dominant_stage="device")
            with producing("checkout", "payments", per_second=5):
                replication.fires()
        for alert in (slow, produce, replication):
            alert.ends()
    thalweg("topic delete clicks payments")


def hanging_drive(site: Site) -> None:
    node = site.nodes[3]
    drive = node.drives[1]
    stalled = site.alert("DriveStalled", instance=node.instance, dir=str(drive.data))
    with drive.hanging():
        stalled.fires()
    stalled.ends()


def filling_drive(site: Site) -> None:
    """Which drive fills when?"""
    node = site.nodes[3]
    drive = node.drives[1]
    labels = {"instance": node.instance, "dir": str(drive.data)}
    filling, low = site.alert("DriveFillingUp", **labels), site.alert("DriveSpaceLow", **labels)
    full = site.alert("DriveFull", instance=node.instance)
    kept = site.alert("QuarantineFillsDrive", instance=node.instance)
    segment = drive.data / "quarantine/1/gone-0" / f"{0:020}.log"
    segment.parent.mkdir(parents=True)
    segment.write_bytes(bytes(100))
    ratio_per_second = 0.003
    began = time.monotonic()

    def forecast_is_right() -> None:
        forecast = site.panel_names("device", "Time until full", **labels)
        truth = (1 - drive.used_ratio()) / ratio_per_second
        assert 0.7 < forecast / truth < 1.3, f"the drive is full in {truth} s, not in {forecast} s"

    with repeating(lambda: drive.fill_to(min(0.5 + (time.monotonic() - began) * ratio_per_second, 0.9)), 0.2):
        top_names("drives", node=node.id, dir=str(drive.data))
        eventually(forecast_is_right)
        filling.fires()
    drive.fill_to(0.97)
    low.fires()
    full.fires()
    kept.fires()
    drive.free()
    thalweg("quarantine empty --topic gone --execute --accept removed-records")
    for alert in (filling, low, full, kept):
        alert.ends()


def rotten_byte(site: Site) -> None:
    node = site.nodes[2]
    damaged = site.alert("ReplicaDamaged", instance=node.instance)
    create_topic("archive", [[node.id]])
    thalweg(f"produce archive {'intact' * 2000}")
    with node.stopped(by=signal.SIGTERM):
        [segment] = node.drives[0].data.glob("archive-0/*.log")
        segment.write_bytes(segment.read_bytes().replace(b"intact", b"intakt", 1))
    eventually(lambda: node.get("/ready"))
    with setting("default", "thalweg.scrub.interval.ms", 1000):
        damaged.fires()
    thalweg("topic delete archive")
    damaged.ends()


def mistaken_settings(site: Site) -> None:
    """Write-ahead logs that outgrow their drive, and a class of Kafka's."""
    node = site.nodes[1]
    alerts = [site.alert(name, instance=node.instance) for name in ("WalDriveSpaceLow", "SettingsIgnored")]
    with node.stopped(by=signal.SIGTERM):
        node.further_settings = {
            "thalweg.wal.dir": node.drives[0].root / "wal",
            "thalweg.wal.files.max": 64,
            "principal.builder.class": "com.example.Teams",
        }
    for alert in alerts:
        alert.fires()
    with node.stopped(by=signal.SIGTERM):
        node.further_settings = {}
    for alert in alerts:
        alert.ends()


def dead_drive(site: Site) -> None:
    node = site.nodes[3]
    dead = site.alert("DriveDead", instance=node.instance)
    node.drives[1].fail()
    dead.fires()
    with node.stopped(by=signal.SIGTERM):
        node.drives[1].repair()
    dead.ends()
