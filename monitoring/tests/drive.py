"""A small drive that can fill up, slow down and die: ext4 on a loop device in memory."""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import mkdtemp

from .support import WORK, eventually, run

CGROUPS = Path("/sys/fs/cgroup")


class Drive:
    def __init__(self, name: str) -> None:
        self.root = WORK / name
        self.data = self.root / "data"
        self._image = WORK / f"{name}.img"
        self._filler = self.root / "filler"
        self.root.mkdir()
        run("mkfs.ext4", "-q", "-b4096", "-m0", self._image, "512M")
        self._mount()

    def _mount(self) -> None:
        run("mount", "-o", "loop,errors=remount-ro", self._image, self.root)

    def _device_number(self) -> str:
        device = self.root.stat().st_dev
        return f"{os.major(device)}:{os.minor(device)}"

    def used_ratio(self) -> float:
        usage = shutil.disk_usage(self.root)
        return 1 - usage.free / usage.total

    def fill_to(self, ratio: float) -> None:
        missing = int((ratio - self.used_ratio()) * shutil.disk_usage(self.root).total)
        if missing > 0:
            with self._filler.open("ab") as file:
                os.posix_fallocate(file.fileno(), file.tell(), missing)

    def free(self) -> None:
        self._filler.unlink()

    def fail(self) -> None:
        """Makes all writes fail until `repair`."""
        device = Path("/sys/dev/block", self._device_number()).resolve().name
        Path("/sys/fs/ext4", device, "trigger_fs_error").write_text("a test")

    def repair(self) -> None:
        # The kernel closes the files of an io_uring a moment after its process ends.
        eventually(lambda: run("umount", self.root))
        self._mount()

    @contextmanager
    def hanging(self) -> Iterator[None]:
        """Writes neither end nor fail."""
        run("fsfreeze", "--freeze", self.root)
        try:
            yield
        finally:
            run("fsfreeze", "--unfreeze", self.root)

    @contextmanager
    def throttled(self, pid: int, writes_per_second: int) -> Iterator[None]:
        """Limits the writes of a process, with either version of control groups."""
        if (CGROUPS / "blkio").exists():
            parent, file, limit = CGROUPS / "blkio", "blkio.throttle.write_iops_device", f"{writes_per_second}"
        else:
            (CGROUPS / "cgroup.subtree_control").write_text("+io")
            parent, file, limit = CGROUPS, "io.max", f"wiops={writes_per_second}"
        group = Path(mkdtemp(prefix="thalweg-slow-", dir=parent))
        try:
            (group / file).write_text(f"{self._device_number()} {limit}")
            (group / "cgroup.procs").write_text(str(pid))
            yield
        finally:
            (parent / "cgroup.procs").write_text(str(pid))
            eventually(group.rmdir)
