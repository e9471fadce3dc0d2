"""Real nodes and their load balancer. Each has its own address on loopback, with the usual ports."""

import shlex
import subprocess
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

from api import Api
from kafka import Kafka
from waiting import PATIENCE_SECONDS, eventually

SETTINGS = {
    "listeners": "PLAINTEXT://{host}:9092",
    "thalweg.admin.listener": "{host}:9644",
    "thalweg.registry.listener": "{host}:8081",
    "thalweg.proxy.listener": "{host}:8082",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "group.initial.rebalance.delay.ms": 0,
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 1,
    "thalweg.balance.enable": "false",
    "thalweg.cores": 1,
    "thalweg.wal.file.bytes": 16 << 20,
}
HAPROXY = """
global
  maxconn 400
  nbthread 1
defaults
  mode http
  timeout connect 30s
  timeout client 120s
  timeout server 120s
  option abortonclose
  option redispatch 1
listen proxy
  bind {host}:8082
  balance roundrobin
"""


def run(*command, **options):
    """The output of a command, which must succeed."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=300, **options)
    assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
    return done.stdout


class Node:
    def __init__(self, host, settings):
        self.host = host
        self.settings = {key: str(value).format(host=host) for key, value in settings.items()}
        self.api = Api(f"http://{host}:8082")
        self.admin = Api(f"http://{host}:9644")
        self.registry = Api(f"http://{host}:8081")
        self.kafka = Kafka(f"{host}:9092")

    def __enter__(self):
        self.folder = tempfile.TemporaryDirectory(prefix="proxy-node-")
        self.log = Path(self.folder.name) / "log"
        self.start()
        return self

    def __exit__(self, *_):
        has_ended = self.process.poll() is not None
        self.kill()
        log = self.log.read_text()
        self.folder.cleanup()
        assert not has_ended and "panicked" not in log, log

    def start(self):
        overrides = [word for key, value in self.settings.items() for word in ("--override", f"{key}={value}")]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(["thalwegd", *overrides], cwd=self.folder.name, stdout=log, stderr=log)

    def await_ready(self):
        eventually(lambda: self.process.poll() is not None or self.admin.get("/ready").ok)
        assert self.process.poll() is None, self.log.read_text()

    def kill(self):
        self.process.kill()
        self.process.wait(PATIENCE_SECONDS)

    @contextmanager
    def killed(self):
        self.kill()
        try:
            yield
        finally:
            self.start()
            self.await_ready()

    def thalweg(self, arguments, given=None):
        return run("thalweg", "-b", self.kafka.bootstrap, "--timeout", "60", *shlex.split(arguments), input=given)

    def metric(self, series):
        lines = self.admin.get("/metrics").text.splitlines()
        [value] = [line.split()[-1] for line in lines if line.startswith(f"thalweg_{series} ")]
        return float(value)


@contextmanager
def single(host, settings):
    with Node(host, SETTINGS | settings) as node:
        node.await_ready()
        yield node


def three(network, settings):
    return cluster(network, 3, settings)


@contextmanager
def cluster(network, count, settings):
    hosts = [f"{network}.{number}" for number in range(1, count + 1)]
    shared = {
        "controller.quorum.bootstrap.servers": ",".join(f"{host}:9093" for host in hosts),
        "default.replication.factor": count,
    }
    with ExitStack() as stack:
        nodes = []
        for number, host in enumerate(hosts, start=1):
            own = {"node.id": number, "thalweg.rpc.listener": f"{host}:9093"}
            nodes.append(stack.enter_context(Node(host, SETTINGS | shared | own | settings)))
        for node in nodes:
            node.await_ready()
        eventually(lambda: all(len(node.kafka.metadata().brokers) == count for node in nodes))
        yield nodes


@contextmanager
def load_balancer(host, nodes):
    """It sends each request to the next node that accepts a connection, and never repeats one."""
    with tempfile.NamedTemporaryFile("w") as config:
        config.write(HAPROXY.format(host=host))
        config.writelines(f"  server {node.host} {node.host}:8082\n" for node in nodes)
        config.flush()
        with subprocess.Popen(["haproxy", "-db", "-f", config.name]) as process:
            try:
                api = Api(f"http://{host}:8082")
                eventually(lambda: api.get("/").ok)
                yield api
            finally:
                process.kill()
