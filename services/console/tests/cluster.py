"""Real nodes, and the command line for them."""

import os
import shlex
import signal
import subprocess
import time
from contextlib import contextmanager
from urllib.request import ProxyHandler, build_opener

PATIENCE_SECONDS = int(os.environ.get("CONSOLE_PATIENCE_SECONDS", "90"))
BOOTSTRAP = "127.0.0.1:19091,127.0.0.1:19092,127.0.0.1:19093"
PASSWORD = "admin-password"
OIDC_SECRET = "a secret: with+signs%"
PROVIDER_PORT = 18443
WORKER = "http://127.0.0.1:18383"
PROXY = "http://proxy.localhost:18000/kafka"

# Setup and clients use the first listener, as a super user. The console has the users of the second.
SETTINGS = {
    "controller.quorum.bootstrap.servers": "127.0.0.1:19191,127.0.0.1:19192,127.0.0.1:19193",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS;User:admin",
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "thalweg.console.security.listener": "SASL_PLAINTEXT",
    "thalweg.registry.security.listener": "PLAINTEXT",
    "thalweg.console.masks": "payments*:card",
    "thalweg.console.allowed.fields": "patients:ward",
    "thalweg.console.name": "Production <east>",
    "thalweg.console.color": "red",
    "thalweg.console.connect.urls": f"main=http://127.0.0.1:1,{WORKER}",
    "auto.create.topics.enable": "false",
    "default.replication.factor": 3,
    "group.initial.rebalance.delay.ms": 0,
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 1,
    "share.coordinator.state.topic.num.partitions": 1,
    "thalweg.balance.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "remote.log.storage.system.enable": "true",
    "thalweg.remote.upload.interval.ms": -1,
    "thalweg.tables.interval.ms": 2000,
}
OWN_SETTINGS = {
    2: {
        "thalweg.console.oidc.issuer": f"http://localhost:{PROVIDER_PORT}",
        "thalweg.console.oidc.client.id": "console",
        "thalweg.console.oidc.client.secret": OIDC_SECRET,
        "thalweg.console.oidc.user.claim": "preferred_username",
        "thalweg.oauth.groups.claim": "groups",
    },
    3: {"thalweg.console.url": PROXY, "thalweg.console.read.only": "true"},
}


def eventually(check):
    """The result of the first attempt that passes."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            return check()
        except AssertionError, OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


def get(url):
    with build_opener(ProxyHandler({})).open(url, timeout=PATIENCE_SECONDS) as response:
        return response.read().decode()


def shell(line, given=None):
    """The output of a command line, which must succeed."""
    line = f"set -o pipefail; export THALWEG_BOOTSTRAP={BOOTSTRAP}; {line}"
    done = subprocess.run(["bash", "-c", line], input=given, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, f"{line}\n{done.stdout}{done.stderr}"
    return done.stdout


def thalweg(arguments, *more, given=None):
    registry = " --registry http://127.0.0.1:18181" if "schema" in arguments or "--decode" in arguments else ""
    return shell(f"thalweg --timeout 60 {arguments} {shlex.join(more)}{registry}", given)


@contextmanager
def running(*command):
    process = subprocess.Popen(command)
    try:
        yield
    finally:
        process.kill()
        process.wait()


class Node:
    def __init__(self, folder, settings):
        self.folder, self.settings = folder, settings
        folder.mkdir(exist_ok=True)
        self.start()

    def start(self):
        overrides = [word for key, value in self.settings.items() for word in ("--override", f"{key}={value}")]
        with (self.folder / "log").open("a") as log:
            self.process = subprocess.Popen(["thalwegd", *overrides], cwd=self.folder, stdout=log, stderr=log)

    def await_ready(self):
        def check():
            if self.process.poll() is not None:
                raise RuntimeError(self.log())
            get(f"http://{self.settings.get('thalweg.admin.listener', '127.0.0.1:9644')}/ready")

        eventually(check)
        return self

    def log(self):
        return (self.folder / "log").read_text()

    def kill(self):
        self.process.send_signal(signal.SIGKILL)
        self.process.wait(PATIENCE_SECONDS)

    @contextmanager
    def killed(self):
        self.kill()
        try:
            yield
        finally:
            self.start()
            self.await_ready()

    @contextmanager
    def frozen(self):
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def __enter__(self):
        return self.await_ready()

    def __exit__(self, *_):
        self.kill()


def member(folder, number):
    own = {
        "node.id": number,
        "broker.rack": f"rack-{number}",
        "listeners": f"PLAINTEXT://127.0.0.1:{19090 + number},SASL_PLAINTEXT://127.0.0.1:{19290 + number}",
        "thalweg.rpc.listener": f"127.0.0.1:{19190 + number}",
        "thalweg.admin.listener": f"127.0.0.1:{19640 + number}",
        "thalweg.console.listener": f"127.0.0.1:{18080 + number}",
        "thalweg.registry.listener": f"127.0.0.1:{18180 + number}",
        "thalweg.remote.url": f"file://{folder / 'store'}",
        "thalweg.tables.url": folder / "tables",
        "thalweg.tables.listener": f"127.0.0.1:{18280 + number}",
        "thalweg.tables.security.listener": "PLAINTEXT",
        "thalweg.cores": 1,
    }
    (folder / "store").mkdir(exist_ok=True)
    return Node(folder / f"node-{number}", SETTINGS | own | OWN_SETTINGS.get(number, {}))


def console(number):
    return f"http://127.0.0.1:{18080 + number}"
