"""Programs, and what they use."""

import json
import os
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

PATIENCE_SECONDS = 600
# These are positions in /proc/PID/stat, after the program's name.
PARENT, ENDED_USER_TICKS, ENDED_SYSTEM_TICKS = 1, 13, 14


def run(*command: str) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, timeout=PATIENCE_SECONDS).stdout


def post(url: str, body: object) -> Any:
    request = urllib.request.Request(url, json.dumps(body).encode(), {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=PATIENCE_SECONDS) as response:
        return json.load(response)


def answers(url: str) -> bool:
    with suppress(OSError), urllib.request.urlopen(url, timeout=5):
        return True
    return False


def stat_of(pid: int) -> list[str]:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()


def cpu_seconds_of(pid: int) -> float:
    """Reads the clock of clock_getcpuclockid(3), because the ticks of /proc are too coarse for one commit."""
    return time.clock_gettime(~pid << 3 | 2)


def peak_bytes_of(pid: int) -> int:
    """Returns the peak resident memory, or 0 if the process has ended."""
    with suppress(OSError):
        for line in Path(f"/proc/{pid}/status").read_text().splitlines():
            if line.startswith("VmHWM:"):
                return int(line.split()[1]) * 1024
    return 0


class Process:
    def __init__(self, child: subprocess.Popen[bytes]) -> None:
        self.child = child
        self.pid = child.pid

    def children(self) -> list[int]:
        children = []
        for folder in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if int(stat_of(int(folder.name))[PARENT]) == self.pid:
                    children.append(int(folder.name))
        return children

    def cpu_seconds(self) -> float:
        """Returns the user and system time of the process and its children, including those that have ended."""
        while True:
            children = self.children()
            stat = stat_of(self.pid)
            ended_ticks = int(stat[ENDED_USER_TICKS]) + int(stat[ENDED_SYSTEM_TICKS])
            # A child that has ended meanwhile may or may not be in those ticks, so the reading is repeated.
            with suppress(OSError):
                return sum(map(cpu_seconds_of, [self.pid, *children])) + ended_ticks / os.sysconf("SC_CLK_TCK")

    def reset_peak_bytes(self) -> None:
        Path(f"/proc/{self.pid}/clear_refs").write_text("5")

    def wait_until(self, condition: Callable[[], object], pause_seconds: float = 0.25) -> None:
        deadline = time.monotonic() + PATIENCE_SECONDS
        while not condition():
            assert self.child.poll() is None, "the process has ended"
            assert time.monotonic() < deadline, f"no result after {PATIENCE_SECONDS} s"
            time.sleep(pause_seconds)


@contextmanager
def running(command: list[str], folder: Path) -> Iterator[Process]:
    """Runs a server. A failure gets the end of its log."""
    log = folder / f"{command[0]}.log"
    with log.open("w") as output, subprocess.Popen(command, cwd=folder, stdout=output, stderr=output) as child:
        try:
            yield Process(child)
        except BaseException as failure:
            failure.add_note(f"{log.name} ends with:\n{log.read_text()[-6000:]}")
            raise
        finally:
            child.kill()
