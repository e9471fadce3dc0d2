"""The manual's commands, on a node without any settings."""

import re
import shlex
import subprocess
from pathlib import Path

from nodes import Node, run
from waiting import PATIENCE_SECONDS

PAGE = Path(__file__).parents[3] / "docs/applications/http.md"
RECORD = '"key":"ann","value":{"total":12.50}'


def shell(block):
    return run("bash", "-ec", f'curl() {{ command curl --silent --fail-with-body "$@"; }}\n{block}')


def first_event(command):
    words = [*shlex.split(command), "--silent", "--max-time", str(PATIENCE_SECONDS)]
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as curl:
        event = next(line for line in curl.stdout if line.startswith("data:"))
        curl.kill()
    return event


def test_each_block_works():
    opening, webhook, consumer = re.findall(r"```sh\n(.*?)\n```", PAGE.read_text(), re.DOTALL)
    produce, follow = opening.rsplit("\n", 1)
    with Node("127.0.0.1", {}) as node:
        node.await_ready()
        shell(produce)
        assert RECORD in first_event(follow)
        assert RECORD in shell(consumer)
        assert node.kafka.committed("billing", "orders") == 1

        shell(webhook)
        [hook] = node.kafka.stored("hooks")
        assert (hook.key(), hook.value(), dict(hook.headers())["x-event"]) == (b"github", b"any=body", b"push")
