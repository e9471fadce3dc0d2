"""A link whose source changes under it."""

import subprocess

from ..cluster import thalweg
from ..site import Site
from ..support import PATIENCE_SECONDS, WORK, eventually, run, spawn

SOURCE = "127.0.0.1:9492"


def at_source(arguments: str) -> str:
    return run("thalweg", "--bootstrap", SOURCE, *arguments.split())


def start_source() -> subprocess.Popen[bytes]:
    settings = [f"listeners=PLAINTEXT://{SOURCE}", f"log.dirs={WORK / 'source'}", "thalweg.cores=1"]
    settings += ["thalweg.admin.listener=127.0.0.1:9494", f"thalweg.wal.file.bytes={8 << 20}"]
    return spawn("source", "thalwegd", *[word for each in settings for word in ("--override", each)])


def troubled_link(site: Site) -> None:
    """A topic's name is taken, another is created again, and a producer stays behind."""
    incomplete, stopped = site.alert("LinkIncomplete"), site.alert("LinkStopped")
    forgotten = site.alert("LinkForgottenWriter")
    source = start_source()
    eventually(lambda: at_source("topic create orders moved recreated --if-not-exists"))
    thalweg(f"link create east --from {SOURCE} --topics .*")
    at_source("produce moved one")
    incomplete.fires()
    at_source("topic delete orders recreated")
    at_source("topic create recreated")
    stopped.fires()
    thalweg("topic delete recreated")
    stopped.ends()
    incomplete.ends()
    thalweg("link promote east --quiet 0s")
    at_source("link unfence --topics moved")
    at_source("produce moved two")
    forgotten.fires()
    thalweg("link delete east")
    forgotten.ends()
    thalweg("topic delete moved recreated --if-exists")
    lagging(site)
    lost_source(site, source)


def lost_source(site: Site, source: subprocess.Popen[bytes]) -> None:
    """The source dies, and stays away after the failover."""
    unfenced = site.alert("LinkOldSiteUnfenced")
    at_source("topic create left")
    thalweg(f"link create lost --from {SOURCE} --topics left")
    source.kill()
    source.wait(PATIENCE_SECONDS)
    eventually(lambda: thalweg("link failover lost --force"))
    unfenced.fires()
    thalweg("link delete lost")
    unfenced.ends()
    thalweg("topic delete left")


def start_slow_link() -> None:
    """The link has too little bandwidth."""
    eventually(lambda: at_source("topic create slow --if-not-exists"))
    thalweg(f"link create slow --from {SOURCE} --topics slow --bandwidth 1kB")
    for _ in range(3):
        run("thalweg", "--bootstrap", SOURCE, "produce", "slow", stdin="x" * 500_000)


def lagging(site: Site) -> None:
    alert, held = site.alert("LinkLagging"), site.alert("LinkCutHeld")
    start_slow_link()
    alert.fires()
    held.fires()
    thalweg("link alter slow --bandwidth none")
    alert.ends()
    held.ends()
    thalweg("link delete slow --with-mirrors")
