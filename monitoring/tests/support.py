"""Commands, waiting and background work."""

import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Event

MONITORING = Path(__file__).parent.parent
# A private memory file system, mounted by run.sh.
WORK = Path("/run")
PATIENCE_SECONDS = 90


def run(*command: str | Path, stdin: str = "") -> str:
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    assert done.returncode == 0, f"{' '.join(map(str, command))}: {done.stdout}{done.stderr}"
    return done.stdout


def spawn(name: str, *command: str | Path) -> subprocess.Popen[bytes]:
    with (WORK / f"{name}.log").open("a") as log:
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def eventually[T](check: Callable[[], T]) -> T:
    """Repeats a check until it passes. After the deadline, its failure is raised."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        try:
            return check()
        except AssertionError, OSError:
            time.sleep(0.5)
    return check()


@contextmanager
def repeating(action: Callable[[], object], pause_seconds: float) -> Iterator[None]:
    """Repeats an action on another thread during the block. A failure of the action fails the block."""
    stop = Event()

    def repeat() -> None:
        while not stop.is_set():
            action()
            stop.wait(pause_seconds)

    with ThreadPoolExecutor() as pool:
        running = pool.submit(repeat)
        try:
            yield
        finally:
            stop.set()
            running.result()
