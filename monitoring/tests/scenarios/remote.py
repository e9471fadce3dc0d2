"""A remote store that goes away."""

import json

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
