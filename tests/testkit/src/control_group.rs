//! A control group with one limit, for a process that a test starts. Works with v1 and v2.

use std::os::unix::process::parent_id;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::{fs, io};

/// Dropping it lifts the limit from its processes, and removes it.
pub struct ControlGroup {
    root: PathBuf,
    dir: PathBuf,
}

impl ControlGroup {
    /// Each limit is a file and its value. The file's name begins with its controller.
    pub fn create(v1: (&str, &str), v2: (&str, &str)) -> io::Result<Self> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let controller = |file: &str| file.split('.').next().unwrap().to_owned();
        // `ip netns exec` mounts a /sys without control groups. The process that ran it still sees them.
        let all = PathBuf::from(format!("/proc/{}/root/sys/fs/cgroup", parent_id()));
        let (root, (file, value)) = if all.join("cgroup.controllers").exists() {
            write(&all.join("cgroup.subtree_control"), &format!("+{}", controller(v2.0)))?;
            (all, v2)
        } else {
            (all.join(controller(v1.0)), v1)
        };
        let dir = root.join(format!("thalweg-test-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed)));
        fs::create_dir(&dir)?;
        let group = Self { root, dir };
        write(&group.dir.join(file), value)?;
        Ok(group)
    }

    /// A process joins the group by writing its id to this file.
    pub fn members_file(&self) -> PathBuf {
        self.dir.join("cgroup.procs")
    }
}

impl Drop for ControlGroup {
    fn drop(&mut self) {
        for pid in fs::read_to_string(self.members_file()).unwrap_or_default().lines() {
            let _ = write(&self.root.join("cgroup.procs"), pid);
        }
        let _ = fs::remove_dir(&self.dir);
    }
}

/// Never creates the file, so a directory that is no control group is an error.
fn write(file: &Path, text: &str) -> io::Result<()> {
    io::Write::write_all(&mut fs::File::options().write(true).open(file)?, text.as_bytes())
}
