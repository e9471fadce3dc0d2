"""Three nodes on the ports of the shipped scrape configuration."""

import json
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from urllib.request import urlopen

from .drive import Drive
from .support import PATIENCE_SECONDS, WORK, eventually, run, spawn

BOOTSTRAP = "127.0.0.1:9091,127.0.0.1:9092,127.0.0.1:9093"
AUDIT = WORK / "audit"
STORE = WORK / "store"

SETTINGS = {
    "controller.quorum.bootstrap.servers": "127.0.0.1:9191,127.0.0.1:9192,127.0.0.1:9193",
    "ssl.keystore.type": "PEM",
    "sasl.enabled.mechanisms": "SCRAM-SHA-256",
    "thalweg.registry.security.listener": "PLAINTEXT",
    "thalweg.proxy.security.listener": "PLAINTEXT",
    "auto.create.topics.enable": "false",
    "remote.log.storage.system.enable": "true",
    "thalweg.remote.url": f"file://{STORE}",
    "thalweg.tables.url": WORK / "tables",
    "thalweg.tables.interval.ms": 1000,
    # Only the scenario of the store takes cuts.
    "thalweg.remote.upload.interval.ms": -1,
    # Replicas stay where the scenarios put them, and leaders return there quickly.
    "thalweg.balance.enable": "false",
    "leader.imbalance.check.interval.seconds": 1,
    # Small limits and short intervals make failures cheap to cause.
    "thalweg.wal.file.bytes": 8 << 20,
    "thalweg.state.memory.bytes": 16 << 20,
    "thalweg.registry.memory.bytes": 1 << 20,
    "thalweg.proxy.consumers.max": 1,
    "thalweg.metrics.lag.interval.ms": 1000,
    "log.retention.check.interval.ms": 1000,
    "log.segment.delete.delay.ms": 0,
    "max.connections": 200,
    "offset.metadata.max.bytes": 32000,
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "replica.lag.time.max.ms": 5000,
    # The coordinator is too late to abort a transaction that timed out.
    "transaction.max.timeout.ms": 5000,
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 3_600_000,
}


class Node:
    """A running node with one core for each of its drives."""

    def __init__(self, number: int, drives: str) -> None:
        self.id = number
        self.port, self.peer_port, self.secure_port = 9090 + number, 9190 + number, 9290 + number
        self.instance = f"127.0.0.1:{9640 + number}"
        self.registry = f"127.0.0.1:{8080 + number}"
        self.proxy = f"127.0.0.1:{8180 + number}"
        self.drives = [Drive(f"{number}{letter}") for letter in drives]
        self.keystore = WORK / f"node-{number}.pem"
        self.further_settings: dict[str, object] = {}
        self.environment: list[str] = []
        STORE.mkdir(exist_ok=True)
        self.issue_certificate(days=365)
        self.start()

    def start(self) -> None:
        settings = SETTINGS | {
            "node.id": self.id,
            "listeners": f"PLAINTEXT://127.0.0.1:{self.port},SASL_SSL://127.0.0.1:{self.secure_port}",
            "log.dirs": ",".join(str(drive.data) for drive in self.drives),
            "ssl.keystore.location": self.keystore,
            "thalweg.admin.listener": self.instance,
            "thalweg.audit.file.dir": AUDIT / str(self.id),
            "thalweg.cores": len(self.drives),
            "thalweg.proxy.listener": self.proxy,
            "thalweg.registry.listener": self.registry,
            "thalweg.rpc.listener": f"127.0.0.1:{self.peer_port}",
        }
        settings |= self.further_settings
        overrides = [word for key, value in settings.items() for word in ("--override", f"{key}={value}")]
        self.process = spawn(f"node-{self.id}", "env", *self.environment, "thalwegd", *overrides)

    def get(self, path: str) -> str:
        with urlopen(f"http://{self.instance}{path}", timeout=PATIENCE_SECONDS) as response:
            return str(response.read(), "utf-8")

    @contextmanager
    def stopped(self, by: signal.Signals = signal.SIGKILL) -> Iterator[None]:
        self.process.send_signal(by)
        self.process.wait(PATIENCE_SECONDS)
        yield
        self.start()

    def issue_certificate(self, days: int) -> None:
        request = f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node -days {days} -keyout -"
        fresh = self.keystore.with_suffix(".new")
        fresh.write_text(run("openssl", *request.split()))
        fresh.replace(self.keystore)


def thalweg(arguments: str) -> str:
    return run("thalweg", "--bootstrap", BOOTSTRAP, "--timeout", "60", *arguments.split())


def await_health() -> None:
    eventually(lambda: thalweg("cluster health"))


@contextmanager
def setting(broker: int | str, key: str, value: object) -> Iterator[None]:
    thalweg(f"config set broker {broker} {key}={value}")
    yield
    thalweg(f"config unset broker {broker} {key}")


def top_names(view: str, **expected: object) -> None:
    """Waits until the first row of `thalweg top` has the expected fields."""

    def check() -> None:
        rows = json.loads(thalweg(f"top {view} --once --json"))["rows"]
        assert rows and expected.items() <= rows[0].items(), f"top {view} does not start with {expected}: {rows}"

    eventually(check)
