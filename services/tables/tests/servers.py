"""Real nodes and the programs around them. Each node has its own address on loopback, with the usual ports."""

import json
import os
import re
import signal
import subprocess
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import requests

PATIENCE_SECONDS = int(os.environ.get("TABLES_PATIENCE_SECONDS", "120"))
CACHE = Path(os.environ["THALWEG_CACHE"])
S3_ADDRESS = "127.0.0.1:9000"
S3_USER = "thalweg-test"
S3_SECRET = "not-a-real-secret"
SETTINGS = {
    "listeners": "PLAINTEXT://{host}:9092",
    "thalweg.rpc.listener": "{host}:9093",
    "thalweg.admin.listener": "{host}:9644",
    "thalweg.registry.listener": "{host}:8081",
    "thalweg.tables.listener": "{host}:8181",
    "thalweg.tables.interval.ms": 500,
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "thalweg.cores": 1,
    "thalweg.wal.file.bytes": 16 << 20,
}


def eventually(look):
    """The first result of a function that passes its assertions. A server may not be listening yet."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            return look()
        except AssertionError, OSError:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.2)


def await_http(url):
    eventually(lambda: requests.get(url, timeout=10).raise_for_status())


def run(*command, **options):
    """The output of a command, which must succeed."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=3 * PATIENCE_SECONDS, **options)
    without_frames = re.sub(r"\n\s+at .*", "", done.stderr)
    assert done.returncode == 0, f"{command}\n{done.stdout}{without_frames[-6000:]}"
    return done.stdout


def java(project, *arguments):
    """The command for a class that run.sh has built."""
    built = CACHE / "tables" / project
    return ["java", "-Xmx1g", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{built}:{built}/*", *arguments]


class Server:
    """A process that runs in a folder, and writes its log there."""

    def __init__(self, folder, command, environment=None):
        folder.mkdir(exist_ok=True)
        self.folder = folder
        self.command = command
        self.environment = environment

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        has_ended = self.process.poll() is not None
        self.kill()
        log = (self.folder / "log").read_text()
        assert not has_ended and "panicked" not in log, log[-6000:]

    def start(self):
        with (self.folder / "log").open("a") as log:
            self.process = subprocess.Popen(self.command, cwd=self.folder, env=self.environment, stdout=log, stderr=log)

    def kill(self):
        self.process.kill()
        self.process.wait(PATIENCE_SECONDS)


class Node(Server):
    def __init__(self, folder, host, settings):
        overrides = [("--override", f"{key}={value}".replace("{host}", host)) for key, value in settings.items()]
        super().__init__(folder, ["thalwegd", *(word for pair in overrides for word in pair)])
        self.host = host
        self.bootstrap = f"{host}:9092"
        self.registry = f"http://{host}:8081"
        self.catalog = f"http://{host}:8181"

    def await_ready(self):
        await_http(f"http://{self.host}:9644/ready")

    def thalweg(self, *arguments):
        return run("thalweg", "-b", self.bootstrap, "--timeout", "30", *arguments)

    def table(self, name):
        tables = json.loads(self.thalweg("table", "list", "--json"))["tables"]
        found = [table for table in tables if table["name"] == name]
        assert found, tables
        return found[0]

    def await_cut(self, name):
        """The table's status, once it has reached a cut that began after this call."""
        began_ms = time.time() * 1000

        def look():
            status = self.table(name)
            assert (status["as_of_ms"] or 0) > began_ms, status
            return status

        return eventually(look)

    def kill_decoders(self):
        """Returns their number."""
        count = 0
        for thread in Path(f"/proc/{self.process.pid}/task").iterdir():
            # A thread or a child may have just ended.
            with suppress(FileNotFoundError, ProcessLookupError):
                for child in (thread / "children").read_text().split():
                    _, name, state, *_ = Path(f"/proc/{child}/stat").read_text().split()
                    if name == "(thalweg-decoder)" and state != "Z":
                        os.kill(int(child), signal.SIGKILL)
                        count += 1
        return count


@contextmanager
def cluster(folder, count, settings):
    hosts = [f"127.0.1.{number}" for number in range(1, count + 1)]
    shared = {
        "controller.quorum.bootstrap.servers": ",".join(f"{host}:9093" for host in hosts),
        "default.replication.factor": count,
    }
    with ExitStack() as stack:
        nodes = []
        for number, host in enumerate(hosts, start=1):
            node = Node(folder / f"node-{number}", host, SETTINGS | shared | {"node.id": number} | settings)
            nodes.append(stack.enter_context(node))
        for node in nodes:
            node.await_ready()
        yield nodes


@contextmanager
def minio(folder):
    """Yields the settings of a node that keeps its tables there."""
    (folder / "data/lake").mkdir(parents=True)
    environment = {
        "HOME": folder,
        "MINIO_UPDATE": "off",
        "MINIO_BROWSER": "off",
        "MINIO_ROOT_USER": S3_USER,
        "MINIO_ROOT_PASSWORD": S3_SECRET,
    }
    with Server(folder, [CACHE / "stores/bin/minio", "server", "--address", S3_ADDRESS, "data"], environment):
        await_http(f"http://{S3_ADDRESS}/minio/health/cluster")
        yield {
            "thalweg.tables.url": "s3://lake/thalweg",
            "thalweg.remote.endpoint": f"http://{S3_ADDRESS}",
            "thalweg.remote.access.key.id": S3_USER,
            "thalweg.remote.secret.access.key": S3_SECRET,
        }
