"""A remote store that goes away, lacks a partition, or loses objects."""

import json

from ..applications import create_topic, producing
from ..cluster import STORE, setting, thalweg
from ..site import Site
from ..support import eventually


def await_cut() -> None:
    def check() -> None:
        assert json.loads(thalweg("remote status --json"))["cut_age_ms"] is not None

    eventually(check)


def absent_store(site: Site) -> None:
    """The store's file system is no longer mounted."""
    old, failing = site.alert("RemoteCutOld"), site.alert("RemoteStoreFailing")
    with setting("default", "thalweg.remote.upload.interval.ms", 500):
        await_cut()
        away = STORE.rename(STORE.with_name("away"))
        STORE.touch()
        failing.fires()
        old.fires()
        STORE.unlink()
        away.rename(STORE)
        old.ends()
        failing.ends()


def stale_partition(site: Site) -> None:
    """A topic's only replica is down."""
    stale = site.alert("RemotePartitionsStale")
    create_topic("scratch", [[3]])
    with setting("default", "thalweg.remote.upload.interval.ms", 500):
        await_cut()
        with site.nodes[3].stopped():
            stale.fires()
        stale.ends()
    thalweg("topic delete scratch")


def expired_objects(site: Site) -> None:
    """A rule of the bucket removes a tiered topic's objects, and an operator puts them back."""
    unreadable = site.alert("RemoteRecordsUnreadable")
    create_topic("archive", [[1]], {"remote.storage.enable": "true", "local.retention.ms": "1", "segment.ms": "1000"})

    def check_tiered() -> None:
        segments = [file for drive in site.nodes[1].drives for file in drive.data.glob("archive-0/*.log")]
        assert segments and all(int(file.stem) > 0 for file in segments)

    with producing("archivist", "archive", per_second=1):
        eventually(check_tiered)
    contents = {file: file.read_bytes() for file in STORE.glob("*/objects/*")}
    for file in contents:
        file.unlink(missing_ok=True)
    with setting("default", "thalweg.remote.audit.interval.ms", 1000):
        unreadable.fires()
        for file, content in contents.items():
            file.write_bytes(content)
        unreadable.ends()
    thalweg("topic delete archive")
