import json
import os
from urllib.request import Request

import pytest
from playwright.sync_api import expect

from applications import fill
from browsing import apply, follow, inspect, opens, row, says, token
from cluster import BOOTSTRAP, WORKER, eventually, get, running, thalweg

INSTALLED = f"{os.environ['KEPT']}/connect"
SECRET = "hunter2hunter2"
SETTINGS = f"""bootstrap.servers={BOOTSTRAP}
group.id=connect
listeners={WORKER}
plugin.path={INSTALLED}/plugins
plugin.discovery=service_load
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
offset.storage.partitions=1
status.storage.topic=connect-status
status.storage.partitions=1
"""


def test_workers_that_do_not_answer_have_unknown_connectors(page):
    page.goto("/connect")
    says(page, "Connect cluster main does not respond.", "Unknown")
    inspect(page, "connect-silent")


@pytest.mark.long
def test_a_failed_task_of_a_real_worker_is_seen_restarted_and_paused(page, visit, folder):
    fill("exported", 1, [{"value": "line"}])
    (folder / "worker.properties").write_text(SETTINGS)
    target = folder / SECRET / "out.txt"
    sink = {"connector.class": "FileStreamSink", "topics": "exported", "file": str(target), "db.password": SECRET}
    creation = Request(
        f"{WORKER}/connectors/to%20file/config",
        json.dumps(sink).encode(),
        {"Content-Type": "application/json"},
        method="PUT",
    )
    with running(
        "java",
        "-XX:TieredStopAtLevel=1",
        "-cp",
        f"{INSTALLED}/libs/*",
        "org.apache.kafka.connect.cli.ConnectDistributed",
        folder / "worker.properties",
    ):
        eventually(lambda: get(creation))
        opens(page, "/connect", "1 of 1 failed")
        inspect(page, "connect")
        follow(page, "to file")
        says(page, "NoSuchFileException", "exported")
        assert SECRET not in page.content()
        inspect(page, "connector")

        thalweg("user create onlooker", given="password")
        onlooker = visit("onlooker", "password")
        assert onlooker.request.get(page.url).status == 403
        thalweg("acl grant onlooker --cluster --operation describe")
        opens(onlooker, page.url, "FAILED", "need the right")
        assert (
            onlooker.request.post(f"{page.url}/pause", form={"step": "apply", "token": token(onlooker)}).status == 403
        )

        target.parent.mkdir()
        follow(row(page, "Tasks", "FAILED"), "Restart")
        apply(page, "The workers have the request.")
        says(page, "1 of 1 running")
        for verb, state in [("Pause", "PAUSED"), ("Resume", "RUNNING"), ("Restart all", "RUNNING")]:
            follow(page, verb)
            apply(page, "The workers have the request.")
            expect(row(page, "Tasks", state)).to_be_visible()
    assert "to file" in thalweg("audit --action connector.pause --user admin")
