//! A memory limit for one broker, through a cgroup. The limit includes the broker's page cache.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

const V1_ROOT: &str = "/sys/fs/cgroup/memory";
/// `vm.dirty_background_ratio` is a tenth of the memory for the page cache, and Kafka's heap leaves that half.
const DIRTY_SHARE: u64 = 20;
const DIRTY_LOOK_INTERVAL: Duration = Duration::from_millis(50);

pub(super) enum MemoryCap {
    /// A cgroup v1 directory below this process's own, so that outer limits still apply. Removed on drop.
    Directory(PathBuf),
    /// A transient systemd scope. With cgroup v2, systemd owns the hierarchy.
    Scope { mib: u64 },
}

impl MemoryCap {
    pub(super) fn create(mib: u64, data: &Path) -> Result<Self> {
        let cgroups = std::fs::read_to_string("/proc/self/cgroup").context("cannot read this process's cgroups")?;
        let cap = match v1_memory_cgroup(&cgroups) {
            Some(own) => Self::directory(&Path::new(V1_ROOT).join(own), mib, data)?,
            None => Self::Scope { mib },
        };
        let mut trial = cap.wrap(&Command::new("true"));
        let done = trial.output().with_context(|| format!("cannot run {}", trial.get_program().display()))?;
        ensure!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr).trim());
        Ok(cap)
    }

    fn directory(parent: &Path, mib: u64, data: &Path) -> Result<Self> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let dir =
            parent.join(format!("thalweg-bench-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed)));
        std::fs::create_dir(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        let limit = dir.join("memory.limit_in_bytes");
        let statistics = dir.join("memory.stat");
        let cap = Self::Directory(dir);
        std::fs::write(&limit, (mib << 20).to_string()).with_context(|| format!("cannot write {}", limit.display()))?;
        let data = data.to_owned();
        std::thread::spawn(move || write_back(&statistics, (mib << 20) / DIRTY_SHARE, &data));
        Ok(cap)
    }

    /// The same command under the limit. Both wrappers end with `exec`, so the child's process id is the broker's.
    pub(super) fn wrap(&self, command: &Command) -> Command {
        let mut wrapper = Command::new(if matches!(self, Self::Directory(_)) { "sh" } else { "systemd-run" });
        match self {
            Self::Directory(dir) => {
                wrapper.args(["-c", r#"echo $$ > "$0" && exec "$@""#]).arg(dir.join("cgroup.procs"))
            }
            Self::Scope { mib } => wrapper.args((!rustix::process::geteuid().is_root()).then_some("--user")).args([
                "--scope",
                "--quiet",
                "-p",
                &format!("MemoryMax={mib}M"),
                "-p",
                "MemorySwapMax=0",
                "--",
            ]),
        };
        wrapper.arg(command.get_program()).args(command.get_args());
        wrapper
    }
}

impl Drop for MemoryCap {
    fn drop(&mut self) {
        if let Self::Directory(dir) = self
            && let Err(error) = std::fs::remove_dir(&*dir)
        {
            eprintln!("thalweg-bench: cannot remove {}: {error}", dir.display());
        }
    }
}

/// Cgroup v1 has no threshold of its own for writeback, so Kafka would write only when it stalls for memory. This stands
/// in for the kernel of a host of that size, until the cgroup is removed.
fn write_back(statistics: &Path, threshold_bytes: u64, data: &Path) -> std::io::Result<()> {
    loop {
        let text = std::fs::read_to_string(statistics)?;
        let dirty_bytes = text.lines().find_map(|line| line.strip_prefix("dirty ")?.parse::<u64>().ok());
        if dirty_bytes > Some(threshold_bytes) {
            rustix::fs::syncfs(std::fs::File::open(data)?)?;
        }
        std::thread::sleep(DIRTY_LOOK_INTERVAL);
    }
}

/// The process's cgroup in the v1 memory hierarchy, as a relative path.
fn v1_memory_cgroup(cgroups: &str) -> Option<&str> {
    cgroups.lines().find_map(|line| Some(line.split_once(":memory:")?.1.trim_start_matches('/')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_cgroup_v1_has_a_memory_line() {
        assert_eq!(v1_memory_cgroup("5:cpu:/\n4:memory:/a/b\n0::/\n"), Some("a/b"));
        assert_eq!(v1_memory_cgroup("0::/user.slice/session-1.scope\n"), None);
    }
}
